/**
 * Tests and wraps the kernel features with which the capture avoids comparisons: an unchanged ctime shows
 * that a file was not written, and a read lease shows that it has no writer.
 *
 * Neither holds everywhere. On tmpfs a write through a mapping can leave ctime unchanged, and on overlayfs a
 * lease misses mappings. Each promotion therefore runs `testFileSystem`, and an ability counts only if that
 * test has observed it (D13). A missing ability makes the capture slower, but loses no write.
 */
import { closeSync, fdatasyncSync, fstatSync, futimesSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { asOwnerIfDenied } from '../../common/as-owner.js';
import { hasCode } from '../../common/errors.js';
import { writeFullySync } from '../../common/file-io.js';
import { libc } from '../../common/linux.js';

/** The reliability of timestamps and leases on one file system. */
export interface Abilities {
  /**
   * `exact`: every change after a `stat` gives a new ctime. `coarse`: only once the clock has ticked.
   * `unreliable`: a store through a mapping can leave ctime unchanged.
   */
  readonly timestamps: 'exact' | 'coarse' | 'unreliable';
  /** The writers that make a lease fail. On overlayfs, a mapping whose descriptor is closed does not. */
  readonly leases: 'all' | 'descriptors' | 'none';
  /**
   * Whether `sync_file_range` write-protects mapped pages. It is cheaper than `fdatasync`; overlayfs ignores
   * it.
   */
  readonly has_range_sync?: boolean;
  /**
   * Whether a file retained its ctime when it was deleted, as on ZFS. The journal tracker then compares in
   * full more often (J9). This only selects the reason that it logs.
   */
  readonly lacks_deletion_times?: boolean;
}

export const NO_ABILITIES: Abilities = { timestamps: 'unreliable', leases: 'none' };

export const F_SETLEASE = 1_024;
const F_RDLCK = 0;
export const F_UNLCK = 2;
const PROT_READ_WRITE = 3;
const MAP_SHARED = 1;
/** The flags of `sync_file_range` that write every dirty page and wait for it. */
const WRITE_AND_WAIT = 7;
const CLOCK_REALTIME_COARSE = 5;
const PAGE_BYTES = 4_096;
const SECOND_NS = 1_000_000_000n;

/**
 * Fine-grained timestamps must be observed in this many rounds. One could succeed by chance: since Linux
 * 6.13, a file system with coarse timestamps, such as f2fs, uses the latest timestamp that any other file
 * system has issued.
 */
const EXACT_ROUNDS = 16;
/** A round during which the clock ticks shows nothing. */
const MAX_ROUNDS = 2 * EXACT_ROUNDS;

/** A writer that opens a file during its lease sends SIGIO, which would terminate the process. */
export function ignoreLeaseBreaks(): void {
  if (process.listenerCount('SIGIO') === 0) process.on('SIGIO', () => undefined);
}

/** Tests the file system of `directory`, which is private to the node. */
export function testFileSystem(directory: string): Abilities {
  const path = join(directory, `self-test-${process.pid}`);
  writeFileSync(path, Buffer.alloc(PAGE_BYTES), { mode: 0o600 });
  try {
    return withFile(path, 'r', (reader) => {
      const { address, is_exact, sees_descriptors } = withFile(path, 'r+', (writer) => ({
        is_exact: hasExactTimestamps(writer),
        sees_descriptors: tryLease(reader) === 'writer',
        address: libc.mmap(0, PAGE_BYTES, PROT_READ_WRITE, MAP_SHARED, writer, 0),
      }));
      const sees_mappings = tryLease(reader) === 'writer';
      const sees_first_store = isStoreTimestamped(reader, address);
      const has_range_sync = [true, false].find((has_range_sync) => {
        writeProtect({ has_range_sync }, reader);
        return isStoreTimestamped(reader, address);
      });
      const sees_stores = sees_first_store && has_range_sync !== undefined;
      libc.munmap(address, PAGE_BYTES);
      const has_leases = sees_descriptors && hasNoWriter(reader);
      const resolution = is_exact ? 'exact' : 'coarse';
      const visible_writers = sees_mappings ? 'all' : 'descriptors';
      return {
        timestamps: sees_stores ? resolution : 'unreliable',
        leases: has_leases ? visible_writers : 'none',
        has_range_sync,
        lacks_deletion_times: deletesWithoutTimestamp(path, reader, resolution),
      };
    });
  } finally {
    rmSync(path, { force: true });
  }
}

/** Writes back the file's dirty pages. Afterwards, the first store through any mapping sets ctime. */
export function writeProtect({ has_range_sync }: Pick<Abilities, 'has_range_sync'>, fd: number): void {
  if (has_range_sync === true) libc.syncFileRange(fd, 0, 0, WRITE_AND_WAIT);
  else fdatasyncSync(fd);
}

function withFile<T>(path: string, flags: string, act: (fd: number) => T): T {
  const fd = openSync(path, flags);
  try {
    return act(fd);
  } finally {
    closeSync(fd);
  }
}

/**
 * Reads a mapped page and then stores to it. The kernel sets ctime together with mtime, which can be set
 * back.
 */
function isStoreTimestamped(fd: number, address: number): boolean {
  libc.strnlen(address, 1);
  futimesSync(fd, 0, 0);
  libc.memset(address, 1, 1);
  return fstatSync(fd).mtimeMs > 0;
}

/** Since Linux 6.13, some file systems give two changes within one tick different timestamps. */
function hasExactTimestamps(fd: number): boolean {
  const write = (): bigint => {
    writeFullySync(fd, Buffer.of(1), 0);
    return fstatSync(fd, { bigint: true }).ctimeNs;
  };
  let exact_rounds = 0;
  for (let round = 0; round < MAX_ROUNDS && exact_rounds < EXACT_ROUNDS; round++) {
    const before_ns = coarseClock();
    const times = new Set([write(), write(), write()]);
    if (times.size < 3) return false;
    if (coarseClock() === before_ns) exact_rounds++;
  }
  return exact_rounds === EXACT_ROUNDS;
}

/**
 * Deletes the open file, and returns true if its ctime stays the same although any change would have advanced
 * it.
 */
function deletesWithoutTimestamp(path: string, fd: number, timestamps: 'exact' | 'coarse'): boolean {
  const ctimeOf = (): bigint => fstatSync(fd, { bigint: true }).ctimeNs;
  const before_ns = ctimeOf();
  if (!isTrusted({ ...NO_ABILITIES, timestamps }, before_ns, coarseClock())) awaitTick();
  const must_advance = isTrusted({ ...NO_ABILITIES, timestamps }, before_ns, coarseClock());
  rmSync(path);
  return must_advance && ctimeOf() === before_ns;
}

const time = new BigInt64Array(2);

/** The clock from which the kernel takes timestamps, in nanoseconds. */
export function coarseClock(): bigint {
  libc.clockGettime(CLOCK_REALTIME_COARSE, time);
  return (time[0] ?? 0n) * SECOND_NS + (time[1] ?? 0n);
}

/** Blocks until the clock has passed the timestamps of all earlier changes, which takes at most 10 ms. */
export function awaitTick(): void {
  for (const before_ns = coarseClock(); coarseClock() === before_ns;) sleepSync(1);
}

const never_set = new Int32Array(new SharedArrayBuffer(4));

export function sleepSync(ms: number): void {
  Atomics.wait(never_set, 0, 0, ms);
}

/**
 * Whether every change after `now_ns` gives a file another ctime than `ctime_ns`, which it had at that time.
 */
export function isTrusted({ timestamps }: Abilities, ctime_ns: bigint, now_ns: bigint): boolean {
  if (timestamps !== 'coarse') return timestamps === 'exact';
  // A file system rounds to a power of ten, or to 2 s.
  let unit_ns = 1n;
  while (unit_ns < SECOND_NS && ctime_ns % (10n * unit_ns) === 0n) unit_ns *= 10n;
  return ctime_ns + (unit_ns === SECOND_NS ? 2n : 1n) * unit_ns <= now_ns;
}

/** True only if no process has the file open for writing, which is the condition for a read lease. */
export function hasNoWriter(fd: number): boolean {
  return tryLease(fd) === 'granted';
}

/** `failed` shows neither that the file has a writer, nor that leases can detect one. */
export function tryLease(fd: number): 'granted' | 'writer' | 'failed' {
  ignoreLeaseBreaks();
  const probe = (): void => {
    libc.fcntl(fd, F_SETLEASE, F_RDLCK);
    libc.fcntl(fd, F_SETLEASE, F_UNLCK);
  };
  try {
    asOwnerIfDenied(() => fstatSync(fd), probe);
    return 'granted';
  } catch (error) {
    return hasCode(error, 'EAGAIN') ? 'writer' : 'failed';
  }
}
