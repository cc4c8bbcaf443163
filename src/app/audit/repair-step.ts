/**
 * Decides the next step of a repair from the node's own doubt and those that the other members report
 * (docs/design/audits.md). `Repair` executes the steps. These functions are pure.
 *
 * Invariants:
 *
 * - A leader offers its state only if that is verified, or no member can show that another follows from the log.
 *   It waits for a voter that could break a tie.
 * - Responses are voided without the operator only if the member that sent them has rebuilt its state, and now
 *   gives the response that another member gives.
 */
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { Doubt } from '../../core/types/message.js';
import type { Finding } from '../../journal/application-metadata.js';
import { compare, DAMAGED } from './fingerprint-text.js';

/** What a node knows as the leader. */
export interface LeaderView {
  /** The doubt, if any, of each other reachable member whose application could be compared or is in doubt. */
  readonly peers: readonly (Doubt | undefined)[];
  readonly quorum: number;
  /** Its state before this entry was verified or rebuilt, or the log has since replaced all states. */
  readonly checked_to: Entry;
  /** Whether every voter that runs the application has taken part in the last audit. */
  readonly has_all_votes: boolean;
  /** A member to which it could transfer the leadership. */
  readonly successor: AgentIndex | undefined;
  /** Whether its application has passed the entries with which the term began. */
  readonly has_caught_up: boolean;
  /** Whether it could set its state aside and rebuild it. */
  readonly can_rebuild: boolean;
}

export interface RepairView {
  readonly finding: Finding | undefined;
  /** The node's own report. */
  readonly doubt: Doubt | undefined;
  /** See `Finding.basis`. */
  readonly basis: Entry;
  /** Whether the application has adopted a state, and has executed no entry since. */
  readonly is_as_adopted: boolean;
  /** The entry of the last snapshot that a leader has offered. */
  readonly offer: Entry;
  /** Undefined unless the node leads. */
  readonly leader: LeaderView | undefined;
}

export type RepairStep =
  | { readonly type: 'wait' }
  /** The log has replaced all states. */
  | { readonly type: 'forget' }
  /** Computes the fingerprint of the rebuilt state. */
  | { readonly type: 'recheck'; readonly finding: Finding }
  | { readonly type: 'adopt'; readonly least: Entry }
  /** The adopted state becomes the one that clients see. */
  | { readonly type: 'take-over' }
  | { readonly type: 'transfer'; readonly to: AgentIndex }
  /** Sets the leader's state aside and rebuilds it, because the followers have reproduced another result. */
  | { readonly type: 'concede'; readonly challenge: Doubt }
  /** Voids the responses from the entry before `end` on. */
  | { readonly type: 'rewrite'; readonly end: Entry };

const WAIT: RepairStep = { type: 'wait' };

export function nextRepairStep(view: RepairView): RepairStep {
  const { finding, doubt, basis, offer, leader } = view;
  if (finding !== undefined && finding.basis < basis) return { type: 'forget' };
  const step = leader === undefined ? WAIT : leaderStep(view, leader);
  if (step !== WAIT) return step;
  if (finding?.stage === 'rebuilding') return { type: 'recheck', finding };
  const is_offered = doubt?.needs_state === true && offer >= doubt.end && offer > (finding?.source ?? 0);
  return is_offered && leader === undefined ? { type: 'adopt', least: offer } : WAIT;
}

function leaderStep({ doubt, is_as_adopted }: RepairView, leader: LeaderView): RepairStep {
  if (doubt === undefined) {
    const challenge = leader.can_rebuild ? challengeOf(leader) : undefined;
    return challenge === undefined ? WAIT : { type: 'concede', challenge };
  }
  if (is_as_adopted) return leader.has_caught_up ? { type: 'take-over' } : WAIT;
  // A restart may still resolve a different response, and is as fast as a transfer.
  if (doubt.is_response && doubt.stage === 'rebuilding') return WAIT;
  if (leader.successor !== undefined) return { type: 'transfer', to: leader.successor };
  return isConceded(doubt, leader.peers) ? { type: 'rewrite', end: doubt.end } : WAIT;
}

function isSameResult(one: Doubt, other: Doubt): boolean {
  return other.end === one.end && other.result === one.result;
}

/**
 * A leader can return to its state after a futile rebuild, so the followers need not agree. After a replay that gives
 * other responses it may not, so a member whose responses seem random counts only if it shares the result.
 */
function supports(challenge: Doubt, other: Doubt): boolean {
  if (other.stage === 'rebuilding') return false;
  return !challenge.is_response || other.stage === 'reproduced' || isSameResult(challenge, other);
}

/** The latest result that a member has reproduced, if a majority, or every other member, differs from the leader. */
function challengeOf({ peers, quorum, checked_to }: LeaderView): Doubt | undefined {
  const doubts = peers
    .flatMap((doubt) => doubt ?? [])
    .filter(({ end }) => end > checked_to)
    .sort((a, b) => b.end - a.end);
  return doubts.find((doubt) => {
    if (doubt.stage !== 'reproduced' || !doubt.may_challenge) return false;
    const support = doubts.filter((other) => supports(doubt, other));
    return support.length >= quorum || support.length === peers.length;
  });
}

/** Whether another member has had the same result. */
export function isShared(own: Doubt | undefined, peers: LeaderView['peers']): boolean {
  return own !== undefined && peers.some((doubt) => doubt !== undefined && isSameResult(own, doubt));
}

function isConceded(own: Doubt, peers: LeaderView['peers']): boolean {
  if (!own.is_response || own.stage !== 'reproduced') return false;
  const alike = peers.flatMap((doubt) =>
    doubt?.stage === 'reproduced' && isSameResult(own, doubt) ? doubt : [],
  );
  return alike.length > 0 && [own, ...alike].some(({ concedes }) => concedes);
}

export type Contest = Pick<LeaderView, 'peers' | 'checked_to' | 'has_all_votes'>;

/** Whether another member's state may yet prevail over this node's. */
export function isContested({ peers, checked_to, has_all_votes }: Contest): boolean {
  return peers.some((doubt) => {
    if (doubt === undefined || doubt.end <= checked_to) return false;
    return (
      doubt.stage === 'rebuilding' ||
      (doubt.stage === 'reproduced' && (doubt.may_challenge || !has_all_votes))
    );
  });
}

/** Whether a sound leader may offer its snapshot of entry `saved`. */
export function mayOffer(saved: Entry, leader: Contest): boolean {
  return saved <= leader.checked_to || !isContested(leader);
}

/** The outcome of a rebuild. `confirmed`: a challenged leader has reproduced its state. */
export type RebuildOutcome = 'repaired' | 'confirmed' | 'reproduced' | 'unexplained';

/** `rebuilt` is the second fingerprint, or empty if there is none. A challenged leader may match any of its `peers`. */
export function judgeRebuild(
  finding: Finding,
  rebuilt: string,
  peers: LeaderView['peers'] = [],
): RebuildOutcome {
  const { entry, result, reference, is_challenged } = finding;
  const isMatch = (doubt: Doubt | undefined): boolean =>
    doubt?.stage === 'reproduced' && doubt.end === entry && compare(rebuilt, doubt.result) === 'equal';
  if (compare(rebuilt, reference) === 'equal' || (is_challenged && peers.some(isMatch))) return 'repaired';
  if (result === DAMAGED) return rebuilt === DAMAGED || rebuilt === '' ? 'unexplained' : 'repaired';
  if (compare(rebuilt, result) !== 'equal') return 'unexplained';
  return is_challenged ? 'confirmed' : 'reproduced';
}
