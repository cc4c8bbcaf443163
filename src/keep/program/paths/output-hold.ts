/**
 * Delays the release of output while the program writes its data outside the replicated directory. The log has
 * then accepted every replicated change, but a response could report a write that a failover would lose.
 *
 * The program continues to receive requests, and the capture continues. A first write to the replicated
 * directory, or the removal of the other file, therefore ends the hold.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { OutputGate } from '../../proxy/output-gate.js';
import type { SoleCopy } from './sole-copy.js';
import type { UnreplicatedFiles } from './unreplicated-files.js';

const RETRY_MS = 100;

type Files = Pick<UnreplicatedFiles, 'needs_search' | 'search'>;
type Reason = Pick<SoleCopy, 'withholding'>;

export class OutputHold {
  readonly #gate: OutputGate;
  readonly #files: Files;
  readonly #sole_copy: Reason;
  /** The output up to this number is replicated. */
  #upto = 0;
  #is_waiting = false;

  constructor(gate: OutputGate, files: Files, sole_copy: Reason) {
    this.#gate = gate;
    this.#files = files;
    this.#sole_copy = sole_copy;
  }

  /** As `OutputGate.release`, which normally happens at once. */
  release(upto: number): void {
    this.#upto = upto;
    if (this.#is_waiting) return;
    if (!this.#files.needs_search && this.#sole_copy.withholding === undefined) this.#gate.release(upto);
    else void this.#releaseLater();
  }

  async #releaseLater(): Promise<void> {
    this.#is_waiting = true;
    for (let released = 0; released < this.#upto && !this.#gate.is_empty;) {
      // A search covers only the output that preceded it.
      const upto = this.#upto;
      if (this.#files.needs_search && this.#sole_copy.withholding === undefined) await this.#files.search();
      if (this.#sole_copy.withholding === undefined) {
        released = upto;
        this.#gate.release(upto);
      } else await pause(RETRY_MS, undefined, { ref: false });
    }
    this.#is_waiting = false;
  }
}
