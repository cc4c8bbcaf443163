import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { VALUE_BYTES, warmUp, type Context, type Measure } from '../context.js';
import { appPid, type Roles } from '../cluster.js';
import { baselineOfOneRequest_us, type Baseline } from '../baseline.js';
import { benchProgram } from '../paths.js';
import { SingleClient } from '../request/single-client.js';
import type { TraceEvent } from '../request/trace-events.js';
import { drawTimeline } from '../request/timeline.js';
import { traces, typical, type ClusterEvents, type Trace } from '../request/trace.js';
import type { Table } from '../report.js';
import { figure } from '../stats.js';
import { BenchError, until } from '../wait.js';

const NOTES_TIMEOUT_MS = 20_000;

/** Traces the requests of a single client through all processes. */
export const request: Measure = {
  name: 'request',
  title: "One client's request",
  steps: () => 2,
  async run(context) {
    const folder = await mkdtemp(join(tmpdir(), 'paxosd-tap-'));
    try {
      const { write, read } = await followBoth(context, folder);
      return {
        title: "One client's request",
        text: [
          `A single client puts values of ${VALUE_BYTES} bytes, then gets them, one at a time. The processes record when ` +
            'messages are sent and received and when flushes start and end, which makes requests a little slower. Means of the ' +
            'middle half of all requests by latency.',
          '█ busy, ▒ a flush with the wait for its thread, ░ until the next process has woken up and reads.',
          ...pictureOf('A write', write),
          ...pictureOf('A read', read),
        ],
        tables: [writeTable(write, context.baseline), readTable(read, context.baseline)],
        plots: [],
      };
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  },
};

async function followBoth(context: Context, folder: string): Promise<{ write: Trace; read: Trace }> {
  const tap = pathToFileURL(benchProgram('request/tap')).href;
  const cluster = await context.freshCluster(3, {
    env: { BENCH_TAP: folder, NODE_OPTIONS: `--import=${tap}` },
  });
  try {
    await warmUp(context, cluster);
    const roles = await cluster.roles();
    const client = await SingleClient.connect(roles.leader.address, VALUE_BYTES);
    try {
      const write = await follow(context, { folder, roles, client, reads: false });
      return { write, read: await follow(context, { folder, roles, client, reads: true }) };
    } finally {
      client.close();
    }
  } finally {
    await cluster.remove();
  }
}

interface Followed {
  readonly folder: string;
  readonly roles: Roles;
  readonly client: SingleClient;
  readonly reads: boolean;
}

async function follow({ scale, step }: Context, { folder, roles, client, reads }: Followed): Promise<Trace> {
  step(`${reads ? 'reads' : 'writes'} of a single client`);
  await client.run(reads, scale.warm_up_ms);
  const asked = await client.run(reads, scale.measure_ms);
  const trace = typical(traces(asked, await gather(folder, roles), reads));
  if (trace === undefined) throw new BenchError('no request could be traced completely');
  return trace;
}

/** Signals each process to dump its trace events, and reads them. */
async function gather(folder: string, { leader, followers, status }: Roles): Promise<ClusterEvents> {
  const notesOf = async (pid: number): Promise<TraceEvent[]> => {
    const path = join(folder, `${pid}.json`);
    process.kill(pid, 'SIGUSR2');
    const text = await until(`the trace events of process ${pid}`, NOTES_TIMEOUT_MS, () =>
      readFile(path, 'utf8').catch(() => undefined),
    );
    await rm(path);
    return JSON.parse(text) as TraceEvent[];
  };
  const [ofLeader = [], ofApp = [], ...ofFollowers] = await Promise.all(
    [leader.pid, appPid(status), ...followers.map(({ pid }) => pid)].map(notesOf),
  );
  return { leader: ofLeader, app: ofApp, followers: ofFollowers };
}

function pictureOf(name: string, trace: Trace): string[] {
  return [`${name}:`, `\`\`\`text\n${drawTimeline(trace)}\n\`\`\``];
}

/** Breaks a write's latency down into steps, with the machine's baseline for each. */
function writeTable(write: Trace, baseline: Baseline): Table {
  const tcp = baseline.tcp.p50_us / 2;
  const udp = baseline.udp.p50_us / 2;
  const steps: readonly Step[] = [
    ['the request wakes the leader', (t) => t.leader_reads, tcp],
    ['the leader reads it and sends AcceptRequests', (t) => t.leader_asks - t.leader_reads],
    ['that wakes a follower', (t) => t.follower_reads - t.leader_asks, udp],
    ['the follower reads and decides', (t) => t.follower_flush - t.follower_reads],
    ['it flushes', (t) => t.follower_flushed - t.follower_flush, baseline.fdatasync.p50_us],
    ['it votes', (t) => t.follower_answers - t.follower_flushed],
    ['that wakes the leader', (t) => t.leader_receives - t.follower_answers, udp],
    ["the leader's own flush, or the other follower's, takes longer", (t) => t.decided - t.leader_receives],
    ['the leader counts the votes and sends the entry to the application', (t) => t.app_asked - t.decided],
    ['that wakes the application', (t) => t.app_reads - t.app_asked, tcp],
    ['the application responds', (t) => t.app_answers - t.app_reads],
    ['that wakes the leader', (t) => t.leader_receives_app - t.app_answers, tcp],
    ['the leader responds', (t) => t.leader_answers - t.leader_receives_app],
    ['that wakes the client', (t) => t.answered - t.leader_answers, tcp],
    ['all', (t) => t.answered, baselineOfOneRequest_us(baseline)],
  ];
  return stepsOf('a write', write, steps);
}

/** The follower and the application are queried concurrently. */
function readTable(read: Trace, baseline: Baseline): Table {
  const tcp = baseline.tcp.p50_us;
  return stepsOf('a read', read, [
    ['the request wakes the leader', (t) => t.leader_reads, tcp / 2],
    ['the leader reads it, and queries a follower and the application', (t) => t.app_asked - t.leader_reads],
    ['the follower responds after', (t) => t.leader_receives - t.leader_asks, baseline.udp.p50_us],
    ['the application responds after', (t) => t.leader_receives_app - t.app_asked, tcp],
    ['the leader responds', (t) => t.leader_answers - Math.max(t.leader_receives, t.leader_receives_app)],
    ['that wakes the client', (t) => t.answered - t.leader_answers, tcp / 2],
    ['all', (t) => t.answered],
  ]);
}

type Step = readonly [name: string, us: (trace: Trace) => number, baseline_us?: number];

function stepsOf(what: string, trace: Trace, steps: readonly Step[]): Table {
  return {
    headings: ['µs', what, 'baseline'],
    rows: steps.map(([name, us, baseline_us]) => [
      name,
      figure(us(trace)),
      baseline_us === undefined ? '' : figure(baseline_us),
    ]),
  };
}
