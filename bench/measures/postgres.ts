import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { endWithBench } from '../children.js';
import type { Context, Measure } from '../context.js';
import { KeptCluster, PROGRAM, type KeptOptions } from '../kept/cluster.js';
import { PostgresCluster, postgresPrograms } from '../kept/postgres.js';
import { ProgramClient } from '../kept/program-client.js';
import { runWrk, type HttpLoad } from '../kept/wrk.js';
import { freePorts } from '../ports.js';
import { descendants, pss_bytes, treeCpu_us } from '../proc.js';
import type { Table } from '../report.js';
import { figure, median, over } from '../stats.js';
import { pause } from '../wait.js';

const LOADS: readonly (HttpLoad & { readonly name: string })[] = [
  { name: 'write', path: 'write', clients: 1 },
  { name: 'write', path: 'write', clients: 16 },
  { name: 'read', path: 'read', clients: 1 },
  { name: 'read', path: 'read', clients: 16 },
  { name: '1 MiB response', path: 'large', clients: 2 },
  { name: '20 kB upload', path: 'upload', clients: 4, body_bytes: 20_000 },
];

const MIB = 2 ** 20;

/** The system's Python has Debian's psycopg2. Both systems run the program with the same interpreter. */
const PYTHONS = ['python3', '/usr/bin/python3'];

interface System {
  readonly port: number;
  /** The roots of all processes, including the program. */
  readonly pids: readonly number[];
}

interface Sample {
  readonly per_s: number;
  readonly cpu_us: number;
}

/** Compares a replicated program with the same program on PostgreSQL with synchronous standbys. */
function postgresMeasure(name: string, variant: string, options: KeptOptions): Measure {
  const title = `PostgreSQL and ${variant}`;
  return {
    name,
    title,
    steps: ({ rounds }) => rounds * LOADS.length,
    async run(context) {
      const programs = postgresPrograms();
      const python = PYTHONS.find((one) => spawnSync(one, ['-c', 'import psycopg2']).status === 0);
      if (programs === undefined || python === undefined || spawnSync('wrk').error !== undefined) {
        const text = ["Skipped: this needs Debian's postgresql, python3-psycopg2 and wrk."];
        return { title, text, tables: [] };
      }
      const text = [
        'bench/kept/program.py runs on a PostgreSQL primary with two standbys (ANY 1), and with SQLite on three nodes, ' +
          "through the primary's proxy. wrk loads them in turns. CPU time and memory (PSS) include the program.",
      ];
      const cluster = await KeptCluster.start(context, { ...options, python });
      try {
        const tables = await withPostgres(programs, python, cluster.directory, (peer) =>
          compare(context, cluster, peer),
        );
        return { title, text, tables };
      } finally {
        await cluster.remove();
      }
    },
  };
}

export const POSTGRES_MEASURES: readonly Measure[] = [
  postgresMeasure('postgres', '--keep FILE', {}),
  postgresMeasure('postgres-http', '--keep FILE in HTTP mode', { flags: ['--front-mode', 'http'] }),
  postgresMeasure('postgres-directory', '--keep DIR', { kept: 'directory' }),
];

async function withPostgres<T>(
  programs: string,
  python: string,
  directory: string,
  use: (peer: System) => Promise<T>,
): Promise<T> {
  // The server may run as another user, who must be able to enter the run's private directory.
  chmodSync(dirname(directory), 0o711);
  const postgres = await PostgresCluster.start(programs, join(directory, 'postgres'));
  const [port = 0] = await freePorts(1);
  const program = endWithBench(spawn(python, [PROGRAM, postgres.url, String(port)], { stdio: 'ignore' }));
  try {
    (await ProgramClient.open(port)).close();
    return await use({ port, pids: [...postgres.pids, program.pid ?? 0] });
  } finally {
    if (program.kill('SIGKILL')) await once(program, 'exit');
    await postgres.remove();
  }
}

async function compare(context: Context, cluster: KeptCluster, peer: System): Promise<Table[]> {
  const { rounds, compile_ms, measure_ms } = context.scale;
  const { primary, others } = await cluster.placement();
  const own = { port: primary.front, pids: [primary, ...others].map(({ node }) => node.pid) };
  for (const load of LOADS.slice(0, 4)) {
    await sample(peer, load, compile_ms / 4);
    // The JIT compilers of six processes need several thousand requests, and compete with them for the cores.
    await sample(own, load, compile_ms);
  }
  context.onLoad();
  const rows = LOADS.map((load) => ({ load, pairs: [] as { peer: Sample; own: Sample }[] }));
  // Uploads come last, because they leave checkpoints and snapshots that would slow down the next turn.
  for (const group of [rows.slice(0, -1), rows.slice(-1)]) {
    for (let round = 1; round <= rounds; round++) {
      for (const { load, pairs } of group) {
        context.step(`PostgreSQL, ${load.clients} × ${load.name}, round ${round}`);
        pairs.push({
          peer: await sample(peer, load, measure_ms / 2),
          own: await sample(own, load, measure_ms / 2),
        });
      }
    }
  }
  const speed = {
    headings: [
      'request',
      'clients',
      'PostgreSQL, /s',
      'paxosd, /s',
      'paxosd ÷ PostgreSQL',
      'CPU µs per request: PostgreSQL, paxosd',
    ],
    rows: rows.map(({ load, pairs }) => [
      load.name,
      String(load.clients),
      figure(median(pairs, (pair) => pair.peer.per_s)),
      figure(median(pairs, (pair) => pair.own.per_s)),
      over(pairs, (pair) => pair.own.per_s / pair.peer.per_s),
      [median(pairs, (pair) => pair.peer.cpu_us), median(pairs, (pair) => pair.own.cpu_us)]
        .map(figure)
        .join(', '),
    ]),
  };
  return [speed, await resources({ PostgreSQL: peer, paxosd: own }, measure_ms)];
}

/** wrk measures whole seconds. */
async function sample({ port, pids }: System, load: HttpLoad, for_ms: number): Promise<Sample> {
  const before_us = treeCpu_us(pids);
  const { responses, duration_us } = await runWrk(port, load, Math.ceil(for_ms / 1000));
  return {
    per_s: (1e6 * responses) / duration_us,
    cpu_us: (treeCpu_us(pids) - before_us) / Math.max(1, responses),
  };
}

/** Memory right after the load, then CPU use once the work that the load left has ended. */
async function resources(systems: Readonly<Record<string, System>>, idle_ms: number): Promise<Table> {
  const all = Object.entries(systems);
  const bytes = all.map(([, { pids }]) => descendants(pids).reduce((sum, pid) => sum + pss_bytes(pid), 0));
  await pause(2 * idle_ms);
  const before_us = all.map(([, { pids }]) => treeCpu_us(pids));
  await pause(idle_ms);
  return {
    headings: ['system', 'MiB per machine after the load', '% of a core per machine when idle'],
    rows: all.map(([name, { pids }], i) => [
      name,
      figure((bytes[i] ?? 0) / MIB / 3),
      figure((treeCpu_us(pids) - (before_us[i] ?? 0)) / (10 * idle_ms) / 3),
    ]),
  };
}
