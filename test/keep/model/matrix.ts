/**
 * Runs one combination of a slow machine, its roles, a load and another process in the replication model, and
 * measures what it costs (docs/reference/fault-model.md, "Slow machines").
 */
import { DEFAULT_GRACE_MS } from '../../../src/keep/primary/primary-monitor.js';
import { ModelCluster } from './cluster.js';
import type { Node } from './node.js';
import { MBIT, type Link } from './traffic.js';

export const START_MS = 1_000;

/** Long enough for a primary that stays to exceed the bound twice. */
const FAULT_MS = 150_000;

const PAGE_BYTES = 500_000;
const SMALL_WRITE_BYTES = 200_000;
const LARGE_WRITE_BYTES = 100_000_000;

/** The number of clients of each replica that read pages. */
const READERS = 4;

/** Applies a fault to a machine, and runs `action`. */
type Fault = (cluster: ModelCluster, node: Node, action: () => void) => void;

export interface SlowParts {
  readonly link?: Partial<Link>;
  readonly flush_ms?: number;
}

function withSlowParts({ link, flush_ms = 0 }: SlowParts): Fault {
  return (cluster, node, action) => {
    Object.assign(cluster.traffic!.links[node.machine.index]!, link);
    if (flush_ms > 0) Object.assign(node, { flush_ms, slow_since_ms: cluster.schedule.now_ms });
    action();
  };
}

/** No full packet passes, which the link checks find. */
const withSmallMtu: Fault = (cluster, node, action) => {
  const { index } = node.machine;
  cluster.traffic!.links[index]!.per_connection = 0;
  cluster.withFirewall(
    (from, to, transport) => transport === 'tcp' && (from === index || to === index),
    action,
  );
};

/** A healthy link has this rate. */
export const LINK_RATE = 100 * MBIT;

export const SLOW_PARTS: Readonly<Record<string, SlowParts>> = {
  'flushes of 3 s': { flush_ms: 3_000 },
  'an uplink of 10 Mbit/s': { link: { up: 10 * MBIT } },
  'an uplink of 1 Mbit/s': { link: { up: MBIT } },
  'a downlink of 10 Mbit/s': { link: { down: 10 * MBIT } },
  'a downlink of 1 Mbit/s': { link: { down: MBIT } },
  'packet loss': { link: { per_connection: MBIT / 2 } },
  'a CPU quota': { link: { up: 4 * MBIT, down: 4 * MBIT }, flush_ms: 500 },
};

export const FAULTS: Readonly<Record<string, Fault>> = {
  ...Object.fromEntries(Object.entries(SLOW_PARTS).map(([name, parts]) => [name, withSlowParts(parts)])),
  'a small path MTU': withSmallMtu,
};

/** A read is forwarded to the primary, and its response returns over the primary's uplink. */
function readPages(cluster: ModelCluster, node: Node): void {
  const { schedule, traffic, primary, checker } = cluster;
  const { index } = node.machine;
  const { epoch } = checker;
  const next = (): void => void schedule.after(100, () => readPages(cluster, node));
  if (node === primary) return next();
  const cancel = traffic!.send(primary.machine.index, index, PAGE_BYTES, [index], next);
  const watch = (): void => {
    if (checker.epoch === epoch) return void schedule.after(500, watch);
    if (cancel()) next();
  };
  watch();
}

export const LOADS: Readonly<Record<string, (cluster: ModelCluster, clients: readonly Node[]) => void>> = {
  'idle, then reads': (cluster, clients) => {
    cluster.schedule.after(20_000, () => {
      for (const node of clients) for (let i = 0; i < READERS; i++) readPages(cluster, node);
    });
  },
  'small writes': (cluster) => {
    cluster.has_large_writes = true;
    cluster.write_bytes = SMALL_WRITE_BYTES;
  },
  'one large write': (cluster, [client]) => cluster.upload(client!, LARGE_WRITE_BYTES),
};

export const ROLES = [
  'primary, leader',
  'primary, follower',
  'replica, leader',
  'replica, follower',
] as const;

export interface Cell {
  readonly fault: string;
  readonly load: string;
  readonly role: (typeof ROLES)[number];
  /** Whether another process keeps the machine's disk and link busy. */
  readonly is_busy: boolean;
}

export interface Cost {
  /** The longest time in which the clients of the healthy nodes were delayed without a break. */
  readonly longest_wait_ms: number;
  /** The time in which they were delayed, and no node reported a reason for the status. */
  readonly unreported_ms: number;
  readonly restarts: number;
}

export function newCluster(seed: number, link_rate: number): ModelCluster {
  const layout = 'three voters';
  const cluster = new ModelCluster({
    seed,
    layout,
    start_ms: START_MS,
    grace_ms: DEFAULT_GRACE_MS,
    link_rate,
  });
  cluster.advance(10_000);
  return cluster;
}

export function runCell({ fault, load, role, is_busy }: Cell, seed: number): Cost {
  const cluster = newCluster(seed, LINK_RATE);
  const { nodes, primary, checker } = cluster;
  const replicas = nodes.filter((node) => node !== primary);
  const faulty = role.startsWith('primary') ? primary : replicas[0]!;
  const healthy = nodes.filter((node) => node !== faulty);
  cluster.leader = role.endsWith('leader') ? faulty : healthy[0];
  cluster.observed = healthy;
  const { epoch } = checker;
  FAULTS[fault]!(cluster, faulty, () => {
    if (is_busy) {
      cluster.traffic!.links[faulty.machine.index]!.foreign_connections = 4;
      faulty.flush_ms *= 2;
    }
    LOADS[load]!(cluster, healthy.toReversed());
    cluster.advance(FAULT_MS);
  });
  if (checker.false_assertion !== undefined) throw checker.false_assertion;
  const { longest_wait_ms, unreported_ms } = cluster;
  return { longest_wait_ms, unreported_ms, restarts: checker.epoch - epoch };
}
