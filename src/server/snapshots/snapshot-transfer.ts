import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { Snapshot } from '../../core/types/snapshot.js';
import { JournalError } from '../../journal/journal-error.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { SnapshotPart, SnapshotSink } from '../../driver/ports.js';
import type { IncomingSnapshot } from '../../snapshots/incoming-snapshot.js';
import type { Snapshots } from '../../snapshots/snapshots.js';

/** How far a snapshot is that comes from another node. */
export interface TransferStatus {
  readonly entry: number;
  readonly bytes: number;
  /** How many there will be; absent as long as nobody has said. */
  readonly total_bytes?: number;
}

function isRefusal(error: unknown): boolean {
  return error instanceof JournalError && error.code === 'unreadable';
}

/** Receives a snapshot, over as many streams as it takes, and puts it in its place (spec.md, "Installing a snapshot"). */
export class SnapshotTransfer {
  #incoming: IncomingSnapshot | undefined;
  /** From which entry on each peer was last asked for the log. */
  readonly #asked = new Map<AgentIndex, Entry>();
  /** Whether another snapshot may take the place of the one that has begun to come. */
  #may_restart = true;
  /** Parts are taken one after the other, also when one comes over the next stream. */
  #taking: Promise<unknown> = Promise.resolve();
  /** The part that is being written. */
  #writing: Promise<unknown> = Promise.resolve();

  /** `beforeAdopting`: what has to be done, or to hold, before a snapshot that has come gets its place. */
  constructor(
    private readonly snapshots: Snapshots,
    private readonly log: Log,
    private readonly beforeAdopting: (entry: Entry) => Promise<void> = () => Promise.resolve(),
  ) {}

  /** The part that earlier streams have brought. The next stream goes on there, if its sender has the same snapshot. */
  get begun(): SnapshotSink['begun'] {
    const { name: snapshot, app_bytes: offset = 0 } = this.#incoming ?? {};
    return snapshot === undefined || offset === 0 ? undefined : { snapshot, offset };
  }

  get status(): TransferStatus | undefined {
    if (this.#incoming === undefined) return undefined;
    const { entry, app_bytes: bytes, total_bytes } = this.#incoming;
    return { entry, bytes, ...(total_bytes !== undefined && { total_bytes }) };
  }

  /** Goes on with what an earlier life of the node has received. */
  resume(incoming: IncomingSnapshot): void {
    this.#incoming = incoming;
    const { entry, app_bytes: bytes, total_bytes = 0 } = incoming;
    const text = 'goes on with a snapshot that had begun to come';
    this.log('info', 'snapshot-resumed', text, { entry, bytes, total_bytes });
  }

  /**
   * Decides what a peer is to send if its log doesn't go back to `first`. At first that is only the rest of a snapshot that has
   * begun to come, if any: another peer may still have the log. Peers are asked in turn. So if a peer is asked for the same
   * entry again, no peer had the log or the rest of the snapshot, and any snapshot will do.
   */
  ask(peer: AgentIndex, first: Entry): Pick<SnapshotSink, 'begun'> | undefined {
    const { begun } = this;
    this.#may_restart = this.#asked.get(peer) === first;
    this.#asked.set(peer, first);
    return begun !== undefined || this.#may_restart ? { begun } : undefined;
  }

  /** The log has come to `committed` without a snapshot: one of less is of no use any more. */
  overtaken(committed: Entry): void {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.entry > committed) return;
    const given_up = this.#taking.then(() => (this.#incoming === incoming ? this.#discard() : undefined));
    this.#taking = given_up.catch((error: unknown) => {
      this.log('warn', 'snapshot-left', `could not remove a part of a snapshot: ${describeError(error)}`);
    });
  }

  /** Takes a part. Resolves, when that was the last one and all is durable, to what the snapshot says. */
  take(part: SnapshotPart): Promise<Snapshot | undefined> {
    const taken = this.#taking.then(() => this.#take(part));
    this.#taking = taken.catch(() => undefined);
    return taken;
  }

  async #take({ snapshot, file, offset, bytes }: SnapshotPart): Promise<Snapshot | undefined> {
    if (this.begun !== undefined && this.begun.snapshot !== snapshot && !this.#may_restart)
      throw new Error('the peer has another snapshot than the one that has begun to come');
    try {
      const incoming = await this.#incomingFor(snapshot);
      const written = incoming.take(file, offset, bytes);
      this.#writing = written;
      if (!(await written)) return undefined;
      await this.beforeAdopting(incoming.entry);
      const { whole, snapshot: said } = await this.snapshots.adopt(incoming);
      this.#incoming = undefined;
      const { entry, app_bytes } = whole;
      this.log('info', 'snapshot-received', 'has got a snapshot from another node', {
        entry,
        bytes: app_bytes,
      });
      return said;
    } catch (error) {
      // A file that the system refuses to open or to read is still there: the next stream goes on behind it.
      if (!isRefusal(error)) await this.#discard();
      throw error;
    }
  }

  async #incomingFor(name: string): Promise<IncomingSnapshot> {
    if (this.#incoming?.name === name) return this.#incoming;
    await this.#discard();
    const incoming = await this.snapshots.receive(name);
    this.log('info', 'snapshot-coming', 'gets a snapshot from another node', { entry: incoming.entry });
    this.#incoming = incoming;
    return incoming;
  }

  /** Resolves when all that has come so far is seen to. */
  async settled(): Promise<void> {
    await this.#taking;
  }

  /** Nothing more comes: what is there of it goes. */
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

  /** The node stops: when it starts again, it goes on with what has come so far. */
  async stop(): Promise<void> {
    // Its file may not be closed under it: that would be taken for damage.
    await this.#writing.catch(() => undefined);
    await this.#incoming?.close();
  }
}
