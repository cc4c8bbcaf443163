import { execFileSync } from 'node:child_process';
import { join, relative } from 'node:path';
import type { Cluster } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import { servingMachine, type ProgramMachine } from '../../support/program-machine.js';
import { differences, listDirectory, withoutDatabases, type Listing } from './directories.js';
import { describeFailure, retry, valueOf, type Load } from './load.js';
import type { Row, TriedProgram } from './program.js';
import { query } from './sqlite.js';

const TIMEOUT_MS = 60_000;
/** On a busy machine, the last restarted node needs minutes to replay its log. */
const CATCH_UP_MS = 300_000;
const POLL_MS = 500;

/** Concurrent calls of a program's `verify`. */
const READERS = 8;

export interface Run {
  readonly program: TriedProgram;
  readonly cluster: Cluster;
  readonly machines: readonly ProgramMachine[];
  readonly context: unknown;
  readonly load: Load;
}

/** Waits until all directories are equal, and copies that of a replica to `copy`. */
async function copyEqualDirectory({ program, machines }: Run, kept: string, copy: string): Promise<void> {
  const list = (directory: string): Listing => listDirectory(directory, program.ignored);
  let seen: unknown;
  const poll = async (): Promise<true | undefined> => {
    const primary = await servingMachine(machines, TIMEOUT_MS);
    const replicas = machines.filter((one) => one !== primary).map(({ directory }) => join(directory, kept));
    try {
      execFileSync('sh', ['-c', 'rm -rf "$2" && cp -a "$1" "$2"', 'sh', replicas[0] ?? '', copy]);
      const copied = list(copy);
      const found = [
        ...replicas.flatMap((replica) => differences(copied, list(replica))),
        ...differences(withoutDatabases(copied), withoutDatabases(list(join(primary.directory, kept)))),
      ];
      seen = found.slice(0, 10);
      return found.length === 0 || undefined;
    } catch (error) {
      seen = describeFailure(error);
      return undefined;
    }
  };
  await eventually('equal directories', poll, {
    timeout_ms: CATCH_UP_MS,
    poll_ms: POLL_MS,
    seen: () => seen,
  });
}

/** Reads all rows through `connect`, and returns the acknowledged writes that are missing or differ. Clients may still write. */
export async function verifyRows({ program, load }: Run, url: string): Promise<string[]> {
  if (program.connect === undefined) return [];
  const texts = [...load.acknowledged.keys()];
  const read = async (): Promise<readonly Row[] | undefined> => {
    const connection = await program.connect?.(url);
    return connection?.read().finally(() => connection.close());
  };
  const rows = new Map(await retry('all rows', read, TIMEOUT_MS));
  return texts
    .filter((text) => rows.get(text) !== valueOf(text))
    .map((text) => `${text}: ${rows.has(text) ? 'the value differs' : 'the row is missing'}`);
}

/** Reads each acknowledged write through the program's `verify`. */
async function verifyEach({ program, context, load }: Run, url: string): Promise<string[]> {
  const faults: string[] = [];
  const remaining = load.acknowledged.entries();
  const reader = async (): Promise<void> => {
    for (const [text, written] of remaining) {
      await program.verify?.(url, text, context, written).catch((error: unknown) => {
        faults.push(`${text}: ${describeFailure(error)}`);
      });
    }
  };
  await Promise.all(Array.from({ length: READERS }, reader));
  return faults;
}

/** Checks every acknowledged write on a replica and through the program. Returns the faults. */
export async function verify(run: Run): Promise<{ faults: string[]; files: number }> {
  const { program, cluster, machines, load } = run;
  const { directory, file } = program;
  const texts = [...load.acknowledged.keys()];
  const faults: string[] = [];
  const copy = join(cluster.directory, 'copy');
  await copyEqualDirectory(run, directory, copy);
  const { files, databases } = listDirectory(copy);
  for (const database of databases) {
    const result = query(join(copy, database), 'pragma integrity_check').trim();
    if (result !== 'ok') faults.push(`integrity_check of ${database}: ${result}`);
  }
  if (file !== undefined && program.query !== undefined) {
    const path = join(copy, relative(directory, file));
    const rows = new Set(query(path, program.query).match(/text-\d+-\d+-end/g));
    for (const text of texts) if (!rows.has(text)) faults.push(`${text}: the row is missing in ${path}`);
  }
  const { url } = await servingMachine(machines, TIMEOUT_MS);
  const unread = [...(await verifyRows(run, url)), ...(await verifyEach(run, url))];
  try {
    program.check?.(copy, texts);
    const connection = await program.connect?.(url);
    await Promise.resolve(connection?.check?.()).finally(() => connection?.close());
  } catch (error) {
    faults.push(describeFailure(error));
  }
  return { faults: [...faults, ...unread], files: files.size };
}
