import { tryLockRange, unlockRange, type ByteRange } from '../../journal/native-lock.js';
import { UNUSED_MARK, type WalIndex } from './wal-index.js';

/**
 * What SQLite locks in the database file (`os.h`, "PENDING_BYTE"). Each open connection in WAL mode has a shared lock on SHARED. Who has that
 * exclusively may delete the `-wal`, and leave WAL mode (walformat.html, "How the various locks are used").
 */
export const SHARED: ByteRange = { offset: 0x40000002, length: 510 };
/** Only for rollback journals: a writer waits for readers to end, and a writer is at work. */
export const BEFORE_SHARED: ByteRange = { offset: 0x40000000, length: 2 };
export const ALL_OF_DATABASE: ByteRange = { offset: 0x40000000, length: 512 };

/** What SQLite locks in the `-shm` file (walformat.html, "WAL Locks"). A program without patience fails if it doesn't get the first one. */
const WRITE = byte(120);
const CHECKPOINT = byte(121);
/** Readers: who has the first place ignores the `-wal`; the other four have a mark each. */
const READERS = [byte(123), byte(124), byte(125), byte(126), byte(127)] as const;
const [READ_FILE] = READERS;
/** Whoever has the file open (`os_unix.c`, "UNIX_SHM_DMS"). */
export const OPEN = byte(128);

/** Places with a mark. */
const PLACES = 4;

function byte(offset: number): ByteRange {
  return { offset, length: 1 };
}

/**
 * The locks by which no frame of the `-wal` is overwritten before it was read.
 *
 * `holding`: a shared lock on the first place for readers. Nobody can copy frames into the database file, and a `-wal` that isn't copied
 * can't begin anew.
 *
 * `aside`: a checkpoint of the program waits for that lock, and all writers wait for the checkpoint. So the lock is given up for a shared one
 * on another place, with a mark: up to there frames may be copied, and the `-wal` still can't begin anew.
 *
 * `returning`: both, until somebody has read to the end.
 */
export class Hold {
  readonly #shm: number;
  readonly #index: WalIndex;
  #state: 'holding' | 'aside' | 'returning' = 'holding';
  /** The place that is locked beside the first one, or instead of it; it wanders, as a checkpoint may be waiting for the last one. */
  #place = 0;
  #last_place = 0;
  /** How often in a row a checkpoint of somebody else was met. */
  #met = 0;
  /** How often in a row the copies in the wal-index differed. */
  #torn = 0;

  constructor(shm: number, index: WalIndex) {
    this.#shm = shm;
    this.#index = index;
  }

  /** False while somebody copies frames. */
  begin(): boolean {
    return tryLockRange(this.#shm, READ_FILE, 'shared');
  }

  /** Whether the database file stands still, as nobody but us can write to it. */
  get isHolding(): boolean {
    return this.#state !== 'aside';
  }

  /** All that was committed has been read: the `-wal` may begin anew. */
  readToEnd(): void {
    if (this.#state !== 'returning') return;
    unlockRange(this.#shm, this.#placeLock());
    this.#state = 'holding';
  }

  /**
   * Lets checkpoints of the program pass; to be called every few ms. `frames` is the end of the `-wal`, as it was read; checkpoints begin to
   * pass when the log has all of it. Gives back whether it has to go on soon.
   */
  yieldToCheckpoint(salts: bigint, frames: number, is_logged: boolean): boolean {
    if (this.#state === 'holding') this.#beginYield(salts, frames, is_logged);
    else if (this.#state === 'aside') this.#endYield(salts);
    if (this.#state === 'returning' && this.#isEnd(salts, frames)) this.readToEnd();
    return this.#met > 0 || this.#state !== 'holding';
  }

  #beginYield(salts: bigint, frames: number, is_logged: boolean): void {
    this.#met = this.#isCheckpointRunning() ? this.#met + 1 : 0;
    // Automatic checkpoints take that lock for a moment and give up at once. Only one that waits is met twice.
    if (this.#met < 2 || !is_logged || !this.#takePlace(frames)) return;
    // A checkpoint copies up to the last commit that it knew of when it looked at the marks. If there was none after our mark until now,
    // it knows of none, or looks at the marks later.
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
    this.#met = 0;
  }

  /** Whether nothing was committed behind these frames. */
  #isEnd(salts: bigint, frames: number): boolean {
    return this.#index.refresh() && this.#index.salts === salts && this.#index.frames === frames;
  }

  /** Takes the write lock; false while a write transaction is open. A writer without a busy timeout fails while it is held. */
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

  /** Takes a place with this mark, as a reader does; false if other readers have all four. */
  #takePlace(frames: number): boolean {
    for (let i = 0; i < PLACES; i++) {
      this.#last_place = (this.#last_place % PLACES) + 1;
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
   * Mends what a writer has left that was killed while it published a commit; to be called again soon if this is true. SQLite does that by itself, but
   * older releases (3.15 is one) want all locks for it, ours too, and their programs would fail with `locking protocol`. Only a dead writer
   * leaves it so for two looks, and then nobody else can write.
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
   * Runs `copy` while nobody else copies and nobody reads the database file alone; `copy` is given how many of the first `frames` frames
   * readers allow to copy. Does nothing if others are in the way: there is a next time.
   */
  copying(frames: number, copy: (frames: number) => void): void {
    if (this.#state !== 'holding' || !tryLockRange(this.#shm, CHECKPOINT, 'exclusive')) return;
    try {
      if (!this.#index.refresh()) return;
      const allowed = this.#allowed(frames);
      if (allowed <= this.#index.copied || !tryLockRange(this.#shm, READ_FILE, 'exclusive')) return;
      try {
        // Under both locks the -wal can't begin anew. It may have done so a moment before.
        if (this.#index.refresh()) copy(allowed);
      } finally {
        tryLockRange(this.#shm, READ_FILE, 'shared');
      }
    } finally {
      unlockRange(this.#shm, CHECKPOINT);
    }
  }

  /** What a checkpoint may copy: no frame behind the mark of a reader. Marks that nobody uses are moved out of the way. */
  #allowed(frames: number): number {
    let allowed = frames;
    for (let place = 1; place <= PLACES; place++) {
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
