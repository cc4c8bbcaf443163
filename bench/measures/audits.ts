import { statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SMALL_STATE_BYTES } from '../../src/app/upgrade/local-app.js';
import { checkoutsOf, type Context, type Measure } from '../context.js';
import {
  AuditWatch,
  timeRepair,
  underWrites,
  WRITERS,
  type RepairTimes,
  type WriteWindow,
} from '../large-state/audit-probes.js';
import { applied, fill, repeat, routineSnapshot, shortenReplay } from '../large-state/events.js';
import { LedgerCluster } from '../large-state/ledger-cluster.js';
import { treeWritten_bytes } from '../proc.js';
import type { Table } from '../report.js';
import { figure } from '../stats.js';
import { pause } from '../wait.js';
import { requireSpace, timeoutFor_ms } from './large-state.js';

const TITLE = 'Audits of an application with a SQLite database';

/** The window of a small state spans this many intervals between audits. */
const AUDITS_PER_WINDOW = 3;

/** The other checkout has no audit to wait for, so its window need not be as long as that of a large state. */
const MAX_OTHER_WINDOW_MS = 30_000;

/** The leader's schedule (`src/app/audit/schedule.ts`). The first audit of the writes also ends the warm-up. */
const SCHEDULE = { min_interval_ms: 10_000, interval_per_cost: 50 };

/** Each writer's pause under a moderate load, which is then at most 200 writes per second. */
const MODERATE_PAUSE_MS = 80;

/** Slightly fewer than the entries after which an audit's draft becomes a snapshot. */
const LOG_BEFORE_EDIT = { batches: 100, entries_per_batch: 1_000 };

interface Run {
  readonly megabytes: number;
  readonly is_large: boolean;
  readonly own: WriteWindow;
  readonly other: WriteWindow | undefined;
  /** The leader's is the last. */
  readonly cpu_ms: readonly number[];
  /** This checkout's are the first. */
  readonly idle_bytes: readonly number[];
  /** On a follower and on the leader; empty except for the smallest size. */
  readonly repairs: readonly RepairTimes[];
  /** The same under a moderate load. */
  readonly moderate_repairs: readonly RepairTimes[];
}

/** Measures what audits cost, and how soon they repair a changed row. */
export const audits: Measure = {
  name: 'audits',
  title: TITLE,
  steps: ({ state_mb }) => state_mb.length,
  async run(context) {
    const runs: Run[] = [];
    for (const megabytes of context.scale.state_mb) {
      context.step(`a database of ${megabytes} MB`);
      requireSpace(context.directory, megabytes);
      runs.push(await measureSize(context, megabytes));
    }
    const text =
      `Three nodes with default settings run bench/large-state/ledger.py, with ${WRITERS} writes in flight. The ` +
      `window of a small state spans ${AUDITS_PER_WINDOW} audits and their intervals. That of a large state is ` +
      "one audit and the followers' catch-up, and its share of the time is an upper bound. CPU time is measured " +
      'without writes, and includes the application. A row is changed just after an audit, which is the worst case.';
    return { title: TITLE, text: [text], tables: [tableOf(runs, context.scale.footprint.idle_ms)] };
  },
};

async function measureSize(context: Context, megabytes: number): Promise<Run> {
  const directory = join(context.directory, `audits-${megabytes}`);
  const timeout_ms = timeoutFor_ms(megabytes);
  const clusters = checkoutsOf(context)
    .toReversed()
    .map(({ name, script }) => new LedgerCluster({ script, directory: join(directory, name), timeout_ms }));
  try {
    for (const cluster of clusters) await cluster.start();
    await Promise.all(clusters.map((cluster) => fillCluster(cluster, megabytes)));
    context.onLoad();
    return await measureClusters(context, clusters as [LedgerCluster, ...LedgerCluster[]], megabytes);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.kill()));
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function fillCluster(cluster: LedgerCluster, megabytes: number): Promise<void> {
  const client = cluster.client();
  await fill(cluster, client, megabytes).finally(() => client.close());
}

async function measureClusters(
  { scale }: Context,
  clusters: readonly [LedgerCluster, ...LedgerCluster[]],
  megabytes: number,
): Promise<Run> {
  const [cluster, other_cluster] = clusters;
  const [{ home }] = await cluster.byRole();
  const state_bytes = statSync(join(home, 'ledger.db')).size;
  const is_large = state_bytes > SMALL_STATE_BYTES;
  if (is_large) await snapshotLargeState(cluster, state_bytes);
  using watch = new AuditWatch(cluster);

  // The next audit of a large state can be many minutes away, but new processes request one.
  if (is_large) await restart(cluster);
  const own = await (is_large ? windowOfOneAudit : windowOfIntervals)(cluster, watch);
  await applied(cluster);
  if (is_large) await restart(cluster);
  const cpu_ms = await watch.cpu_ms(await cluster.byRole());
  const other = other_cluster && (await windowOfOther(other_cluster, own.duration_ms));
  const idle_bytes = await Promise.all(clusters.map((one) => idleWrites_bytes(one, scale.footprint.idle_ms)));
  const has_repairs = megabytes === Math.min(...scale.state_mb) && !is_large;
  const repairs = has_repairs ? await measureRepairs(cluster, watch) : [];
  const moderate_repairs = has_repairs ? await measureModerateRepairs(cluster, watch) : [];
  return { megabytes, is_large, own, other, cpu_ms, idle_bytes, repairs, moderate_repairs };
}

/** A restarted leader knows the size of the state only from its snapshot, and takes no part if that is large. */
async function snapshotLargeState(cluster: LedgerCluster, state_bytes: number): Promise<void> {
  const client = cluster.client();
  try {
    await routineSnapshot({ cluster, client, state_bytes });
    await shortenReplay({ client });
    await applied(cluster);
  } finally {
    client.close();
  }
}

/** An orderly stop would first save a snapshot and copy it to every node. */
async function restart(cluster: LedgerCluster): Promise<void> {
  await cluster.kill();
  await cluster.startAll();
}

function windowOfIntervals(cluster: LedgerCluster, watch: AuditWatch): Promise<WriteWindow> {
  return underWrites(cluster, async (measure) => {
    await watch.end();
    return measure(async () => {
      for (let i = 0; i < AUDITS_PER_WINDOW; i++) await watch.end();
    });
  });
}

function windowOfOneAudit(cluster: LedgerCluster, watch: AuditWatch): Promise<WriteWindow> {
  return underWrites(cluster, async (measure) => {
    const number = await watch.begin();
    return measure(async () => {
      await watch.end(number);
      await applied(cluster);
    });
  });
}

async function windowOfOther(cluster: LedgerCluster, own_ms: number): Promise<WriteWindow> {
  const window = await underWrites(cluster, async (measure) => {
    await pause(SCHEDULE.min_interval_ms);
    return measure(() => pause(Math.min(own_ms, MAX_OTHER_WINDOW_MS)));
  });
  await applied(cluster);
  return window;
}

async function idleWrites_bytes({ members }: LedgerCluster, idle_ms: number): Promise<number> {
  const pids = members.map(({ node }) => node.pid);
  const before = treeWritten_bytes(pids);
  await pause(idle_ms);
  return treeWritten_bytes(pids) - before;
}

/** A difference doubles the interval, and the next audit without one halves it again. */
function measureRepairs(cluster: LedgerCluster, watch: AuditWatch): Promise<RepairTimes[]> {
  return underWrites(cluster, async () => {
    const times: RepairTimes[] = [];
    for (const role of [0, 2] as const) {
      await cluster.ready();
      await watch.end();
      times.push(await timeRepair(cluster, (await cluster.byRole())[role]));
    }
    return times;
  });
}

async function lengthenReplay(cluster: LedgerCluster): Promise<void> {
  const client = cluster.client();
  try {
    for (let batch = 0; batch < LOG_BEFORE_EDIT.batches; batch++) {
      await repeat(client, 'add other', LOG_BEFORE_EDIT.entries_per_batch);
    }
  } finally {
    client.close();
  }
}

/** Each repair ends with a snapshot, so the log since the last one has a known length. */
async function measureModerateRepairs(cluster: LedgerCluster, watch: AuditWatch): Promise<RepairTimes[]> {
  const times: RepairTimes[] = [];
  for (const role of [0, 2] as const) {
    await cluster.ready();
    await lengthenReplay(cluster);
    const editAfterAudit = async (): Promise<RepairTimes> => {
      await applied(cluster);
      await watch.end();
      return timeRepair(cluster, (await cluster.byRole())[role]);
    };
    times.push(await underWrites(cluster, editAfterAudit, MODERATE_PAUSE_MS));
  }
  return times;
}

/** The leader's measure of the cost includes waits for the disk, so the CPU time gives the shortest interval. */
function shareOfTime({ is_large, own, cpu_ms }: Run): number {
  if (!is_large) return 1;
  const interval_ms = Math.max(SCHEDULE.min_interval_ms, SCHEDULE.interval_per_cost * Math.max(...cpu_ms));
  return own.duration_ms / (own.duration_ms + interval_ms);
}

type Rows = Record<string, (run: Run) => number | undefined>;

function seconds(time_ms: number | undefined): number | undefined {
  return time_ms && time_ms / 1000;
}

function repairRows(load: string, repairsOf: (run: Run) => readonly RepairTimes[]): Rows {
  const rows: Rows = {};
  for (const [i, owner] of ["a follower's", "the leader's"].entries()) {
    rows[`${load}: detection of ${owner} row, s`] = (run) => seconds(repairsOf(run)[i]?.detected_ms);
    rows[`${load}: repair of ${owner} row, s`] = (run) => seconds(repairsOf(run)[i]?.repaired_ms);
    rows[`${load}: entries replayed for ${owner} row`] = (run) => repairsOf(run)[i]?.replayed_entries;
  }
  return rows;
}

function tableOf(runs: readonly Run[], idle_ms: number): Table {
  const rows: Rows = {
    'window, s': ({ own }) => seconds(own.duration_ms),
    'share of the time in such windows, %': (run) => 100 * shareOfTime(run),
    'writes/s': ({ own }) => own.per_second,
    'writes/s, other checkout': ({ other }) => other?.per_second,
    'writes/s, this ÷ other': ({ own, other }) => other && own.per_second / other.per_second,
    'p99, ms': ({ own }) => own.p99_ms,
    'p99, other checkout, ms': ({ other }) => other?.p99_ms,
    'p99, this ÷ other': ({ own, other }) => other && own.p99_ms / other.p99_ms,
    'CPU time of an audit, first follower, ms': ({ cpu_ms }) => cpu_ms[0],
    'CPU time of an audit, second follower, ms': ({ cpu_ms }) => cpu_ms[1],
    'CPU time of an audit, leader, ms': ({ cpu_ms }) => cpu_ms[2],
    ...repairRows('saturated', ({ repairs }) => repairs),
    ...repairRows('moderate load', ({ moderate_repairs }) => moderate_repairs),
    [`bytes written in ${idle_ms / 1000} s without requests`]: ({ idle_bytes }) => idle_bytes[0],
    'those bytes, other checkout': ({ idle_bytes }) => idle_bytes[1],
  };
  const cell = (value: number | undefined): string => (value === undefined ? '–' : figure(value));
  return {
    name: 'costs',
    headings: ['measure', ...runs.map(({ megabytes }) => `${figure(megabytes)} MB`)],
    rows: Object.entries(rows).map(([title, pick]) => [title, ...runs.map((run) => cell(pick(run)))]),
  };
}
