import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { allProcesses } from './processes.js';

/** Every descendant of the program inherits this variable, even if it calls setsid and closes its files. */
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

/** Returns the processes of the program that uses `database`. */
export function taggedFor(database: string): number[] {
  return taggedWith(`${NAME}=${database}`);
}

/** Returns the processes whose environment contains the entry `mark`. */
export function taggedWith(mark: string): number[] {
  const word = `\0${mark}\0`;
  return allProcesses().filter((pid) => pid !== process.pid && environmentOf(pid).includes(word));
}

/** Returns the entries delimited by NULs; empty if the process has exited or belongs to another user. */
function environmentOf(pid: number): string {
  try {
    return `\0${readFileSync(`/proc/${pid}/environ`, 'utf8')}`;
  } catch {
    return '';
  }
}

/** Kills the processes. Returns true if there were none. */
export function killAll(pids: readonly number[]): boolean {
  for (const pid of pids) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // The process has already exited.
    }
  }
  return pids.length === 0;
}

/** Whether a process belongs to the program of any node. */
export function isTagged(pid: number): boolean {
  return environmentOf(pid).includes(`\0${NAME}=`);
}
