const BLOCK_BYTES = 16_384;
const ZEROS = Buffer.alloc(BLOCK_BYTES);

export type Range = readonly [start: number, end: number];

/** The immutable bytes of a file. Versions share their unchanged blocks, so the oracle can retain thousands. */
export class Content {
  static readonly EMPTY = new Content(0, []);

  /** Missing blocks, and the bytes beyond `size`, are zeros. */
  private constructor(
    readonly size: number,
    private readonly blocks: readonly (Buffer | undefined)[],
  ) {}

  written(offset: number, bytes: Buffer): Content {
    const blocks = this.blocks.slice();
    for (let done = 0; done < bytes.length;) {
      const index = Math.floor((offset + done) / BLOCK_BYTES);
      const block = (blocks[index] = Buffer.from(blocks[index] ?? ZEROS));
      done += bytes.copy(block, (offset + done) % BLOCK_BYTES, done);
    }
    return new Content(Math.max(this.size, offset + bytes.length), blocks);
  }

  resized(size: number): Content {
    const count = Math.ceil(size / BLOCK_BYTES);
    const { blocks } = this.written(size, ZEROS.subarray(0, count * BLOCK_BYTES - size));
    return new Content(size, blocks.slice(0, count));
  }

  toBuffer(): Buffer {
    return Buffer.concat(
      Array.from(this.blocks, (block) => block ?? ZEROS),
      this.size,
    );
  }

  /** Returns the first offset in `range` at which `bytes` differs. */
  firstDifference(bytes: Buffer, [start, end]: Range): number | undefined {
    for (let at = start, limit = Math.min(end, bytes.length); at < limit;) {
      const [block, from] = [this.blocks[Math.floor(at / BLOCK_BYTES)] ?? ZEROS, at % BLOCK_BYTES];
      const length = Math.min(BLOCK_BYTES - from, limit - at);
      if (block.compare(bytes, at, at + length, from, from + length) !== 0) {
        return at + bytes.subarray(at).findIndex((byte, i) => byte !== block[from + i]);
      }
      at += length;
    }
    return undefined;
  }
}
