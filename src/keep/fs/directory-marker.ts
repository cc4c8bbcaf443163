/**
 * The directory marker lists the periods in which a node maintained its replicated files. It *covers* the files
 * whose ctime is in one, and only those may be discarded by a rollback (checkout/destination.ts).
 *
 * For example, a primary crashes at 10:00, and the user copies a file into its directory at 10:05. At the
 * restart, the program's last, unacknowledged write is covered, so it is discarded. The user's file is not,
 * so it is set aside permanently.
 *
 * Callers only report what has happened: the replica process to its `MarkerWriter`, and the node to
 * `amendDirectoryMarker`.
 *
 * Invariants:
 *
 * - A missing marker is safe, and so is one that covers too little. One that covers too much is not, so a
 *   marker that must shrink is deleted if it cannot be written.
 * - A crash leaves the old or the new marker. It is flushed under a temporary name and then renamed, or renewed
 *   in place if that changes only one sector.
 */
import {
  closeSync,
  constants,
  fdatasyncSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { writeFullySync } from '../../common/file-io.js';
import { flushFileSync } from '../store/flush.js';
import { unlessGone } from './paths.js';
import type { Tree } from './tree.js';

/** Its name in the state directory. */
export const DIRECTORY_MARKER = 'marker';

/** Activity is recorded this far ahead, so that the marker need not be written for each change. */
const LEASE_MS = 2_000;
/** The marker is this far ahead while the program runs, because a crash can precede the event of a write. */
const PROGRAM_LEASE_MS = 6_000;
/** File timestamps lag behind the clock by up to one tick. */
export const TICK_MS = 20;
const MAX_PERIODS = 8;
/** The smallest unit that a disk writes as a whole. */
const SECTOR_BYTES = 512;

/** Which node last maintained the directory, and when. */
export interface DirectoryMarker {
  /** The name of the node's journal, and the number of entries that it knew to be chosen. */
  readonly journal: string;
  readonly entry: number;
  /**
   * See `Tree.identity`. The periods do not apply to another directory that has taken the place of this one.
   */
  readonly top: string;
  /** The ignore patterns at the time. Under others, the periods would cover files that were never watched. */
  readonly ignore: string;
  /** The periods in which the node watched the directory, in Unix time. */
  readonly periods: readonly (readonly [since_ms: number, until_ms: number])[];
  /** Every change before this time has been replicated or undone. Absent up to release 0.6.0. */
  readonly settled_ms?: number;
  /** Whether the user has changed a file after the last period, which therefore must not be extended. */
  readonly is_limited?: true;
  /** If this is absent, the directory may have writes that the store lacks. See legacy/directory-marker.ts. */
  readonly version?: 2;
}

/**
 * Returns undefined if the marker is missing, torn or unreadable. No file is then reused without a
 * comparison, or discarded.
 */
export function readDirectoryMarker(state_path: string): DirectoryMarker | undefined {
  try {
    const marker = JSON.parse(
      readStableText(join(state_path, DIRECTORY_MARKER)),
    ) as Partial<DirectoryMarker> | null;
    return typeof marker?.journal === 'string' && Array.isArray(marker.periods)
      ? (marker as DirectoryMarker)
      : undefined;
  } catch {
    return undefined;
  }
}

/** A read during a renewal in place can mix the digits of two times, so it counts only if the next agrees. */
function readStableText(path: string): string {
  let text = readFileSync(path, 'utf8');
  for (;;) {
    const again = readFileSync(path, 'utf8');
    if (again === text) return text;
    text = again;
  }
}

/**
 * Overwrites the marker durably, if a power failure cannot tear that write. This changes one block, whereas a
 * new file changes about ten. Returns false if the caller must replace the file instead.
 */
function overwriteDirectoryMarker(state_path: string, marker: DirectoryMarker): boolean {
  const bytes = Buffer.from(JSON.stringify(marker));
  try {
    const fd = openSync(join(state_path, DIRECTORY_MARKER), constants.O_RDWR | constants.O_NOFOLLOW);
    try {
      if (!differInOneSector(readFileSync(fd), bytes)) return false;
      writeFullySync(fd, bytes, 0);
      fdatasyncSync(fd);
      return true;
    } finally {
      closeSync(fd);
    }
  } catch {
    return false;
  }
}

/** Whether two contents have the same length, and are equal outside one sector. */
function differInOneSector(before: Buffer, after: Buffer): boolean {
  if (before.length !== after.length) return false;
  let changed = 0;
  for (let start = 0; start < after.length; start += SECTOR_BYTES) {
    const end = start + SECTOR_BYTES;
    if (!before.subarray(start, end).equals(after.subarray(start, end))) changed++;
  }
  return changed <= 1;
}

/** `draft` is a name that no other process writes to. Returns false if the previous marker remains. */
function writeDirectoryMarker(state_path: string, marker: DirectoryMarker, draft: string): boolean {
  try {
    writeFileSync(join(state_path, draft), JSON.stringify(marker), { mode: 0o600 });
    // Otherwise a power failure can leave an empty marker, and every changed file would be set aside.
    flushFileSync(join(state_path, draft));
    renameSync(join(state_path, draft), join(state_path, DIRECTORY_MARKER));
    return true;
  } catch {
    // The files that an outdated marker does not cover are set aside instead of discarded.
    return false;
  }
}

/** Writes a marker that covers less. The previous one must not remain, or return after a power failure. */
function narrowDirectoryMarker(state_path: string, marker: DirectoryMarker, draft: string): void {
  if (writeDirectoryMarker(state_path, marker, draft)) return flushFileSync(state_path);
  // This needs no free space.
  rmSync(join(state_path, DIRECTORY_MARKER), { force: true });
  unlessGone(() => flushFileSync(state_path));
}

/** What the node knows, and the replica process does not. */
export type NodeEvent =
  /** A crashed run has recorded its periods ahead of time, but a change since this start is the user's. */
  | 'node-started'
  /** The program may have outlived the replica process, and a shutdown checkpoints the databases. */
  | 'program-exited';

export function amendDirectoryMarker(state_path: string, event: NodeEvent): void {
  const marker = readDirectoryMarker(state_path);
  if (marker === undefined) return;
  switch (event) {
    case 'node-started':
      return endPeriods(state_path, marker, Math.floor(performance.timeOrigin));
    case 'program-exited':
      return extendToPresent(state_path, marker);
  }
}

function extendToPresent(state_path: string, marker: DirectoryMarker): void {
  const last = marker.periods.at(-1);
  if (marker.is_limited || last === undefined || last[1] >= Date.now()) return;
  const periods = marker.periods.with(-1, [last[0], Date.now()]);
  writeDirectoryMarker(state_path, { ...marker, periods }, 'marker.extended');
}

function endPeriods(state_path: string, marker: DirectoryMarker, end_ms: number): void {
  if (marker.periods.every(([, until_ms]) => until_ms <= end_ms)) return;
  const periods = marker.periods.map(
    ([since_ms, until_ms]) => [since_ms, Math.min(until_ms, end_ms)] as const,
  );
  narrowDirectoryMarker(state_path, { ...marker, periods }, 'marker.extended');
}

/** What has happened in the replica process. */
export type MarkerEvent =
  /** The checkout or the program is changing the directory now. */
  | { readonly type: 'activity' }
  /** The node has polled a running program, which can write at any moment until the next poll. */
  | { readonly type: 'program-running' }
  /** The checkout has checked every name, in a pass that began at this time. */
  | { readonly type: 'pass-completed'; readonly began_ms: number }
  /** The primary's store has applied its commit, so every file is replicated, however old it is. */
  | { readonly type: 'commit-applied' }
  /** The log has the complete cut that was requested at this time. */
  | { readonly type: 'cut-replicated'; readonly requested_ms: number }
  /** Whether the directory may have the only copy of a file. */
  | { readonly type: 'only-copies' | 'no-only-copies' }
  /** A paused program writes nothing, so a change during the pause is the user's. */
  | { readonly type: 'paused' | 'resumed' }
  /** A file or a name has changed on the primary. */
  | { readonly type: 'file-changed' }
  /** The program has exited, and the node has stopped watching. Any later change is the user's. */
  | { readonly type: 'released' };

/** A pause of the program in which a file changed: its start, and the latest such change. */
interface Limit {
  readonly end_ms: number;
  readonly changed_ms: number;
}

type MarkerState =
  /** The last period ends slightly in the future. */
  | { readonly name: 'watching'; readonly limit?: undefined }
  /** A paused program writes nothing, so the last period ends at the pause until the change is replicated. */
  | { readonly name: 'limited'; readonly limit: Limit }
  /** The marker covers nothing. A limit applies again afterwards. */
  | { readonly name: 'suspended'; readonly limit: Limit | undefined };

/** Maintains the marker during one session of the replica process, which adds one period. */
export class MarkerWriter {
  readonly #state_path: string;
  readonly #tree: Tree;
  readonly #journal: string;
  #state: MarkerState = { name: 'watching' };
  #ignore: string;
  #earlier: DirectoryMarker['periods'];
  #since_ms = Date.now() - TICK_MS;
  #until_ms = 0;
  #settled_ms: number;
  /** Since when the program is paused. Slow disks pause it often, so a pause alone writes nothing. */
  #paused_ms: number | undefined;
  /** Whether the directory was flushed since this writer last renamed a marker into it. */
  #is_name_durable = false;
  /** See `DirectoryMarker.entry`. It is stored with the next write. */
  entry: number;

  constructor(
    state_path: string,
    tree: Tree,
    { journal, entry }: Pick<DirectoryMarker, 'journal' | 'entry'>,
    earlier: DirectoryMarker | undefined,
  ) {
    this.#state_path = state_path;
    this.#tree = tree;
    this.#journal = journal;
    this.entry = entry;
    this.#ignore = earlier?.ignore ?? tree.ignore.key;
    this.#settled_ms = earlier?.settled_ms ?? 0;
    this.#earlier = earlier?.periods.slice(1 - MAX_PERIODS) ?? [];
  }

  /** Throws only if the marker must shrink, and that cannot be made durable. */
  report(event: MarkerEvent): void {
    switch (event.type) {
      case 'activity':
        return this.#renew(LEASE_MS);
      case 'program-running':
        return this.#renew(PROGRAM_LEASE_MS);
      case 'pass-completed':
        this.#settle(event.began_ms);
        this.#endSuspension();
        return this.#coverAll();
      case 'commit-applied':
        return this.#coverAll();
      case 'cut-replicated':
        return this.#settle(event.requested_ms);
      case 'only-copies':
        return this.#suspend();
      case 'no-only-copies':
        return this.#endSuspension();
      case 'paused':
        this.#paused_ms ??= Date.now();
        return;
      case 'resumed':
        this.#paused_ms = undefined;
        return;
      case 'file-changed':
        return this.#limitToPause();
      case 'released':
        return this.#writeWithLease(0);
    }
  }

  /** This recurs every few seconds for as long as the program runs, so it avoids a new file. */
  #renew(lease_ms: number): void {
    if (Date.now() + lease_ms / 2 < this.#until_ms) return;
    this.#until_ms = Date.now() + lease_ms;
    const is_renewed = this.#tryFlushName() && overwriteDirectoryMarker(this.#state_path, this.#marker);
    if (!is_renewed) this.#writeWithLease(lease_ms);
  }

  /** Otherwise a power failure could bring back the replaced file, which no renewal in place has reached. */
  #tryFlushName(): boolean {
    try {
      if (!this.#is_name_durable) flushFileSync(this.#state_path);
      this.#is_name_durable = true;
    } catch {
      // The marker is replaced instead.
    }
    return this.#is_name_durable;
  }

  #coverAll(): void {
    if (this.#since_ms === 0 && this.#ignore === this.#tree.ignore.key) return;
    this.#ignore = this.#tree.ignore.key;
    this.#earlier = [];
    this.#since_ms = 0;
    this.#writeWithLease(LEASE_MS);
  }

  #suspend(): void {
    if (this.#state.name === 'suspended') return;
    this.#state = { name: 'suspended', limit: this.#state.limit };
    this.#until_ms = Date.now() + LEASE_MS;
    this.#narrow();
  }

  #endSuspension(): void {
    const { name, limit } = this.#state;
    if (name !== 'suspended') return;
    this.#state = limit === undefined ? { name: 'watching' } : { name: 'limited', limit };
    this.#writeWithLease(LEASE_MS);
  }

  #limitToPause(): void {
    if (this.#paused_ms === undefined) return;
    const before = this.#state;
    const limit = { end_ms: before.limit?.end_ms ?? this.#paused_ms, changed_ms: Date.now() };
    this.#state = before.name === 'suspended' ? { name: 'suspended', limit } : { name: 'limited', limit };
    if (before.limit === undefined) this.#narrow();
  }

  /** Every change before `time_ms` has been replicated or undone. */
  #settle(time_ms: number): void {
    const { name, limit } = this.#state;
    this.#settled_ms = time_ms - TICK_MS;
    if (limit === undefined || time_ms <= limit.changed_ms) return;
    this.#state = name === 'suspended' ? { name, limit: undefined } : { name: 'watching' };
    this.#writeWithLease(LEASE_MS);
  }

  #writeWithLease(lease_ms: number): void {
    this.#until_ms = Date.now() + lease_ms;
    this.#is_name_durable = false;
    writeDirectoryMarker(this.#state_path, this.#marker, 'marker.new');
  }

  #narrow(): void {
    this.#is_name_durable = false;
    narrowDirectoryMarker(this.#state_path, this.#marker, 'marker.new');
  }

  get #marker(): DirectoryMarker {
    const { name, limit } = this.#state;
    const until_ms = Math.min(this.#until_ms, limit?.end_ms ?? Infinity);
    return {
      journal: this.#journal,
      entry: this.entry,
      top: this.#tree.identity,
      ignore: this.#ignore,
      periods: name === 'suspended' ? [] : [...this.#earlier, [this.#since_ms, until_ms]],
      settled_ms: this.#settled_ms,
      ...(limit && { is_limited: true }),
      version: 2,
    };
  }
}
