import { expect } from 'chai';
import { decreeOfConfiguration } from '../../src/core/types/configuration.js';
import type { Event } from '../../src/core/types/event.js';
import type { AgentIndex } from '../../src/core/types/ids.js';
import { textOf } from '../../src/core/types/value.js';
import { LargeValueTransport } from '../../src/driver/large-value-transport.js';
import { agent } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const CONFIGURATION = { no: 1, cluster: 'c0ffee', format: 2 };

/** A leader whose surroundings the test plays. */
function setUp(agents = 3) {
  const one = new OneAgent(0, agents);
  if (agents === 1) one.timer('election');
  else one.lead();
  const around = { refusal: undefined as string | undefined, reached: new Set<AgentIndex>() };
  const events: Event[] = [];
  let due: (() => void) | undefined;
  const way = new LargeValueTransport({
    state: one.state,
    whyNotAll: () => around.refusal,
    reaches: (peer) => around.reached.has(peer),
    drawConfiguration: () => CONFIGURATION,
    dispatch: (event) => {
      events.push(event);
      one.step(event);
    },
    after: (_ms, look) => {
      due = look;
      return () => (due = undefined);
    },
  });
  const look = (): void => {
    const next = due;
    due = undefined;
    next?.();
  };
  return { one, around, events, way, look, isWaiting: () => due !== undefined };
}

describe('driver, the way of large values (spec.md, "Large values")', () => {
  it('is open when the log says that all know them, and a majority is connected', () => {
    const { one, around, events, way, look, isWaiting } = setUp();
    way.open();
    expect(events).to.deep.equal([{ type: 'configure', configuration: CONFIGURATION }]);
    around.reached.add(agent(2));
    look();
    expect(
      events.filter(({ type }) => type === 'way'),
      'not chosen yet',
    ).to.be.empty;
    one.accept(0, textOf(decreeOfConfiguration(CONFIGURATION).value), 0, 1);
    around.reached.clear();
    look();
    expect(
      events.filter(({ type }) => type === 'way'),
      'nobody is connected',
    ).to.be.empty;
    around.reached.add(agent(1));
    look();
    expect(events.at(-1)).to.deep.equal({ type: 'way', refusal: undefined });
    expect(isWaiting()).to.equal(false);
  });

  it('is refused at once while a member does not know them, and nothing is logged', () => {
    const { one, around, events, way } = setUp();
    around.refusal = 'one is too old';
    way.open();
    expect(events).to.deep.equal([{ type: 'way', refusal: 'one is too old' }]);
    expect(one.state.proposer.reign!.in_flight.size).to.equal(0);
  });

  it('stays open whoever is away, once the log says so', () => {
    const { one, around, events, way } = setUp();
    one.state.learner.configuration = CONFIGURATION;
    around.refusal = 'one has not said anything yet';
    around.reached.add(agent(2));
    way.open();
    expect(events).to.deep.equal([{ type: 'way', refusal: undefined }]);
  });

  it('needs nobody else where there is nobody else', () => {
    const { events, way, look } = setUp(1);
    way.open();
    look();
    expect(events.at(-1)).to.deep.equal({ type: 'way', refusal: undefined });
  });

  it('is looked for no more when the reign is over, or the node stops', () => {
    const { one, events, way, look, isWaiting } = setUp();
    way.open();
    way.stop();
    expect(isWaiting()).to.equal(false);
    way.open();
    one.step({ type: 'app-failed', reason: 'test' });
    look();
    expect(isWaiting()).to.equal(false);
    expect(events.filter(({ type }) => type === 'way')).to.be.empty;
  });
});
