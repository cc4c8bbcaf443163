import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';

/** Reads the state of processes from `/proc`. A process may exit at any point, and then has no state. */

/** Fields of `statOf`. */
const STAT = { state: 0, session: 3 } as const;

/** Returns the fields of `/proc/PID/stat` that follow the command name. */
export function statOf(pid: number): readonly string[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    return stat
      .slice(stat.lastIndexOf(')') + 2)
      .trimEnd()
      .split(' ');
  } catch {
    return [];
  }
}

export function isStopped(pid: number): boolean {
  return statOf(pid)[STAT.state] === 'T';
}

export function allProcesses(): number[] {
  return readdirSync('/proc').map(Number).filter(Number.isInteger);
}

/** Yields the processes of a session. The leader comes first, so most callers need not scan `/proc`. */
export function* sessionProcesses(session: number): Generator<number> {
  yield session;
  for (const pid of allProcesses())
    if (pid !== session && Number(statOf(pid)[STAT.session]) === session) yield pid;
}

/** Returns the target of a link in `/proc`, or an empty string. */
export function linkTarget(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}

/** Returns the paths and sockets that a process has open, or undefined if access is denied. */
export function openFilesOf(pid: number): string[] | undefined {
  const folder = `/proc/${pid}/fd`;
  try {
    return readdirSync(folder).map((name) => linkTarget(`${folder}/${name}`));
  } catch (error) {
    if (hasCode(error, 'EACCES')) return undefined;
    if (hasCode(error, 'EMFILE') || hasCode(error, 'ENFILE')) throw error;
    return [];
  }
}

/** Returns the other processes that have `target` open, as far as this user can see them. */
export function processesWithOpen(target: string): number[] {
  return allProcesses().filter((pid) => pid !== process.pid && openFilesOf(pid)?.includes(target) === true);
}

export function describeProcesses(pids: readonly number[]): string {
  return pids.length === 0 ? 'another process' : `process ${pids.join(', ')}`;
}
