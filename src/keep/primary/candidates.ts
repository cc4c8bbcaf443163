/**
 * Determines from the members' reports which of them can become the primary, and which one is.
 *
 * Once the log has data, any reachable voter that does not report a failure is eligible. A poor choice then
 * costs only time, because a promoted node always starts from the log.
 *
 * The first start is different: the first primary's local files become the cluster's, and the other members
 * set theirs aside. No member is therefore eligible until every voter has reported its files, and the reports
 * leave no doubt about whose files to use (`first-primary.ts`).
 *
 * This class also moves the Paxos leadership to the primary, which saves a round trip for every response.
 */
import type { Log } from '../../common/logging.js';
import { formatAddress } from '../../core/types/address.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';
import { contentsOf, type Epochs } from '../common/log-entries.js';
import type { Upstream } from '../proxy/router.js';
import { directorySources, waitFor, type Sources } from './first-primary.js';
import { latestPrimary, rankOf, type ReplicationMember } from '../../cluster/program/program-status.js';
import { timeoutsFor } from './state.js';
import type { Member, MembersEvent } from './events.js';
import { LastResortWait } from './last-resort-wait.js';
import { membersEvent } from './primary-monitor.js';
import { WaitLog } from './wait-log.js';
import { phaseOf } from '../../cluster/program/program-phase.js';

/**
 * The minimum time between an election or a failed attempt and the transfer of leadership to the primary. A
 * primary that is being moved gives up the leadership, and its successor needs this time to commit the
 * change.
 */
const TRANSFER_MS = 2_000;

/** A primary that does not serve yet becomes the leader once the log has been idle for this long. */
const STALL_MS = 2_000;

/**
 * A member that has been unreachable for this long is assumed to have exited, as when all nodes are stopped
 * together.
 */
const GONE_MS = 1_000;

export class Candidates {
  readonly #peers: ReplicationPeers;
  readonly #log: Log;
  /** When this node became the leader; undefined if it is not. */
  #leads_ms: number | undefined;
  #transferred_ms = -Infinity;
  /** The commit index, and since when this node has been the leader without a change of it. */
  #progress: { readonly committed: number; readonly at_ms: number } | undefined;
  readonly #first_start: WaitLog;
  readonly #failover: WaitLog;
  /** The last message that named the primary. */
  #primary = '';
  readonly #last_resort = new LastResortWait();
  /** When `PrimaryMonitor` reached its current verdict; undefined if it has none. */
  #replaced_ms: number | undefined;

  constructor(peers: ReplicationPeers, log: Log) {
    this.#peers = peers;
    this.#log = log;
    this.#first_start = new WaitLog((reason) => log('warn', 'keep-waits', reason));
    this.#failover = new WaitLog((reason) => log('warn', 'keep-waits', reason));
  }

  #reachable(): ReplicationMember[] {
    const { members, leader_timeout_ms } = this.#peers;
    const { silence_ms } = timeoutsFor(leader_timeout_ms);
    return members.filter(({ idle_ms }) => idle_ms <= silence_ms);
  }

  #reachableVoters(): ReplicationMember[] {
    return this.#reachable().filter(({ role }) => role === 'voter');
  }

  /** Returns the `members` event for the state machine. `is_replaced`: `PrimaryMonitor` has a verdict. */
  membersEvent(epochs: Epochs, is_replaced: boolean): MembersEvent {
    const is_reachable = this.#reachable().some(({ node }) => node === epochs.node);
    const { leads } = this.#peers;
    const event = membersEvent(leads, this.eligible(epochs), epochs, { is_replaced, is_reachable });
    const needs_successor = leads && is_replaced && contentsOf(epochs) !== 'empty';
    this.#failover.note(needs_successor ? this.#describeCandidates() : undefined);
    this.#replaced_ms = is_replaced ? (this.#replaced_ms ?? performance.now()) : undefined;
    // The survivor of a pair has no majority in an ordinary failover.
    if (!this.has_majority && !this.#peers.is_pair) this.#last_resort.noteLostMajority();
    return leads && this.#awaitsOtherThan(event.eligible[0]) ? { ...event, awaits_primary: true } : event;
  }

  #describeCandidates(): string {
    const stateOf = ({ session, is_failing, problem }: ReplicationMember): string => {
      if (is_failing) return problem ?? 'it is starting or stopping';
      return session > 0 ? 'it is eligible' : 'it has not connected to the leader as a client yet';
    };
    const states = this.#reachableVoters().map((member) => `member ${member.node}: ${stateOf(member)}`);
    return `waiting for a new primary. The reachable voters are ${states.join('; ')}`;
  }

  #awaitsOtherThan(best: Member | undefined): boolean {
    const is_last_resort = this.#peers.members.find(({ node }) => node === best?.node)?.is_last_resort;
    if (is_last_resort !== true) return false;
    const now_ms = performance.now();
    if (this.#last_resort.isWaiting(now_ms)) return true;
    // The primary may have taken the majority with it. A promotion that is proposed before this node notices
    // would be chosen when the better members return, so a majority must have been seen since the failure.
    const replaced_ms = this.#replaced_ms;
    return (
      replaced_ms !== undefined && !this.#peers.is_pair && !this.#hasMajorityWithin(now_ms - replaced_ms)
    );
  }

  /** Whether enough voters are up for the log to respond. */
  get has_majority(): boolean {
    return this.#hasMajorityWithin(GONE_MS);
  }

  #hasMajorityWithin(recent_ms: number): boolean {
    const { members, voters, witnesses } = this.#peers;
    const up = members.filter(({ role, idle_ms }) => role === 'voter' && idle_ms <= recent_ms);
    return (
      up.length + witnesses.filter(({ is_present }) => is_present).length >=
      quorumSize(voters + witnesses.length)
    );
  }

  /** Returns the eligible members, best first: by `rankOf`, then this node, then by replication lag. */
  eligible(epochs: Epochs): Member[] {
    const voters = this.#reachableVoters();
    const suitable = this.#suitable(voters, epochs);
    this.#first_start.note(this.#is_behind ? undefined : suitable.wait);

    const { self } = this.#peers;
    // After an abrupt switchover, a slow link may delay the primary's own proposal of its successor.
    const appointed = voters.find(({ node, crashed }) => node === epochs.node && crashed === epochs.epoch);
    const rank = (member: ReplicationMember): number =>
      member.node === appointed?.successor ? -1 : 2 * rankOf(member) + (member.node === self ? 0 : 1);
    return suitable.members
      .filter(canBePromoted)
      .toSorted((a, b) => rank(a) - rank(b) || a.behind - b.behind || a.node - b.node)
      .map(({ node, session }): Member => ({ node, session }));
  }

  /** The voters whose local files do not rule out a promotion. There are none until the log has their format. */
  #suitable(voters: readonly ReplicationMember[], epochs: Epochs): Sources {
    const sources: Sources =
      contentsOf(epochs) === 'empty' ? this.#firstPrimaries(voters) : { members: voters };
    const wait = sources.wait ?? this.#peers.raiseFormat();
    return wait === undefined ? sources : waitFor(wait);
  }

  /** Whether the log may already have the first start, although this replica has not applied it. */
  get #is_behind(): boolean {
    return this.#peers.primary !== undefined || this.#peers.is_replaying;
  }

  /** A voter that has not reported may be the one with the user's data, so all must be among `voters`. */
  #firstPrimaries(voters: readonly ReplicationMember[]): Sources {
    const missing = this.#peers.voters - voters.length;
    if (missing > 0) {
      return waitFor(
        `the first start waits until all members run with --keep; number of missing members: ${missing}`,
      );
    }
    const sources = directorySources(voters);
    if (sources.wait !== undefined) return sources;
    const { node, problem } = sources.members.find((member) => member.problem !== undefined) ?? {};
    const is_stuck = problem !== undefined && sources.members.every(({ is_failing }) => is_failing);
    return is_stuck ? waitFor(`the program cannot start on member ${node}: ${problem}`) : sources;
  }

  /** Returns the route to the primary, if that is another node. */
  proxyOfPrimary(): Upstream | undefined {
    const { self, members } = this.#peers;
    const primary = latestPrimary(members.filter(({ node }) => node !== self));
    return primary && { type: 'tunnel', epoch: primary.runs, address: primary.address };
  }

  /** Logs a new primary and transfers leadership to it, because each response waits for the leader. */
  followPrimary(epochs: Epochs): void {
    const { self, leads, committed } = this.#peers;
    // A former primary that was paused reports its epoch until it has read the log.
    const serving = latestPrimary(this.#reachable().filter(({ runs }) => runs >= epochs.epoch));
    if (serving !== undefined) this.#notePrimary(serving);
    const now_ms = performance.now();
    if (!leads || committed !== this.#progress?.committed) this.#progress = { committed, at_ms: now_ms };
    const primary =
      serving ?? (now_ms - this.#progress.at_ms >= STALL_MS ? this.#stalled(epochs) : undefined);
    this.#leads_ms = leads ? (this.#leads_ms ?? now_ms) : undefined;
    if (this.#leads_ms === undefined || primary === undefined || primary.node === self) return;
    // A slow primary commits faster as a client. If all nodes are slow, the election would be a long outage.
    if (primary.is_slow === true) return;
    // This node may have become the leader because the primary has just failed or is changing its address.
    if (now_ms - primary.idle_ms < this.#leads_ms + TRANSFER_MS) return;
    if (now_ms - this.#transferred_ms < TRANSFER_MS) return;
    this.#transferred_ms = now_ms;
    void this.#peers.handLeadTo(primary.node);
  }

  /**
   * Returns the primary if it may be waiting for the log. It may be unable to connect to this node as a
   * client, as when only one of the two has the cluster key. A leader can always reach its own log.
   */
  #stalled(epochs: Epochs): ReplicationMember | undefined {
    return this.#reachable().find(
      (member) => member.node === epochs.node && ['starting', 'paused'].includes(phaseOf(member)),
    );
  }

  #notePrimary(primary: ReplicationMember): void {
    const { node, address, runs } = primary;
    this.#last_resort.noteService();
    const text = `the primary is ${formatAddress(address)}; this node is a replica`;
    const promotion = `${runs} ${text}`;
    if (promotion !== this.#primary && node !== this.#peers.self) {
      this.#log('info', 'keep-follows', text, { epoch: runs });
    }
    this.#primary = promotion;
  }
}

/** A promotion names the member's log session, so it must have opened one. */
function canBePromoted({ session, is_failing }: ReplicationMember): boolean {
  return session > 0 && !is_failing;
}
