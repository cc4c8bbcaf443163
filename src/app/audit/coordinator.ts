/**
 * The leader's part of audits: it announces each one in its greetings, collects the fingerprints, and announces the
 * verdict. Nothing is logged or stored, so an audit ends with the term.
 *
 * Invariant: an audit's entry has not been proposed when it is announced, so no application has passed it.
 */
import { knowsVersion } from '../../core/state/versions.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import type { AnnouncedAudit, AuditPart } from '../../core/types/message.js';
import { quorumSize } from '../../core/types/quorum.js';
import { SMALL_STATE_BYTES } from '../upgrade/local-app.js';
import { compare, DAMAGED } from './fingerprint-text.js';
import { basisOf, peerAudits, type AuditParts, type PeerAudit } from './parts.js';
import { isAuditDue, MAX_DOUBLINGS, type AuditSituation } from './schedule.js';
import { judge, type Vote } from './verdict.js';

/** A member that has not echoed the announcement by then has missed it. */
const ECHO_MS = 2_000;

/** After the first fingerprint, the others may take this long, or `PATIENCE` times as long as the first. */
const MIN_PATIENCE_MS = 10_000;
const PATIENCE = 4;

/** The outcome of an audit for each member that has a fingerprint. */
export interface AuditOutcome {
  readonly entry: Entry;
  readonly is_verified: boolean;
  readonly members: readonly {
    readonly member: AgentIndex;
    readonly result: 'equal' | 'different' | 'incomparable' | 'damaged';
  }[];
}

interface Round {
  announced: AnnouncedAudit;
  readonly term: number;
  readonly basis: Entry;
  readonly began_ms: number;
  first_result_ms?: number;
  /** The callers of `demand` that wait for it. */
  readonly waiting: readonly ((outcome: AuditOutcome | undefined) => void)[];
}

export interface CoordinatorOptions {
  /** This node's own report. */
  readonly own: () => PeerAudit;
  /** Whether its application could save now, even if that delays clients. */
  readonly canSave: () => boolean;
  /** See `Ballot.is_leader_unchecked`. */
  readonly isUnchecked: () => boolean;
  /** Starts this node's part. */
  readonly takePart: (announced: AnnouncedAudit) => void;
}

export class Coordinator {
  /** Whether every voter that runs the application has taken part in the last audit that this node has decided. */
  has_all_votes = false;
  #round: Round | undefined;
  #demands: Round['waiting'] = [];
  /** When the last audit ended, and the entry that it covered. */
  #ended_ms: number;
  #audited_to = entryOf(0);
  /** When the commit index was first seen beyond that entry. */
  #written_ms: number | undefined;
  #doublings = 0;
  /** Whether the followers have disagreed without the leader, which must then decide. */
  #is_undecided = false;
  /** The basis at which an audit has found a difference and verified nothing, until a later one does. */
  #disputed_basis: Entry | undefined;

  constructor(
    private readonly parts: AuditParts,
    private readonly options: CoordinatorOptions,
  ) {
    this.#ended_ms = parts.time.now_ms();
  }

  get announced(): AnnouncedAudit | undefined {
    return this.#round?.announced;
  }

  get #is_disputed(): boolean {
    return this.#disputed_basis === basisOf(this.parts.state);
  }

  /** The latest parts of all members, from which a new leader learns the cost too. */
  get #last_parts(): AuditPart[] {
    const parts = [this.options.own(), ...peerAudits(this.parts)].flatMap(({ part }) => part ?? []);
    return parts.filter(({ fingerprint }) => fingerprint !== '');
  }

  /** Whether a `save` would delay clients. An idle node cannot tell that it saves in the background, but a busy one can. */
  isSlow(own: AuditPart | undefined): boolean {
    const parts = [own, ...peerAudits(this.parts).map(({ part }) => part)];
    const known = parts.filter((part) => part !== undefined && part.cost_ms > 0);
    if (known.length === 0) return this.parts.snapshots.state_bytes > SMALL_STATE_BYTES;
    return known.every((part) => part?.is_slow === true);
  }

  /** Runs an audit that includes the leader. Resolves to undefined if none is possible, or it was interrupted. */
  demand(): Promise<AuditOutcome | undefined> {
    return new Promise((resolve) => (this.#demands = [...this.#demands, resolve]));
  }

  /** Call when a member, possibly under another leader, has seen the verdict of an audit. */
  onVerdict({ entry, is_verified, has_difference }: AnnouncedAudit): void {
    if (is_verified) this.#disputed_basis = undefined;
    else if (has_difference) this.#disputed_basis = basisOf(this.parts.state);
    this.#ended_ms = this.parts.time.now_ms();
    this.#audited_to = entry;
    this.#written_ms = undefined;
  }

  /** `may_begin`: the leader's application is sound. */
  poll(may_begin: boolean): void {
    const { state, time } = this.parts;
    if (state.learner.committed > this.#audited_to) this.#written_ms ??= time.now_ms();
    const round = this.#round;
    if (
      round !== undefined &&
      (round.term !== state.proposer.term?.round || round.basis !== basisOf(state))
    ) {
      this.#round = undefined;
      for (const resolve of round.waiting) resolve(undefined);
    }
    if (this.#round?.announced.is_decided === false) this.#decideIfComplete(this.#round);
    else if (!may_begin || !this.#beginIfDue()) this.#refuseDemands();
  }

  #refuseDemands(): void {
    for (const resolve of this.#demands) resolve(undefined);
    this.#demands = [];
  }

  /** Returns whether an audit is possible. */
  #beginIfDue(): boolean {
    const { state, snapshots, isUpgrading } = this.parts;
    const { term } = state.proposer;
    if (term === undefined || !knowsVersion(state) || isUpgrading()) return false;
    const own = this.options.own();
    const others = peerAudits(this.parts).filter(({ is_able }) => is_able);
    const is_demanded = this.#demands.length > 0;
    const is_open = this.#is_undecided || this.#is_disputed;
    const is_needed = is_demanded || is_open || others.some(({ doubt }) => doubt !== undefined);
    const takes_part = own.is_able || (is_needed && this.options.canSave());
    if (others.length + (takes_part ? 1 : 0) < 2) return false;
    const situation = this.#situation([own, ...others]);
    if ((is_demanded || isAuditDue(situation)) && !(takes_part && snapshots.drafts.is_busy)) {
      // The files are saved anyway, and a repair replays the log from the last one that was retained.
      const is_snapshot =
        situation.wants === 'snapshot' || (takes_part && snapshots.drafts.wantsSnapshot(true));
      this.#begin(term, is_snapshot, takes_part);
    }
    return true;
  }

  #situation(reports: readonly PeerAudit[]): AuditSituation {
    const now_ms = this.parts.time.now_ms();
    const wishes = reports.map(({ wants }) => wants);
    const wants_audit = this.#is_undecided || wishes.includes('audit');
    return {
      since_audit_ms: now_ms - this.#ended_ms,
      since_write_ms: this.#written_ms === undefined ? undefined : now_ms - this.#written_ms,
      cost_ms: Math.max(0, ...this.#last_parts.map(({ cost_ms }) => cost_ms)),
      is_small: this.parts.snapshots.state_bytes <= SMALL_STATE_BYTES,
      is_slow: this.isSlow(reports[0]?.part),
      doublings: this.#doublings,
      wants: wishes.includes('snapshot') ? 'snapshot' : wants_audit ? 'audit' : 'nothing',
    };
  }

  #begin(
    term: { readonly round: number; readonly next: Entry },
    is_snapshot: boolean,
    takes_part: boolean,
  ): void {
    const { state, peers, time, randomHex } = this.parts;
    const pending = { is_decided: false, reference: '', is_verified: false, has_difference: false };
    const announced = { id: randomHex(4), entry: term.next, is_snapshot, ...pending };
    const began_ms = time.now_ms();
    this.#round = { announced, term: term.round, basis: basisOf(state), began_ms, waiting: this.#demands };
    this.#demands = [];
    if (takes_part) this.options.takePart(announced);
    peers.greetAll();
  }

  #decideIfComplete(round: Round): void {
    const { id } = round.announced;
    const own = this.options.own();
    const others = peerAudits(this.parts);
    const elapsed_ms = this.parts.time.now_ms() - round.began_ms;
    const results = [own, ...others].filter(({ part }) => part?.id === id && part.fingerprint !== '');
    if (results.length > 0) round.first_result_ms ??= elapsed_ms;
    const isPending = ({ part }: PeerAudit): boolean => part?.id === id && part.is_pending;
    const mayEcho = ({ part, is_able }: PeerAudit): boolean =>
      is_able && part?.id !== id && elapsed_ms < ECHO_MS;
    const patience_ms = Math.max(MIN_PATIENCE_MS, PATIENCE * (round.first_result_ms ?? Infinity));
    const awaits_others =
      others.some((other) => isPending(other) || mayEcho(other)) && elapsed_ms < patience_ms;
    if (!isPending(own) && !awaits_others) this.#decide(round, results);
  }

  #decide(round: Round, results: readonly PeerAudit[]): void {
    const { state, peers } = this.parts;
    const intact = results.filter(({ part }) => part?.fingerprint !== DAMAGED);
    const [leader] = intact.filter(({ member }) => member === state.config.self).map(voteOf);
    const followers = intact.filter(({ member }) => member !== state.config.self).map(voteOf);
    const hasResult = (member: AgentIndex): boolean => results.some((one) => one.member === member);
    const missing = state.learner.membership.voters.filter(
      (voter) => !hasResult(voter) && peers.peerState(voter).witness !== true,
    );
    this.has_all_votes = missing.length === 0;
    const contesting = peerAudits(this.parts)
      .filter(({ member, doubt }) => doubt?.may_challenge === true && !hasResult(member))
      .map(({ member }) => member);
    const abstaining = contesting.length;
    const absent = missing.filter((voter) => !contesting.includes(voter)).length;
    const quorum = quorumSize(state.learner.membership.voters.length);
    const is_leader_unchecked = this.options.isUnchecked();
    const is_disputed = this.#is_disputed;
    const verdict = judge({
      leader,
      followers,
      abstaining,
      absent,
      is_disputed,
      quorum,
      is_leader_unchecked,
    });
    round.announced = { ...round.announced, ...verdict, is_decided: true };
    this.#is_undecided = followers.some((one) =>
      followers.some(
        (other) => verdict.reference === '' && compare(one.fingerprint, other.fingerprint) === 'different',
      ),
    );
    const has_failed = verdict.has_difference || results.length < 2;
    this.#doublings = Math.max(0, Math.min(MAX_DOUBLINGS, this.#doublings + (has_failed ? 1 : -1)));
    this.onVerdict(round.announced);
    peers.greetAll();
    const members = results.map(({ member, part }) => {
      const fingerprint = part?.fingerprint ?? '';
      return {
        member,
        result: fingerprint === DAMAGED ? ('damaged' as const) : compare(fingerprint, verdict.reference),
      };
    });
    const outcome = { entry: round.announced.entry, is_verified: verdict.is_verified, members };
    for (const resolve of round.waiting) resolve(outcome);
  }

  stop(): void {
    for (const resolve of this.#round?.waiting ?? []) resolve(undefined);
    this.#round = undefined;
    this.#refuseDemands();
  }
}

function voteOf({ part, doubt }: PeerAudit): Vote {
  return { fingerprint: part?.fingerprint ?? '', stage: doubt?.stage };
}
