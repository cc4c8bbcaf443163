import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { Snapshot } from '../../core/types/snapshot.js';
import { JournalError } from '../../journal/journal-error.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { SnapshotPart, SnapshotSink } from '../../driver/ports.js';
import type { IncomingSnapshot } from '../../snapshots/incoming-snapshot.js';
import type { Snapshots } from '../../snapshots/snapshots.js';

/** Progress of an incoming snapshot. */
export interface TransferStatus {
  readonly entry: number;
  readonly bytes: number;
  /** Absent until the sender has reported the size. */
  readonly total_bytes?: number;
}

function isRefusal(error: unknown): boolean {
  return error instanceof JournalError && error.code === 'unreadable';
}

/** Receives a snapshot, resuming across streams, and stores it (spec.md, "Installing a snapshot"). */
export class SnapshotTransfer {
  #incoming: IncomingSnapshot | undefined;
  /** The entry from which the log was last requested, by peer. */
  readonly #asked = new Map<AgentIndex, Entry>();
  /** Whether another snapshot may replace the partly received one. */
  #may_restart = true;
  /** Serializes the parts, even across streams. */
  #taking: Promise<unknown> = Promise.resolve();
  /** The write in progress. */
  #writing: Promise<unknown> = Promise.resolve();

  /** `beforeAdopting` is awaited before a complete snapshot is stored, and may reject it. */
  constructor(
    private readonly snapshots: Snapshots,
    private readonly log: Log,
    private readonly beforeAdopting: (entry: Entry) => Promise<void> = () => Promise.resolve(),
  ) {}

  /** The progress of earlier streams. The next stream resumes there if its sender has the same snapshot. */
  get begun(): SnapshotSink['begun'] {
    const { name: snapshot, app_bytes: offset = 0 } = this.#incoming ?? {};
    return snapshot === undefined || offset === 0 ? undefined : { snapshot, offset };
  }

  get status(): TransferStatus | undefined {
    if (this.#incoming === undefined) return undefined;
    const { entry, app_bytes: bytes, total_bytes } = this.#incoming;
    return { entry, bytes, ...(total_bytes !== undefined && { total_bytes }) };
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
  ask(peer: AgentIndex, first: Entry): Pick<SnapshotSink, 'begun'> | undefined {
    const { begun } = this;
    this.#may_restart = this.#asked.get(peer) === first;
    this.#asked.set(peer, first);
    return begun !== undefined || this.#may_restart ? { begun } : undefined;
  }

  /** Discards a partly received snapshot once the commit index has reached its entry. */
  overtaken(committed: Entry): void {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.entry > committed) return;
    const given_up = this.#taking.then(() => (this.#incoming === incoming ? this.#discard() : undefined));
    this.#taking = given_up.catch((error: unknown) => {
      this.log('warn', 'snapshot-left', `cannot remove a partly received snapshot: ${describeError(error)}`);
    });
  }

  /** Stores a part. After the last part is durable, resolves to the snapshot's contents. */
  take(part: SnapshotPart): Promise<Snapshot | undefined> {
    const taken = this.#taking.then(() => this.#take(part));
    this.#taking = taken.catch(() => undefined);
    return taken;
  }

  async #take({ snapshot, file, offset, bytes }: SnapshotPart): Promise<Snapshot | undefined> {
    if (this.begun !== undefined && this.begun.snapshot !== snapshot && !this.#may_restart)
      throw new Error("the peer's snapshot differs from the partly received one");
    try {
      const incoming = await this.#incomingFor(snapshot);
      const written = incoming.take(file, offset, bytes);
      this.#writing = written;
      if (!(await written)) return undefined;
      await this.beforeAdopting(incoming.entry);
      const { whole, snapshot: said } = await this.snapshots.adopt(incoming);
      this.#incoming = undefined;
      const { entry, app_bytes } = whole;
      this.log('info', 'snapshot-received', 'received a snapshot from another node', {
        entry,
        bytes: app_bytes,
      });
      return said;
    } catch (error) {
      // Keep the partial file if the kernel only refused to open or read it, so that the next stream can
      // resume.
      if (!isRefusal(error)) await this.#discard();
      throw error;
    }
  }

  async #incomingFor(name: string): Promise<IncomingSnapshot> {
    if (this.#incoming?.name === name) return this.#incoming;
    await this.#discard();
    const incoming = await this.snapshots.receive(name);
    this.log('info', 'snapshot-coming', 'receiving a snapshot from another node', { entry: incoming.entry });
    this.#incoming = incoming;
    return incoming;
  }

  /** Resolves when all parts received so far have been processed. */
  async settled(): Promise<void> {
    await this.#taking;
  }

  /** Abandons the transfer and removes the partial snapshot. */
  async giveUp(): Promise<void> {
    await this.settled();
    await this.#discard();
  }

  async #discard(): Promise<void> {
    const incoming = this.#incoming;
    if (incoming === undefined) return;
    this.#incoming = undefined;
    await incoming.close();
    await this.snapshots.discard(incoming);
  }

  /** Closes the partial snapshot, which the next incarnation resumes. */
  async stop(): Promise<void> {
    // Closing the file during a write would be mistaken for corruption.
    await this.#writing.catch(() => undefined);
    await this.#incoming?.close();
  }
}
