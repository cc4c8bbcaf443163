import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { allProcesses } from './processes.js';

/** Whatever a kept program starts inherits this from it, also what leaves its session and closes all its files. */
const NAME = 'PAXOSD_KEPT';

/** The same for one run of the program: another node on this machine may start the next one, with the same database. */
const RUN = 'PAXOSD_KEPT_RUN';
const RUN_BYTES = 8;

/** The environment by which the processes of a program are known, and the word in it that is this run's own. */
export function newProcessTag(database: string): {
  readonly env: Readonly<Record<string, string>>;
  readonly mark: string;
} {
  const run = randomBytes(RUN_BYTES).toString('hex');
  return { env: { [NAME]: database, [RUN]: run }, mark: `${RUN}=${run}` };
}

/** The processes of the program that has this database. */
export function taggedFor(database: string): number[] {
  return taggedWith(`${NAME}=${database}`);
}

/** The processes with this word in their environment. */
export function taggedWith(mark: string): number[] {
  const word = `\0${mark}\0`;
  return allProcesses().filter((pid) => pid !== process.pid && environmentOf(pid).includes(word));
}

/** As the system has it, with a NUL around each word; empty if the process has ended, or is another user's. */
function environmentOf(pid: number): string {
  try {
    return `\0${readFileSync(`/proc/${pid}/environ`, 'utf8')}`;
  } catch {
    return '';
  }
}

/** Ends them all, wherever they are. Whether there were none. */
export function killAll(pids: readonly number[]): boolean {
  for (const pid of pids) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // It has ended by itself.
    }
  }
  return pids.length === 0;
}

/** Whether a process belongs to the program of any node. */
export function isTagged(pid: number): boolean {
  return environmentOf(pid).includes(`\0${NAME}=`);
}
