import {
  chmodSync,
  chownSync,
  closeSync,
  constants,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { tryLock } from '../../journal/native-lock.js';
import { checkOutReplica } from '../replica/replica.js';
import { sizeOf } from '../replica/snapshot.js';

/** What SQLite puts beside a database. */
const BESIDE = ['-wal', '-shm', '-journal'] as const;

/** Of a database that SQLite makes, but for what the umask takes away. */
const USUAL_RIGHTS = 0o644;

/**
 * The database files that a kept program works with. They are scratch: each epoch begins with fresh copies. A file that the log doesn't know
 * is moved aside, never deleted.
 *
 * Beside the first one lies `….held`. Processes of the program have it open, with a lock that ends with the last of them. So nodes that share a
 * machine, and name the same files, don't get in each other's way.
 */
export class WorkingFiles {
  readonly #files: readonly ProgramFile[];
  readonly #folders: readonly string[];
  readonly lock_path: string;

  /** `cluster`: the name that it got when it was rebuilt from another one's log; empty: it wasn't. */
  constructor(paths: readonly string[], cluster = '') {
    this.#files = paths.map((path) => new ProgramFile(path, cluster));
    this.#folders = paths.map((path) => dirname(path));
    this.lock_path = `${paths[0]}.held`;
  }

  /** A descriptor that is to be handed on to the program; undefined while processes of an earlier life have one. */
  lock(): number | undefined {
    // Programs that make their folder by themselves haven't done so before their first start on this machine.
    for (const folder of this.#folders) mkdirSync(folder, { recursive: true });
    const held = openSync(this.lock_path, constants.O_RDWR | constants.O_CREAT, 0o600);
    if (tryLock(held)) return held;
    closeSync(held);
    return undefined;
  }

  /** The program has it now. */
  unlock(lock: number): void {
    closeSync(lock);
  }

  /** The log has the databases that are there. */
  own(): void {
    for (const file of this.#files) file.own();
  }

  /**
   * Puts the copies in this folder in the place of what is there, as soon as they are at the beginning of that epoch; undefined: they aren't yet.
   * Gives back where databases were moved to that the log doesn't know. Rejects if the copies change meanwhile.
   */
  async replace(folder: string, epoch: number): Promise<readonly Moved[] | undefined> {
    const fresh = this.#files.map((file) => file.prepare());
    if (!(await checkOutReplica(folder, epoch, fresh))) return undefined;
    const moved: Moved[] = [];
    for (const file of this.#files) moved.push(...(await file.renew()));
    this.own();
    return moved;
  }
}

/** A database that was moved aside. */
export interface Moved {
  readonly from: string;
  readonly to: string;
}

/** One of these databases. `….held` beside it says which file was put there by a node, or is in the log, and of which cluster. */
class ProgramFile {
  readonly #path: string;
  readonly #cluster: string;
  #rights = USUAL_RIGHTS;
  #is_noted = false;

  constructor(path: string, cluster: string) {
    this.#path = path;
    this.#cluster = cluster;
  }

  /** The log has what is there, if anything is. If that can't be noted, somebody will move the file aside for nothing. */
  own(): void {
    if (this.#is_noted || !existsSync(this.#path)) return;
    try {
      writeFileSync(this.#heldPath, this.#identity, { mode: 0o600 });
      this.#is_noted = true;
    } catch {
      // The disk may be full, or the program has deleted its database, which its follower notices.
    }
  }

  get #heldPath(): string {
    return `${this.#path}.held`;
  }

  get #identity(): string {
    const { dev, ino } = statSync(this.#path);
    return `${[dev, ino, this.#cluster].join(' ').trimEnd()}\n`;
  }

  get #isOwn(): boolean {
    return existsSync(this.#heldPath) && readFileSync(this.#heldPath, 'utf8') === this.#identity;
  }

  get #freshPath(): string {
    return `${this.#path}.fresh`;
  }

  /** Where the copy is to be put first. */
  prepare(): string {
    const fresh = this.#freshPath;
    writeFileSync(fresh, '', { mode: USUAL_RIGHTS });
    this.#rights = statSync(existsSync(this.#path) ? this.#path : fresh).mode;
    return fresh;
  }

  /** Puts the copy in the place of what is there. If there is none, the program hasn't made this database yet. */
  async renew(): Promise<Moved[]> {
    const path = this.#path;
    const is_there = existsSync(this.#freshPath);
    if (is_there) {
      chmodSync(this.#freshPath, this.#rights);
      this.#giveToOwner(this.#freshPath);
    }
    const aside = sizeOf(path) > 0 && !this.#isOwn ? this.#freeName() : undefined;
    if (aside !== undefined) await rename(path, aside);
    for (const end of BESIDE) {
      if (aside !== undefined && existsSync(path + end)) await rename(path + end, aside + end);
      // A -wal may be as large as the database, and take the system long to remove.
      await rm(path + end, { force: true });
    }
    if (is_there) await rename(this.#freshPath, path);
    else await rm(path, { force: true });
    this.#is_noted = false;
    return aside === undefined ? [] : [{ from: path, to: aside }];
  }

  /** A program that was started by root may become another user, who has to write there. */
  #giveToOwner(fresh: string): void {
    if (process.getuid?.() !== 0) return;
    const { uid, gid } = statSync(existsSync(this.#path) ? this.#path : dirname(this.#path));
    chownSync(fresh, uid, gid);
  }

  #freeName(): string {
    for (let i = 1; ; i++) if (!existsSync(`${this.#path}.before-${i}`)) return `${this.#path}.before-${i}`;
  }
}
