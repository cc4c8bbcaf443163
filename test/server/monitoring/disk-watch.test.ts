import { expect } from 'chai';
import { DiskWatch } from '../../../src/server/monitoring/disk-watch.js';

/** Returns a `DiskWatch` that the test polls, with 100 ms per poll, and its log lines. */
function watch(): {
  disk: DiskWatch;
  lines: string[];
  flush: (polls: number) => void;
  poll: (times: number) => void;
} {
  const lines: string[] = [];
  const disk = new DiskWatch({
    leader_timeout_ms: 400,
    log: (level, code, text) => lines.push(`${level} ${code}: ${text}`),
  });
  disk.stop();
  const poll = (times: number): void => {
    for (let i = 0; i < times; i++) disk.poll();
  };
  const flush = (polls: number): void => {
    disk.writing();
    poll(polls);
    disk.durable();
  };
  return { disk, lines, flush, poll };
}

describe('slow disk detection', () => {
  it('warns about a flush that is too slow for the leader timeout, and suggests a timeout', () => {
    const { lines, flush } = watch();
    for (const polls of [9, 26, 5]) flush(polls);
    expect(lines).to.deep.equal([
      'warn slow-disk: the disk took about 900 ms to flush a write. Such delays slow down writes, and can move ' +
        'the leadership. If they recur, use a faster disk',
    ]);
  });

  it('warns at most once per minute, about the slowest flush since the last warning', () => {
    const { lines, flush, poll } = watch();
    flush(4);
    poll(1);
    for (let i = 0; i < 20; i++) flush(i === 7 ? 26 : 4);
    expect(lines).to.have.length(1);
    poll(600);
    expect(lines).to.have.length(2);
    expect(lines[1]).to.include('about 2600 ms');
  });

  it('warns about a stalled flush before it completes', () => {
    const { disk, lines, poll } = watch();
    disk.writing();
    poll(99);
    expect(lines).to.deep.equal([]);
    poll(1);
    expect(lines).to.have.length(1);
  });

  it('does not warn about flushes that span only a few polls', () => {
    const { lines, flush } = watch();
    for (let i = 0; i < 100; i++) flush(i % 3);
    expect(lines).to.deep.equal([]);
  });
});
