import { expect } from 'chai';
import { decreeOfConfiguration } from '../../src/core/types/configuration.js';
import type { Event } from '../../src/core/types/event.js';
import type { AgentIndex } from '../../src/core/types/ids.js';
import { textOf } from '../../src/core/types/value.js';
import { LargeValueTransport } from '../../src/driver/large-value-transport.js';
import { agent } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const CONFIGURATION = { no: 1, cluster: 'c0ffee', format: 2 };

/** Returns a leader and its transport, with mocked peers and timer. */
function setUp(agents = 3) {
  const one = new OneAgent(0, agents);
  if (agents === 1) one.timer('election');
  else one.lead();
  const peers = { refusal: undefined as string | undefined, reached: new Set<AgentIndex>() };
  const events: Event[] = [];
  let due: (() => void) | undefined;
  const transport = new LargeValueTransport({
    state: one.state,
    whyNotAll: () => peers.refusal,
    reaches: (peer) => peers.reached.has(peer),
    newConfiguration: () => CONFIGURATION,
    dispatch: (event) => {
      events.push(event);
      one.step(event);
    },
    after: (_ms, poll) => {
      due = poll;
      return () => (due = undefined);
    },
  });
  const poll = (): void => {
    const next = due;
    due = undefined;
    next?.();
  };
  return { one, peers, events, transport, poll, isWaiting: () => due !== undefined };
}

describe('driver, large value transport (spec.md, "Large values")', () => {
  it('opens when the log records that all members support it and a majority is connected', () => {
    const { one, peers, events, transport, poll, isWaiting } = setUp();
    transport.open();
    expect(events).to.deep.equal([{ type: 'configure', configuration: CONFIGURATION }]);
    peers.reached.add(agent(2));
    poll();
    expect(
      events.filter(({ type }) => type === 'large-value-transport'),
      'not chosen yet',
    ).to.be.empty;
    one.accept(0, textOf(decreeOfConfiguration(CONFIGURATION).value), 0, 1);
    peers.reached.clear();
    poll();
    expect(
      events.filter(({ type }) => type === 'large-value-transport'),
      'no peer is connected',
    ).to.be.empty;
    peers.reached.add(agent(1));
    poll();
    expect(events.at(-1)).to.deep.equal({ type: 'large-value-transport', refusal: undefined });
    expect(isWaiting()).to.equal(false);
  });

  it('fails immediately and logs nothing while a member lacks support', () => {
    const { one, peers, events, transport } = setUp();
    peers.refusal = 'one is too old';
    transport.open();
    expect(events).to.deep.equal([{ type: 'large-value-transport', refusal: 'one is too old' }]);
    expect(one.state.proposer.term!.in_flight.size).to.equal(0);
  });

  it('opens regardless of unreachable members once the log records support', () => {
    const { one, peers, events, transport } = setUp();
    one.state.learner.configuration = CONFIGURATION;
    peers.refusal = 'a member has not reported yet';
    peers.reached.add(agent(2));
    transport.open();
    expect(events).to.deep.equal([{ type: 'large-value-transport', refusal: undefined }]);
  });

  it('opens without peers in a single-node cluster', () => {
    const { events, transport, poll } = setUp(1);
    transport.open();
    poll();
    expect(events.at(-1)).to.deep.equal({ type: 'large-value-transport', refusal: undefined });
  });

  it('stops polling when the term ends or the node stops', () => {
    const { one, events, transport, poll, isWaiting } = setUp();
    transport.open();
    transport.stop();
    expect(isWaiting()).to.equal(false);
    transport.open();
    one.step({ type: 'app-failed', reason: 'test' });
    poll();
    expect(isWaiting()).to.equal(false);
    expect(events.filter(({ type }) => type === 'large-value-transport')).to.be.empty;
  });
});
