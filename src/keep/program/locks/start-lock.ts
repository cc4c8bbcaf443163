/**
 * Obtains exclusive use of the program's files and ports on this machine before a start. A process from an
 * earlier run, which can outlive a crash of its node, could otherwise still write the files or receive
 * clients.
 *
 * `becomesFree` succeeds only when this node holds the file lock, no leftover process remains, and the ports
 * have no listener. The lock then passes to the program (`take`), or is released (`leave`).
 */
import { closeSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { isListening } from '../../proxy/dial.js';
import { listenerOn } from '../health/health.js';
import type { Program } from '../process/supervisor.js';

/** The interval between checks of the program's files and ports. */
const FREE_MS = 10;

/** If they stay in use for longer, another node must run the program. */
const MAX_FREE_MS = 3_000;

export interface StartLockOptions {
  /** Has the file lock that the program's processes inherit, and hold until the last exits. */
  readonly directory: {
    readonly lock_path: string;
    /** Returns a descriptor with the lock, or undefined while another process holds it. */
    lock(): number | undefined;
  };
  readonly program: Pick<Program, 'clear'>;
  readonly run: string;
  /** The program's local ports. */
  readonly ports: readonly number[];
}

export class StartLock {
  readonly #options: StartLockOptions;
  #lock: number | undefined;

  constructor(options: StartLockOptions) {
    this.#options = options;
  }

  /**
   * Resolves to true when no process of an earlier run remains and the ports are free, or to false once
   * `isWanted` returns false. Rejects after `MAX_FREE_MS`.
   */
  async becomesFree(isWanted: () => boolean, ports = this.#options.ports): Promise<boolean> {
    const { directory, program, run } = this.#options;
    const late_ms = performance.now() + MAX_FREE_MS;
    let is_clear = false;
    while (isWanted()) {
      this.#lock ??= directory.lock();
      const has_lock = this.#lock !== undefined;
      if (!is_clear) {
        const has_no_leftovers = program.clear(has_lock);
        is_clear = has_no_leftovers && has_lock;
      }
      const taken = await firstTaken(ports, ['127.0.0.1']);
      if (is_clear && taken === undefined) return isWanted();
      await pause(FREE_MS);
      if (performance.now() < late_ms) continue;
      const why =
        taken === undefined
          ? `an earlier run still holds the lock on ${directory.lock_path}`
          : `${listenerOn(taken)} listens on port ${taken}`;
      throw new Error(`cannot start ${run}: ${why}. Stop that process`);
    }
    return false;
  }

  /** Returns the lock descriptor, if held. The caller passes it to the program and then closes it. */
  take(): number | undefined {
    const lock = this.#lock;
    this.#lock = undefined;
    return lock;
  }

  /** Releases the lock, so that another node on this machine can run the program. */
  leave(): void {
    const lock = this.take();
    if (lock !== undefined) closeSync(lock);
  }
}

/** Returns the first of the ports that accepts a connection at one of the hosts. */
export async function firstTaken(
  ports: readonly number[],
  hosts: readonly string[],
): Promise<number | undefined> {
  for (const port of ports) {
    for (const address of hosts) if (await isListening({ address, port: String(port) })) return port;
  }
  return undefined;
}
