import type { AgentState } from '../../core/state/state.js';
import type { ClientReply } from '../../core/types/effect.js';
import { errorText } from '../../core/types/errors.js';
import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import { MessageType } from '../../core/types/message.js';
import type { ClientPort, ReplyGate } from '../../driver/ports.js';
import { type After, afterTimeout } from '../../common/platform.js';
import type { Peers } from '../members/peers.js';
import type { AgentOptions } from '../../options/options.js';
import type { Condition } from '../conditions/condition.js';

/** Beyond this total length of the held responses, the oldest fail early. */
const MAX_HELD_LENGTH = 64 * 2 ** 20;
/** Accounts for the memory of a reply apart from its value. */
const REPLY_OVERHEAD = 256;

const BLOCKED = 'this node is the only voter, and the backup has not received the latest writes';

export interface BackupSyncOptions {
  readonly state: AgentState;
  /** `uploaded`: the store has all entries below this one. */
  readonly backup: { readonly uploaded: Entry; flush(): void };
  readonly peers: Pick<Peers, 'peerState'>;
  readonly after: After;
  readonly now_ms: () => number;
}

interface Held {
  /** Items with the same queue are released in order. */
  readonly queue: object;
  readonly length: number;
  readonly release: (is_copied: boolean) => void;
  /** The entries below this one must have a second copy first. */
  readonly needed: number;
  readonly deadline_ms: number;
}

/**
 * Holds each response until the entries that it may depend on have a second copy, in the
 * backup or on another voter. Entries that several voters have chosen never wait.
 */
export class BackupSync implements ReplyGate {
  readonly #options: BackupSyncOptions;
  #held: Held[] = [];
  #held_length = 0;
  /** The number of held items of each queue, whose later items must not overtake them. */
  readonly #counts = new Map<object, number>();
  /** Entries below this may have been chosen by this node alone. After a restart, that is all of them. */
  #exposed: number;
  #was_alone = false;
  /** `needed` of the last response that has timed out. */
  #overdue = 0;
  #cancel: (() => void) | undefined;

  constructor(options: BackupSyncOptions) {
    this.#options = options;
    this.#exposed = options.state.learner.committed;
    this.#update();
  }

  /** Why requests currently time out; undefined if they do not. */
  get condition(): Condition | undefined {
    return this.#overdue > this.#copied ? { code: 'backup-behind', text: BLOCKED } : undefined;
  }

  pass(port: ClientPort, reply: ClientReply | undefined): void {
    if (reply?.type !== MessageType.ClientResponse) {
      return this.#hold(port, 0, false, () => (reply === undefined ? port.close() : port.send(reply)));
    }
    this.#hold(port, reply.value.length, true, (is_copied) => {
      if (is_copied) return port.send(reply);
      const error = errorText('timeout', `${BLOCKED}; the request may have been executed`);
      port.send({ type: MessageType.Error, error, request: reply.request, entry: entryOf(0) });
    });
  }

  defer(length: number, release: (is_copied: boolean) => void): void {
    this.#hold(this, length, true, release);
  }

  /** Call when the commit index, the uploaded position or a peer's commit index advances. */
  poll(): void {
    const { after, now_ms } = this.#options;
    this.#update();
    if (this.#held.length === 0) return;
    const copied = this.#copied;
    const at_ms = now_ms();
    let count = 0;
    for (const { length, needed, deadline_ms } of this.#held) {
      if (needed > copied && at_ms < deadline_ms && this.#held_length <= MAX_HELD_LENGTH) break;
      this.#held_length -= length;
      count++;
    }
    // A delivery may submit the next request, so the state is updated first.
    const released = this.#held.splice(0, count);
    const [oldest] = this.#held;
    if (oldest !== undefined) {
      this.#cancel ??= after(Math.max(1, oldest.deadline_ms - at_ms), () => {
        this.#cancel = undefined;
        this.poll();
      });
    }
    for (const held of released) this.#release(held, held.needed <= copied);
  }

  stop(): void {
    this.#cancel?.();
    this.#held = [];
  }

  #hold(queue: object, value_length: number, has_data: boolean, release: Held['release']): void {
    const { state, backup, now_ms } = this.#options;
    this.#update();
    const needed = has_data ? this.#exposed : 0;
    if (needed <= this.#copied && !this.#counts.has(queue)) return release(true);
    const length = REPLY_OVERHEAD + value_length;
    this.#held.push({
      queue,
      length,
      release,
      needed,
      deadline_ms: now_ms() + state.config.request_timeout_ms,
    });
    this.#held_length += length;
    this.#counts.set(queue, (this.#counts.get(queue) ?? 0) + 1);
    backup.flush();
    this.poll();
  }

  #release({ queue, needed, release }: Held, is_copied: boolean): void {
    const left = (this.#counts.get(queue) ?? 1) - 1;
    if (left > 0) this.#counts.set(queue, left);
    else this.#counts.delete(queue);
    if (!is_copied) this.#overdue = needed;
    release(is_copied);
  }

  #update(): void {
    const { learner, proposer } = this.#options.state;
    const is_alone = learner.membership.voters.length === 1 || proposer.term?.electorate.voters.length === 1;
    if (is_alone || this.#was_alone) this.#exposed = learner.committed;
    this.#was_alone = is_alone;
  }

  /** The entries below this one have a second copy. */
  get #copied(): number {
    const { state, backup, peers } = this.#options;
    if (this.#was_alone || this.#exposed <= backup.uploaded) return backup.uploaded;
    const others = state.learner.membership.voters.filter((voter) => voter !== state.config.self);
    return Math.max(backup.uploaded, ...others.map((voter) => peers.peerState(voter).committed ?? 0));
  }
}

/** Returns undefined without a backup, and with `--backup-async`. */
export function openBackupSync(
  { options, state }: { readonly options: AgentOptions; readonly state: AgentState },
  backup: BackupSyncOptions['backup'] & { onUploaded(listener: () => void): unknown },
  peers: BackupSyncOptions['peers'],
): BackupSync | undefined {
  if (options.backup === undefined || options.backup_sync === false) return undefined;
  const sync = new BackupSync({ state, backup, peers, after: afterTimeout, now_ms: () => performance.now() });
  backup.onUploaded(() => sync.poll());
  return sync;
}
