import { readdirSync, readFileSync } from 'node:fs';
import { unlessInaccessible } from '../common/path-errors.js';
import { inspectProcess, processInfo, type ProcessInfo } from './processes.js';

/** Timers, heartbeats and these checks stay below both limits in an interval of a few seconds. */
const MIN_BYTES = 1024 * 1024;
const MIN_CPU_TICKS = 20;

/**
 * Distinguishes slow work from a hang, for processes that report no progress. The returned function reports
 * whether `root` and its descendants have computed, read or written since its last call, or are waiting for
 * the disk, as in a long flush. It returns true if `/proc` cannot be read, so the caller needs a time limit.
 */
export function watchActivity(root: number): () => boolean {
  let previous = new Map<number, { readonly bytes: number; readonly cpu_ticks: number }>();
  const isActive = (): boolean => {
    const before = previous;
    try {
      const processes = descendants(root);
      if (processes.length === 0) return true;
      previous = new Map(processes.map(({ pid, cpu_ticks }) => [pid, { bytes: ioBytes(pid), cpu_ticks }]));
      return [...previous].some(
        ([pid, { bytes, cpu_ticks }]) =>
          bytes - (before.get(pid)?.bytes ?? 0) >= MIN_BYTES ||
          cpu_ticks - (before.get(pid)?.cpu_ticks ?? 0) >= MIN_CPU_TICKS ||
          waitsForDisk(pid),
      );
    } catch {
      return true;
    }
  };
  isActive();
  return isActive;
}

/** The bytes that `root` and its descendants have read and written so far; undefined if that is unknown. */
export function totalIoBytes(root: number): number | undefined {
  try {
    return descendants(root).reduce((sum, { pid }) => sum + ioBytes(pid), 0) || undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns `pid` and its descendants. `ProcessTree` would also find detached ones, but it examines every process
 * of the machine, which can block a node for longer than the leader timeout.
 */
function descendants(pid: number): ProcessInfo[] {
  const info = processInfo(pid);
  if (info === undefined) return [];
  const children = threadsOf(pid).flatMap((thread) => {
    const read = (): string => readFileSync(`/proc/${pid}/task/${thread}/children`, 'latin1');
    return unlessInaccessible(read, '').match(/\d+/g) ?? [];
  });
  return [info, ...children.flatMap((child) => descendants(Number(child)))];
}

function threadsOf(pid: number): string[] {
  return unlessInaccessible(() => readdirSync(`/proc/${pid}/task`), []);
}

function ioBytes(pid: number): number {
  const read = (): string => readFileSync(`/proc/${pid}/io`, 'latin1');
  const text = unlessInaccessible(() => inspectProcess(pid, read), '');
  return [...text.matchAll(/^[rw]char: (\d+)/gm)].reduce((sum, [, bytes]) => sum + Number(bytes), 0);
}

function waitsForDisk(pid: number): boolean {
  return threadsOf(pid).some((thread) => processInfo(Number(thread))?.is_blocked === true);
}
