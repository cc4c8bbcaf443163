/**
 * Transfers leadership before a shutdown or on request, so that clients need not wait for the leader timeout
 * (spec.md, "Leadership transfer").
 *
 * This class selects the successor, waits for the running outbound calls, and dispatches `hand-over`. The
 * core then finishes its proposals, asks the successor to start an election, and reports the result to
 * `over`. The successor wins an ordinary election, so safety does not depend on this file.
 *
 * Invariants:
 *
 * - After `hand-over`, an attempt ends within `MAX_HAND_OVER_MS` even if the successor never responds.
 * - However an attempt ends, it resumes the calls that it has paused.
 * - After `announceStop`, this node reports itself as ineligible, so that no peer selects it as a successor.
 */
import { formatAddress } from '../../core/types/address.js';
import { isActiveVersion } from '../../core/types/app-version.js';
import type { Event } from '../../core/types/event.js';
import { idOfAgent, type AgentIndex } from '../../core/types/ids.js';
import { addressAt } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import { whyNoSuccessor } from './member-list.js';
import type { Peers } from './peers.js';
import type { After } from '../../common/platform.js';
import { blocking, type BlockingCondition, type Condition } from '../conditions/condition.js';

/** Upper bound on the wait for a leadership transfer, regardless of the leader timeout. */
const MAX_HAND_OVER_MS = 3_000;

const STOPPING: Condition = { code: 'stopping', text: 'it is stopping' };

export interface HandoverOptions {
  readonly state: AgentState;
  readonly peers: Pick<Peers, 'peerState' | 'greetAll'>;
  readonly driver: { dispatch(event: Event): void };
  readonly after: After;
  /** The conditions of this node. */
  readonly conditions: () => readonly BlockingCondition[];
  readonly now_ms: () => number;
  /**
   * `Calls.drain`: a planned transfer waits for the running outbound calls. Its result ends the wait and
   * resumes them.
   */
  readonly drainCalls: (onDrained: () => void) => () => void;
  /** `SuccessorScan.complete`: a requested transfer waits until the followers' versions are current. */
  readonly scanSuccessors: () => Promise<unknown> | undefined;
}

/** The new leader, or the reason why the transfer failed. */
export type Outcome =
  | { readonly ok: true; readonly leader: AgentIndex }
  | { readonly ok: false; readonly text: string };

interface Attempt {
  readonly to: AgentIndex;
  readonly was_eligible: boolean;
  /** `leader` is undefined if no leader is known. */
  end(leader: AgentIndex | undefined): void;
}

export class Handover {
  readonly #options: HandoverOptions;
  #attempt: Attempt | undefined;
  #is_stopping = false;
  /** When this node began to lead with an application that cannot respond. */
  #stuck_ms: number | undefined;

  constructor(options: HandoverOptions) {
    this.#options = options;
  }

  get is_in_progress(): boolean {
    return this.#attempt !== undefined;
  }

  /** Why this node is ineligible for leadership; undefined if it is eligible. */
  get ineligible(): Condition | undefined {
    return this.#is_stopping ? STOPPING : blocking(this.#options.conditions(), 'lead');
  }

  announceStop(): void {
    this.#is_stopping = true;
    this.#options.peers.greetAll();
  }

  /** Whether a member is caught up, eligible, and reports the active application version. */
  isEligible(peer: AgentIndex): boolean {
    return this.#whyNot(peer) === undefined;
  }

  /**
   * Transfers leadership if the leader's application has been unable to respond for a request timeout. This
   * node may have been elected before a node with a working application was available. Call periodically.
   */
  transferIfStuck(): void {
    const { state, now_ms, conditions } = this.#options;
    const { app_follows, request_timeout_ms } = state.config;
    if (state.proposer.term === undefined || app_follows !== true || !blocking(conditions(), 'stay-leader')) {
      this.#stuck_ms = undefined;
      return;
    }
    this.#stuck_ms ??= now_ms();
    if (now_ms() - this.#stuck_ms < request_timeout_ms || this.is_in_progress) return;
    this.#stuck_ms = undefined;
    const successor = this.#best();
    // The application could not receive the outcomes of calls.
    if (successor !== undefined) void this.#handOver(successor, drainNothing);
  }

  /** Transfers leadership to the member with index `to`, or to the best successor if `to` is undefined. */
  async transfer(to: AgentIndex | undefined): Promise<Outcome> {
    const { self, leader_timeout_ms } = this.#options.state.config;
    if (to === self) return { ok: true, leader: self };
    const scanning = this.#options.scanSuccessors();
    if (scanning !== undefined) await scanning;
    if (this.is_in_progress) {
      return refused('a leadership transfer is already in progress; try again when it has finished');
    }
    const reasons = this.#others.flatMap((peer) => ((to ?? peer) === peer ? (this.#whyNot(peer) ?? []) : []));
    const successor = to ?? this.#best();
    if (this.#others.length === 0) return refused('there is no other member');
    if (successor === undefined || (to !== undefined && reasons.length > 0)) {
      return refused(reasons.join('; '));
    }
    const leader = await this.#handOver(successor);
    if (leader !== undefined && leader !== self) return { ok: true, leader };
    const why =
      this.#whyNot(successor) ??
      `member ${idOfAgent(successor)} did not become leader within ${leader_timeout_ms} ms`;
    const subject =
      leader === undefined ? 'no leader is known now' : `member ${idOfAgent(self)} remains the leader`;
    return refused(`${why}; ${subject}`);
  }

  /** Transfers leadership without checking the member's reported eligibility, which may be out of date. */
  forceTransfer(to: AgentIndex, drains_calls = true): void {
    if (!this.is_in_progress) void this.#handOver(to, drains_calls ? undefined : drainNothing);
  }

  /** Prepares any planned change of leader; see `HandoverOptions.drainCalls`. */
  drainCalls(onDrained: () => void): () => void {
    return this.#options.drainCalls(onDrained);
  }

  /** Called when the core has finished the transfer. */
  over(leader: AgentIndex | undefined): void {
    this.#attempt?.end(leader);
  }

  /**
   * Handles a peer's greeting. Aborts a transfer to a peer that has become ineligible, as happens when the
   * entire cluster is being stopped.
   */
  onGreeting(from: AgentIndex): void {
    const { state, peers } = this.#options;
    const code = peers.peerState(from).ineligible?.code;
    // A standby is the intended successor of a cutover or a close, although it reports that it is ineligible.
    if (
      this.#attempt?.to === from &&
      code !== undefined &&
      (this.#attempt.was_eligible || code === 'stopping')
    ) {
      this.#attempt.end(state.config.self);
    }
  }

  /** Aborts the transfer in progress. */
  stop(): void {
    this.#attempt?.end(undefined);
  }

  #handOver(to: AgentIndex, drain = this.#options.drainCalls): Promise<AgentIndex | undefined> {
    const { driver, after, state } = this.#options;
    // Three steps take up to one leader timeout each: draining requests, the successor's election and its
    // announcement.
    const limit_ms = Math.min(3 * state.config.leader_timeout_ms, MAX_HAND_OVER_MS);
    let resolveLeader: (leader: AgentIndex | undefined) => void = () => undefined;
    const ended = new Promise<AgentIndex | undefined>((resolve) => (resolveLeader = resolve));
    let cancel = (): void => undefined;
    let resumeCalls = (): void => undefined;
    const end = (leader: AgentIndex | undefined): void => {
      this.#attempt = undefined;
      cancel();
      resumeCalls();
      resolveLeader(leader);
    };
    const attempt = { to, was_eligible: this.#options.peers.peerState(to).ineligible === undefined, end };
    this.#attempt = attempt;
    resumeCalls = drain(() => {
      // Leadership may have been lost during the wait.
      if (drain !== drainNothing && state.proposer.term === undefined) return end(state.election.leader);
      cancel = after(limit_ms, () => end(undefined));
      driver.dispatch({ type: 'hand-over', successor: to });
    });
    if (this.#attempt !== attempt) resumeCalls();
    return ended;
  }

  get #others(): AgentIndex[] {
    const { config, learner } = this.#options.state;
    return learner.membership.voters.filter((peer) => peer !== config.self);
  }

  #whyNot(peer: AgentIndex): string | undefined {
    const { membership, active_version } = this.#options.state.learner;
    const address = addressAt(membership, peer);
    const name = address === undefined ? '' : formatAddress(address);
    const reported = this.#options.peers.peerState(peer);
    const why = whyNoSuccessor(idOfAgent(peer), name, reported);
    if (why !== undefined || isActiveVersion(active_version, reported.version)) return why;
    // A node that has just started, or that lags, may not know yet that its version is a standby. A leader
    // that transferred to it would stop its application without the snapshot that the new version needs.
    return `member ${idOfAgent(peer)} cannot lead now: it does not run the active version of the application`;
  }

  /** Returns the eligible, caught-up voter that sent a message most recently and so is most likely alive. */
  #best(): AgentIndex | undefined {
    const idleTime = (peer: AgentIndex): number => this.#options.peers.peerState(peer).idle_ms ?? Infinity;
    const able = this.#others.filter((peer) => this.isEligible(peer));
    return able.sort((a, b) => idleTime(a) - idleTime(b))[0];
  }
}

function drainNothing(onDrained: () => void): () => void {
  onDrained();
  return () => undefined;
}

function refused(text: string): Outcome {
  return { ok: false, text };
}
