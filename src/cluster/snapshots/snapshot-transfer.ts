/**
 * Receives a snapshot from a peer, and stores it (spec.md, "Installing a snapshot").
 *
 * A stream passes the snapshot's parts to `take`. After the last part, the objects that the snapshot lists
 * are downloaded from any member, and `take` returns the contents for the driver to install. A large transfer
 * can outlast a connection or a process, so the received data stays on disk, and `partial` tells the next
 * sender where to resume.
 *
 * Invariants:
 *
 * - Parts are processed one at a time, in order, even if they come from successive streams.
 * - `take` returns a snapshot only once it is complete and durable.
 * - A partial snapshot survives an interruption, but is discarded after an error that may have damaged it, or
 *   once the commit index has reached its entry.
 */
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { Snapshot } from '../../core/types/snapshot.js';
import { JournalError } from '../../journal/journal-error.js';
import { describeError, isOutOfSpace } from '../../common/errors.js';
import { limitedLog, type Log } from '../../common/logging.js';
import { TimeEstimate } from '../../common/time-estimate.js';
import type { SnapshotPart, SnapshotSink } from '../../driver/ports.js';
import type { IncomingSnapshot } from '../../snapshots/incoming-snapshot.js';
import { IncompleteSnapshotError, type ObjectFetch } from '../../snapshots/snapshot-objects.js';
import { stateBytes, type Snapshots } from '../../snapshots/snapshots.js';

/** Progress of an incoming snapshot. */
export interface TransferStatus {
  readonly entry: number;
  readonly bytes: number;
  /** Absent until the sender has reported the size. */
  readonly total_bytes?: number;
  /** An estimate; absent until the rate is known. */
  readonly remaining_ms?: number;
}

interface Download {
  readonly cancel: AbortController;
  bytes: number;
  total_bytes: number;
  remaining_ms?: number | undefined;
}

export interface TransferOptions extends Partial<Pick<ObjectFetch, 'sources' | 'signal'>> {
  /** Awaited before a complete snapshot is stored, and may reject it. */
  readonly beforeAdopting?: (entry: Entry) => Promise<void>;
  /** Called for each part that arrives. */
  readonly onPart?: () => void;
}

/** Whether the received files are still valid after `error`. */
function isResumable(error: unknown): boolean {
  if (error instanceof IncompleteSnapshotError) return true;
  return error instanceof JournalError && error.code === 'unreadable';
}

export class SnapshotTransfer {
  #incoming: IncomingSnapshot | undefined;
  /** The entry from which the log was last requested, by peer. */
  readonly #requested = new Map<AgentIndex, Entry>();
  /** Whether another snapshot may replace the partly received one. */
  #may_restart = true;
  /** Serializes the parts, even across streams. */
  #taking: Promise<unknown> = Promise.resolve();
  /** The write in progress. */
  #writing: Promise<unknown> = Promise.resolve();
  /** The download of the incoming snapshot's objects. */
  #download: Download | undefined;
  #estimate = new TimeEstimate();
  /** The estimate for the application's file. */
  #remaining_ms: number | undefined;
  readonly #limited: Log;
  /** Whether a snapshot did not fit, and the node has made no progress since. */
  lacks_space = false;

  constructor(
    private readonly snapshots: Snapshots,
    private readonly log: Log,
    private readonly options: TransferOptions = {},
  ) {
    this.#limited = limitedLog(log, () => performance.now());
  }

  /** The progress of earlier streams. The next stream resumes there if its sender has the same snapshot. */
  get partial(): SnapshotSink['partial'] {
    const { name: snapshot, app_bytes: offset = 0 } = this.#incoming ?? {};
    return snapshot === undefined || offset === 0 ? undefined : { snapshot, offset };
  }

  get status(): TransferStatus | undefined {
    if (this.#incoming === undefined) return undefined;
    const { entry, app_bytes, total_bytes } = this.#incoming;
    const objects = this.#download ?? { bytes: 0, total_bytes: 0 };
    const total = total_bytes !== undefined && { total_bytes: total_bytes + objects.total_bytes };
    const remaining_ms = this.#download === undefined ? this.#remaining_ms : this.#download.remaining_ms;
    return {
      entry,
      bytes: app_bytes + objects.bytes,
      ...total,
      ...(remaining_ms !== undefined && { remaining_ms }),
    };
  }

  /** Resumes a transfer that an earlier incarnation started. */
  resume(incoming: IncomingSnapshot): void {
    this.#incoming = incoming;
    const { entry, app_bytes: bytes, total_bytes = 0 } = incoming;
    const text = 'resuming an interrupted snapshot transfer';
    this.log('info', 'snapshot-resumed', text, { entry, bytes, total_bytes });
  }

  /**
   * Decides which snapshot a peer may send if its log does not reach back to `first`. Initially that is only
   * the rest of a partly received snapshot, because another peer may still have the log. Peers are tried in
   * turn, so a second request to the same peer for the same entry means that none had the log or that
   * snapshot; then any snapshot is accepted.
   */
  request(peer: AgentIndex, first: Entry): Pick<SnapshotSink, 'partial'> | undefined {
    const { partial } = this;
    this.#may_restart = this.#requested.get(peer) === first;
    this.#requested.set(peer, first);
    return partial !== undefined || this.#may_restart ? { partial } : undefined;
  }

  /**
   * Call when the commit index advances. Discards a partly received snapshot once it has reached its entry.
   */
  overtaken(committed: Entry): void {
    this.lacks_space = false;
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.entry > committed) return;
    this.#download?.cancel.abort();
    const given_up = this.#taking.then(() => (this.#incoming === incoming ? this.#discard() : undefined));
    this.#taking = given_up.catch((error: unknown) => {
      this.log('warn', 'snapshot-left', `cannot remove a partly received snapshot: ${describeError(error)}`);
    });
  }

  /** Stores a part. After the last part is durable, resolves to the snapshot's contents. */
  take(part: SnapshotPart): Promise<Snapshot | undefined> {
    this.options.onPart?.();
    const taken = this.#taking.then(() => this.#take(part));
    this.#taking = taken.catch(() => undefined);
    return taken;
  }

  async #take({ snapshot, file, offset, bytes }: SnapshotPart): Promise<Snapshot | undefined> {
    if (this.partial !== undefined && this.partial.snapshot !== snapshot && !this.#may_restart) {
      throw new Error("the peer's snapshot differs from the partly received one");
    }
    try {
      const incoming = await this.#incomingFor(snapshot);
      const written = incoming.take(file, offset, bytes);
      this.#writing = written;
      const is_complete = await written;
      const { app_bytes, total_bytes } = incoming;
      if (total_bytes !== undefined) this.#remaining_ms = this.#estimate.remaining_ms(app_bytes, total_bytes);
      if (!is_complete) return undefined;
      await this.options.beforeAdopting?.(incoming.entry);
      const { complete: stored, snapshot: contents } = await this.#adopt(incoming);
      this.#incoming = undefined;
      this.lacks_space = false;
      const details = { entry: stored.entry, bytes: stateBytes(stored) };
      this.log('info', 'snapshot-received', 'received a snapshot from another node', details);
      return contents;
    } catch (error) {
      this.lacks_space ||= isOutOfSpace(error);
      if (!isResumable(error)) await this.#discard();
      throw error;
    }
  }

  async #adopt(incoming: IncomingSnapshot): ReturnType<Snapshots['adopt']> {
    const { sources = () => [], signal } = this.options;
    const download = { cancel: new AbortController(), bytes: 0, total_bytes: 0 };
    this.#download = download;
    const cancel = (): void => download.cancel.abort();
    if (signal?.aborted === true) cancel();
    signal?.addEventListener('abort', cancel);
    const estimate = new TimeEstimate();
    const onProgress = (bytes: number, total_bytes: number): void =>
      void Object.assign(download, {
        bytes,
        total_bytes,
        remaining_ms: estimate.remaining_ms(bytes, total_bytes),
      });
    try {
      return await this.snapshots.adopt(incoming, { sources, signal: download.cancel.signal, onProgress });
    } catch (error) {
      if (error instanceof IncompleteSnapshotError && !download.cancel.signal.aborted) {
        this.#limited('warn', 'snapshot-failed', error.message);
      }
      throw error;
    } finally {
      signal?.removeEventListener('abort', cancel);
      this.#download = undefined;
    }
  }

  async #incomingFor(name: string): Promise<IncomingSnapshot> {
    if (this.#incoming?.name === name) return this.#incoming;
    await this.#discard();
    const incoming = await this.snapshots.receive(name);
    this.log('info', 'snapshot-coming', 'receiving a snapshot from another node', { entry: incoming.entry });
    this.#incoming = incoming;
    this.#estimate = new TimeEstimate();
    this.#remaining_ms = undefined;
    return incoming;
  }

  /** Resolves when all parts received so far have been processed. */
  async settled(): Promise<void> {
    await this.#taking;
  }

  /** Abandons the transfer and removes the partial snapshot. */
  async abort(): Promise<void> {
    await this.settled();
    await this.#discard();
  }

  async #discard(): Promise<void> {
    const incoming = this.#incoming;
    if (incoming === undefined) return;
    this.#incoming = undefined;
    // A failed close concerns only the data that is discarded.
    await incoming.close().catch(() => undefined);
    await this.snapshots.discard(incoming);
  }

  /** Closes the partial snapshot, which the next incarnation resumes. */
  async stop(): Promise<void> {
    // Closing the file during a write would be mistaken for corruption.
    await this.#writing.catch(() => undefined);
    if (this.#download !== undefined && this.#download.total_bytes > 0) await this.settled();
    await this.#incoming?.close();
  }
}
