/**
 * Fails over between two voters, with an object store in place of a third (spec.md, "Tiebreaker").
 *
 * Either of two voters is needed for a majority, and neither can tell a failed peer from a partition. If both
 * continued alone, their logs would diverge. They therefore compete for a claim in a bucket, which at most
 * one can win for each generation, that is, for each set of voters in the log:
 *
 *     arm        the leader stores a marker in the bucket, and logs it with the bucket's URL
 *     claim      the voters cannot commit together (`timing.ts`); one of them wins the claim (`claim.ts`)
 *     demote     the winner leads alone, and logs that its peer is no longer a voter
 *     readmit    the peer catches up and votes again, which begins a generation with an unused claim
 *
 * The bucket is not involved in ordinary commits. A planned stop needs no claim either, because both voters
 * can still log the demotion.
 *
 * Invariants:
 *
 * - The core receives `claim` only for a generation whose claim this node has won. The core checks every
 *   other condition that safety depends on.
 * - A result from the bucket is stored in the `Findings` for which it was requested. These are discarded when
 *   the generation or the marker changes, so a late response cannot apply to a later one.
 * - A claim is spent from its first request on, because a request that failed may still take effect. If both
 *   voters remain, the leader renews the claim with a brief demotion of its follower.
 * - No claim is requested or used once the backup has shown a restored cluster (`successor-watch.ts`).
 */
import { inheritedEnd } from '../../core/state/proposer-state.js';
import type { Log } from '../../common/logging.js';
import { isOutdated, isUsingClaim } from '../../core/liveness/election.js';
import { whyNoClaim } from '../../core/safety/claim.js';
import type { AgentState } from '../../core/state/state.js';
import { DIRECTORY_FORMAT, type ConfigurationEntry } from '../../core/types/configuration.js';
import type { Event } from '../../core/types/event.js';
import { agentOfId, idOfAgent } from '../../core/types/ids.js';
import { indexOf, type Member, type Membership } from '../../core/types/membership.js';
import type { After } from '../../common/platform.js';
import { ConditionWaiter } from '../../common/condition-waiter.js';
import { OptionError } from '../../options/options.js';
import type { CommandLine } from '../members/commands.js';
import type { PairStatus } from '../members/member-list.js';
import type { PeerState } from '../members/peer-state.js';
import type { Peers } from '../members/peers.js';
import { nextConfiguration, withDemoted } from '../members/plan.js';
import { Bucket, type ClaimTarget } from './bucket.js';
import type { ClaimOutcome } from './claim.js';
import { bucketDigest, pairStatus, type TiebreakerReport } from './pair-status.js';
import type { TiebreakerStore } from './store-probe.js';
import { SuccessorWatch, type FindSuccessor } from './successor-watch.js';
import {
  FailureDetector,
  hasLostBucket,
  isContested,
  ReadmissionDelay,
  TICKS_PER_TIMEOUT,
  whyNotRecovered,
} from './timing.js';

/** The interval between checks of the bucket, and the interval after a failed one. */
const CHECK_INTERVAL_MS = 60_000;
const RECHECK_INTERVAL_MS = 2_000;

/** A stopping voter waits at most this many leader timeouts to be demoted. */
const DEMOTION_TIMEOUTS = 3;

/** Limited because it is included in every greeting. */
const MAX_PROBLEM_LENGTH = 200;

export interface TiebreakerOptions {
  readonly state: AgentState;
  readonly store: TiebreakerStore;
  readonly readmit_ms?: number | undefined;
  /** The ID of this node's journal. */
  readonly journal: string;
  readonly peers: Pick<Peers, 'peerState' | 'journalOf' | 'whyNotAll'>;
  readonly dispatch: (event: Event) => void;
  /** Whether this node leads, and its oldest proposal is still on its way. */
  readonly isProposalInTransit: () => boolean;
  /** Whether this node's application or replica could serve clients. */
  readonly isFit: () => boolean;
  /** Whether its latest writes were slow. */
  readonly isSlow: () => boolean;
  /** The time of a flush on the faster of the two voters; 0 if its disk is fast. */
  readonly sharedFlush_ms: () => number;
  /**
   * Whether a member is the primary of the managed program, and must not be replaced yet. Its demotion would
   * do that.
   */
  readonly isRetained: (member: number) => boolean;
  /** See `PairInputs.backup`. */
  readonly backup: () => string;
  /** See `PairInputs.sync_problem`. */
  readonly syncProblem: () => string | undefined;
  /** Undefined if the node has no continuous backup. */
  readonly findSuccessor: FindSuccessor | undefined;
  readonly command: CommandLine;
  readonly randomHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
  /** The wall clock. It dates a demotion for display, and reveals that the machine was suspended. */
  readonly time_ms: () => number;
  readonly log: Log;
}

/** This node's findings about one generation under one marker. They are discarded when either changes. */
interface Findings {
  readonly generation: number;
  readonly marker: string | undefined;
  /** `unknown` from the first request of a claim until it is decided. */
  outcome?: ClaimOutcome;
  /** Whether this node has lost the bucket together with its peer, so that it was probably at fault itself. */
  was_cut_off?: boolean;
  is_spent?: boolean;
  lacks_marker?: boolean;
  checked_ms: number;
}

export class Tiebreaker {
  readonly #options: TiebreakerOptions;
  readonly #bucket: Bucket;
  readonly #digest: string;
  readonly #detector: FailureDetector;
  readonly #readmission: ReadmissionDelay;
  readonly #watch: SuccessorWatch;
  readonly #waiter: ConditionWaiter;
  #known: Findings = { generation: -1, marker: undefined, checked_ms: -Infinity };
  /** The last membership that was seen, and the commit index at that time. */
  #applied = { no: -1, committed: 0 };
  /** The commit index when the demoted member was last unable to follow the log. */
  #missed = 0;
  /** A marker that is stored in the bucket but not logged yet. */
  #new_marker: string | undefined;
  #is_checking = false;
  #fastest_check_ms = Infinity;
  #is_claiming = false;
  #claim_due_ms = 0;
  #logged_problem = '';
  #phase: 'running' | 'stopping' | 'stopped' = 'running';
  #cancel: (() => void) | undefined;

  constructor(options: TiebreakerOptions) {
    this.#options = options;
    this.#bucket = new Bucket(options);
    this.#digest = bucketDigest(options.store.url);
    this.#detector = new FailureDetector(options.state);
    const { readmit_ms, state } = options;
    this.#readmission = new ReadmissionDelay(readmit_ms && readmit_ms / state.config.leader_timeout_ms);
    const tick_ms = state.config.leader_timeout_ms / TICKS_PER_TIMEOUT;
    this.#watch = new SuccessorWatch({ ...options, tick_ms });
    this.#waiter = new ConditionWaiter(options.after);
  }

  /** Refuses a bucket that fails its first use. Once the log names it, a failure only raises an alert. */
  async open(): Promise<void> {
    if (this.#marker !== undefined) return;
    if ((await this.#bucket.check(this.#self)) !== undefined) return;
    throw new OptionError(`--tiebreaker: cannot use ${this.#bucket.url}: ${this.#bucket.problem ?? ''}`);
  }

  start(): void {
    const { state, after } = this.#options;
    this.#cancel = after(state.config.leader_timeout_ms / TICKS_PER_TIMEOUT, () => {
      this.start();
      this.#tick();
    });
  }

  /**
   * Call when shutdown begins. From then on this node neither claims nor demotes a stopping peer. Resolves
   * when a peer that was just readmitted has voted, because it cannot accept a leadership transfer before
   * that.
   */
  async beginStop(): Promise<void> {
    const { state } = this.#options;
    if (this.#phase === 'running') this.#phase = 'stopping';
    const isSettled = (): boolean =>
      !this.has_partner || (!isOutdated(state) && state.election.renews === undefined);
    await this.#waiter.waitFor(isSettled, DEMOTION_TIMEOUTS * state.config.leader_timeout_ms);
  }

  /** Whether this node is one of two voters, and the other would continue alone if it stopped. */
  get has_partner(): boolean {
    const { is_present = false, ineligible, tiebreaker } = this.#peer ?? {};
    return (
      is_present && ineligible?.code !== 'stopping' && tiebreaker !== undefined && this.#marker !== undefined
    );
  }

  /** Resolves when the leader has demoted this stopping node, or will not do so. */
  async awaitDemotion(): Promise<void> {
    const { state } = this.#options;
    const isOver = (): boolean => !this.has_partner || state.proposer.term !== undefined;
    await this.#waiter.waitFor(isOver, DEMOTION_TIMEOUTS * state.config.leader_timeout_ms);
  }

  stop(): void {
    this.#phase = 'stopped';
    this.#cancel?.();
    this.#waiter.stop();
    this.#watch.stop();
    this.#bucket.stop();
  }

  get report(): TiebreakerReport {
    const { generation, outcome, lacks_marker } = this.#findings;
    const problem = this.#bucket.problem ?? (lacks_marker === true ? 'the marker object is missing' : '');
    const claimed = outcome === undefined ? 0 : generation + 1;
    return { bucket: this.#digest, problem: problem.slice(0, MAX_PROBLEM_LENGTH), claimed };
  }

  /** Undefined unless this node is one of two voters, or one of a sole voter and a demoted member. */
  get status(): PairStatus | undefined {
    const { state, peers, backup, command } = this.#options;
    const other = this.#other_of_pair;
    if (other === undefined) return undefined;
    const peer = peers.peerState(indexOf(other));
    return pairStatus({
      state,
      own: this.report,
      other,
      peer,
      has_failure: this.#detector.has_failure,
      outcome: this.#findings.outcome,
      is_spent: this.#isSpent(peer),
      is_peer_current:
        this.#applied.no === this.#membership.no && (peer.committed ?? 0) >= this.#applied.committed,
      backup: backup(),
      sync_problem: this.#options.syncProblem(),
      successor: this.#watch.successor,
      command,
    });
  }

  /** Why a demoted member that has caught up is not promoted yet; undefined if it may be. */
  whyNotReadmit(member: Member): string | undefined {
    const { state, peers } = this.#options;
    if (member.demoted_ms === undefined) return undefined;
    const { ineligible, committed = 0 } = peers.peerState(indexOf(member));
    if (ineligible?.code === 'stopping') return ineligible.text;
    if (this.#new_marker !== undefined && this.#membership.voters.length === 1) {
      return 'the tiebreaker is being replaced';
    }
    // A small lag is no evidence: the member may be unable to store the next entry.
    if (committed < Math.max(this.#applied.committed, this.#missed)) {
      return `it has not stored entry ${committed} yet; if this persists, check its log`;
    }
    const seconds = Math.ceil((this.#readmission.remaining * state.config.leader_timeout_ms) / 1000);
    if (seconds === 0) return undefined;
    return (
      whyNotRecovered(peers.peerState(indexOf(member))) ?? `it must stay reachable for another ${seconds} s`
    );
  }

  /** Takes the next step, if any. Call after each greeting, election and configuration entry. */
  poll(): void {
    if (this.#phase === 'stopped') return;
    const { state, dispatch } = this.#options;
    const { no, tiebreaker } = this.#membership;
    if (no !== this.#applied.no) {
      this.#applied = { no, committed: state.learner.committed };
      // After a power failure, the node must still know that it is armed.
      if (tiebreaker !== undefined) dispatch({ type: 'saving' });
    }
    this.#waiter.poll();
    this.#lead();
    this.#claim();
  }

  get #membership(): Membership {
    return this.#options.state.learner.membership;
  }

  get #self(): number {
    return idOfAgent(this.#options.state.config.self);
  }

  /** The logged marker; undefined if the log names no tiebreaker or another bucket than this node's. */
  get #marker(): string | undefined {
    const { tiebreaker } = this.#membership;
    return tiebreaker?.url === this.#bucket.url ? tiebreaker.marker : undefined;
  }

  get #findings(): Findings {
    const { generation } = this.#membership;
    const marker = this.#marker;
    const known = this.#known;
    if (known.marker !== marker) this.#new_marker = undefined;
    if (known.generation !== generation || known.marker !== marker) {
      this.#known = { generation, marker, checked_ms: -Infinity };
    }
    return this.#known;
  }

  /** The other voter; undefined unless this node is one of two. */
  get #other(): Member | undefined {
    const voters = this.#membership.members.filter(({ role }) => role === 'voter');
    const others = voters.filter(({ id }) => id !== this.#self);
    return voters.length === 2 && others.length === 1 ? others[0] : undefined;
  }

  /** The same, but one of the two may be demoted. */
  get #other_of_pair(): Member | undefined {
    const { members, voters } = this.#membership;
    const pair = members.filter(
      ({ role, demoted_ms }) => role === 'voter' || (voters.length === 1 && demoted_ms !== undefined),
    );
    const others = pair.filter(({ id }) => id !== this.#self);
    return pair.length === 2 && others.length === 1 ? others[0] : undefined;
  }

  get #peer(): PeerState | undefined {
    const other = this.#other;
    return other && this.#options.peers.peerState(indexOf(other));
  }

  get #target(): ClaimTarget | undefined {
    const { generation, marker } = this.#findings;
    const other = this.#other;
    return other && marker !== undefined
      ? { marker, generation, self: this.#self, peer: other.id }
      : undefined;
  }

  #isSpent(peer: PeerState): boolean {
    const { generation, outcome, is_spent } = this.#findings;
    return is_spent === true || outcome !== undefined || peer.tiebreaker?.claimed === generation + 1;
  }

  #tick(): void {
    const { state, peers, sharedFlush_ms, isRetained, now_ms, log } = this.#options;
    const other = this.#other;
    const is_peer_retained = other !== undefined && isRetained(other.id);
    const is_in_transit = this.#options.isProposalInTransit();
    this.#detector.tick(this.#peer, { flush_ms: sharedFlush_ms(), is_peer_retained, is_in_transit });
    const other_of_pair = this.#other_of_pair;
    this.#watch.tick(other_of_pair !== undefined && !peers.peerState(indexOf(other_of_pair)).is_present);
    const demoted = this.#membership.members.find(({ demoted_ms }) => demoted_ms !== undefined);
    if (demoted !== undefined) this.#onDemotedTick(peers.peerState(indexOf(demoted)));
    else if (!isUsingClaim(state)) this.#readmission.onUndemotedTick();
    if (!this.#is_checking && now_ms() - this.#findings.checked_ms >= this.#check_interval_ms) {
      void this.#check(this.#findings);
    }
    this.poll();
    const { problem } = this.report;
    if (this.#is_checking || problem === this.#logged_problem) return;
    if (problem === '') {
      log('info', 'tiebreaker-usable', `the tiebreaker ${this.#bucket.url} is usable again`);
    } else log('error', 'tiebreaker-unusable', `cannot use the tiebreaker ${this.#bucket.url}: ${problem}`);
    this.#logged_problem = problem;
  }

  #onDemotedTick(peer: PeerState): void {
    const code = peer.ineligible?.code;
    if (!peer.is_present || code === 'stopping' || code === 'snapshot-receiving' || code === 'disk-full') {
      this.#missed = this.#options.state.learner.committed;
    }
    this.#readmission.onDemotedTick(peer);
  }

  /** Evaluated at each tick, because an abandoned claim can fail after the last check has succeeded. */
  get #check_interval_ms(): number {
    const is_well = this.#marker !== undefined && this.report.problem === '';
    return is_well ? CHECK_INTERVAL_MS : RECHECK_INTERVAL_MS;
  }

  /** Reads the bucket, and stores a new marker if this leader needs one. */
  async #check(findings: Findings): Promise<void> {
    const { state, now_ms } = this.#options;
    this.#is_checking = true;
    const start_ms = now_ms();
    const checked = await this.#bucket.check(this.#self, findings.marker, this.#target);
    if (checked !== undefined) this.#fastest_check_ms = Math.min(this.#fastest_check_ms, now_ms() - start_ms);
    Object.assign(findings, checked);
    const needs_marker = findings.marker === undefined || findings.lacks_marker === true;
    if (needs_marker && this.#bucket.problem === undefined && state.proposer.term !== undefined) {
      const marker = this.#new_marker ?? (await this.#bucket.createMarker());
      if (findings === this.#findings) this.#new_marker = marker;
    }
    findings.checked_ms = now_ms();
    this.#is_checking = false;
  }

  #lead(): void {
    const { term } = this.#options.state.proposer;
    const { generation, no, tiebreaker } = this.#membership;
    if (term === undefined || term.configures > no) return;
    if (term.electorate.generation !== generation) return;
    const other = this.#other;
    const peer = this.#peer;
    if (other === undefined || peer === undefined || tiebreaker === undefined) return this.#logNewMarker();
    if (term.electorate.is_claim === true) {
      // If this node fails next, a peer that is still excluded cannot take over.
      if (this.#findings.was_cut_off !== true) this.#readmission.onClaim();
      return this.#demote(other, 'this node has won the tiebreaker');
    }
    if (this.#phase !== 'running' || !peer.is_present || peer.tiebreaker === undefined) return;
    if (peer.ineligible?.code === 'stopping') return this.#demote(other, peer.ineligible.text);
    if (peer.tiebreaker.bucket !== this.#digest) return;
    const reason = this.#whyRenew(other, peer);
    if (reason !== undefined) return this.#demote(other, reason);
    if (tiebreaker.armed !== true && this.#marker !== undefined) this.#logTiebreaker(this.#marker);
  }

  /** Why the pair needs a new generation, which a brief demotion of the follower starts. */
  #whyRenew(other: Member, peer: PeerState): string | undefined {
    // A voter that is leaving would be removed instead of demoted.
    const is_leaving =
      other.leaving !== undefined || this.#membership.members.some(({ leaving }) => leaving === true);
    if (is_leaving || isContested(peer)) return undefined;
    // The leadership moves to the primary, which then renews the claim without a restart of the program.
    if (this.#options.isRetained(other.id)) return undefined;
    if (this.#isSpent(peer)) return 'the claim must be renewed';
    return this.#new_marker === undefined ? undefined : 'the tiebreaker is being replaced';
  }

  /** Logs the first marker or its replacement, once all voters that could lead have the same bucket. */
  #logNewMarker(): void {
    const { state, peers } = this.#options;
    const { voters, tiebreaker } = this.#membership;
    if (this.#findings.lacks_marker === false && this.#marker !== undefined) this.#new_marker = undefined;
    if (this.#new_marker === undefined) return;
    if (tiebreaker === undefined && peers.whyNotAll(DIRECTORY_FORMAT) !== undefined) return;
    const others = voters
      .filter((voter) => voter !== state.config.self)
      .map((voter) => peers.peerState(voter));
    if (others.every((peer) => peer.witness === true || peer.tiebreaker?.bucket === this.#digest)) {
      this.#logTiebreaker(this.#new_marker);
    }
  }

  #logTiebreaker(marker: string): void {
    this.#configure({ format: DIRECTORY_FORMAT, tiebreaker: { url: this.#bucket.url, marker } });
  }

  #demote(member: Member, why: string): void {
    const { state, peers, journal, time_ms, log } = this.#options;
    const journalOf = ({ id }: Member): string =>
      id === this.#self ? journal : peers.journalOf(agentOfId(id));
    const { term } = state.proposer;
    // The core would refuse the entry, and the log line would be repeated.
    if (term === undefined || state.learner.committed < inheritedEnd(term)) return;
    if (state.election.handover !== undefined) return;
    log('warn', 'demoting', `demoting member ${member.id} and continuing alone: ${why}`);
    this.#configure({ list: withDemoted(this.#membership, member, Math.floor(time_ms()), journalOf) });
  }

  #configure(fields: Partial<ConfigurationEntry>): void {
    const { state, dispatch, randomHex } = this.#options;
    dispatch({
      type: 'configure',
      configuration: { ...nextConfiguration(state.learner, randomHex), ...fields },
    });
  }

  #mayClaim({ peer }: ClaimTarget): boolean {
    const { state, isRetained } = this.#options;
    if (whyNoClaim(state) !== undefined || state.not_ready?.blocks_election === true) return false;
    if (this.#watch.successor !== undefined) return false;
    // Once the claim is taken, the peer cannot continue alone, so waiting for it would only prolong the
    // outage.
    return !state.catchup.installs && (this.#findings.outcome === 'won' || !isRetained(peer));
  }

  #claim(): void {
    const { state, dispatch, isFit, isSlow } = this.#options;
    if (!this.#detector.has_failure || this.#phase !== 'running' || isUsingClaim(state)) return;
    const findings = this.#findings;
    const target = this.#target;
    const peer = this.#peer;
    if (target === undefined || peer === undefined || !this.#detector.isDue(peer, isFit(), isSlow())) {
      return;
    }
    if (!this.#mayClaim(target)) return;
    if (findings.outcome !== 'won') this.#requestClaim(findings, target, peer);
    else if (this.#watch.mayUseClaim()) dispatch({ type: 'claim', generation: target.generation });
  }

  #requestClaim(findings: Findings, target: ClaimTarget, peer: PeerState): void {
    const { state, now_ms, log } = this.#options;
    if (findings.outcome === 'lost' || this.#is_claiming || now_ms() < this.#claim_due_ms) return;
    if (findings.outcome === undefined) {
      log('warn', 'tiebreaker-claim', `cannot commit with member ${target.peer}; claiming the tiebreaker`);
    }
    findings.outcome ??= 'unknown';
    this.#is_claiming = true;
    const start_ms = now_ms();
    const has_lost_peer = this.#detector.isUnreachable(peer);
    void this.#bucket.claim(target).then((outcome) => {
      findings.outcome = outcome;
      findings.was_cut_off ||=
        has_lost_peer && hasLostBucket(outcome, now_ms() - start_ms, this.#fastest_check_ms);
      this.#is_claiming = false;
      // A marker may reappear, as when a wrong DNS entry is corrected.
      const retry_ms = outcome === 'no-marker' ? RECHECK_INTERVAL_MS : state.config.leader_timeout_ms;
      this.#claim_due_ms = now_ms() + retry_ms;
      this.poll();
    });
  }
}
