import { setImmediate, setTimeout } from 'node:timers/promises';
import { describeError } from '../../common/errors.js';
import { NO_REQUEST } from '../../core/types/decree.js';
import { errorText } from '../../core/types/errors.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType, type ClientApp, type ErrorMessage } from '../../core/types/message.js';
import { changedRuns } from '../../common/holes.js';
import type { SnapshotSink } from '../../driver/ports.js';
import type { CatchUpThrottle } from './catch-up-throttle.js';
import type { StreamSink } from './stream-sink.js';

/**
 * A snapshot is sent as the node's state, then the application's. `objects` is the concatenation of the
 * objects that a separate request names.
 */
export const SNAPSHOT_FILES = ['node', 'app', 'objects'] as const;
export type SnapshotFile = (typeof SNAPSHOT_FILES)[number];

/** Accepts any snapshot if the requested entries are compacted. */
export const ANY_SNAPSHOT = 'any';

/** Requests only a snapshot, reaching at least the given entry, without the log after it. */
export const NEWEST_SNAPSHOT = 'newest';

/** The fields of a ClientApp that request a snapshot, or the rest of one. */
export function snapshotRequest({ only, partial }: SnapshotSink): Pick<ClientApp, 'snapshot' | 'offset'> {
  // With a name instead of `NEWEST_SNAPSHOT`, the peer would send the log if it still has that.
  if (only === true) return { ...partial, snapshot: NEWEST_SNAPSHOT };
  return { snapshot: ANY_SNAPSHOT, ...partial };
}

/**
 * The offset at which to send `opened`. A request for `NEWEST_SNAPSHOT` identifies the partly received one only
 * by its entry. The receiver rejects the rest of another snapshot, whose chunks have another name.
 */
export function resumeOffset({ snapshot, entry, offset = 0 }: ClientApp, opened: OpenSnapshot): number {
  const is_same = snapshot === NEWEST_SNAPSHOT ? opened.entry === entry : opened.name === snapshot;
  return is_same ? offset : 0;
}

/** The objects that a peer requests, and the start in the first of them. */
export interface WantedObjects {
  readonly names: readonly string[];
  readonly offset: number;
}

/**
 * Opens the named snapshot, or else the newest, if it reaches at least `entry`. With `objects`, opens only
 * those.
 */
export type SnapshotOpener = (
  name: string,
  entry: Entry,
  objects?: WantedObjects,
) => Promise<OpenSnapshot | undefined>;

/** A snapshot that stays readable until closed, even if its files are deleted. */
export interface OpenSnapshot {
  readonly name: string;
  readonly entry: Entry;
  /** Reads the chunk at `offset`; empty at the end of the file. A raw chunk need not fit into a message. */
  read(file: SnapshotFile, offset: number, is_raw?: boolean): Promise<Buffer>;
  /** Skips the hole that follows the last chunk, if any, and returns its length. */
  skipHole?(): number;
  /** Idempotent. */
  close(): Promise<void>;
  /** Call when the reader has disconnected, and so no longer needs the log after the snapshot. */
  release?(): void;
}

/**
 * Avoids a timer when possible: each takes at least 1 ms, and clients may be waiting for a snapshot of many
 * chunks.
 */
const restFor = async (ms: number): Promise<void> => (ms > 0 ? setTimeout(ms) : setImmediate());

/** Converts chunk sizes to entries for the throttle. */
const BYTES_PER_ENTRY = 256;

/** The cost of a raw byte relative to one in base64. While clients wait, the limits are 100 and 14 MB/s. */
const RAW_COST = 1 / 7;

/** The longest raw chunk. */
export const MAX_RAW_BYTES = 16 * 1024 * 1024;

export interface SnapshotStreamOptions {
  readonly snapshot: OpenSnapshot;
  readonly sink: StreamSink;
  /** Resume offset in the application's file. If it is positive, the reader already has the node's file. */
  readonly offset: number;
  /** Whether `snapshot` consists of objects. */
  readonly is_objects?: boolean;
  /** Whether chunks are sent as raw bytes, and those of objects without zeros. */
  readonly is_raw?: boolean;
  readonly pace?: CatchUpThrottle | undefined;
  /** Yields between chunks. The simulator replaces it. */
  readonly rest?: (ms: number) => Promise<void>;
  /** The transfer is complete; the log continues at the snapshot's entry. */
  readonly onSent: () => void;
  readonly onFailed: (reason: string) => void;
}

/** Sends a snapshot in chunks, subject to backpressure and the throttle (spec.md, "Snapshots"). */
export class SnapshotStream {
  readonly #options: SnapshotStreamOptions;
  #stopped = false;

  constructor(options: SnapshotStreamOptions) {
    this.#options = options;
    this.#run().catch((error: unknown) => {
      if (!this.#stopped) options.onFailed(describeError(error));
    });
  }

  /** Stops the transfer; nothing more is sent. */
  stop(): void {
    this.#stopped = true;
    // Close here, because `#run` may wait forever for a disconnected reader to drain.
    void this.#options.snapshot.close();
  }

  async #run(): Promise<void> {
    const { snapshot, offset, is_objects = false, onSent } = this.#options;
    try {
      if (offset === 0 && !is_objects) await this.#send('node', 0);
      await this.#send(is_objects ? 'objects' : 'app', offset);
    } finally {
      await snapshot.close();
    }
    if (!this.#stopped) onSent();
  }

  /** Sends one file. An empty chunk marks its end. */
  async #send(file: SnapshotFile, first: number): Promise<void> {
    const { snapshot, sink, is_raw = false, pace, rest = restFor } = this.#options;
    const { name, entry } = snapshot;
    for (let offset = first; !this.#stopped;) {
      const bytes = await snapshot.read(file, offset, is_raw);
      if (!sink.writable) await new Promise<void>((resolve) => sink.onDrain(resolve));
      if (this.#hasStopped()) return;
      const runs = is_raw && file === 'objects' ? changedRuns(bytes, offset) : [[offset, bytes] as const];
      // One byte of a chunk of zeros is sent, so that the reader does not time out.
      for (const [at, run] of runs.length > 0 ? runs : [[offset, bytes.subarray(0, 1)] as const]) {
        const content = is_raw ? { value: '', raw_bytes: run.length } : { value: run.toString('base64') };
        const part = { snapshot: name, file, offset: at, ...content };
        sink.send({ type: MessageType.LogResponse, request: NO_REQUEST, entry, ...part });
        if (is_raw && run.length > 0) sink.sendBytes(run);
      }
      if (bytes.length === 0) return;
      offset += bytes.length + (is_raw ? (snapshot.skipHole?.() ?? 0) : 0);
      const cost = bytes.length * (is_raw ? RAW_COST : 1);
      const read = { entries: cost / BYTES_PER_ENTRY, bytes: cost };
      const wait_ms = pace?.wait_ms(read, Infinity) ?? 0;
      // Yield to the event loop, so that the transfer does not starve other work.
      await rest(wait_ms);
    }
  }

  /** A method, because the compiler would narrow the field across an await. */
  #hasStopped(): boolean {
    return this.#stopped;
  }
}

/**
 * Builds the error for compacted entries or an unavailable snapshot. `first` is the first entry of the log.
 */
export function refusalOf({ request, entry, snapshot }: ClientApp, first: Entry): ErrorMessage {
  const text =
    snapshot === NEWEST_SNAPSHOT
      ? `this node has no snapshot of entry ${entry} or later`
      : `entry ${entry} is compacted; the log of this node starts at entry ${first}`;
  return { type: MessageType.Error, error: errorText('compacted', text), request, entry: first };
}
