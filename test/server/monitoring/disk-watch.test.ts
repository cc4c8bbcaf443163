import { expect } from 'chai';
import { DiskWatch } from '../../../src/server/monitoring/disk-watch.js';

/** A watch that looks when the test says so, every 100 ms of its leader timeout, and what it has said. */
function watch(): {
  disk: DiskWatch;
  said: string[];
  flush: (looks: number) => void;
  poll: (times: number) => void;
} {
  const said: string[] = [];
  const disk = new DiskWatch({
    leader_timeout_ms: 400,
    log: (level, code, text) => said.push(`${level} ${code}: ${text}`),
  });
  disk.stop();
  const poll = (times: number): void => {
    for (let i = 0; i < times; i++) disk.poll();
  };
  const flush = (looks: number): void => {
    disk.writing();
    poll(looks);
    disk.durable();
  };
  return { disk, said, flush, poll };
}

describe('server, the watch on the disk', () => {
  it('names a disk that is too slow for the leader timeout, and a timeout that would do', () => {
    const { said, flush } = watch();
    for (const looks of [9, 26, 5]) flush(looks);
    expect(said).to.deep.equal([
      'warn slow-disk: the disk took about 900 ms to flush a write, which is too slow for a leader timeout ' +
        'of 400 ms and may cause unnecessary elections. Use a faster disk, or start all nodes with ' +
        '--leader-timeout-ms 4500',
    ]);
  });

  it('says so once a minute at most, of the slowest since then', () => {
    const { said, flush, poll } = watch();
    flush(4);
    poll(1);
    for (let i = 0; i < 20; i++) flush(i === 7 ? 26 : 4);
    expect(said).to.have.length(1);
    poll(600);
    expect(said).to.have.length(2);
    expect(said[1]).to.include('about 2600 ms').and.include('--leader-timeout-ms 13000');
  });

  it('tells of a flush that does not end before it ends', () => {
    const { disk, said, poll } = watch();
    disk.writing();
    poll(99);
    expect(said).to.deep.equal([]);
    poll(1);
    expect(said).to.have.length(1);
  });

  it('says nothing of flushes that are quick, however many, nor of the time in which the process stood still', () => {
    const { said, flush } = watch();
    for (let i = 0; i < 100; i++) flush(i % 3);
    expect(said).to.deep.equal([]);
  });
});
