import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** An upper limit only: tmpfs allocates memory as files grow. */
const SIZE_BYTES = 2 ** 30;

/** Room for the writes that a node makes while `fill` shrinks its volume. */
const MARGIN_BYTES = 2 * 2 ** 20;

/** A directory of a machine. In a private mount namespace it is a separate tmpfs, which can be filled safely. */
export class Volume {
  constructor(
    readonly path: string,
    private readonly is_mounted: boolean,
  ) {
    mkdirSync(path, { recursive: true });
    if (is_mounted) execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${SIZE_BYTES},mode=755`, 'none', path]);
  }

  /** Leaves no free space. */
  fill(): void {
    const { blocks, bfree, bsize } = statfsSync(this.path);
    this.#resize((blocks - bfree) * bsize + MARGIN_BYTES);
    try {
      writeFileSync(this.#filler, Buffer.alloc(4 * MARGIN_BYTES));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return;
      throw error;
    }
    throw new Error(`cannot fill ${this.path}: the volume still has free space`);
  }

  free(): void {
    // In a replicated directory, the node may have moved the file aside.
    rmSync(this.#filler, { force: true });
    this.#resize(SIZE_BYTES);
  }

  get #filler(): string {
    return join(this.path, 'filler');
  }

  #resize(bytes: number): void {
    if (!this.is_mounted) throw new Error(`cannot resize ${this.path}: it is not a separate file system`);
    execFileSync('mount', ['-o', `remount,size=${bytes}`, this.path]);
  }
}
