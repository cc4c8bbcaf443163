import { expect } from 'chai';
import { join } from 'node:path';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';
import { expectAlive, expectInLog, load, sameLog, type Load } from './support/load.js';
import { DEEP, deep, EVERY, FAULTS_TIMEOUT_MS, some } from '../../support/depth.js';
import { itUnless } from '../../support/skipping.js';
import { countCalls, recording, spread, NO_STRACE, under } from './support/strace.js';

/** The system calls through which a node has external effects. */
const DISK_CALLS = ['openat', 'pwrite64', 'fdatasync', 'fsync', 'rename'];
const WIRE_CALLS = ['write', 'sendmsg'];

/** The number of kills per system call. The deep run covers every call. */
const SAMPLES = EVERY ? 2 : 1;

/** A node that has not reached the fatal call after this many acknowledged requests is killed. */
const REQUESTS_PER_INCARNATION = deep(30, 60);

/** Small segments ensure that segment switches are interrupted too. */
const VALUES_PER_SEGMENT = 4;
const PADDING_BYTES = 1_000;
const SEGMENT_BYTES = 2 * VALUES_PER_SEGMENT * PADDING_BYTES;

/** Limited, because the many small segments make each recovery slower. */
const INCARNATIONS_PER_CLUSTER = 50;

/** A system call, and the ordinal number at which the node is killed. */
type Death = readonly [call: string, n: number];

/** Whether the node reached the fatal call. */
type Outcome = 'died' | 'outlived';

/** Waits until `node` has died or enough requests are acknowledged, and kills it in the latter case. */
async function runIncarnation(node: TestNode, work: Load): Promise<Outcome> {
  const goal = work.acknowledged.length + REQUESTS_PER_INCARNATION;
  const outcome = await eventually<Outcome>('death, or enough requests', () => {
    if (!node.process.running) return 'died';
    return work.acknowledged.length >= goal ? 'outlived' : undefined;
  });
  const end = await (outcome === 'died' ? node.process.ended : node.kill());
  expect(end, node.process.stderr).to.eql({ code: null, signal: 'SIGKILL' });
  return outcome;
}

describe('faults: a crash at every system call', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  const traced = itUnless(NO_STRACE);

  /** Starts two of three nodes, so that each commit needs the victim. The third starts at the end. */
  async function pair(): Promise<{
    all: Cluster;
    victim: TestNode;
    work: Load;
    finish: () => Promise<void>;
  }> {
    const all = await cluster({ nodes: 3, starting: [0, 1], segment_bytes: SEGMENT_BYTES });
    const [victim] = all.nodes as [TestNode];
    const work = load(all, { echo: true, padding_bytes: PADDING_BYTES });
    await work.more(5);
    await victim.kill();
    const finish = async (): Promise<void> => {
      await victim.start();
      await work.more(5);
      await all.nodes[2]!.start();
      await work.stop();
      await expectAlive(all);
      expectInLog(await sameLog(all), work.acknowledged, work.refused);
      await Promise.all(all.running.map((node) => node.kill()));
    };
    return { all, victim, work, finish };
  }

  /** Selects the calls at which to kill the node. */
  function wantedOf(calls: readonly string[], counted: ReadonlyMap<string, number>): Death[] {
    expect([...counted.keys()]).to.include.members([...calls]);
    return calls.flatMap((call) => {
      const last = counted.get(call) ?? 0;
      return spread(last, DEEP ? last : SAMPLES).map((n): Death => [call, n]);
    });
  }

  /** Counts a node's system calls from its start through its first requests. */
  async function callsOf(all: Cluster, node: TestNode, work: Load): Promise<Map<string, number>> {
    const file = join(all.directory, 'calls');
    node.launchUnder(recording([...DISK_CALLS, ...WIRE_CALLS].join(','), file));
    expect(await runIncarnation(node, work)).to.equal('outlived');
    return countCalls(file);
  }

  for (const [target, calls] of some(1, [
    ['the disk', DISK_CALLS],
    ['sockets and pipes', WIRE_CALLS],
  ] as const)) {
    traced(
      `row 2: no acknowledged write is lost when a node in a bare quorum is killed at the nth call to ${target}`,
      async () => {
        let wanted: Death[] | undefined;
        let deaths = 0;
        for (let done = 0; wanted === undefined || done < wanted.length; done += INCARNATIONS_PER_CLUSTER) {
          const { all, victim, work, finish } = await pair();
          wanted ??= wantedOf(calls, await callsOf(all, victim, work));
          for (const [call, n] of wanted.slice(done, done + INCARNATIONS_PER_CLUSTER)) {
            // Consecutive incarnations are killed, so that recoveries are interrupted too.
            victim.launchUnder(under(call, `signal=KILL:when=${n}`));
            if ((await runIncarnation(victim, work)) === 'died') deaths++;
          }
          await finish();
        }
        // The number of calls varies between runs, so the last ones may not be reached.
        expect(deaths, `deaths of ${wanted.length}`).to.be.at.least(wanted.length / 2);
      },
    );
  }
});
