import { MAX_CHUNKS_IN_FLIGHT } from '../common/log-entries.js';
import type { Changeset } from '../sqlite/captured-changeset.js';

/**
 * The encoded chunks of one changeset. A changeset can be as large as the database, so chunks are encoded on
 * first use, in order, and only the most recent ones are retained for retries.
 */
export class ChunkWindow {
  readonly length: number;
  readonly #parts: Iterator<Buffer>;
  readonly #made = new Map<number, string>();
  #count = 0;

  constructor({ parts, chunk_count }: Pick<Changeset, 'parts' | 'chunk_count'>) {
    this.#parts = parts[Symbol.iterator]();
    this.length = chunk_count;
  }

  part(number: number): string {
    if (number === this.#count && number < this.length) this.#make();
    const part = this.#made.get(number);
    if (part === undefined) throw new RangeError(`chunk ${number} is outside the send window`);
    return part;
  }

  #make(): void {
    const next = this.#parts.next();
    if (next.done === true) throw new RangeError('the changeset has fewer chunks than expected');
    this.#made.set(this.#count++, next.value.toString('base64url'));
    this.#made.delete(this.#count - 1 - MAX_CHUNKS_IN_FLIGHT);
  }
}
