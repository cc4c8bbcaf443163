import { isUsingClaim, knownLeader } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import { CAUGHT_UP_ENTRIES } from '../members/member-list.js';
import type { PeerState } from '../members/peer-state.js';
import type { ClaimOutcome } from './claim.js';

/**
 * When to claim and when to readmit (docs/design/failover.md, "Pairs"). Safety does not depend on this file. Time
 * is counted in ticks, so a process that resumes after a pause does not blame its peer. Constants without a
 * unit are in leader timeouts.
 */
export const TICKS_PER_TIMEOUT = 4;

/** The wait after a failure is detected, for the node that led last and for the other. */
const UNREACHABLE_PEER = [1, 3] as const;
/** Longer than an election, which a reachable peer may still complete. */
const STALLED_PEER = [4, 8] as const;
/** A starting node first gives its peer time to verify its journal. */
const UNSEEN_PEER = 9;
/** A node that could not serve lets its peer win, but is better than no node. */
const INELIGIBLE = 25;

/**
 * If both disks are slow, neither voter is at fault, and the waits allow for the flushes of a commit or an
 * election.
 */
const COMMIT_FLUSHES = 2;
const ELECTION_FLUSHES = 6;

const FIRST_READMISSION = 25;
const MAX_READMISSION_GROWTH = 32;
/** A claim within this time after a readmission doubles the next delay. */
const RELAPSE = 1_500;

/**
 * A claim has about as many requests as a check of the bucket. If it takes this much longer than the fastest
 * check, its packets were probably lost: TCP hides a short outage, and repeats a lost SYN after a second.
 */
const BUCKET_STALL_MS = 500;

/** Whether an attempt to claim shows that this node could not reach the bucket for some time. */
export function hasLostBucket(outcome: ClaimOutcome, claim_ms: number, fastest_check_ms: number): boolean {
  return outcome === 'unknown' || claim_ms > fastest_check_ms + BUCKET_STALL_MS;
}

/** Detects that two voters can no longer commit together. */
export class FailureDetector {
  #led_last = false;
  #committed = 0;
  #idle_ticks = 0;
  #failed_ticks = 0;
  /** The time of a flush on the faster voter, in leader timeouts. */
  #flush_timeouts = 0;
  /** The journal position when the failure began. */
  #appended = 0;

  constructor(private readonly state: AgentState) {}

  get has_failure(): boolean {
    return this.#failed_ticks > 0;
  }

  /**
   * `peer` is undefined unless this node is one of two voters. `flush_ms` is that of the faster one, and
   * `is_peer_retained` means that the peer is a primary that is not to be replaced. A proposal that
   * `is_in_transit` to the peer has not stalled.
   */
  tick(
    peer: PeerState | undefined,
    { flush_ms = 0, is_peer_retained = false, is_in_transit = false } = {},
  ): void {
    const { state } = this;
    this.#flush_timeouts = flush_ms / state.config.leader_timeout_ms;
    const leader = knownLeader(state);
    if (leader !== undefined) this.#led_last = leader === state.config.self;
    const is_stalled = this.#tickProgress(is_in_transit);
    const has_failed =
      peer !== undefined &&
      (this.isUnreachable(peer) ||
        leader === undefined ||
        is_stalled ||
        this.#isImpaired(peer, is_peer_retained));
    if (!has_failed || isUsingClaim(state)) this.#failed_ticks = 0;
    else {
      if (this.#failed_ticks === 0) this.#appended = state.journal.appended;
      this.#failed_ticks++;
    }
  }

  /**
   * Whether the peer is running, but the service would be better without it. Connections go from the follower
   * to the leader, so a leader that only cannot connect itself keeps the second copy of the data.
   */
  #isImpaired({ checks }: PeerState, is_retained: boolean): boolean {
    if (checks?.can_replace !== true) return false;
    if (checks.peer_pace === 'slow' && checks.own_pace === 'fast' && !is_retained) return true;
    return checks.own_fault === 'tcp' && (!this.#led_last || checks.peer_fault === 'tcp');
  }

  /**
   * Whether this node should claim now. One whose own disk has stalled never should, and one whose disk
   * `is_slow` lets a faster peer win.
   */
  isDue(peer: PeerState, is_fit: boolean, is_slow = false): boolean {
    if (this.state.journal.durable < this.#appended) return false;
    const [first, second] = this.isUnreachable(peer) ? UNREACHABLE_PEER : STALLED_PEER;
    const usual = this.#led_last || peer.ineligible?.code === 'stopping' ? first : second;
    const is_slower = is_slow && !this.isUnreachable(peer) && peer.checks?.peer_pace === 'fast';
    const wait = is_fit && !is_slower ? (peer.idle_ms === undefined ? UNSEEN_PEER : usual) : INELIGIBLE;
    const allowance = this.isUnreachable(peer) ? 0 : ELECTION_FLUSHES * this.#flush_timeouts;
    return this.#failed_ticks > (wait + allowance) * TICKS_PER_TIMEOUT;
  }

  isUnreachable({ idle_ms = Infinity }: PeerState): boolean {
    return idle_ms > this.state.config.leader_timeout_ms;
  }

  /** Returns whether this node leads and its outstanding entries are not being chosen. */
  #tickProgress(is_in_transit: boolean): boolean {
    const { term } = this.state.proposer;
    const { committed } = this.state.learner;
    const has_work = term !== undefined && (term.in_flight.size > 0 || committed < term.gap);
    const is_waiting = has_work && !is_in_transit && committed === this.#committed;
    this.#idle_ticks = is_waiting ? this.#idle_ticks + 1 : 0;
    this.#committed = committed;
    const limit = 1 + COMMIT_FLUSHES * this.#flush_timeouts;
    return this.#idle_ticks >= limit * TICKS_PER_TIMEOUT;
  }
}

/**
 * Whether either voter may be claiming because the other is impaired. Small entries are still chosen then, so
 * the leader could renew the claim by demoting its follower, and would win even if it is the faulty one.
 */
export function isContested({ checks }: PeerState): boolean {
  if (checks === undefined) return false;
  const paces = [checks.own_pace, checks.peer_pace];
  return checks.peer_fault === 'tcp' || (paces.includes('slow') && paces.includes('fast'));
}

/** Why a demoted peer would impair the service again as a voter. */
export function whyNotRecovered({ checks }: PeerState): string | undefined {
  if (checks?.peer_fault === 'tcp') return 'it cannot send data to the leader over TCP';
  if (checks?.peer_fault === 'connect') return 'it cannot open new TCP connections to the leader';
  if (checks?.peer_fault !== undefined) {
    return 'UDP does not work in both directions between it and the leader';
  }
  const is_slower = checks?.peer_pace === 'slow' && checks.own_pace !== 'slow';
  // Only a voter can run the program, and a slow service is better than none.
  return is_slower && checks.can_replace ? 'it cannot write to its disk in time' : undefined;
}

/**
 * Delays the readmission of a failed peer, so that an unstable machine does not interrupt service repeatedly.
 */
export class ReadmissionDelay {
  /** The delay after the last claim. It applies while `#is_pending`; a planned demotion has none. */
  #delay = 0;
  #is_pending = false;
  #healthy_ticks = 0;
  #ticks_since_readmission = Infinity;

  /** `first` is the delay after a first failure. */
  constructor(private readonly first = FIRST_READMISSION) {}

  /** The remaining delay, in leader timeouts. */
  get remaining(): number {
    return this.#is_pending ? Math.max(0, this.#delay - this.#healthy_ticks / TICKS_PER_TIMEOUT) : 0;
  }

  /** Call when a claim term demotes a peer that has probably caused the failure. */
  onClaim(): void {
    if (this.#is_pending) return;
    const is_relapse = this.#ticks_since_readmission < RELAPSE * TICKS_PER_TIMEOUT;
    this.#delay = is_relapse ? Math.min(2 * this.#delay, MAX_READMISSION_GROWTH * this.first) : this.first;
    this.#is_pending = true;
    this.#healthy_ticks = 0;
  }

  onDemotedTick(peer: PeerState): void {
    const { is_present, behind = Infinity, ineligible } = peer;
    const is_healthy =
      is_present &&
      whyNotRecovered(peer) === undefined &&
      behind < CAUGHT_UP_ENTRIES &&
      ineligible?.code !== 'stopping';
    this.#healthy_ticks = is_healthy ? this.#healthy_ticks + 1 : 0;
  }

  /** Call instead of `onDemotedTick` while no member is demoted. */
  onUndemotedTick(): void {
    this.#ticks_since_readmission = this.#is_pending ? 0 : this.#ticks_since_readmission + 1;
    this.#is_pending = false;
  }
}
