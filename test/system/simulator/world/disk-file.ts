import { SECTOR_BYTES } from '../../../../src/journal/format.js';

const INITIAL_BYTES = 4096;

/**
 * A file in the page cache. For each sector written since the last flush it keeps the old contents, which a
 * power failure may restore.
 */
export class DiskFile {
  /** The contents that programs see; the first `length` bytes are valid. */
  #bytes = Buffer.alloc(INITIAL_BYTES);
  length = 0;
  /** The flushed length of the file. */
  #flushed = 0;
  /** The old contents of the dirty sectors. */
  #dirty = new Map<number, Buffer>();
  /** The same for the sectors being flushed. */
  #flushing = new Map<number, Buffer>();
  #flushing_length = 0;
  /** The same after a failed flush. The kernel treats these sectors as clean and never writes them. */
  #lost = new Map<number, Buffer>();

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.length);
  }

  write(bytes: Uint8Array, offset: number): void {
    const end = offset + bytes.length;
    if (end > this.#bytes.length) {
      const larger = Buffer.alloc(Math.max(end, 2 * this.#bytes.length));
      this.#bytes.copy(larger, 0, 0, this.length);
      this.#bytes = larger;
    }
    for (const sector of sectorsOf(offset, Math.min(end, this.#flushed))) this.#remember(sector);
    this.#bytes.set(bytes, offset);
    this.length = Math.max(this.length, end);
  }

  #remember(sector: number): void {
    if (this.#dirty.has(sector)) return;
    const lost = this.#lost.get(sector);
    this.#lost.delete(sector);
    this.#dirty.set(sector, lost ?? this.#copyOf(sector));
  }

  #copyOf(sector: number): Buffer {
    return Buffer.from(this.#bytes.subarray(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES));
  }

  beginFlush(): void {
    for (const [sector, before] of this.#dirty) {
      if (!this.#flushing.has(sector)) this.#flushing.set(sector, before);
    }
    this.#dirty = new Map();
    this.#flushing_length = this.length;
  }

  finishFlush(): void {
    this.#flushing.clear();
    this.#flushed = Math.max(this.#flushed, this.#flushing_length);
  }

  /** The flush failed: none of its data reached the disk, and the kernel does not retry. */
  failFlush(): void {
    for (const [sector, before] of this.#flushing) this.#lost.set(sector, before);
    this.#flushing.clear();
    for (const sector of sectorsOf(this.#flushed, this.#flushing_length)) {
      if (!this.#lost.has(sector)) this.#lost.set(sector, Buffer.alloc(SECTOR_BYTES));
    }
    this.#flushed = Math.max(this.#flushed, this.#flushing_length);
  }

  /** The flushing process has died, so its data may or may not reach the disk. */
  abandonFlush(): void {
    for (const [sector, before] of this.#flushing) this.#dirty.set(sector, before);
    this.#flushing.clear();
  }

  /** The sectors that a power failure may revert, in order. */
  get uncertain(): number[] {
    const written = [...this.#dirty.keys()].sort((a, b) => a - b);
    return [
      ...written,
      ...sectorsOf(this.#flushed, this.length).filter((sector) => !this.#dirty.has(sector)),
    ];
  }

  /** Whether the visible contents survive any crash. */
  get isDurable(): boolean {
    return this.#dirty.size + this.#flushing.size + this.#lost.size === 0 && this.#flushed >= this.length;
  }

  /** Simulates a power failure. Of each uncertain sector, the first `kept` bytes reach the disk. */
  losePower(kept: (sector: number) => number): void {
    for (const sector of this.uncertain) this.#restore(sector, kept(sector), this.#dirty.get(sector));
    for (const [sector, before] of this.#lost) this.#restore(sector, 0, before);
    this.#dirty.clear();
    this.#lost.clear();
    this.#flushed = this.length;
  }

  #restore(sector: number, kept: number, before: Buffer | undefined): void {
    const from = Math.max(sector * SECTOR_BYTES + kept, before === undefined ? this.#flushed : 0);
    const to = Math.min((sector + 1) * SECTOR_BYTES, this.length);
    if (from >= to) return;
    if (before === undefined) this.#bytes.fill(0, from, to);
    else before.copy(this.#bytes, from, from - sector * SECTOR_BYTES, to - sector * SECTOR_BYTES);
  }

  /** Corrupts durable bytes. */
  damage(offset: number, bytes: Uint8Array): void {
    this.#bytes.set(bytes, offset);
  }

  /** A durable copy of the visible contents. */
  clone(): DiskFile {
    const copy = new DiskFile();
    copy.write(this.bytes, 0);
    copy.#flushed = copy.length;
    return copy;
  }
}

/** The sectors that contain the bytes in [`from`, `to`). */
function sectorsOf(from: number, to: number): number[] {
  const first = Math.floor(from / SECTOR_BYTES);
  return Array.from({ length: Math.max(0, Math.ceil(to / SECTOR_BYTES) - first) }, (_, i) => first + i);
}
