/** The most memory that one retained item can pin, unless the item itself is larger. */
const SLAB_BYTES = 64 * 1024;

/** An item that fills more than this fraction of its source buffer is retained without copying. */
const MOST = 7 / 8;

/**
 * Storage for bytes that outlive their source buffer. Most of a network or file chunk is released
 * immediately, and one retained slice would pin all of it. Items that are released in arrival order are
 * therefore copied into shared slabs.
 */
export class Slab {
  #bytes = Buffer.alloc(0);
  #used = 0;

  /** Retains the range [`start`, `end`) of `source`, and returns its buffer and offset. */
  keep(source: Buffer, start: number, end: number): { readonly bytes: Buffer; readonly at: number } {
    const length = end - start;
    if (length > MOST * source.buffer.byteLength) return { bytes: source, at: start };
    if (this.#used + length > this.#bytes.length) {
      this.#bytes = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, length));
      this.#used = 0;
    }
    const at = this.#used;
    this.#used += source.copy(this.#bytes, at, start, end);
    return { bytes: this.#bytes, at };
  }
}
