import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import type { Cluster } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import { differences, listDirectory, withoutDatabases } from './directories.js';
import { describeFailure, type Load } from './load.js';
import { primaryOf, type Machine } from './machines.js';
import type { TriedProgram } from './program.js';

const TIMEOUT_MS = 60_000;
const POLL_MS = 500;

export interface Run {
  readonly program: TriedProgram;
  readonly cluster: Cluster;
  readonly machines: readonly Machine[];
  readonly begun: unknown;
  readonly load: Load;
}

/** The result of an SQL statement, with one line per row. */
function query(path: string, sql: string): string {
  const code =
    'import sqlite3, sys\nfor row in sqlite3.connect(sys.argv[1]).execute(sys.argv[2]): print(*row)';
  return execFileSync('python3', ['-c', code, path, sql], { encoding: 'utf8', maxBuffer: 1 << 30 });
}

/** Waits until all directories are equal, and copies that of a replica to `copy`. */
async function copyEqualDirectory(machines: readonly Machine[], kept: string, copy: string): Promise<void> {
  let seen: unknown;
  const look = async (): Promise<true | undefined> => {
    const primary = await primaryOf(machines, TIMEOUT_MS);
    const replicas = machines.filter((one) => one !== primary).map(({ folder }) => join(folder, kept));
    try {
      execFileSync('sh', ['-c', 'rm -rf "$2" && cp -a "$1" "$2"', 'sh', replicas[0] ?? '', copy]);
      const copied = listDirectory(copy);
      const found = [
        ...replicas.flatMap((replica) => differences(copied, listDirectory(replica))),
        ...differences(withoutDatabases(copied), withoutDatabases(listDirectory(join(primary.folder, kept)))),
      ];
      seen = found.slice(0, 10);
      return found.length === 0 || undefined;
    } catch (error) {
      seen = describeFailure(error);
      return undefined;
    }
  };
  await eventually('equal directories', look, { timeout_ms: TIMEOUT_MS, poll_ms: POLL_MS, seen: () => seen });
}

/** Checks every acknowledged write on a replica and through the program. Returns the faults. */
export async function verify(run: Run): Promise<{ faults: string[]; files: number }> {
  const { program, cluster, machines, begun, load } = run;
  const { directory, file } = program;
  const texts = [...load.acknowledged.keys()];
  const faults: string[] = [];
  const copy = join(cluster.folder, 'copy');
  if (directory === undefined) await exportDatabase(run, join(copy, basename(file ?? '')));
  else await copyEqualDirectory(machines, directory, copy);
  const { files, databases } = listDirectory(copy);
  for (const database of databases) {
    const result = query(join(copy, database), 'pragma integrity_check').trim();
    if (result !== 'ok') faults.push(`integrity_check of ${database}: ${result}`);
  }
  if (file !== undefined && program.query !== undefined) {
    const path = join(copy, directory === undefined ? basename(file) : relative(directory, file));
    const rows = new Set(query(path, program.query).match(/text-\d+-\d+-end/g));
    faults.push(...texts.filter((text) => !rows.has(text)).map((text) => `${text}: the row is missing`));
  }
  const { url } = await primaryOf(machines, TIMEOUT_MS);
  for (const [text, written] of load.acknowledged) {
    await program.verify?.(url, text, begun, written).catch((error: unknown) => {
      faults.push(`${text}: ${describeFailure(error)}`);
    });
  }
  try {
    program.check?.(copy, texts);
  } catch (error) {
    faults.push(describeFailure(error));
  }
  return { faults, files: files.size };
}

/** Copies the primary's database, for a program without a replicated directory. */
async function exportDatabase({ program, machines }: Run, path: string): Promise<void> {
  const source = join((await primaryOf(machines, TIMEOUT_MS)).folder, program.file ?? '');
  mkdirSync(dirname(path));
  query(source, `vacuum into '${path.replaceAll("'", "''")}'`);
}
