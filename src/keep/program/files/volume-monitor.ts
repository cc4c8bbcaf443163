/**
 * Detects a full or broken volume on the primary and on replicas, by creating, flushing and deleting a small
 * file. While there is a `problem`, the program runs on another node if one is eligible. The problem clears
 * by itself when the checks pass again.
 *
 * A stalled volume blocks system calls indefinitely, and the node must still vote. All calls are therefore
 * asynchronous and made one at a time, so stalled volumes occupy only one thread of libuv's pool.
 */
import { statfs, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { errorCode } from '../../../common/errors.js';
import type { Log } from '../../../common/logging.js';
import { DiskSpace } from './disk-space.js';
import { createUnnamed, PROBE_DATA } from '../../../common/probe-file.js';
import type { FlushTimer } from '../../../cluster/members/pace-monitor.js';

/** A healthy volume is probed at every this many polls, so that an idle node rarely flushes. */
export const POLLS_PER_PROBE = 5;

/**
 * A system call of the probe may take this many polls, because a flush waits behind the program's writes.
 * Counting polls instead of reading a clock does not attribute a pause of this process to the volume.
 */
export const DEADLINE_POLLS = 10;

/** A volume that ran out of inodes needs this many, because the failover itself frees a few. */
const RECOVERED_INODES = 64;

/** These describe the process, or a directory that is created when it is needed. */
const UNRELATED_ERRORS = ['EMFILE', 'ENFILE', 'ENOMEM', 'ENOENT'];

const WRITE_ACCESS = 'Give the node write access; under systemd, add the directory to ReadWritePaths=';
const CHECK_DEVICE = 'Check the device and the kernel log';
const REMEDIES: Readonly<Record<string, string>> = {
  EACCES: WRITE_ACCESS,
  EPERM: WRITE_ACCESS,
  ENOTDIR: 'Correct the path of --keep',
  EROFS: `It is read-only. ${CHECK_DEVICE}; under systemd, add the directory to ReadWritePaths=`,
  EDQUOT: 'The disk quota is exceeded. Raise it, or delete files',
  ENOSPC: 'Free space on it',
};

export interface Volume {
  /** The database or directory that messages name. */
  readonly name: string;
  /** Where to probe: on the same file system, and not in a replicated directory. */
  readonly directory: string;
}

export interface VolumeMonitorOptions {
  readonly volumes: () => readonly Volume[];
  readonly log: Log;
  /** Times the probes, which detects a volume that is only slow. */
  readonly timer?: () => FlushTimer | undefined;
  /** Whether clients may be waiting for the program on this node. */
  readonly isServing?: () => boolean;
  readonly create?: (directory: string) => Promise<FileHandle>;
}

export class VolumeMonitor {
  readonly #options: VolumeMonitorOptions;
  readonly #spaces = new Map<string, DiskSpace>();
  /** The volume of the system call in progress, and the polls since it began. */
  #pending: { readonly name: string; polls: number } | undefined;
  readonly #without_inodes = new Set<string>();
  #polls_to_probe = 0;
  #full: string | undefined;
  #broken: { readonly name: string; readonly text: string } | undefined;

  constructor(options: VolumeMonitorOptions) {
    this.#options = options;
  }

  /** Why the program could not write its data on this machine; undefined if it could. */
  get problem(): string | undefined {
    return this.#full ?? this.#broken?.text;
  }

  /** Whether a synchronous write would probably block the event loop. */
  get is_stalled(): boolean {
    return (this.#pending?.polls ?? 0) > 1;
  }

  /** Whether the probe has missed its deadline and is still waiting. */
  get is_hung(): boolean {
    return (this.#pending?.polls ?? 0) >= DEADLINE_POLLS;
  }

  /** Called every second. Resolves when the checks that this call has started are complete. */
  async poll(): Promise<void> {
    if (this.#pending === undefined) return this.#checkAll().finally(() => (this.#pending = undefined));
    this.#pending.polls++;
    if (this.#pending.polls !== DEADLINE_POLLS) return;
    const { name } = this.#pending;
    const text =
      `the volume of ${name} has not completed a write within ${DEADLINE_POLLS} s: ` +
      `it is frozen, stalled or overloaded. ${CHECK_DEVICE}`;
    this.#report({ name, text });
  }

  async #checkAll(): Promise<void> {
    const volumes = this.#options.volumes();
    let full: string | undefined;
    for (const { name, directory } of volumes) {
      const space = this.#spaces.get(name) ?? new DiskSpace(name, this.#options.log);
      this.#spaces.set(name, space);
      await this.#timed(name, space.poll(join(directory, 'file')));
      full ??= space.problem;
    }
    this.#full = full;
    if (full !== undefined) return;
    // Probe at every poll if a change must be noticed at once: a recovery, or a failure that delays clients.
    if (this.#broken === undefined && this.#options.isServing?.() !== true) {
      this.#polls_to_probe--;
      if (this.#polls_to_probe > 0) return;
    }
    this.#polls_to_probe = POLLS_PER_PROBE;
    const flushed = new Set<number>();
    for (const { name, directory } of volumes) {
      const timer = this.#options.timer?.();
      timer?.onFlushStart(directory);
      const text = await this.#probe(name, directory, flushed);
      timer?.onFlushEnd(directory);
      if (text !== undefined) {
        this.#report({ name, text });
        return;
      }
    }
    this.#report(undefined);
  }

  /** Returns why the probe failed. `flushed` are the devices that need no further flush. */
  async #probe(name: string, directory: string, flushed: Set<number>): Promise<string | undefined> {
    if (this.#without_inodes.has(name) && (await this.#freeInodes(name, directory)) < RECOVERED_INODES) {
      return noInodes(name);
    }
    this.#without_inodes.delete(name);
    try {
      const file = await this.#timed(name, (this.#options.create ?? createUnnamed)(directory));
      try {
        const { dev } = await this.#timed(name, file.stat());
        if (flushed.has(dev)) return undefined;
        flushed.add(dev);
        await this.#timed(name, file.writeFile(PROBE_DATA));
        await this.#timed(name, file.datasync());
      } finally {
        await this.#timed(name, file.close());
      }
      return undefined;
    } catch (error) {
      const code = errorCode(error as Error);
      if (UNRELATED_ERRORS.includes(code)) return undefined;
      if (code !== 'ENOSPC' || (await this.#freeInodes(name, directory)) > 0) {
        return `cannot write to the volume of ${name} (${code}). ${REMEDIES[code] ?? CHECK_DEVICE}`;
      }
      this.#without_inodes.add(name);
      return noInodes(name);
    }
  }

  /** Some file systems have no limit, and report no inodes at all. */
  async #freeInodes(name: string, directory: string): Promise<number> {
    const counts = await this.#timed(name, statfs(directory)).catch(() => undefined);
    return counts === undefined || counts.files === 0 ? Infinity : counts.ffree;
  }

  #timed<T>(name: string, call: Promise<T>): Promise<T> {
    this.#pending = { name, polls: 0 };
    return call;
  }

  #report(broken: { readonly name: string; readonly text: string } | undefined): void {
    const { log } = this.#options;
    const before = this.#broken;
    this.#broken = broken;
    if (broken?.text === before?.text) return;
    if (broken === undefined) {
      log('info', 'keep-volume', `the volume of ${before?.name} accepts writes again`);
    } else {
      log(
        'error',
        'keep-volume',
        `${broken.text}. Until then, the program runs on another node if one is eligible`,
      );
    }
  }
}

function noInodes(name: string): string {
  return `the volume of ${name} has no free inodes. Delete at least ${RECOVERED_INODES} files on it`;
}
