import type { Log } from '../../common/logging.js';

type Cleanup = () => Promise<void> | void;

/** All that a node has taken, such as locks, files and ports, and how each is given back. */
export class CleanupStack {
  readonly #steps: Cleanup[] = [];
  #finished: Promise<void> | undefined;

  constructor(private readonly log: Log) {}

  /** Something was taken, or is about to be: `release` gives it back, whatever has come of it. */
  add(release: Cleanup): void {
    this.#steps.push(release);
  }

  /** Gives everything back, what was taken last first, and goes on past what fails. */
  all(): Promise<void> {
    this.#finished ??= this.#runAll();
    return this.#finished;
  }

  async #runAll(): Promise<void> {
    for (const release of this.#steps.reverse()) {
      try {
        await release();
      } catch (error) {
        const text = `while stopping: ${error instanceof Error ? error.message : String(error)}`;
        this.log('warn', 'release', text);
      }
    }
  }
}
