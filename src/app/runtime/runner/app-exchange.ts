import { randomBytes } from 'node:crypto';
import { chmodSync, constants, createReadStream, createWriteStream, mkdirSync, writeFileSync } from 'node:fs';
import { chmod, copyFile, mkdir, mkdtemp, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { userNumber } from '../../../process/owner.js';
import type { LoadFile } from '../../../snapshots/load-file.js';
import type { SnapshotSelector } from '../../../cluster/snapshots/snapshot-selector.js';
import { temporaryDirectory } from '../../../common/utilities.js';

/** The mode of the node's own files. */
const FILE_MODE = 0o640;

const ROOT = 0;

type States = Pick<SnapshotSelector, 'choose' | 'failed' | 'damaged'>;

/**
 * Exchanges snapshot files with an application that runs as another user. That user usually cannot read the
 * data directory, and the node cannot read that user's files. Each file therefore gets its own directory,
 * which both can write and whose name only they know.
 */
export class AppExchange {
  #directory: string | undefined;
  #shared: string | undefined;

  private constructor(
    private readonly directory: string,
    private readonly user: number,
  ) {}

  /** Returns undefined if `app_user` is absent, root or the node's own user. */
  static async for(directory: string, app_user: string | undefined): Promise<AppExchange | undefined> {
    const user = app_user === undefined ? undefined : await userNumber(app_user);
    if (user === undefined || user === ROOT || user === process.getuid?.()) return undefined;
    return new AppExchange(directory, user);
  }

  /**
   * Creates the exchange directory: in the data directory if the user can reach it, otherwise in the
   * temporary directory.
   */
  async #open(): Promise<void> {
    if (this.#directory !== undefined) return;
    const own = resolve(this.directory, 'exchange');
    // A killed process may have left it behind.
    await rm(own, { recursive: true, force: true });
    const is_open = await mayEnter(await realpath(this.directory), this.user);
    const directory = is_open ? own : await mkdtemp(resolve(temporaryDirectory(), 'paxosd-'));
    if (is_open) await mkdir(directory);
    await chmod(directory, 0o711);
    this.#directory = directory;
  }

  /**
   * Calls `saves` with an empty file that the application can write, and on success moves the result to
   * `file`.
   */
  async receive<Of>(file: string, saves: (offered: string) => Promise<Of>): Promise<Of> {
    const offered = this.#offer();
    try {
      const saved = await saves(offered);
      await this.#take(offered, file);
      return saved;
    } finally {
      await drop(offered);
    }
  }

  #offer(): string {
    const file = this.#newPath();
    writeFileSync(file, '');
    chmodSync(file, 0o666);
    return file;
  }

  #newPath(): string {
    if (this.#directory === undefined) {
      throw new Error('the directory for exchanging snapshots with the application is not open');
    }
    const directory = join(this.#directory, randomBytes(16).toString('hex'));
    mkdirSync(directory);
    // Set explicitly, to override the umask.
    chmodSync(directory, 0o777);
    return join(directory, 'state');
  }

  async #take(offered: string, file: string): Promise<void> {
    const { uid } = await stat(offered);
    const is_own = uid === process.getuid?.();
    const is_moved =
      is_own &&
      (await rename(offered, file).then(
        () => true,
        () => false,
      ));
    // As root, copyFile would leave the application as the owner.
    if (!is_moved) await pipeline(createReadStream(offered), createWriteStream(file));
    await chmod(file, FILE_MODE);
  }

  /** Wraps `states` so that each snapshot is provided as a copy that the application can read. */
  withCopies(states: States): States {
    let chosen: LoadFile | undefined;
    return {
      choose: async (...criteria) => {
        await this.#open();
        await this.removeCopy();
        const state = await states.choose(...criteria);
        chosen = state;
        return state && { ...state, file: await this.#share(state.file) };
      },
      failed: (state) => states.failed(chosen ?? state),
      damaged: () => states.damaged(),
    };
  }

  async #share(file: string): Promise<string> {
    const copy = this.#newPath();
    this.#shared = copy;
    await copyFile(file, copy, constants.COPYFILE_FICLONE);
    await chmod(copy, 0o644);
    return copy;
  }

  /** Removes the copy once the application no longer needs it. */
  async removeCopy(): Promise<void> {
    const shared = this.#shared;
    this.#shared = undefined;
    if (shared !== undefined) await drop(shared);
  }

  async close(): Promise<void> {
    const directory = this.#directory;
    this.#directory = undefined;
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  }
}

/** Removes a file and its private directory. Anything that cannot be removed now is removed by `close`. */
async function drop(file: string): Promise<void> {
  await rm(dirname(file), { recursive: true, force: true }).catch(() => undefined);
}

/**
 * Whether a user can traverse the path to a directory, as its owner or through the permissions for others.
 */
async function mayEnter(directory: string, user: number): Promise<boolean> {
  const { mode, uid } = await stat(directory);
  if ((mode & (uid === user ? 0o100 : 0o001)) === 0) return false;
  return directory === dirname(directory) || mayEnter(dirname(directory), user);
}
