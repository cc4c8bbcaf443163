import { setTimeout as pause } from 'node:timers/promises';
import { isListening } from '../proxy/dial.js';
import { listenerOn } from './health.js';
import type { WorkingFiles } from './working-files.js';
import type { Program } from './supervisor.js';

/** Between two looks whether the files and the ports of the program are free. */
const FREE_MS = 10;

/** If that takes longer, another node has to run the program. */
const MAX_FREE_MS = 3_000;

export interface StartLockOptions {
  readonly files: Pick<WorkingFiles, 'lock' | 'unlock' | 'lock_path'>;
  readonly program: Pick<Program, 'clear'>;
  readonly run: string;
  /** At which the program listens on this machine. */
  readonly ports: readonly number[];
}

/** What the program needs for itself on this machine: its files and its ports. */
export class StartLock {
  readonly #options: StartLockOptions;
  #lock: number | undefined;

  constructor(options: StartLockOptions) {
    this.#options = options;
  }

  /**
   * Resolves when no process of an earlier program is left, and nobody listens at the ports; to false if nobody waits for that any more.
   * Rejects when that takes too long.
   */
  async becomesFree(isWanted: () => boolean): Promise<boolean> {
    const { files, program, run, ports } = this.#options;
    const late_ms = performance.now() + MAX_FREE_MS;
    let is_clear = false;
    while (isWanted()) {
      this.#lock ??= files.lock();
      const has_lock = this.#lock !== undefined;
      is_clear ||= program.clear(has_lock) && has_lock;
      const taken = await firstTaken(ports);
      if (is_clear && taken === undefined) return isWanted();
      await pause(FREE_MS);
      if (performance.now() < late_ms) continue;
      const why =
        taken === undefined
          ? `an earlier run still holds the lock on ${files.lock_path}`
          : `${listenerOn(taken)} listens on port ${taken}`;
      throw new Error(`cannot start ${run}: ${why}. Stop that process`);
    }
    return false;
  }

  /** A descriptor that is to be handed on to the program, and closed here then; undefined if the place isn't free. */
  take(): number | undefined {
    const lock = this.#lock;
    this.#lock = undefined;
    return lock;
  }

  /** Another node on this machine may want to run the program. */
  leave(): void {
    const lock = this.take();
    if (lock !== undefined) this.#options.files.unlock(lock);
  }
}

async function firstTaken(ports: readonly number[]): Promise<number | undefined> {
  for (const port of ports) if (await isListening({ address: '127.0.0.1', port: String(port) })) return port;
  return undefined;
}
