import { expect } from 'chai';
import { newAgent, restore } from '../../src/core/agent.js';
import { snapshotOf } from '../../src/core/safety/installation.js';
import { wasExecuted } from '../../src/core/safety/learner.js';
import { formatAfterSnapshot, formatFor, VERSIONS_FORMAT } from '../../src/core/types/configuration.js';
import { textOf } from '../../src/core/types/value.js';
import type { Decree } from '../../src/core/types/decree.js';
import { entry, round } from '../../src/core/types/ids.js';
import { MAX_ENTRIES_IN_FLIGHT } from '../../src/core/types/limits.js';
import { MessageType } from '../../src/core/types/message.js';
import { decreeOfSystemEntry } from '../../src/core/types/system-entry.js';
import { NOTHING_PROMISED } from '../../src/core/types/round.js';
import { accepted, ask, config, decree, heartbeat, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const at = (time_ms: number): Decree => decreeOfSystemEntry({ time_ms });

/** Returns the distinct proposals of the latest step. */
function proposed(one: OneAgent): string[] {
  const values = one.sent(MessageType.AcceptRequest).map(({ entry: e, value }) => `${e} ${textOf(value)}`);
  return [...new Set(values)];
}

/** Submits the decree to the leader and commits it. */
function log(one: OneAgent, systemDecree: Decree): void {
  const { next, round: r } = one.state.proposer.term!;
  one.step({ type: 'system-entry', decree: systemDecree }).message(1, accepted(next, r, systemDecree));
}

describe('core, time', () => {
  it('logs a time entry before later requests and does not execute it as a request', () => {
    const one = new OneAgent().lead().client(1, hello());
    one.step({
      type: 'several',
      events: [
        { type: 'system-entry', decree: at(1000) },
        { type: 'client', connection: [...one.state.clients.connections.keys()][0]!, message: ask(1, 'x') },
      ],
    });
    expect(proposed(one)).to.deep.equal(['0 {"time_ms":1000}', '1 x']);
    const { round: r } = one.state.proposer.term!;
    one.message(1, accepted(0, r, at(1000)));
    expect(one.state.learner.committed).to.equal(1);
    expect(wasExecuted(one.state.learner, entry(0))).to.equal(false);
    expect(one.state.learner.time).to.deep.equal({ began_ms: 1000, now_ms: 1000 });
  });

  it('never moves the time backwards', () => {
    const one = new OneAgent().lead();
    for (const time_ms of [1000, 3000, 2000]) log(one, at(time_ms));
    expect(one.state.learner).to.deep.include({ committed: 3, time: { began_ms: 1000, now_ms: 3000 } });
  });

  it('takes `calls_from` from the first time entry only', () => {
    const one = new OneAgent().lead();
    log(one, decreeOfSystemEntry({ time_ms: 1000, calls_from: 7 }));
    log(one, decreeOfSystemEntry({ time_ms: 2000, calls_from: 9 }));
    expect(one.state.learner.time).to.deep.equal({ began_ms: 1000, now_ms: 2000, calls_from: 7 });
  });

  it('queues system entries until it becomes leader, and drops them on a follower', () => {
    const one = new OneAgent();
    const alarm = decreeOfSystemEntry({ time_ms: 800, of: '0.3af4868b88fae430' });
    for (const systemDecree of [alarm, at(900), at(1000)]) {
      one.step({ type: 'system-entry', decree: systemDecree });
    }
    expect(proposed(one)).to.be.empty;
    one.lead();
    expect(proposed(one)).to.deep.equal([`0 ${textOf(alarm.value)}`, '1 {"time_ms":1000}']);
    const other = new OneAgent().message(1, heartbeat(1, 1)).step({ type: 'system-entry', decree: at(1000) });
    expect(other.state.clients.system_entries).to.be.empty;
  });

  it('queues a time entry at the in-flight limit, ahead of later requests', () => {
    const one = new OneAgent().lead().client(1, hello());
    for (let i = 0; i < MAX_ENTRIES_IN_FLIGHT; i++) one.step({ type: 'system-entry', decree: at(i) });
    one.step({ type: 'system-entry', decree: at(5000) }).client(1, ask(1, 'x'));
    expect(proposed(one)).to.be.empty;
    const { round: r } = one.state.proposer.term!;
    one.message(1, accepted(0, r, at(0)));
    expect(proposed(one)).to.deep.equal([`${MAX_ENTRIES_IN_FLIGHT} {"time_ms":5000}`]);
    one.message(1, accepted(1, r, at(1)));
    expect(proposed(one)).to.deep.equal([`${MAX_ENTRIES_IN_FLIGHT + 1} x`]);
    // The queue is cleared when the term ends.
    one.step({ type: 'system-entry', decree: at(6000) }).message(2, heartbeat(2, 50));
    expect(one.state.clients.system_entries).to.be.empty;
  });

  it('stores the time in a snapshot and restores it', () => {
    const one = new OneAgent().lead();
    const cluster = { cluster: '00', format: 3 };
    const before = snapshotOf(one.state, cluster, []);
    expect(before).not.to.have.property('time_ms');
    expect(formatAfterSnapshot(before)).to.be.below(VERSIONS_FORMAT);
    log(one, at(1000));
    log(one, at(2000));
    const snapshot = snapshotOf(one.state, cluster, []);
    expect(snapshot.time_ms).to.equal(2000);
    expect(formatAfterSnapshot(snapshot)).to.equal(VERSIONS_FORMAT);
    const summary = { used: round(0), promised: NOTHING_PROMISED, fence: 0, length: 0, committed: entry(0) };
    const next = newAgent(config(0));
    restore(next, summary, snapshot);
    expect(next.learner.time).to.deep.equal({ began_ms: 2000, now_ms: 2000 });
  });

  it('requires a format that older releases reject', () => {
    expect(formatFor(at(1000))).to.equal(VERSIONS_FORMAT);
    expect(formatFor(decree('{"time_ms":1000}', 65_537, 1))).to.equal(1);
  });
});
