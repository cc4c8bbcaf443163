/**
 * Streams chosen entries to one application, reader or peer.
 *
 * `#pump` sends the current batch as far as the connection and the application's window allow, and then reads
 * the next from memory or the journal. At the commit index the stream waits for `wake`. For the application,
 * it also inserts reads and requests to commit or to save a snapshot between the entries.
 *
 * Invariants:
 *
 * - Entries are sent in order, and only below the commit index. The journal also contains entries that are
 *   accepted but may never be chosen.
 * - A read follows all the entries that it must reflect, and a request to save follows exactly the entries
 *   that the snapshot covers.
 * - At most one batch is read ahead, and nothing is sent while the connection's buffer is full, so a stalled
 *   reader costs only that batch.
 */
import { describeError } from '../../common/errors.js';
import { isNoOp } from '../../core/types/decree.js';
import { entry as toEntry, type Entry } from '../../core/types/ids.js';
import { MessageType, type LogResponse } from '../../core/types/message.js';
import type { StoredEntry } from '../../core/types/record.js';
import type { AppFiles } from './app-files.js';
import type { AppReads } from './app-reads.js';
import type { Committer } from './committer.js';
import { AppStream, type AppSource, type LogLines } from './app-stream.js';
import type { ReadBatch, CatchUpThrottle } from '../../net/log/catch-up-throttle.js';
import type { StreamSink } from '../../net/log/stream-sink.js';

/**
 * Read-ahead for the application. A batch costs several event loop iterations, so it should be large, but a
 * reader can retain it indefinitely.
 */
export const READ_AHEAD_ENTRIES = 512;

/** Read-ahead for other readers, which must not delay client requests for long. */
export const SHORT_READ_AHEAD_ENTRIES = 256;

/** Read-ahead limit per reader in value bytes: two of the largest values. */
export const READ_AHEAD_BYTES = 128 * 1024;

/**
 * The content of a stream (spec.md, "Applications" and "Learning and catch-up").
 * - `app`: the entries that the application must execute and respond to.
 * - `reader`: the same entries with `noset`, since no response is expected.
 * - `raw`: every chosen entry as stored, including no-ops and duplicates.
 */
export type StreamMode = 'app' | 'reader' | 'raw';

export interface LogStreamOptions {
  readonly source: AppSource;
  readonly sink: StreamSink;
  /** The first entry to send. The stream waits until it is chosen. */
  readonly first: Entry;
  /** In `app` mode the AppStream's window applies backpressure. Only this stream may offer entries to it. */
  readonly mode:
    | {
        readonly kind: 'app';
        readonly stream: AppStream;
        readonly files?: AppFiles;
        readonly reads?: AppReads;
        readonly committer?: Committer | undefined;
      }
    | { readonly kind: 'reader' | 'raw' };
  /** Delays batches. Without it, the next batch is read in the next tick. */
  readonly pace?: CatchUpThrottle;
  /** The log could not be read and the stream has stopped. Called at most once. */
  readonly onFailed: (reason: string) => void;
}

export class LogStream {
  readonly #options: LogStreamOptions;
  #next: Entry;
  /** The current batch. Its unsent entries are consecutive, starting at `#next`. */
  #batch: readonly StoredEntry[] = [];
  #batchIndex = 0;
  /** The current batch in `raw` mode, which is sent in one piece. */
  #lines: LogLines | undefined;
  #reading = false;
  #is_awaiting_capacity = false;
  #has_started = false;
  #stopped = false;

  constructor(options: LogStreamOptions) {
    this.#options = options;
    this.#next = options.first;
    this.#start();
  }

  /** Any entry may concern a pending action, so none is sent until those of the snapshot are indexed. */
  #start(): void {
    const { mode } = this.#options;
    if (this.#stopped) return;
    this.#has_started = mode.kind !== 'app' || mode.stream.pending_actions.loadMore();
    if (this.#has_started) this.#pump();
    else setImmediate(() => this.#start());
  }

  get mode(): StreamMode {
    return this.#options.mode.kind;
  }

  /** The first entry that has been neither sent nor skipped. */
  get next(): Entry {
    return this.#next;
  }

  /** Whether the stream is blocked because the reader is not reading. */
  get stuck(): boolean {
    return !this.#stopped && this.#is_awaiting_capacity;
  }

  /** Call when `committed` advances, the application responds, or a read is queued. */
  wake(): void {
    this.#pump();
  }

  /** Stops the stream; nothing more is sent. */
  stop(): void {
    this.#stopped = true;
    this.#batch = [];
    this.#lines = undefined;
  }

  #pump(): void {
    if (!this.#has_started) return;
    this.#sendEntries();
    this.#sendReads();
  }

  /** Sends the reads whose required entries have been sent. */
  #sendReads(): void {
    const { sink, mode } = this.#options;
    if (mode.kind !== 'app' || mode.reads === undefined || mode.stream.lacks_time) return;
    // A read that kills the process would discard the buffered response, and the entry would be blamed again.
    if (mode.stream.awaits_suspect || mode.committer?.holds_reads === true) return;
    while (!this.#stopped && mode.reads.isReady(this.#next)) {
      if (!sink.writable) return this.#awaitCapacity();
      sink.send(mode.reads.take(this.#next));
    }
  }

  #sendEntries(): void {
    const { sink } = this.#options;
    while (!this.#stopped && !this.#isHeldBack()) {
      if (!sink.writable) {
        this.#awaitCapacity();
        return;
      }
      if (this.#awaitsCommit()) return;
      const { mode } = this.#options;
      if (mode.kind === 'app' && mode.files?.isDue(this.#next) === true) {
        // The snapshot must include the actions requested by all earlier responses.
        if (!mode.stream.is_settled) return;
        const between = mode.files.due(this.#next, mode.stream.open);
        if (between !== undefined) sink.send(between);
        continue;
      }
      const next = this.#batch[this.#batchIndex];
      if (next !== undefined && mode.kind === 'app' && mode.stream.mustWait(next)) return;
      if (next !== undefined) this.#send(next);
      else if (this.#lines !== undefined) this.#sendLines(this.#lines);
      else return this.#readOn();
    }
  }

  /** Sends a commit request if one is ready. Returns whether the entries must wait for a commit. */
  #awaitsCommit(): boolean {
    const { mode, sink } = this.#options;
    if (mode.kind !== 'app' || mode.committer === undefined) return false;
    const step = mode.committer.step(mode.files?.isDue(this.#next) === true);
    if (typeof step === 'object') sink.send(step);
    return step !== 'continue';
  }

  #send(next: StoredEntry): void {
    this.#batchIndex++;
    this.#next = toEntry(next.entry + 1);
    const message = this.#select(next);
    if (message !== undefined) this.#options.sink.send(message);
  }

  #sendLines({ entries, bytes }: LogLines): void {
    this.#lines = undefined;
    this.#next = toEntry(this.#next + entries);
    this.#options.sink.sendBytes(bytes);
  }

  #awaitCapacity(): void {
    if (this.#is_awaiting_capacity) return;
    this.#is_awaiting_capacity = true;
    this.#options.sink.onDrain(() => {
      this.#is_awaiting_capacity = false;
      this.#pump();
    });
  }

  #isHeldBack(): boolean {
    const { mode } = this.#options;
    if (mode.kind !== 'app') return false;
    // An entry that kills the process could discard a buffered acknowledgement, and count as a failed load.
    return mode.files?.busy === 'loading' || mode.stream.full || mode.stream.lacks_time;
  }

  /** Returns the message for the application or log reader, if the entry has one. */
  #select(stored: StoredEntry): LogResponse | undefined {
    const { mode, source } = this.#options;
    if (mode.kind === 'app') return mode.stream.offer(stored);
    if (isSkipped(stored, source)) return undefined;
    const { entry, decree } = stored;
    const { id, no, value } = decree;
    return { type: MessageType.LogResponse, request: { id, no, noset: true }, entry, value };
  }

  #readOn(): void {
    const { source } = this.#options;
    const first = this.#next;
    const known = source.committed() - first;
    if (this.#reading || known <= 0) return;
    this.#reading = true;
    // Never read past `committed`: the journal also contains entries that are only accepted.
    const most = this.mode === 'app' ? READ_AHEAD_ENTRIES : SHORT_READ_AHEAD_ENTRIES;
    const entries = Math.min(known, most);
    const limit = { entries, bytes: READ_AHEAD_BYTES };
    const reading =
      this.mode === 'raw'
        ? source.readLines(first, limit).then((lines) => () => this.#onLines(lines))
        : source.read(first, limit).then((batch) => () => this.#onBatch(batch.slice(0, entries)));
    reading.then(
      (onRead) => onRead(),
      (error: unknown) => this.#fail(describeError(error)),
    );
  }

  #onLines(lines: LogLines): void {
    if (this.#stopped) return;
    this.#lines = lines;
    this.#onRead({ entries: lines.entries, bytes: lines.bytes.length });
  }

  #onBatch(batch: readonly StoredEntry[]): void {
    if (this.#stopped) return;
    for (const [i, stored] of batch.entries()) {
      if (stored.entry === this.#next + i) continue;
      this.#fail(`the journal returned entry ${stored.entry} instead of ${this.#next + i}`);
      return;
    }
    this.#batch = batch;
    this.#batchIndex = 0;
    const bytes = batch.reduce((sum, { decree }) => sum + decree.value.length, 0);
    this.#onRead({ entries: batch.length, bytes });
  }

  #onRead(read: ReadBatch): void {
    if (read.entries === 0) {
      this.#fail(`the journal returned no entry ${this.#next}`);
      return;
    }
    // Yield to the event loop between batches, so that a lagging reader does not starve other work.
    const next = (): void => {
      this.#reading = false;
      this.#pump();
    };
    const wait_ms = this.#wait_ms(read);
    if (wait_ms < 1) setImmediate(next);
    else setTimeout(next, wait_ms);
    this.#pump();
    // Clients are waiting, and no further output can join this write in the same tick.
    if (this.mode === 'app') this.#options.sink.flush();
  }

  #wait_ms(read: ReadBatch): number {
    const { pace, source } = this.#options;
    return pace?.wait_ms(read, source.committed() - this.#next - read.entries) ?? 0;
  }

  #fail(reason: string): void {
    if (this.#stopped) return;
    this.stop();
    this.#options.onFailed(reason);
  }
}

/** No-ops and skipped duplicates are never sent to an application (spec.md, "Applications"). */
function isSkipped({ entry, decree }: StoredEntry, source: AppSource): boolean {
  return isNoOp(decree) || !source.isExecuted(entry, decree);
}
