/**
 * Reads from `/proc` whether the program is stopped, and how its processes can change files without inotify
 * events: through shared mappings, Linux AIO or io_uring (D12). Paths are byte paths.
 *
 * A process may exit at any point, and then changes no file. A process that is unreadable or may be hidden
 * never counts as having no mappings: the result is then incomplete, and any file with a writer may change
 * unseen.
 */
import { constants, readdirSync, readFileSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { inspectProcess, linkTarget } from '../../process/processes.js';
import { isGone } from '../fs/paths.js';
import { HIDDEN_PROCESSES, IO_URING, LINUX_AIO, unreadableMappings, type Silence } from './silence.js';

export interface Mappings {
  /**
   * Whether each shared mapping is writable, by inode number and by path. Either can be wrong on overlayfs.
   */
  readonly shared: Map<string, boolean>;
  /** Why any file that is open for writing may change without an event; undefined if only mapped ones may. */
  unseen_writes: Silence | undefined;
  /** Whether a mapping may be missing, for example because those of a process were unreadable. */
  is_incomplete: boolean;
}

const SHARED_MAPPING = /^\S+ .(.).s \S+ \S+ (\d+) +(.*)$/gm;
/** With this option, a process that is not dumpable is invisible. */
const HIDING_PROC = /^\S+ \/proc proc \S*hidepid=/m;
const RING = 'anon_inode:[io_uring]';

/** Returns `fallback` if the process or descriptor is gone. */
function unlessExited<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch (error) {
    if (isGone(error) || hasCode(error, 'ESRCH')) return fallback;
    throw error;
  }
}

function read(path: string): string {
  return unlessExited(() => readFileSync(path, 'latin1'), '');
}

function namesIn(path: string): string[] {
  return unlessExited(() => readdirSync(path), []);
}

/** Unless the processes are stopped, a mapping that `mremap` or `fork` moves meanwhile can be missing. */
export function readMappings(pids: readonly number[]): Mappings {
  const mappings: Mappings = { shared: new Map(), unseen_writes: undefined, is_incomplete: false };
  if (HIDING_PROC.test(read('/proc/self/mounts'))) {
    mappings.unseen_writes = HIDDEN_PROCESSES;
    mappings.is_incomplete = true;
  }
  for (const pid of pids) {
    const directory = `/proc/${pid}`;
    try {
      inspectProcess(pid, () => addMappings(mappings, directory));
    } catch (error) {
      if (isGone(error)) continue;
      if (!hasCode(error, 'EACCES') && !hasCode(error, 'EPERM')) throw error;
      mappings.unseen_writes = unreadableMappings(directory);
      mappings.is_incomplete = true;
    }
  }
  return mappings;
}

function addMappings(mappings: Mappings, directory: string): void {
  let text = read(`${directory}/maps`);
  // The first thread has no memory once it has exited.
  if (text === '') {
    for (const task of namesIn(`${directory}/task`)) text ||= read(`${directory}/task/${task}/maps`);
  }
  for (const [, write, inode = '', path = ''] of text.matchAll(SHARED_MAPPING)) {
    for (const key of [inode, path]) {
      mappings.shared.set(key, write === 'w' || mappings.shared.get(key) === true);
    }
  }
  if (text.includes(' /[aio]')) mappings.unseen_writes = LINUX_AIO;
  else if (text.includes(RING) && mayWriteDirectly(directory)) mappings.unseen_writes = IO_URING;
}

/** A direct write of io_uring completes without an event on older kernels, and on a polled ring. */
function mayWriteDirectly(directory: string): boolean {
  return namesIn(`${directory}/fd`).some((fd) => {
    const target = linkTarget(`${directory}/fd/${fd}`);
    const info = target === RING || target.startsWith('/') ? read(`${directory}/fdinfo/${fd}`) : '';
    const flags = Number.parseInt(/^flags:\s*(\d+)/m.exec(info)?.[1] ?? '0', 8);
    // The flags of a file that is registered with a ring are not visible.
    return (flags & constants.O_DIRECT) !== 0 || /^UserFiles:\s*[1-9]/m.test(info);
  });
}

/**
 * Returns undefined if a thread of the processes, which were sent SIGSTOP, can still execute. Otherwise the
 * result stays the same for as long as none runs, because each stop is a context switch. A thread in an
 * uninterruptible system call stops when that returns, if its process has begun to stop or has no other
 * thread.
 */
export function stopStamp(pids: readonly number[]): string | undefined {
  let stamp = '';
  for (const pid of pids) {
    let states = '';
    for (const task of namesIn(`/proc/${pid}/task`)) {
      const status = read(`/proc/${pid}/task/${task}/status`);
      const state = /^State:\s*(\S)/m.exec(status)?.[1] ?? 'X';
      states += state;
      if (state === 'D') stamp += `${task}:D `;
      if (/[Tt]/.test(state)) stamp += `${task}:${/^voluntary_ctxt_switches:\s*(\d+)/m.exec(status)?.[1]} `;
    }
    if (!/^(D|[ZX]*|[DZX]*[Tt][TtDZX]*)$/.test(states)) return undefined;
  }
  return stamp;
}

/** Whether a result of `stopStamp` includes a thread in an uninterruptible system call. */
export function hasBlockedThread(stamp: string): boolean {
  return stamp.includes(':D');
}
