import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { unlessInaccessible } from '../common/path-errors.js';
import { allProcesses, inspectProcess } from './processes.js';

/** The program's descendants inherit this variable, even if they call setsid and close their files. */
const NAME = 'PAXOSD_KEPT';

/** Identifies one run, because another node on this machine may start the next one on the same database. */
const RUN = 'PAXOSD_KEPT_RUN';
const RUN_BYTES = 8;

/**
 * Returns the environment that tags the program's processes, and the entry in it that is unique to this run.
 */
export function newProcessTag(database: string): {
  readonly env: Readonly<Record<string, string>>;
  readonly mark: string;
} {
  const run = randomBytes(RUN_BYTES).toString('hex');
  return { env: { [NAME]: database, [RUN]: run }, mark: `${RUN}=${run}` };
}

/** Returns the environment entry that all runs of the program that uses `database` have. */
export function tagOf(database: string): string {
  return `${NAME}=${database}`;
}

/** Returns the processes of the program that uses `database`. */
export function taggedFor(database: string): number[] {
  return allProcesses().filter((pid) => pid !== process.pid && hasTag(pid, tagOf(database)));
}

/** Whether the environment of a process contains the entry `mark`. */
export function hasTag(pid: number, mark: string): boolean {
  return environmentOf(pid).includes(`\0${mark}\0`);
}

/** Returns the entries delimited by NULs; empty if the process has exited or access is denied. */
function environmentOf(pid: number): string {
  const read = (): string => `\0${readFileSync(`/proc/${pid}/environ`, 'utf8')}`;
  return unlessInaccessible(() => inspectProcess(pid, read), '');
}

/**
 * Returns the entry that identifies the run of a process, unless it has cleared or overwritten its
 * environment.
 */
export function markOf(pid: number): string | undefined {
  return environmentOf(pid)
    .split('\0')
    .find((entry) => entry.startsWith(`${RUN}=`));
}
