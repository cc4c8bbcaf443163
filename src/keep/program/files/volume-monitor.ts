/**
 * Detects a full or broken volume on the primary and on replicas. While there is a `problem`, the program runs
 * on another node if one is eligible. The problem clears by itself when the tests pass again.
 *
 * Only a *probe*, which creates, flushes and deletes a small file, shows that a volume accepts writes. But it
 * writes about 50 kB, which wears out the SD card of an idle node. Most tests are therefore *checks*, which
 * write nothing, and still find a file system that is frozen, read-only, failed or out of inodes. A check that
 * fails only causes a probe, which names the cause. The free space is read at every poll.
 *
 * A stalled volume blocks system calls indefinitely, and the node must still vote. All calls are therefore
 * asynchronous and made one at a time, so stalled volumes occupy only one thread of libuv's pool.
 */
import { statfs, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { errorCode } from '../../../common/errors.js';
import type { Log } from '../../../common/logging.js';
import { DiskSpace } from './disk-space.js';
import { checkWritable, createUnnamed, PROBE_DATA } from '../../../common/probe-file.js';
import type { FlushTimer } from '../../../cluster/members/pace-monitor.js';

/** A healthy volume is tested at every this many polls, unless a client is waiting. */
export const POLLS_PER_CHECK = 5;

/** Without clients, one test in this many polls is a probe. It also finds an exceeded quota. */
export const POLLS_PER_PROBE = 60;

/** A request that has waited for less than this has arrived since the previous poll, which may have been late. */
const NEW_REQUEST_MS = 1_500;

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

/** The clients of the program on this node. */
export interface Demand {
  /** A counter that changes whenever the program receives bytes. */
  readonly inputs: number;
  /** A counter that changes with each response. */
  readonly responses: number;
  /** The longest time for which a request in progress has waited; 0 if there is none. */
  readonly longest_wait_ms: number;
}

export const NO_DEMAND: Demand = { inputs: 0, responses: 0, longest_wait_ms: 0 };

export interface VolumeMonitorOptions {
  readonly volumes: () => readonly Volume[];
  readonly log: Log;
  /** Times the tests, which detects a volume that is only slow. */
  readonly timer?: () => FlushTimer | undefined;
  readonly demand?: () => Demand;
  readonly check?: (directory: string) => Promise<void>;
  readonly create?: (directory: string) => Promise<FileHandle>;
}

export class VolumeMonitor {
  readonly #options: VolumeMonitorOptions;
  readonly #spaces = new Map<string, DiskSpace>();
  /** The volume of the system call in progress, and the polls since it began. */
  #pending: { readonly name: string; polls: number } | undefined;
  readonly #without_inodes = new Set<string>();
  #polls_to_check = 0;
  #polls_to_probe = 0;
  /** The demand at the last probe. */
  #probed = NO_DEMAND;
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
    const demand = this.#options.demand?.() ?? NO_DEMAND;
    this.#polls_to_check--;
    this.#polls_to_probe--;
    const test = this.#dueTest(demand);
    if (test === undefined) return;
    this.#polls_to_check = POLLS_PER_CHECK;
    if (test === 'check' && (await this.#passChecks(volumes))) {
      this.#report(undefined);
      return;
    }
    this.#polls_to_probe = POLLS_PER_PROBE;
    this.#probed = demand;
    await this.#probeAll(volumes);
  }

  #dueTest({ inputs, responses, longest_wait_ms }: Demand): 'probe' | 'check' | undefined {
    // A recovery must be noticed at once.
    if (this.#broken !== undefined || this.#polls_to_probe <= 0) return 'probe';
    // A response may have reported a failed write.
    const has_responded = responses !== this.#probed.responses;
    // Beside a long poll, the longest wait does not show a new request.
    const has_new_request = inputs !== this.#probed.inputs || longest_wait_ms < NEW_REQUEST_MS;
    // A failure that delays clients is urgent too, but a long poll alone must not cause a write every second.
    if (longest_wait_ms > 0) return has_responded || has_new_request ? 'probe' : 'check';
    if (this.#polls_to_check > 0) return undefined;
    return has_responded ? 'probe' : 'check';
  }

  async #passChecks(volumes: readonly Volume[]): Promise<boolean> {
    for (const { name, directory } of volumes) {
      const timer = this.#options.timer?.();
      timer?.onFlushStart(directory);
      try {
        await this.#timed(name, (this.#options.check ?? checkWritable)(directory));
      } catch {
        return false;
      } finally {
        timer?.onFlushEnd(directory, false);
      }
      if ((await this.#freeInodes(name, directory)) === 0) return false;
    }
    return true;
  }

  async #probeAll(volumes: readonly Volume[]): Promise<void> {
    const flushed = new Set<number>();
    for (const { name, directory } of volumes) {
      const timer = this.#options.timer?.();
      const devices_before = flushed.size;
      timer?.onFlushStart(directory);
      const text = await this.#probe(name, directory, flushed);
      timer?.onFlushEnd(directory, flushed.size > devices_before);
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
