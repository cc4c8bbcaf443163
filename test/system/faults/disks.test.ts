import { expect } from 'chai';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { endOf, lastSegment } from '../../support/journal-files.js';
import { eventually } from '../../support/process.js';
import { checkedTitle } from './support/porcupine.js';
import {
  expectAlive,
  expectDurableFirst,
  expectInLog,
  expectConsistent,
  load,
  sameLog,
  type Load,
} from './support/load.js';
import { deep, EVERY, FAULTS_TIMEOUT_MS, some } from '../../support/depth.js';
import { itSlowUnless, itUnless } from '../../support/skipping.js';
import { ONE_DISK_THREAD, spread, tamper, NO_STRACE, under } from './support/strace.js';
import { moveToSmallDisk, whyNoMounts } from './support/small-disk.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

const NO_MOUNTS = whyNoMounts();

/** The first write of an incarnation is the informational pid in the lock file. */
const FIRST_JOURNAL_CALL = 1;

/** The ordinal numbers of the flushes or writes that fail. */
const FAILING = deep(EVERY ? [3, 12] : [12], spread(60, 60)).filter((n) => n > FIRST_JOURNAL_CALL);

/** The failure recurs after this many calls, because on a busy machine it can hit a speed test instead of the journal. */
const FAILURE_INTERVAL = 50;

const HANGS_MS = some(1, deep([200, 1_000], [200, 1_000, 10_000]));

/** The small disk holds only a few segments. */
const SMALL_DISK_KIB = 256;
const SEGMENT_BYTES = 32 * 1024;

/** Attempts to drop a write. One succeeds only if the faked length matches the write. */
const MAX_DROP_ATTEMPTS = 10;
/** The minimum size of a record group. */
const MIN_GROUP_BYTES = 64;

describe(checkedTitle('faults: disks'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  const traced = itUnless(NO_STRACE);

  /** Checks availability and the log of a cluster without an application. */
  async function expectLogIntact(all: Cluster, work: Load): Promise<void> {
    await expectAlive(all);
    await work.stop();
    expectInLog(await sameLog(all), work.acknowledged, work.refused);
  }

  /** Runs `fault` with two of three nodes, so that each commit needs the faulty disk. The third starts at the end. */
  async function withOneNeeded(
    fault: (node: TestNode, work: Load, all: Cluster) => Promise<void>,
    options: { segment_bytes?: number } = {},
  ): Promise<void> {
    const all = await cluster({ nodes: 3, starting: [0, 1], env: ONE_DISK_THREAD, ...options });
    const [node] = all.nodes as [TestNode];
    const work = load(all, { echo: true, padding_bytes: 500 });
    await work.more(BETWEEN);
    await fault(node, work, all);
    await all.start();
    await work.more(BETWEEN);
    await expectLogIntact(all, work);
  }

  for (const [row, call, how, reason] of some(1, [
    ['29', 'fdatasync', 'error=EIO', /EIO/],
    ['31', 'pwrite64', 'error=ENOSPC', /ENOSPC/],
    ['32', 'pwrite64', 'error=EIO', /EIO/],
  ] as const)) {
    traced(`row ${row}: ${call} with ${how} stops a node whose vote is needed, and no write is lost`, () =>
      withOneNeeded(
        async (node, work) => {
          for (const n of FAILING) {
            await node.process.end();
            const program = node.launchUnder(under(call, `${how}:when=${n}+${FAILURE_INTERVAL}`));
            const end = await eventually('its exit', () => (program.running ? undefined : program.ended));
            expect(end, program.stderr).to.eql({ code: 1, signal: null });
            // The cause is on the last line during startup, and in the log afterwards.
            expect(program.stderr).to.match(reason);
            await node.start();
            await work.more(4);
          }
        },
        { segment_bytes: SEGMENT_BYTES },
      ),
    );
  }

  for (const hang_ms of HANGS_MS) {
    for (const who of some(1, ['all', 'the leader', 'a follower'] as const)) {
      traced(
        `row 30: no write is acknowledged before it is durable when flushes take ${hang_ms} ms at ${who}`,
        async () => {
          const all = await cluster({ nodes: 3, app: 'kvapp', default_times: true });
          const { leader, followers } = await all.roles();
          const work = load(all);
          await work.more(BETWEEN);
          const slow = { 'the leader': [leader], 'a follower': [followers[0]!], all: all.nodes }[who];
          const how = `delay_enter=${hang_ms * 1000}`;
          const tampering = await Promise.all(slow.map((node) => tamper(all, node, 'fdatasync', how)));
          const start = work.history.now();
          if (who === 'all') {
            // Long delays may prevent any election, so there is no response to wait for.
            await pause(3 * hang_ms);
            expectDurableFirst(work, start, work.history.now(), hang_ms);
          } else await work.more(BETWEEN, 60_000);
          if (who === 'a follower') expect(leader.process.log('abdicated')).to.eql([]);
          await Promise.all(tampering.map((strace) => strace.end('SIGTERM')));
          await work.more(BETWEEN);
          await expectConsistent(all, work);
        },
      );
    }
  }

  const itSlowWithMounts = itSlowUnless(NO_MOUNTS);
  itSlowWithMounts(
    'row 31: a node exits when its disk is full and recovers once there is space, while the cluster stays available',
    async () => {
      const all = await cluster({ nodes: 3, segment_bytes: SEGMENT_BYTES });
      const { follower } = await all.roles();
      const work = load(all, { echo: true, padding_bytes: 500 });
      await work.more(BETWEEN);
      await follower.kill();
      const disk = await moveToSmallDisk(all, follower, SMALL_DISK_KIB);
      const program = follower.launchUnder(disk.prefix);
      expect(await program.over('its exit on the full disk'), program.stderr).to.eql({
        code: 1,
        signal: null,
      });
      expect(program.stderr).to.match(/ENOSPC|short write/);
      expect(program.log('journal-preparation'), 'the advance warning').to.have.length.above(0);
      // Without free space it exits again, at startup or soon after.
      expect((await follower.launchUnder(disk.prefix).over('its exit on the full disk')).code).to.equal(1);
      await work.more(BETWEEN);
      await disk.remount(`size=${256 * SMALL_DISK_KIB}k`);
      await follower.launchUnder(disk.prefix).logged('started');
      await work.more(BETWEEN);
      await expectLogIntact(all, work);
    },
  );

  /** Returns the lengths of a node's journal writes while the callback runs. */
  async function writtenLengths(
    all: Cluster,
    node: TestNode,
    sendRequests: () => Promise<unknown>,
  ): Promise<number[]> {
    const file = join(all.directory, 'writes');
    const words = ['-f', '-o', file, '-e', 'trace=pwrite64', '-p', String(node.process.pid)];
    const strace = all.run('strace', ['strace', ...words]);
    await strace.until('the attachment to the node', () => /attached/.test(strace.stderr) || undefined);
    await sendRequests();
    await strace.end('SIGTERM');
    const lines = (await readFile(file, 'latin1')).split('\n');
    return lines.flatMap((line) => Number(/pwrite64\(.*, (\d+), \d+\) = \1$/.exec(line)?.[1] ?? []));
  }

  traced(
    'row 32: a node refuses to start if the disk silently dropped a write in the middle of its journal',
    async () => {
      const all = await cluster({ nodes: 3 });
      const { follower } = await all.roles();
      const client = all.client();
      // Sequential values of equal length produce groups of equal length, which the faked return value must match.
      let requests = 0;
      const sendRequests = async (): Promise<void> => {
        for (let i = 0; i < 5; i++) await client.request(`value ${1000 + requests++}`);
        await all.settled();
      };
      await sendRequests();
      for (let tries = 0; tries < MAX_DROP_ATTEMPTS; tries++) {
        const lengths = await writtenLengths(all, follower, sendRequests);
        const length = lengths.sort((a, b) => a - b)[Math.floor(lengths.length / 2)]!;
        const file = await lastSegment(follower);
        const strace = await tamper(all, follower, 'pwrite64', `retval=${length}:when=1`);
        await sendRequests().catch(() => undefined);
        await strace.end('SIGTERM');
        const result = await resultOf(follower, file);
        if (result === 'swallowed') break;
        if (result === 'ended') await follower.start();
      }
      await sendRequests();
      const file = await lastSegment(follower);
      expect(await hasDroppedWrite(file), 'a write was dropped').to.equal(true);
      await follower.kill();
      const { code, text } = await follower.refusal();
      expect(code, text).to.equal(1);
      expect(text)
        .to.contain(file)
        .and.match(/offset \d+/);
      expect((await client.request('still available')).value).to.equal('still available');
      expectInLog(await sameLog(all), []);
    },
  );
});

/** The time within which a node exits after a short write. */
const END_MS = 3_000;

/**
 * Returns the result of a faked write. With a wrong length, the node detects the failure and exits shortly afterwards.
 * With the right length, the write is silently dropped. A write that is not a record group is only repeated.
 */
function resultOf(node: TestNode, file: string): Promise<'swallowed' | 'ended' | 'served'> {
  return eventually(
    'the result of the faked write',
    async () => {
      if (!node.running) return 'ended' as const;
      return (await hasDroppedWrite(file)) ? ('swallowed' as const) : undefined;
    },
    { timeout_ms: END_MS },
  ).catch(() => 'served');
}

/** Whether the file has a run of zeros between records. */
async function hasDroppedWrite(file: string): Promise<boolean> {
  const written = (await readFile(file)).subarray(0, await endOf(file));
  return written.includes(Buffer.alloc(MIN_GROUP_BYTES));
}
