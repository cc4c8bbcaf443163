import { tryLockRange, unlockRange, type ByteRange } from '../../journal/native-lock.js';
import { UNUSED_MARK, type WalIndex } from './wal-index.js';

/**
 * SQLite's lock range in the main file (`os.h`, "PENDING_BYTE"). Every connection in WAL mode holds a shared
 * lock on it. An exclusive lock permits deleting the WAL and leaving WAL mode (walformat.html, "How the
 * various locks are used").
 */
export const SHARED: ByteRange = { offset: 0x40000002, length: 510 };
/** The PENDING and RESERVED locks, used only with rollback journals. */
export const BEFORE_SHARED: ByteRange = { offset: 0x40000000, length: 2 };
export const ALL_OF_DATABASE: ByteRange = { offset: 0x40000000, length: 512 };

/**
 * SQLite's locks in the `-shm` file (walformat.html, "WAL Locks"). A writer without a busy timeout fails if
 * `WRITE` is held.
 */
const WRITE = byte(120);
const CHECKPOINT = byte(121);
/** The read locks. A reader in slot 0 ignores the WAL; each of the other four slots has a read mark. */
const READERS = [byte(123), byte(124), byte(125), byte(126), byte(127)] as const;
const [READ_FILE] = READERS;
/** Held by every process that has the file open (`os_unix.c`, "UNIX_SHM_DMS"). */
export const OPEN = byte(128);

/** The number of slots with a read mark. */
const SLOTS = 4;

function byte(offset: number): ByteRange {
  return { offset, length: 1 };
}

/**
 * The locks that prevent WAL frames from being overwritten before they are read. The states are:
 *
 * - `holding`: a shared lock on read slot 0. No other process can checkpoint, so the WAL cannot be reset.
 * - `aside`: a checkpoint of the program is waiting for that lock and blocking all writers. The lock is
 *   exchanged for another slot with a read mark. Frames up to the mark can be checkpointed, but the WAL still
 *   cannot be reset.
 * - `returning`: both locks, until the WAL has been read to its end.
 */
export class Hold {
  readonly #shm: number;
  readonly #index: WalIndex;
  #state: 'holding' | 'aside' | 'returning' = 'holding';
  /**
   * The slot locked in addition to or instead of slot 0. It rotates, because a checkpoint may be waiting for
   * the previous one.
   */
  #place = 0;
  #last_place = 0;
  /** The number of consecutive checks that found another process checkpointing. */
  #checkpoints_seen = 0;
  /** The number of consecutive checks that found the two wal-index headers different. */
  #torn = 0;

  constructor(shm: number, index: WalIndex) {
    this.#shm = shm;
    this.#index = index;
  }

  /** Takes read slot 0. Returns false during a checkpoint. */
  begin(): boolean {
    return tryLockRange(this.#shm, READ_FILE, 'shared');
  }

  /** Releases read slot 0, so that the program checkpoints by itself. */
  end(): void {
    unlockRange(this.#shm, READ_FILE);
  }

  /** Whether other processes are prevented from checkpointing into the main file. */
  get isHolding(): boolean {
    return this.#state !== 'aside';
  }

  /** Signals that all commits have been read, so the WAL may be reset. */
  readToEnd(): void {
    if (this.#state !== 'returning') return;
    unlockRange(this.#shm, this.#placeLock());
    this.#state = 'holding';
  }

  /**
   * Lets the program's checkpoints proceed; call every few milliseconds. `frames` is the end of the WAL as
   * last read. A checkpoint is admitted only once all of it is replicated. Returns whether to call again
   * soon.
   */
  yieldToCheckpoint(salts: bigint, frames: number, is_logged: boolean): boolean {
    if (this.#state === 'holding') this.#beginYield(salts, frames, is_logged);
    else if (this.#state === 'aside') this.#endYield(salts);
    if (this.#state === 'returning' && this.#isEnd(salts, frames)) this.readToEnd();
    return this.#checkpoints_seen > 0 || this.#state !== 'holding';
  }

  #beginYield(salts: bigint, frames: number, is_logged: boolean): void {
    this.#checkpoints_seen = this.#isCheckpointRunning() ? this.#checkpoints_seen + 1 : 0;
    // An automatic checkpoint holds the lock briefly and gives up. Only a waiting one is seen twice.
    if (this.#checkpoints_seen < 2 || !is_logged || !this.#takePlace(frames)) return;
    // A checkpoint copies up to the last commit that it knew when it read the marks. If no commit follows
    // this mark yet, the checkpoint either knows of none or reads the marks later.
    if (this.#isEnd(salts, frames)) {
      unlockRange(this.#shm, READ_FILE);
      this.#state = 'aside';
    } else unlockRange(this.#shm, this.#placeLock());
  }

  #endYield(salts: bigint): void {
    const mark = this.#index.refresh() ? this.#index.mark(this.#place) : 0;
    const is_waiting = this.#index.copied < mark && this.#isEnd(salts, mark) && this.#isCheckpointRunning();
    if (is_waiting || !tryLockRange(this.#shm, READ_FILE, 'shared')) return;
    this.#state = 'returning';
    this.#checkpoints_seen = 0;
  }

  /** Whether nothing was committed after `frames`. */
  #isEnd(salts: bigint, frames: number): boolean {
    return this.#index.refresh() && this.#index.salts === salts && this.#index.frames === frames;
  }

  /**
   * Takes the write lock; false while a write transaction is open. A writer without a busy timeout fails
   * while it is held.
   */
  tryLockWriters(): boolean {
    return tryLockRange(this.#shm, WRITE, 'exclusive');
  }

  unlockWriters(): void {
    unlockRange(this.#shm, WRITE);
  }

  #isCheckpointRunning(): boolean {
    if (!tryLockRange(this.#shm, CHECKPOINT, 'exclusive')) return true;
    unlockRange(this.#shm, CHECKPOINT);
    return false;
  }

  /** Takes a read slot with this mark, as a reader does. Returns false if all four are in use. */
  #takePlace(frames: number): boolean {
    for (let i = 0; i < SLOTS; i++) {
      this.#last_place = (this.#last_place % SLOTS) + 1;
      this.#place = this.#last_place;
      if (tryLockRange(this.#shm, this.#placeLock(), 'exclusive')) {
        this.#index.setMark(this.#place, frames);
        return tryLockRange(this.#shm, this.#placeLock(), 'shared');
      }
    }
    return false;
  }

  #placeLock(): ByteRange {
    return READERS[this.#place] ?? READ_FILE;
  }

  /**
   * Repairs the wal-index header after a writer was killed while publishing a commit. Returns whether to call
   * again soon. SQLite repairs it too, but older releases such as 3.15 need every lock for that, including
   * this one, and would fail with `locking protocol`. Only a dead writer leaves the header torn for two
   * checks, and then no other process can write.
   */
  repair(): boolean {
    this.#torn = this.#index.refresh() && this.#index.isTorn ? this.#torn + 1 : 0;
    if (this.#torn < 2 || !tryLockRange(this.#shm, WRITE, 'exclusive')) return this.#torn > 0;
    try {
      if (this.#index.refresh() && this.#index.isTorn) this.#index.repair();
    } finally {
      unlockRange(this.#shm, WRITE);
    }
    return false;
  }

  /**
   * Runs `copy` while other checkpoints and readers in slot 0 are excluded. It receives how many of the first
   * `frames` frames the read marks allow it to copy. Does nothing on a lock conflict; the caller retries.
   */
  copying(frames: number, copy: (frames: number) => void): void {
    if (this.#state !== 'holding' || !tryLockRange(this.#shm, CHECKPOINT, 'exclusive')) return;
    try {
      if (!this.#index.refresh()) return;
      const allowed = this.#allowed(frames);
      if (allowed <= this.#index.copied || !tryLockRange(this.#shm, READ_FILE, 'exclusive')) return;
      try {
        // Both locks prevent a WAL reset, but one may have happened just before.
        if (this.#index.refresh()) copy(allowed);
      } finally {
        tryLockRange(this.#shm, READ_FILE, 'shared');
      }
    } finally {
      unlockRange(this.#shm, CHECKPOINT);
    }
  }

  /** Limits a checkpoint to the lowest read mark in use. Unused marks are advanced or cleared. */
  #allowed(frames: number): number {
    let allowed = frames;
    for (let place = 1; place <= SLOTS; place++) {
      const mark = this.#index.mark(place);
      const lock = READERS[place] ?? READ_FILE;
      if (mark >= allowed) continue;
      if (tryLockRange(this.#shm, lock, 'exclusive')) {
        this.#index.setMark(place, place === 1 ? allowed : UNUSED_MARK);
        unlockRange(this.#shm, lock);
      } else allowed = mark;
    }
    return allowed;
  }
}
