import { expect } from 'chai';
import type { Event } from '../../../src/core/types/event.js';
import { ClusterName } from '../../../src/cluster/members/cluster-name.js';
import { OneAgent } from '../../support/one-agent.js';

describe('the name of a cluster', () => {
  const follow = ({
    state,
  }: OneAgent): { name: ClusterName; events: Event[]; pass: (ms: number) => void } => {
    const events: Event[] = [];
    let now_ms = 0;
    const randomHex = (bytes: number): string => 'ab'.repeat(bytes);
    const dispatch = (event: Event): void => void events.push(event);
    return {
      name: new ClusterName({ state, dispatch, now_ms: () => now_ms, randomHex }),
      events,
      pass: (ms) => (now_ms += ms),
    };
  };

  it('is proposed by the leader, and again after a timeout until it is logged', () => {
    const agent = new OneAgent().lead();
    const { name, events, pass } = follow(agent);
    expect([name.isLogged(), name.isLogged()]).to.deep.equal([false, false]);
    const cluster = 'ab'.repeat(16);
    const configure = { type: 'configure', configuration: { no: 1, cluster, format: 2 } };
    expect(events).to.deep.equal([configure]);
    pass(500);
    name.isLogged();
    expect(events).to.deep.equal([configure, configure]);
    agent.state.learner.configuration = { cluster, format: 2 };
    pass(500);
    expect(name.isLogged()).to.equal(true);
    expect(events).to.have.length(2);
  });

  it('is not proposed by a follower', () => {
    const { name, events } = follow(new OneAgent());
    expect(name.isLogged()).to.equal(false);
    expect(events).to.deep.equal([]);
  });
});
