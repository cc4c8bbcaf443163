import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { TestNode } from '../../../support/cluster.js';
import type { FaultProxy } from '../../../support/fault-proxy.js';
import { Minio, S3_ENV } from '../../../support/minio.js';
import { eventually, PROJECT } from '../../../support/process.js';
import { SeededRandom } from '../../../support/random.js';
import { SEED } from '../support/random.js';
import { endNode } from '../support/end-node.js';
import { ProgramCluster } from '../support/program-cluster.js';
import { expectConsistent, load, type Load } from '../support/load.js';
import { slowRows, deep } from '../../../support/depth.js';
import type { Network } from '../support/namespaces.js';
import type { Rows, World } from '../support/rows.js';
import { connectStore, TIEBREAKER_FLAGS } from './store.js';

/** Faults per row. The first ones are each kind once. */
const COUNT = Number(process.env['FAULTS_KEPT'] ?? deep(0, 250));

/** If set, one JSON line per fault is appended to this file, with the time until the survivor was ready on its own (`alone_ms`) and the longest gap between two responses, which includes the clients' timeouts. */
const REPORT = process.env['FAULTS_REPORT'];

/** Responses between two faults. */
const BETWEEN = 20;

/** The default delay before a node rejoins doubles at each failure, and would reach minutes in a long row. */
const QUICK_READMISSION = ['--readmit-ms', '50'];

const APP_FLAGS = ['--app', `${process.execPath} ${PROJECT}dist/clients/typescript/kvapp.js`];

/** Longer than the follower waits before it claims, with the default timeouts. */
const PAST_CLAIM_MS = 2_500;

interface Plan {
  readonly mode: '--keep DIR' | '--app';
  /** The first faults, in this order. */
  readonly names: readonly string[];
  /** The total number of faults, if it is higher. The further ones are chosen from `names` at random. */
  readonly count?: number;
  /** The probability that the victim is the leader. */
  readonly leader_share?: number;
  /** Replaces `QUICK_READMISSION`. */
  readonly flags?: readonly string[];
}

interface Scene {
  readonly nodes: readonly TestNode[];
  readonly victim: TestNode;
  readonly survivor: TestNode;
  readonly network: Network;
  readonly work: Load;
  readonly random: SeededRandom;
  readonly start: (node: TestNode) => Promise<void>;
  readonly storeOf: (node: TestNode) => FaultProxy;
  /** Called when the survivor is ready on its own. */
  readonly onAlone: () => void;
}

async function untilAlone({ work, onAlone }: Scene, node: TestNode): Promise<void> {
  await node.until(
    'running alone',
    ({ pair, role, ready, address, kept }) =>
      pair?.state === 'alone' &&
      role === 'leader' &&
      ready &&
      (kept === undefined || kept.runs_on === address),
  );
  onAlone();
  await work.more(BETWEEN);
}

async function untilWaiting(node: TestNode, text: RegExp): Promise<void> {
  await node.until(
    `waiting: ${text.source}`,
    ({ pair, ready }) => !ready && pair?.state === 'waiting' && text.test(pair.text),
  );
}

async function end(scene: Scene, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  await endNode(scene.victim, signal);
  await untilAlone(scene, scene.survivor);
}

/** Each fault leaves nodes down, links cut and stores failing; `run` repairs them. */
const FAULTS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  kill: (scene) => end(scene, 'SIGKILL'),
  stop: (scene) => end(scene, 'SIGTERM'),
  async pause(scene) {
    scene.victim.process.signal('SIGSTOP');
    await untilAlone(scene, scene.survivor);
  },
  async 'short pause'({ victim, random }) {
    victim.process.signal('SIGSTOP');
    await pause(random.next() * PAST_CLAIM_MS);
  },
  async partition({ network, nodes, victim, survivor, random, work }) {
    if (random.chance(0.5)) await network.partition([0], [1]);
    else await network.cut([nodes.indexOf(victim)], [nodes.indexOf(survivor)]);
    await pause(PAST_CLAIM_MS);
    await work.more(BETWEEN);
  },
  async 'partition from peer and bucket'(scene) {
    scene.storeOf(scene.victim).fault = () => 'drop-request';
    await scene.network.partition([0], [1]);
    await untilAlone(scene, scene.survivor);
  },
  async 'bucket outage, then kill'(scene) {
    const store = scene.storeOf(scene.survivor);
    store.fault = () => ({ status: 503, code: 'SlowDown' });
    await scene.work.more(BETWEEN);
    await endNode(scene.victim, 'SIGKILL');
    await untilWaiting(scene.survivor, /Cannot continue/);
    store.fault = () => undefined;
    await untilAlone(scene, scene.survivor);
  },
  async 'partition with a slow and lossy bucket'({ network, nodes, storeOf, random }) {
    let has_delayed = false;
    for (const node of nodes) {
      storeOf(node).fault = async () => {
        has_delayed = true;
        await pause(random.next() ** 3 * 3 * PAST_CLAIM_MS);
        return random.chance(0.3) ? 'drop-response' : undefined;
      };
    }
    await network.partition([0], [1]);
    await pause((0.5 + random.next()) * PAST_CLAIM_MS);
    await eventually('a request to the bucket', () => has_delayed || undefined);
  },
  async 'kill both, and start one'(scene) {
    await Promise.all(scene.nodes.map((node) => endNode(node, 'SIGKILL')));
    await scene.start(scene.survivor);
    await untilAlone(scene, scene.survivor);
  },
  async 'a stale node returns alone'(scene) {
    await end(scene, 'SIGKILL');
    await endNode(scene.survivor, 'SIGKILL');
    await scene.start(scene.victim);
    await untilWaiting(scene.victim, /may have newer writes/);
  },
};

function longestGap_ms({ acknowledged }: Load, first: number): number {
  const times = acknowledged.slice(first - 1).map((one) => one.return / 1e6);
  return Math.round(times.reduce((most, time, i) => Math.max(most, time - (times[i - 1] ?? time)), 0));
}

async function run(world: World, plan: Plan): Promise<void> {
  const { mode, names, count = 0, leader_share = 0.6, flags = QUICK_READMISSION } = plan;
  const { all, network } = await world.start({
    nodes: 2,
    starting: [],
    flags: [...TIEBREAKER_FLAGS, ...flags, ...(mode === '--app' ? APP_FLAGS : [])],
    env: S3_ENV,
    default_times: true,
  });
  const { nodes } = all;
  const minio = await Minio.start();
  try {
    const stores = await Promise.all(nodes.map((node) => connectStore(all, node, minio)));
    const program = mode === '--app' ? undefined : await ProgramCluster.start(all);
    const start = async (node: TestNode): Promise<void> =>
      (program?.machines[nodes.indexOf(node)] ?? node).start();
    const storeOf = (node: TestNode): FaultProxy => stores[nodes.indexOf(node)]!;
    const repair = async (): Promise<void> => {
      await network.heal();
      for (const store of stores) store.fault = () => undefined;
      for (const node of all.running) node.process.signal('SIGCONT');
      await Promise.all(nodes.filter(({ running }) => !running).map(start));
      for (const node of nodes) {
        await node.until('protection', ({ pair, ready }) => ready && pair?.state === 'protected');
      }
    };
    await repair();
    const work = program?.load() ?? load(all);
    const random = new SeededRandom(SEED);
    for (let i = 0; i < Math.max(count, names.length); i++) {
      await work.more(BETWEEN);
      const name = names[i] ?? random.pick(names);
      const { leader, follower } = await all.roles();
      const [victim, survivor] = random.chance(leader_share) ? [leader, follower] : [follower, leader];
      const first = work.acknowledged.length;
      const about = { mode, fault: name, victim: victim === leader ? 'leader' : 'follower' };
      all.note(`fault ${i}: ${JSON.stringify(about)}`);
      const began_ms = performance.now();
      let alone_ms: number | undefined;
      const onAlone = (): void => void (alone_ms = Math.round(performance.now() - began_ms));
      await FAULTS[name]!({ nodes, victim, survivor, network, work, random, start, storeOf, onAlone });
      await repair();
      if (REPORT !== undefined) {
        appendFileSync(
          REPORT,
          `${JSON.stringify({ ...about, alone_ms, gap_ms: longestGap_ms(work, first) })}\n`,
        );
      }
    }
    await work.more(BETWEEN);
    await (program?.expectConsistent(work) ?? expectConsistent(all, work));
  } finally {
    await minio.stop();
  }
}

function allFaults(mode: Plan['mode']): Rows {
  return {
    [`history stays linearizable through all kinds of faults with ${mode}`]: (world) =>
      run(world, { mode, names: Object.keys(FAULTS), count: COUNT }),
  };
}

export const rows: Rows = {
  'history stays linearizable through the isolation and a kill of the primary with --keep DIR': (world) =>
    run(world, {
      mode: '--keep DIR',
      names: ['partition from peer and bucket', 'kill'],
      leader_share: 1,
      flags: [],
    }),
  ...slowRows<Rows>({
    'history stays linearizable through a partition and the return of a stale node with --app': (world) =>
      run(world, { mode: '--app', names: ['partition', 'a stale node returns alone'] }),
    ...allFaults('--app'),
    ...allFaults('--keep DIR'),
  }),
};
