import { setImmediate, setTimeout } from 'node:timers/promises';
import { NO_REQUEST } from '../../core/types/decree.js';
import { errorText } from '../../core/types/errors.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType, type ClientApp, type ErrorMessage } from '../../core/types/message.js';
import type { StreamSink } from './log-stream.js';
import type { CatchUpThrottle } from './catch-up-throttle.js';

/** What a snapshot consists of, in the order in which it is sent: the node's part, and the application's. */
export const SNAPSHOT_FILES = ['node', 'app'] as const;
export type SnapshotFile = (typeof SNAPSHOT_FILES)[number];

/** Asks for whatever snapshot the peer has, if it needs one to answer. */
export const ANY_SNAPSHOT = 'any';

/** Asks for a snapshot, and for nothing behind it: of the named entry at least. */
export const NEWEST_SNAPSHOT = 'newest';

/** A snapshot that stays readable until it is closed, whatever becomes of its files. */
export interface OpenSnapshot {
  readonly name: string;
  readonly entry: Entry;
  /** The next part from `offset` on; empty behind its end. */
  read(file: SnapshotFile, offset: number): Promise<Buffer>;
  /** May be called more than once. */
  close(): Promise<void>;
}

/** Each timer takes a millisecond at least, and a state that clients wait for has many parts. */
const restFor = async (ms: number): Promise<void> => (ms > 0 ? setTimeout(ms) : setImmediate());

/** What a part counts as in entries of the log, for its pace. */
const BYTES_PER_ENTRY = 256;

export interface SnapshotStreamOptions {
  readonly snapshot: OpenSnapshot;
  readonly sink: StreamSink;
  /** How much of the application's file the reader has already: then it has the node's part, too. */
  readonly offset: number;
  readonly pace?: CatchUpThrottle | undefined;
  /** Lets others have their turn for a while; a simulator has its own. */
  readonly rest?: (ms: number) => Promise<void>;
  /** All of it was sent: the log follows from its entry on. */
  readonly onSent: () => void;
  readonly onFailed: (reason: string) => void;
}

/** Sends a snapshot, one part after the other, as fast as the reader takes it and the pace allows (spec.md, "Snapshots"). */
export class SnapshotStream {
  readonly #options: SnapshotStreamOptions;
  #stopped = false;

  constructor(options: SnapshotStreamOptions) {
    this.#options = options;
    this.#run().catch((error: unknown) => {
      if (!this.#stopped) options.onFailed(error instanceof Error ? error.message : String(error));
    });
  }

  /** Nothing is sent after this. */
  stop(): void {
    this.#stopped = true;
    // Who is gone never takes what it was to take, and `run` waits for that for ever.
    void this.#options.snapshot.close();
  }

  async #run(): Promise<void> {
    const { snapshot, offset, onSent } = this.#options;
    try {
      if (offset === 0) await this.#send('node', 0);
      await this.#send('app', offset);
    } finally {
      await snapshot.close();
    }
    if (!this.#stopped) onSent();
  }

  /** An empty part says that this was all of a file. */
  async #send(file: SnapshotFile, first: number): Promise<void> {
    const { snapshot, sink, pace, rest = restFor } = this.#options;
    const { name, entry } = snapshot;
    for (let offset = first; !this.#stopped;) {
      const bytes = await snapshot.read(file, offset);
      if (!sink.writable) await new Promise<void>((resolve) => sink.onDrain(resolve));
      if (this.#hasStopped()) return;
      const value = bytes.toString('base64');
      const part = { snapshot: name, file, offset };
      sink.send({ type: MessageType.LogResponse, request: NO_REQUEST, entry, value, ...part });
      if (bytes.length === 0) return;
      offset += bytes.length;
      const read = { entries: bytes.length / BYTES_PER_ENTRY, bytes: bytes.length };
      const wait_ms = pace?.wait_ms(read, Infinity) ?? 0;
      // In another turn, so that a reader far behind leaves turns to everybody else.
      await rest(wait_ms);
    }
  }

  /** In a method, as the compiler takes a field for unchanged across an await. */
  #hasStopped(): boolean {
    return this.#stopped;
  }
}

/** Answers somebody who wants what isn't in the log any more, or a snapshot that isn't here. `first`: where the log begins. */
export function refusalOf({ request, entry, snapshot }: ClientApp, first: Entry): ErrorMessage {
  const text =
    snapshot === NEWEST_SNAPSHOT
      ? `this node has no snapshot of entry ${entry} or later`
      : `entry ${entry} is in a snapshot only; the log of this node begins with entry ${first}`;
  return { type: MessageType.Error, error: errorText('compacted', text), request, entry: first };
}
