import { expect } from 'chai';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { CHECKSUM_BYTES, GROUP_HEADER_BYTES } from '../../../src/journal/format.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { endOf, lastSegment, overwrite } from '../../support/journal-files.js';
import { eventually, paxosd, type Program } from '../../support/process.js';
import { preloadPrefix } from './support/preload-environment.js';
import { checkedTitle } from './support/porcupine.js';
import { executedIn, expectAlive, expectInLog, expectConsistent, load, sameLog } from './support/load.js';
import { deep, EVERY, FAULTS_TIMEOUT_MS, itSlow, some } from '../../support/depth.js';
import { itSlowUnless } from '../../support/skipping.js';
import { spread, STRACE, NO_STRACE, under } from './support/strace.js';

/** The number of consecutive leader kills. */
const KILLS = deep(EVERY ? 4 : 2, 200);

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

/** The number of times that one node is killed during recovery. */
const RECOVERIES = deep(4, 60);

/** The maximum count of one system call during recovery. */
const MAX_STEP = 6;

/** The approximate duration of a recovery. The node is killed within it. */
const RECOVERY_MS = 400;

/** The number of processes that compete for one data directory. */
const RIVALS = 4;

/** Returns all permutations. */
function permutations<T>(items: readonly T[]): T[][] {
  if (items.length < 2) return [[...items]];
  return items.flatMap((item, i) =>
    permutations([...items.slice(0, i), ...items.slice(i + 1)]).map((others) => [item, ...others]),
  );
}

/** Waits until a node has logged `started` or has exited. */
async function startedOrDead(program: Program): Promise<void> {
  const over = (): true | undefined => !program.running || program.log('started').length > 0 || undefined;
  await eventually('its start or exit', over);
}

describe(checkedTitle('faults: process crashes'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  const itSlowWithStrace = itSlowUnless(NO_STRACE);

  it(`row 1: history stays consistent when the leader is killed ${KILLS} times under load`, async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp' });
    const work = load(all);
    for (let kill = 0; kill < KILLS; kill++) {
      const leader = await all.leader();
      await work.more(BETWEEN);
      await leader.kill();
      await work.more(4);
      await leader.start();
    }
    await work.more(BETWEEN);
    const log = await expectConsistent(all, work);
    expect(executedIn(log).size).to.be.above(BETWEEN * KILLS);
  });

  itSlow(
    'row 3: history stays consistent when one, two and all three nodes are killed under load and restarted',
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      const everyOrder = permutations([0, 1, 2]);
      const chosen = deep([[2, 0, 1]], everyOrder);
      for (const order of chosen) {
        for (const count of [1, 2, 3]) {
          await work.more(BETWEEN);
          const { leader, followers } = await all.roles();
          // First a follower, then also the leader, then all nodes.
          const dying = [followers[0]!, leader, followers[1]!].slice(0, count);
          await Promise.all(dying.map((node) => node.kill()));
          if (count === 1) await work.more(BETWEEN);
          for (const i of order) if (!all.nodes[i]!.running) await all.nodes[i]!.start();
        }
      }
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );

  /** Starts a cluster under load and kills a follower, whose journal the test then tears. */
  async function torn(): Promise<{ all: Cluster; victim: TestNode; finish: () => Promise<void> }> {
    const all = await cluster({ nodes: 3, segment_bytes: 64 * 1024 });
    const { follower: victim } = await all.roles();
    const work = load(all, { echo: true, pace_ms: 20 });
    await work.more(BETWEEN);
    await victim.kill();
    return {
      all,
      victim,
      finish: async () => {
        await victim.start();
        await expectAlive(all);
        await work.stop();
        expectInLog(await sameLog(all), work.acknowledged, work.refused);
      },
    };
  }

  /** Appends half a group header, like a crash during a write. Peers would detect the loss of a flushed group. */
  async function tear(node: TestNode): Promise<void> {
    const file = await lastSegment(node);
    const bytes = await readFile(file);
    const end = await endOf(file);
    // An interrupted recovery may have left the previous half.
    if (bytes.toString('latin1', end - 1, end) !== '\n') return;
    const group = bytes.lastIndexOf(' group ') - CHECKSUM_BYTES + 1;
    await overwrite(file, end, bytes.subarray(group, group + GROUP_HEADER_BYTES / 2));
  }

  // With strace, the next test covers the same cases and more.
  (STRACE ? itSlow : it)(
    `row 4: a node recovers from a torn write after being killed ${RECOVERIES} times during recovery`,
    async () => {
      const { victim, finish } = await torn();
      await tear(victim);
      for (const moment of spread(RECOVERY_MS, RECOVERIES)) {
        const program = victim.launch();
        // The delay is the parameter under test, so there is no event to wait for.
        await pause(moment);
        expect(await program.end()).to.eql({ code: null, signal: 'SIGKILL' });
      }
      await finish();
    },
  );

  itSlowWithStrace(
    'row 4: a node recovers from a torn write after being killed at each system call of its recovery',
    async () => {
      const { victim, finish } = await torn();
      // Every such recovery makes the first calls. A node that starts without reaching a later one is killed.
      const first: [call: string, n: number][] = [
        ['ftruncate', 1],
        ['pwrite64', 2],
        ['fsync', 1],
        ['rename', 1],
        ['fsync', 2],
      ];
      const more = ['pwrite64', 'fsync', 'fdatasync', 'rename'].flatMap((call) =>
        spread(MAX_STEP, MAX_STEP).map((n): [string, number] => [call, n]),
      );
      let deaths = 0;
      for (const [call, n] of deep(first, [...first, ...more])) {
        await tear(victim);
        const program = victim.launchUnder(under(call, `signal=KILL:when=${n}`));
        await startedOrDead(program);
        if (program.running) await program.end();
        else deaths++;
        expect(await program.ended, program.stderr).to.eql({ code: null, signal: 'SIGKILL' });
      }
      expect(deaths).to.be.at.least(first.length);
      await finish();
    },
  );

  for (const [where, at] of some(1, [
    ['before a datagram is handled', 'datagram:40'],
    ['while responding to clients', 'answer:20'],
    ['while sending datagrams', 'send:40'],
    ['in a timer', 'timer:8'],
  ] as const)) {
    itSlow(
      `row 12: an exception ${where} is logged once and exits the node with code 1, without losing a write`,
      async () => {
        const all = await cluster({ nodes: 3 });
        const leader = await all.leader();
        const work = load(all, { echo: true });
        await work.more(4);
        await leader.kill();
        // Kill each other leader until the restarted node leads and reaches the fault.
        const program = leader.launchUnder(
          preloadPrefix({ FAULT_THROW: at, FAULT_ONCE: join(all.directory, 'thrown') }),
        );
        // Datagrams can arrive before it logs `started`, so it may already have exited.
        await startedOrDead(program);
        await eventually('its exit', async () => {
          if (!program.running) return true;
          const leading = all.running.find(
            (node) => node !== leader && node.process.log('leading').length > 0,
          );
          const status = await leading?.status();
          if (status?.role !== 'leader') return undefined;
          await leading!.kill();
          await leading!.start();
          return undefined;
        });
        expect(await program.ended).to.eql({ code: 1, signal: null });
        expect([...program.log('uncaught'), ...program.log('failed')]).to.have.length(1);
        expect(program.stderr).to.contain('thrown on purpose');
        await leader.start();
        await work.more(BETWEEN);
        await expectAlive(all);
        await work.stop();
        expectInLog(await sameLog(all), work.acknowledged, work.refused);
        expect(leader.process.log('uncaught')).to.eql([]);
      },
    );
  }

  itSlow(
    `row 14: of ${RIVALS} processes started concurrently on one directory, one runs and the others report the lock`,
    async () => {
      const all = await cluster({ nodes: 1 });
      const [node] = all.nodes as [TestNode];
      const { entry } = await all.client().request('before');
      await node.kill();
      const command = paxosd('start', '--data-dir', node.directory, '--log-format', 'json');
      const rivals = Array.from({ length: RIVALS }, (_, i) => all.run(`rival ${i}`, command));
      await eventually('a single remaining process', () =>
        rivals.filter(({ running }) => running).length === 1 ? true : undefined,
      );
      const winner = rivals.find(({ running }) => running)!;
      await winner.logged('started');
      for (const rival of rivals.filter((one) => one !== winner)) {
        expect((await rival.ended).code).to.equal(1);
        // The winner takes the lock shortly before it writes its pid.
        expect(rival.stderr).to.match(new RegExp(`in use by (process ${winner.pid}|another process)`));
        expect(rival.stderr).to.contain(node.directory);
      }
      // The new leader commits its previously accepted entries before it responds to a later request.
      expect((await all.client().request('after')).value).to.equal('after');
      expect((await all.client().query(entry)).value).to.equal('before');
    },
  );
});
