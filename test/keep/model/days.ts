/**
 * Replays a seeded day of the faults that ordinary machines have, and checks what each costs. The quiet time between
 * two faults is shortened to a minute, after which the nodes have forgotten any stall. There are two oracles:
 *
 * 1. The program restarts exactly as often as the fault needs, so never for a stall below the grace period.
 * 2. No fault of one machine makes clients wait for longer than `MAX_WAIT_MS` plus the program's start.
 */
import { DEFAULT_GRACE_MS, FUTILE_VERDICT_MS } from '../../../src/keep/primary/primary-monitor.js';
import { SLOW_GRACE_PERIODS, SWITCHOVER_GRACE_PERIODS } from '../../../src/keep/primary/slow-primary.js';
import type { Firewall, Transport } from '../../system/simulator/world/link-checks.js';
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

/** The bound of the manual: the limits of `SlowPrimary`, and the time to detect a slow disk and to promote. */
const MAX_WAIT_MS = (SLOW_GRACE_PERIODS + SWITCHOVER_GRACE_PERIODS) * DEFAULT_GRACE_MS + 5_000;

/** The link checks exclude a node after 7.5 s, and its stall then needs another 2 s to reach the limit. */
const ISOLATION_MS = 11_000;

/** A lasting fault outlasts `MAX_WAIT_MS`, so that a primary that stays fails the second oracle. */
const LASTING_MS = 120_000;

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

function replicaOf({ nodes, primary }: ModelCluster): Node {
  return nodes.find((node) => node !== primary)!;
}

/** Slows down the disks of `nodes` during `action`. */
function withSlowDisks(
  cluster: ModelCluster,
  nodes: readonly Node[],
  flush_ms: number,
  action: () => void,
): void {
  for (const node of nodes) Object.assign(node, { flush_ms, slow_since_ms: cluster.schedule.now_ms });
  action();
  for (const node of nodes) Object.assign(node, { flush_ms: 0, slow_since_ms: Infinity });
}

/** Drops one kind of packet to and from the primary. */
function around({ primary }: ModelCluster, dropped: Transport): Firewall {
  const { index } = primary.machine;
  return (from, to, transport) => transport === dropped && (from === index || to === index);
}

/** The primary commits nothing, and its large chunk is no stall, so only the link checks can replace it. */
function blockPrimary(cluster: ModelCluster, dropped: Transport): void {
  const { primary } = cluster;
  cluster.has_large_writes = true;
  cluster.withFirewall(around(cluster, dropped), () => {
    primary.is_blocked = true;
    expectPromotion(cluster, ISOLATION_MS);
    primary.is_blocked = false;
  });
}

/** The length of a silence after which a verdict is fresh, with a margin for the intervals of greetings and polls. */
const FRESH_VERDICT = { from_ms: DEFAULT_GRACE_MS - 500, to_ms: DEFAULT_GRACE_MS + FUTILE_VERDICT_MS + 500 };

/** These concern several machines, so no failover could shorten the wait. */
const SHARED = [
  'each machine pauses for 1.2 s every 15 s',
  'the whole network fails',
  'all flushes are slow',
  'overload slows each machine in turn',
];

/** None of these may restart the program. */
const HARMLESS: Readonly<Record<string, Fault>> = {
  'the primary pauses': (cluster) => pause(cluster, cluster.primary, briefly(cluster)),
  'the primary loses its links': (cluster) => cut(cluster, cluster.primary, briefly(cluster)),
  'a replica pauses': (cluster) => {
    pause(cluster, replicaOf(cluster), cluster.random.between(200, 30_000));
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
    const duration_ms = cluster.random.between(1_000, 30_000);
    // The replica of a pair takes this for a failure of the primary, and may act on a verdict that is not yet futile.
    const is_ambiguous =
      cluster.is_pair && duration_ms > FRESH_VERDICT.from_ms && duration_ms < FRESH_VERDICT.to_ms;
    cluster.is_network_down = true;
    cluster.advance(is_ambiguous ? FRESH_VERDICT.to_ms : duration_ms);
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
    const flush_ms = cluster.random.between(300, 2_000);
    withSlowDisks(cluster, cluster.nodes, flush_ms, () => {
      cluster.log.flush_ms = flush_ms;
      cluster.advance(40_000);
      cluster.log.flush_ms = 0;
      cluster.advance(4_000);
    });
  },
  'overload slows each machine in turn': (cluster) => {
    for (let round = 0; round < 3; round++) {
      for (const node of cluster.nodes) withSlowDisks(cluster, [node], 1_000, () => cluster.advance(7_000));
    }
  },
  "the primary's disk is slow, but no response waits for it": (cluster) => {
    cluster.has_large_writes = false;
    withSlowDisks(cluster, [cluster.primary], 6_000, () => cluster.advance(LASTING_MS));
  },
  'only new connections to and from the primary fail': (cluster) =>
    cluster.withFirewall(around(cluster, 'syn'), () => cluster.advance(20_000)),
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
  'the primary is killed as soon as the next leader has restarted': (cluster) => {
    const { primary } = cluster;
    const replica = replicaOf(cluster);
    replica.die(false);
    replica.start();
    cluster.advanceUntil(() => cluster.hasGreeted(primary, replica), 1_000);
    primary.die(false);
    cluster.leader = replica;
    expectPromotion(cluster, PROMOTION_MS);
    primary.start();
  },
  "the primary's disk is slow, and responses wait for it": (cluster) => {
    cluster.has_large_writes = true;
    const flush_ms = cluster.random.pick([2_000, 3_000, 6_000, 9_000]);
    withSlowDisks(cluster, [cluster.primary], flush_ms, () => cluster.advance(LASTING_MS + cluster.start_ms));
  },
  'a large write needs a new connection to the primary, which fails': (cluster) =>
    blockPrimary(cluster, 'syn'),
  'all connections of the primary fail': (cluster) => blockPrimary(cluster, 'tcp'),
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

const DAY_FAULTS = [...Object.keys(HARMLESS), ...Object.keys(FATAL)];

function expectService(cluster: ModelCluster, timeout_ms: number, when: string): void {
  const { checker } = cluster;
  const { length } = checker.commits;
  const is_served = cluster.advanceUntil(() => checker.seen > length, timeout_ms);
  checker.expect(is_served, 'liveness', () => `no client saw a new commit within ${timeout_ms} ms ${when}`);
}

/** Each of the `faults` occurs at least once. Throws a `Violation` if one breaks a rule or costs more than it may. */
export function runDay(options: ClusterOptions, faults = DAY_FAULTS): void {
  const cluster = new ModelCluster(options);
  const { checker, random, start_ms } = cluster;
  const names = Array.from({ length: FAULTS_PER_DAY }, (_, i) => faults[i] ?? random.pick(faults))
    .map((name) => ({ name, order: random.between(0, 1) }))
    .toSorted((a, b) => a.order - b.order)
    .map(({ name }) => name);
  expectService(cluster, start_ms + COMMIT_MS, 'after the first start');
  for (const name of names) {
    cluster.advance(QUIET_MS + random.between(0, 200));
    cluster.has_large_writes = random.chance(0.5);
    const { epoch } = checker;
    const before_ms = cluster.waited_ms;
    const restarts = name in FATAL ? 1 : 0;
    (FATAL[name] ?? HARMLESS[name])!(cluster);
    expectService(cluster, restarts * start_ms + COMMIT_MS, `after "${name}"`);
    cluster.advance(PROMOTION_MS);
    const waited_ms = cluster.waited_ms - before_ms;
    const is_bounded = SHARED.includes(name) || waited_ms <= MAX_WAIT_MS + restarts * start_ms;
    checker.expect(is_bounded, 'wait', () => `"${name}" made clients wait for ${waited_ms} ms`);
    const actual = checker.epoch - epoch;
    checker.expect(actual === restarts, 'restarts', () => `"${name}" restarted the program ${actual} times`);
  }
  if (checker.false_assertion !== undefined) throw checker.false_assertion;
}
