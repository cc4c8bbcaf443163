import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { endWithBench } from '../children.js';
import type { Measure } from '../context.js';
import { KeptCluster, PROGRAM, type KeptOptions } from '../kept/cluster.js';
import { compare, resources, systemOf } from '../kept/comparison.js';
import { PostgresCluster, postgresPrograms } from '../kept/postgres.js';
import { ProgramClient } from '../kept/program-client.js';
import { LOADS, type System } from '../kept/wrk.js';
import { freePorts } from '../ports.js';
import { postgresSettings } from './postgres-settings.js';

/** The system's Python has Debian's psycopg2. Both systems run the program with the same interpreter. */
const PYTHONS = ['python3', '/usr/bin/python3'];

/** Compares a replicated program with the same program on PostgreSQL with synchronous standbys. */
function postgresMeasure(name: string, variant: string, options: KeptOptions): Measure {
  const title = `PostgreSQL and ${variant}`;
  return {
    name,
    title,
    steps: () => LOADS.length,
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
        const tables = await withPostgres(programs, python, cluster.directory, async (peer) => {
          const own = await systemOf('paxosd', cluster);
          return [
            await compare(context, peer, own, LOADS),
            await resources([peer, own], context.scale.measure_ms),
          ];
        });
        return { title, text, tables };
      } finally {
        await cluster.remove();
      }
    },
  };
}

export const POSTGRES_MEASURES: readonly Measure[] = [
  postgresMeasure('postgres-http', '--keep DIR in HTTP mode', { flags: ['--front-mode', 'http'] }),
  postgresMeasure('postgres-directory', '--keep DIR', {}),
  postgresSettings,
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
    return await use({ name: 'PostgreSQL', port, pids: [...postgres.pids, program.pid ?? 0] });
  } finally {
    if (program.kill('SIGKILL')) await once(program, 'exit');
    await postgres.remove();
  }
}
