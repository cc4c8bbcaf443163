import { expect } from 'chai';
import { EventLog, type NodeSample } from '../../../src/server/monitoring/event-log.js';
import { formatEvents } from '../../../src/server/monitoring/format-events.js';

/** Returns the event texts of node 1 after these samples, one per second. */
function eventTexts(seconds: readonly Partial<NodeSample>[]): string[] {
  const event_log = new EventLog(() => 0);
  for (const second of seconds) {
    event_log.poll({ reason: undefined, others: undefined, flush_ms: 1, slow_ms: 100, ...second });
  }
  return formatEvents([{ member: 1, events: event_log.events }]).map(({ text }) => text);
}

const LEADING: Partial<NodeSample> = { others: new Map([[2, true]]) };

describe('monitoring: EventLog', () => {
  it('dates the loss of a member at the last contact', () => {
    const log = new EventLog(() => 9_000);
    const others = new Map([[3, false]]);
    log.poll({ reason: undefined, others, idleOf: () => 6_000, flush_ms: 0, slow_ms: 1 });
    expect(log.events).to.eql([{ kind: 'silent', member: 3, ago_ms: 6_000 }]);
  });

  it('records members that become unreachable and reachable again', () => {
    const without = { others: new Map([[2, false]]) };
    expect(eventTexts([LEADING, without, without, LEADING])).to.eql([
      'node 2 became unreachable',
      'node 2 is reachable again',
    ]);
  });

  it('records that a leader cannot serve only if it lasts, and not at startup or on a follower', () => {
    const hindered = { ...LEADING, reason: 'no' };
    expect(eventTexts([LEADING, hindered, hindered, hindered, hindered, LEADING])).to.eql([
      'node 1 cannot serve requests: no',
      'node 1 is serving requests again',
    ]);
    expect(eventTexts([LEADING, hindered, hindered, LEADING])).to.eql([]);
    expect(eventTexts([hindered, hindered, hindered, hindered, LEADING])).to.eql([]);
    const following = { reason: 'no' };
    expect(eventTexts([LEADING, following, following, following, following, {}])).to.eql([]);
  });

  it('records a slow disk at most once per minute', () => {
    const slow = { flush_ms: 250.4 };
    expect(eventTexts(Array.from({ length: 60 }, () => slow))).to.eql([
      'the disk of node 1 took 250 ms for a write',
    ]);
    const slower = { flush_ms: 400 };
    expect(eventTexts([...Array.from({ length: 60 }, () => slow), slower])).to.eql([
      'the disk of node 1 took up to 400 ms for a write, 2 times',
    ]);
  });

  it('merges consecutive slow-disk events of all members', () => {
    const slow = (ago_ms: number, flush_ms: number) => ({ kind: 'slow-disk', flush_ms, ago_ms }) as const;
    const events = formatEvents([
      { member: 1, events: [slow(50, 250), { kind: 'serves', ago_ms: 40 }, slow(10, 300)] },
      { member: 2, events: [slow(20, 500), slow(5, 260)] },
      { member: 3, events: [slow(30, 270)] },
    ]);
    expect(events.map(({ ago_ms, text }) => `${ago_ms}: ${text}`)).to.eql([
      '5: the disks of nodes 1, 2 and 3 took up to 500 ms for a write, 4 times',
      '40: node 1 is serving requests again',
      '50: the disk of node 1 took 250 ms for a write',
    ]);
  });
});
