import { describeError } from './errors.js';
import type { Log } from './logging.js';

type Cleanup = () => Promise<void> | void;

/** Cleanup steps for the resources of a node, such as locks, files and ports. */
export class CleanupStack {
  readonly #steps: Cleanup[] = [];
  #finished: Promise<void> | undefined;

  constructor(private readonly log: Log) {}

  /** Registers a step. It must also work if acquiring the resource failed. */
  add(release: Cleanup): void {
    this.#steps.push(release);
  }

  /** Runs all steps once, in reverse order. A failed step is logged and does not stop the others. */
  all(): Promise<void> {
    this.#finished ??= this.#runAll();
    return this.#finished;
  }

  async #runAll(): Promise<void> {
    for (const release of this.#steps.reverse()) {
      try {
        await release();
      } catch (error) {
        const text = `cleanup failed during shutdown: ${describeError(error)}`;
        this.log('warn', 'release', text);
      }
    }
  }
}
