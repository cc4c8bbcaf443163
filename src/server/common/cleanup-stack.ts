import type { Log } from '../../common/logging.js';

type Release = () => Promise<void> | void;

/** All that a node has taken, such as locks, files and ports, and how each is given back. */
export class Releases {
  readonly #steps: Release[] = [];
  #released: Promise<void> | undefined;

  constructor(private readonly log: Log) {}

  /** Something was taken, or is about to be: `release` gives it back, whatever has come of it. */
  add(release: Release): void {
    this.#steps.push(release);
  }

  /** Gives everything back, what was taken last first, and goes on past what fails. */
  all(): Promise<void> {
    this.#released ??= this.#releaseAll();
    return this.#released;
  }

  async #releaseAll(): Promise<void> {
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
