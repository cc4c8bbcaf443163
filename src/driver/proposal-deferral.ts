/**
 * Sends small proposals at once only to the fastest quorum, and in batches to the other voters (spec.md,
 * "Deferred proposals").
 *
 * With one writer, every proposal wakes each follower for a write, a flush and a vote. The slower follower's
 * vote arrives after the value is chosen, so it can as well flush a dozen proposals together.
 *
 * Invariants:
 *
 * - Messages are only delayed, which Paxos tolerates. The core counts the same votes as without this class.
 * - Each voter is sent its messages in their original order. A commit index that overtook its entries would
 *   make a healthy follower report that it is catching up.
 * - A proposal is deferred for at most `MAX_DEFERRAL_MS`, and for at most two `CHECK_INTERVAL_MS` if the fast
 *   quorum does not choose it. The voters whose votes then choose it are the next fast quorum.
 */
import type { AgentState } from '../core/state/state.js';
import type { AgentIndex, Entry } from '../core/types/ids.js';
import { MessageType, type AcceptRequest, type PeerMessage } from '../core/types/message.js';
import { quorumSize } from '../core/types/quorum.js';
import { costOf } from '../core/types/value.js';
import type { Ports } from './ports.js';

/** A healthy quorum in one data centre chooses a value in less. */
export const CHECK_INTERVAL_MS = 5;

/** Followers pass entries to their applications about as often, and a request counts as delayed only after 1 s. */
export const MAX_DEFERRAL_MS = 25;

/**
 * A group is deferred only if it follows the previous one this closely. At a lower rate, or with slow disks or
 * links, a batch would have too few proposals to save anything.
 */
const MAX_GAP_MS = 10;

/** A larger group already shares its flush, and a deferred proposal has to be encoded a second time. */
export const MAX_GROUP_ENTRIES = 16;

/**
 * After this many entries a group goes to all voters, because another may have become faster. This also bounds
 * the lag of a follower far below the 1,024 entries at which it no longer counts as caught up.
 */
export const MAX_DEFERRED_ENTRIES = 64;

/**
 * Deferred proposals leave in datagrams of about this size, which fit an Ethernet frame. A larger group could
 * take the TCP connection, and be overtaken by the next Heartbeat. A longer proposal is not deferred.
 */
const DATAGRAM_BYTES = 1_200;

/** The usual size of an AcceptRequest without its value. */
const ENVELOPE_BYTES = 180;

/** The encoded size. A value that is too long in any case is not scanned. */
function sizeOf({ value }: AcceptRequest): number {
  return ENVELOPE_BYTES + (value.length > DATAGRAM_BYTES ? value.length : costOf(value));
}

/**
 * The voters that took no part in choosing the last committed entry, if the others form a quorum with the
 * leader. `needed_up_to` is the end of the entries for which each voter's vote arrived before the commit.
 *
 * If the leader's own disk is the slowest, a quorum of followers is needed, and none of those is returned.
 */
export function spareVoters(
  voters: readonly AgentIndex[],
  leader: AgentIndex,
  needed_up_to: ReadonlyMap<AgentIndex, number>,
  committed: Entry,
): AgentIndex[] {
  const spare = voters.filter((voter) => voter !== leader && (needed_up_to.get(voter) ?? 0) < committed);
  return voters.length - spare.length >= quorumSize(voters.length) ? spare : [];
}

export class ProposalDeferral {
  readonly #needed_up_to = new Map<AgentIndex, number>();
  /** The voters for which the current group is deferred. */
  #spare: readonly AgentIndex[] = [];
  readonly #queues = new Map<AgentIndex, AcceptRequest[]>();
  /** The start of the latest group, and one past its last entry. */
  #group_ms = -Infinity;
  #group_end = 0;
  /** The entries since the last group that went to all voters. */
  #deferred_entries = 0;
  #cancel_check: (() => void) | undefined;

  constructor(
    private readonly state: Pick<AgentState, 'config' | 'learner' | 'proposer'>,
    private readonly ports: Pick<Ports, 'after' | 'clock' | 'send' | 'flush'>,
  ) {}

  /** Call before the core handles a vote for `entry`. */
  onVote(from: AgentIndex, entry: Entry): void {
    if (entry >= this.state.learner.committed) this.#needed_up_to.set(from, entry + 1);
  }

  /** Call before the proposals of a group are sent. Without this call, nothing is deferred. */
  beginGroup(): void {
    const { config, learner, proposer } = this.state;
    const { term } = proposer;
    this.#spare = [];
    if (term === undefined) return;
    const now_ms = this.ports.clock.now_ms();
    const is_steady = now_ms - this.#group_ms <= MAX_GAP_MS && learner.committed >= this.#group_end;
    this.#group_ms = now_ms;
    this.#group_end = term.next;
    const entries = term.next - learner.committed;
    this.#deferred_entries += entries;
    if (is_steady && entries <= MAX_GROUP_ENTRIES && this.#deferred_entries <= MAX_DEFERRED_ENTRIES) {
      this.#spare = spareVoters(term.electorate.voters, config.self, this.#needed_up_to, learner.committed);
    }
    if (this.#spare.length === 0) this.#deferred_entries = 0;
  }

  /** Like `Ports.send`. A retransmission is `alone`, and is never deferred. */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void {
    const is_proposal = message.type === MessageType.AcceptRequest && !alone;
    if (is_proposal && this.#spare.includes(to) && sizeOf(message) <= DATAGRAM_BYTES) {
      return this.#defer(to, message);
    }
    if (this.#queues.size > 0) this.#release(to);
    this.ports.send(to, message, alone);
  }

  #defer(to: AgentIndex, proposal: AcceptRequest): void {
    const queue = this.#queues.get(to);
    if (queue === undefined) this.#queues.set(to, [proposal]);
    else queue.push(proposal);
    if (this.#cancel_check === undefined) this.#scheduleCheck(CHECK_INTERVAL_MS);
  }

  /** At the check, no proposal has been deferred for more than `waited_ms`. */
  #scheduleCheck(waited_ms: number): void {
    const awaited = this.#group_end;
    this.#cancel_check = this.ports.after(CHECK_INTERVAL_MS, () => {
      this.#cancel_check = undefined;
      if (waited_ms >= MAX_DEFERRAL_MS || this.state.learner.committed < awaited) {
        for (const to of this.#queues.keys()) this.#release(to);
      }
      if (this.#queues.size > 0) this.#scheduleCheck(waited_ms + CHECK_INTERVAL_MS);
    });
  }

  #release(to: AgentIndex): void {
    const queue = this.#queues.get(to);
    if (queue === undefined) return;
    this.#queues.delete(to);
    let bytes = 0;
    for (const proposal of queue) {
      if (bytes + sizeOf(proposal) > DATAGRAM_BYTES) {
        this.ports.flush();
        bytes = 0;
      }
      bytes += sizeOf(proposal);
      this.ports.send(to, proposal, false);
    }
    this.ports.flush();
  }

  /** Discards the deferred proposals, as if their datagrams were lost. */
  stop(): void {
    this.#cancel_check?.();
    this.#queues.clear();
  }
}
