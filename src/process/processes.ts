import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { asOwnerIfDenied } from '../common/as-owner.js';
import { isPathError, unlessInaccessible } from '../common/path-errors.js';
import { hasCode } from '../common/errors.js';

/**
 * Reads the state of processes from `/proc`. A process may exit at any point, and then has no state. A read
 * that fails for lack of memory or descriptors throws, because the capture must not overlook a process that
 * still writes.
 */

/** The fields of `/proc/PID/stat` that follow the command name. */
const STAT = {
  state: 0,
  parent: 1,
  session: 3,
  flags: 6,
  user_ticks: 11,
  system_ticks: 12,
  children_user_ticks: 13,
  children_system_ticks: 14,
  threads: 17,
  started: 19,
  code: 23,
  stack: 25,
} as const;

const CPU_FIELDS = [STAT.user_ticks, STAT.system_ticks, STAT.children_user_ticks, STAT.children_system_ticks];

/** The kernel sets this flag before it closes the files of a process. */
const PF_EXITING = 0x4;
const PF_KTHREAD = 0x200000;

export interface ProcessInfo {
  readonly pid: number;
  /** The name of its executable. */
  readonly command: string;
  readonly parent: number;
  readonly session: number;
  /** In clock ticks since boot. It distinguishes processes that had the same pid. */
  readonly started: number;
  /** Its CPU time and that of the children that it has waited for, in clock ticks of 10 ms. */
  readonly cpu_ticks: number;
  /** Whether it is in an uninterruptible wait, which is usually one for the disk. */
  readonly is_blocked: boolean;
  readonly is_stopped: boolean;
  readonly is_exiting: boolean;
  /** The addresses of its code and stack. Undefined during an exec, until the environment is in place. */
  readonly image: string | undefined;
}

/** Returns undefined if the process has exited. */
export function processInfo(pid: number): ProcessInfo | undefined {
  const stat = unlessInaccessible(() => readFileSync(`/proc/${pid}/stat`, 'latin1'), undefined);
  if (stat === undefined) return undefined;
  const end = stat.lastIndexOf(')');
  const fields = stat.slice(end + 2).split(' ');
  const state = fields[STAT.state];
  // A process also appears as a zombie if only its first thread has exited.
  if (end < 0 || state === 'X' || (state === 'Z' && Number(fields[STAT.threads]) <= 1)) return undefined;
  const flags = Number(fields[STAT.flags]);
  const is_in_exec = fields[STAT.code] === '0' && (flags & (PF_EXITING | PF_KTHREAD)) === 0;
  return {
    pid,
    command: stat.slice(stat.indexOf('(') + 1, end),
    parent: Number(fields[STAT.parent]),
    session: Number(fields[STAT.session]),
    started: Number(fields[STAT.started]),
    cpu_ticks: CPU_FIELDS.reduce((sum, field) => sum + Number(fields[field]), 0),
    is_blocked: state === 'D',
    is_stopped: state === 'T',
    is_exiting: (flags & PF_EXITING) !== 0,
    image: is_in_exec ? undefined : `${fields[STAT.code]} ${fields[STAT.stack]}`,
  };
}

export function isStopped(pid: number): boolean {
  try {
    return processInfo(pid)?.is_stopped === true;
  } catch {
    return false;
  }
}

/** False if the process has begun to exit, or if that cannot be determined. */
export function isRunning(pid: number): boolean {
  try {
    return processInfo(pid)?.is_exiting === false;
  } catch {
    return false;
  }
}

export function allProcesses(): number[] {
  return readdirSync('/proc').map(Number).filter(Number.isInteger);
}

/**
 * Reads the private entries of `/proc/PID`, such as `fd`, `cwd` and `environ`, as the process's user if they
 * are denied to root. That still fails for a process that is not dumpable, as after `setuid` without `exec`.
 */
export function inspectProcess<T>(pid: number | string, read: () => T): T {
  return asOwnerIfDenied(() => statSync(`/proc/${pid}`), read);
}

/** Returns the target of a link below `/proc/PID`, or an empty string if it is gone or access is denied. */
export function linkTarget(path: string): string {
  const [, , pid = ''] = path.split('/');
  return unlessInaccessible(() => inspectProcess(pid, () => readlinkSync(path)), '');
}

/**
 * Applies `read` to the links of the first `limit` descriptors of a process, and omits those that are closed
 * meanwhile. Returns undefined if access is denied.
 */
export function readDescriptors<T>(
  pid: number,
  read: (link: string) => T,
  limit = Infinity,
): T[] | undefined {
  const directory = `/proc/${pid}/fd`;
  const readOne = (name: string): T[] => {
    try {
      return [read(`${directory}/${name}`)];
    } catch (error) {
      // Without CAP_SYS_PTRACE, root can list another user's descriptors, but not read them.
      if (isDenied(error) || !isPathError(error)) throw error;
      return [];
    }
  };
  try {
    return inspectProcess(pid, () => readdirSync(directory).slice(0, limit).flatMap(readOne));
  } catch (error) {
    if (!isPathError(error)) throw error;
    // The entries of a process that has begun to exit belong to root.
    return isDenied(error) && processInfo(pid)?.is_exiting === false ? undefined : [];
  }
}

function isDenied(error: unknown): boolean {
  return hasCode(error, 'EACCES') || hasCode(error, 'EPERM');
}

/** Returns the paths and sockets that a process has open, or undefined if access is denied. */
export function openFilesOf(pid: number): string[] | undefined {
  return readDescriptors(pid, (link) => readlinkSync(link));
}

/** Returns the other processes that have `target` open, as far as this user can see them. */
export function processesWithOpen(target: string): number[] {
  return allProcesses().filter((pid) => pid !== process.pid && openFilesOf(pid)?.includes(target) === true);
}

export function describeProcesses(pids: readonly number[]): string {
  return pids.length === 0 ? 'another process' : `process ${pids.join(', ')}`;
}
