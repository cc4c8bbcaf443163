/**
 * The capture and the runs of the program during one epoch on its primary. The capture lasts for the whole
 * epoch, while the program may exit and be restarted on the same files.
 *
 * A run gets clients (`is_serving`) once it listens, and a capture that began after that has examined its
 * files.
 */
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { ProgramHealth, type ProgramHealthOptions } from '../program/health/health.js';
import type { Program } from '../program/process/supervisor.js';
import { DirectoryCapture, type DirectoryCaptureOptions } from './directory-capture.js';

export interface PrimaryEpochOptions {
  readonly number: number;
  readonly capture: DirectoryCaptureOptions;
  readonly run: string;
  readonly program: Program;
  readonly log: Log;
  /** Whether the program is running and has not been asked to stop. */
  readonly isRunning: () => boolean;
  /** Called before each run accepts clients. An error ends the epoch. */
  readonly beforeServing: () => void;
}

/** One run of the program. */
interface Run {
  readonly health: ProgramHealth;
  /** Whether a poll has checked the program's files since it began to listen. */
  is_checked: boolean;
  has_served: boolean;
}

export class PrimaryEpoch {
  readonly #options: PrimaryEpochOptions;
  readonly capture: DirectoryCapture;
  #run: Run | undefined;

  constructor(options: PrimaryEpochOptions) {
    this.#options = options;
    this.capture = new DirectoryCapture(options.capture);
  }

  get number(): number {
    return this.#options.number;
  }

  get health(): ProgramHealth | undefined {
    return this.#run?.health;
  }

  /** Whether the proxy may connect clients to the program. */
  get is_serving(): boolean {
    return this.#run?.has_served === true && this.#run.health.is_listening && this.#options.isRunning();
  }

  /** Whether the program listens, and waits only for a poll before it serves. */
  get awaits_poll(): boolean {
    return this.#run?.is_checked === false && this.#run.health.is_listening;
  }

  /** Why some requests would get no response; undefined if all would. */
  get problem(): string | undefined {
    return this.capture.problem ?? this.capture.delay ?? this.#run?.health.problem;
  }

  started(health: Omit<ProgramHealthOptions, 'program' | 'run' | 'log'>): void {
    const { program, run, log } = this.#options;
    this.#run = {
      health: new ProgramHealth({ ...health, program, run, log }),
      is_checked: false,
      has_served: false,
    };
  }

  ended(): void {
    this.#run?.health.end();
    this.#run = undefined;
  }

  /** See `DirectoryCapture.poll`. */
  async poll(): Promise<number | 'blocked' | undefined> {
    const run = this.#run;
    const was_listening = run?.health.is_listening === true;
    const chunks = await this.capture.poll();
    if (this.capture.count > 0 && !was_listening) run?.health.noteProgress();
    // A program whose responses are withheld still gets requests: one of them may make it open its database.
    if (was_listening && (typeof chunks === 'number' || this.capture.problem !== undefined)) {
      run.is_checked = true;
      if (!run.has_served && !this.#beginServing(run)) return undefined;
    }
    return chunks;
  }

  /** Returns false if the epoch has ended instead. */
  #beginServing(run: Run): boolean {
    const { beforeServing, capture, log } = this.#options;
    try {
      beforeServing();
    } catch (error) {
      const text = `cannot record that the program accepts clients: ${describeError(error)}`;
      log('error', 'keep-lost', `${text}. Restarting the program from the replicated state; check the disk`);
      capture.onLost(error);
      return false;
    }
    run.has_served = true;
    return true;
  }
}
