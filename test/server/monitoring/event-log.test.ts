import { expect } from 'chai';
import { EventLog, type NodeSample } from '../../../src/server/monitoring/event-log.js';
import { formatEvents } from '../../../src/server/monitoring/format-events.js';

/** What node 1 tells after these seconds, the first event first. */
function told(seconds: readonly Partial<NodeSample>[]): string[] {
  const event_log = new EventLog(() => 0);
  for (const second of seconds)
    event_log.poll({ reason: undefined, others: undefined, flush_ms: 1, slow_ms: 100, ...second });
  return formatEvents([{ member: 1, events: event_log.events }]).map(({ text }) => text);
}

const LEADING: Partial<NodeSample> = { others: new Map([[2, true]]) };

describe('monitoring: EventLog', () => {
  it('names members that the leader misses, and those that are back', () => {
    const without = { others: new Map([[2, false]]) };
    expect(told([LEADING, without, without, LEADING])).to.eql([
      'node 2 became unreachable',
      'node 2 is reachable again',
    ]);
  });

  it('says what keeps a leader from answering if it lasts, and nothing of a moment, a start or a follower', () => {
    const hindered = { ...LEADING, reason: 'no' };
    expect(told([LEADING, hindered, hindered, hindered, hindered, LEADING])).to.eql([
      'node 1 cannot serve requests: no',
      'node 1 is serving requests again',
    ]);
    expect(told([LEADING, hindered, hindered, LEADING])).to.eql([]);
    expect(told([hindered, hindered, hindered, hindered, LEADING])).to.eql([]);
    const following = { reason: 'no' };
    expect(told([LEADING, following, following, following, following, {}])).to.eql([]);
  });

  it('tells of a slow disk once in a minute', () => {
    const slow = { flush_ms: 250.4 };
    expect(told(Array.from({ length: 60 }, () => slow))).to.eql([
      'the disk of node 1 took 250 ms for a write',
    ]);
    const slower = { flush_ms: 400 };
    expect(told([...Array.from({ length: 60 }, () => slow), slower])).to.eql([
      'the disk of node 1 took up to 400 ms for a write, 2 times',
    ]);
  });

  it('puts together what slow disks did until something else happened', () => {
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
