import type { JournalRecord } from '../../../../src/core/types/record.js';
import { SECTOR_BYTES } from '../../../../src/journal/format.js';
import { mustHold } from '../report/failure.js';
import type { DiskFile } from './disk-file.js';
import type { Disk, DurableSnapshot } from './disk.js';
import type { Random } from './random.js';

/**
 * Corruption of durable bytes (test/system/faults/README.md, rows 35 to 37). A flipped bit, or zeros before a later
 * write, can be distinguished from a torn write. The node must refuse its journal or have lost nothing. /
 */
export type Damage = 'flip' | 'zero';

/** Corruption of a copy of a disk, to check that recovery terminates and invents no records. */
export type Corruption = 'none' | 'cut' | 'last sector';
export const CORRUPTIONS: readonly Corruption[] = ['none', 'cut', 'cut', 'last sector'];

/** Maximum bytes removed by a cut: a few records. */
const CUT_BYTES = 400;

interface Written {
  readonly file: DiskFile;
  /** The offset after its last non-zero byte. */
  readonly end: number;
}

function writtenSegments(disk: Disk): Written[] {
  const all = disk.segments.map((file) => ({
    file,
    end: file.bytes.findLastIndex((byte) => byte !== 0) + 1,
  }));
  return all.filter(({ end }) => end > 0);
}

/** Corrupts the journal. Returns false if there is no suitable location. */
export function damage(disk: Disk, how: Damage, random: Random): boolean {
  const written = writtenSegments(disk);
  const candidates = how === 'zero' ? written.slice(0, -1) : written;
  if (candidates.length === 0) return false;
  const { file, end } = random.pick(candidates);
  if (how === 'flip') {
    const at = random.below(end);
    file.damage(at, Buffer.of((file.bytes[at] ?? 0) ^ (1 << random.below(8))));
    return true;
  }
  const at = random.below(Math.floor(end / SECTOR_BYTES)) * SECTOR_BYTES;
  file.damage(at, Buffer.alloc(Math.min(SECTOR_BYTES, end - at)));
  return true;
}

/** Flips a bit in the newest snapshot if the log continues from an older one too. Returns what it has damaged. */
export function damageSnapshot(disk: Disk, first: number, random: Random): DurableSnapshot | undefined {
  const snapshots = disk.durableSnapshots.filter(({ entry }) => entry >= first);
  const newest = snapshots.at(-1);
  if (newest === undefined || snapshots.length < 2) return undefined;
  const file = random.pick(newest.files);
  const at = random.below(file.length);
  file.damage(at, Buffer.of((file.bytes[at] ?? 0) ^ (1 << random.below(8))));
  return newest;
}

/** Zeroes the tail of the last segment, as a crash would if those bytes were not durable. */
export function corrupt(disk: Disk, how: Corruption, random: Random): void {
  const last = writtenSegments(disk).at(-1);
  if (how === 'none' || last === undefined) return;
  const { file, end } = last;
  const lastSector = Math.floor((end - 1) / SECTOR_BYTES) * SECTOR_BYTES;
  const from = how === 'cut' ? Math.max(0, end - 1 - random.below(CUT_BYTES)) : lastSector;
  file.damage(from, Buffer.alloc(end - from));
}

/** Recovery must return a prefix of the records from a corrupted copy, and all of them from an intact one. */
export function mustBePrefix(
  found: readonly JournalRecord[],
  all: readonly JournalRecord[],
  how: Corruption,
): void {
  const is_prefix = found.every((record, i) => JSON.stringify(record) === JSON.stringify(all[i]));
  const is_enough = how === 'none' ? found.length === all.length : found.length <= all.length;
  mustHold(
    is_prefix && is_enough,
    '10 recovery',
    () => `${found.length} records of ${all.length} after ${how}`,
  );
}
