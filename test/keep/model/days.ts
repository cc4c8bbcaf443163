/**
 * Replays a seeded day of the faults that ordinary machines have, and checks what each costs. The quiet time between
 * two faults is shortened to a minute, after which the nodes have forgotten any stall.
 */
import { DEFAULT_GRACE_MS } from '../../../src/keep/primary/primary-monitor.js';
import { ModelCluster, type ClusterOptions } from './cluster.js';
import type { Node } from './node.js';

const FAULTS_PER_DAY = 24;
const QUIET_MS = 60_000;

/** A stall lasts until the node has greeted and committed again, so the fault itself must end somewhat earlier. */
const MAX_BRIEF_MS = DEFAULT_GRACE_MS - 500;

/** A promotion follows its cause within this time. It covers the leader timeout and the election. */
const PROMOTION_MS = 1_500;

/** Once the program has started, a client sees a new commit within this time. */
const COMMIT_MS = 15_000;

type Fault = (cluster: ModelCluster) => void;

function pause(cluster: ModelCluster, node: Node, ms: number): void {
  node.machine.paused_until = cluster.schedule.now_ms + ms;
  cluster.advance(ms);
}

function cut(cluster: ModelCluster, node: Node, ms: number): void {
  node.is_cut = true;
  cluster.advance(ms);
  node.is_cut = false;
}

function briefly({ random }: ModelCluster): number {
  return random.between(200, MAX_BRIEF_MS);
}

/** None of these may restart the program. */
const HARMLESS: Readonly<Record<string, Fault>> = {
  'the primary pauses': (cluster) => pause(cluster, cluster.primary, briefly(cluster)),
  'the primary loses its links': (cluster) => cut(cluster, cluster.primary, briefly(cluster)),
  'a replica pauses': (cluster) => {
    const replica = cluster.nodes.find((node) => node !== cluster.primary)!;
    pause(cluster, replica, cluster.random.between(200, 30_000));
  },
  'each machine pauses for 1.2 s every 15 s': (cluster) => {
    for (let round = 0; round < 5; round++) {
      for (const node of cluster.nodes) {
        pause(cluster, node, 1_200);
        cluster.advance(15_000 / cluster.nodes.length - 1_200);
      }
    }
  },
  'the whole network fails': (cluster) => {
    cluster.is_network_down = true;
    cluster.advance(cluster.random.between(1_000, 30_000));
    cluster.is_network_down = false;
  },
  'one replica loses its link to the primary': (cluster) => {
    const { nodes, primary, leader } = cluster;
    const replica = nodes.find((node) => node !== primary && node !== leader);
    if (replica === undefined || nodes.length < 3) return;
    cluster.broken_link = [primary, replica];
    cluster.advance(60_000);
    // The replica must not have kept a sum with which it would replace the primary as the next leader.
    cluster.broken_link = [];
    cluster.leader = replica;
  },
  'all flushes are slow': (cluster) => {
    cluster.slow_since_ms = cluster.schedule.now_ms;
    cluster.log.flush_ms = cluster.random.between(300, 2_000);
    cluster.advance(40_000);
    cluster.log.flush_ms = 0;
    cluster.advance(4_000);
    cluster.slow_since_ms = Infinity;
  },
};

function expectPromotion(cluster: ModelCluster, timeout_ms: number): void {
  const { checker } = cluster;
  const { epoch } = checker;
  const is_promoted = cluster.advanceUntil(() => checker.epoch > epoch, timeout_ms);
  checker.expect(is_promoted, 'liveness', () => `no successor was promoted within ${timeout_ms} ms`);
}

/** Each of these must restart the program exactly once. */
const FATAL: Readonly<Record<string, Fault>> = {
  'the primary is killed': (cluster) => {
    const { primary } = cluster;
    primary.die(false);
    expectPromotion(cluster, PROMOTION_MS);
    primary.start();
  },
  'the primary loses power, and its successor pauses': (cluster) => {
    const { primary } = cluster;
    cluster.powerless.add(primary);
    primary.die(true);
    expectPromotion(cluster, DEFAULT_GRACE_MS + PROMOTION_MS);
    cluster.powerless.delete(primary);
    primary.start();
    cluster.advance(1_000);
    pause(cluster, cluster.primary, briefly(cluster));
  },
  'the primary flaps': (cluster) => {
    const { primary, checker } = cluster;
    for (let flap = 0; flap < 10 && cluster.primary === primary; flap++) {
      cut(cluster, primary, 1_500);
      cluster.advance(1_500);
    }
    checker.expect(cluster.primary !== primary, 'liveness', () => 'a flapping primary was not replaced');
  },
};

export const DAY_FAULTS = [...Object.keys(HARMLESS), ...Object.keys(FATAL)];

function expectService(cluster: ModelCluster, timeout_ms: number, when: string): void {
  const { checker } = cluster;
  const { length } = checker.commits;
  const is_served = cluster.advanceUntil(() => checker.seen > length, timeout_ms);
  checker.expect(is_served, 'liveness', () => `no client saw a new commit within ${timeout_ms} ms ${when}`);
}

/** Returns the names of the faults. Throws a `Violation` if one breaks a rule or costs more than it may. */
export function runDay(options: ClusterOptions): string[] {
  const cluster = new ModelCluster(options);
  const { checker, random, start_ms } = cluster;
  const names = Array.from({ length: FAULTS_PER_DAY }, () => random.pick(DAY_FAULTS));
  expectService(cluster, start_ms + COMMIT_MS, 'after the first start');
  for (const name of names) {
    cluster.advance(QUIET_MS + random.between(0, 200));
    const { epoch } = checker;
    const restarts = name in FATAL ? 1 : 0;
    (FATAL[name] ?? HARMLESS[name])!(cluster);
    expectService(cluster, restarts * start_ms + COMMIT_MS, `after "${name}"`);
    cluster.advance(PROMOTION_MS);
    const actual = checker.epoch - epoch;
    checker.expect(actual === restarts, 'restarts', () => `"${name}" restarted the program ${actual} times`);
  }
  if (checker.false_assertion !== undefined) throw checker.false_assertion;
  return names;
}
