/**
 * Decides the next step of a repair from the node's own doubt and those that the other members report
 * (docs/design/audits.md). `Repair` executes the steps. These functions are pure.
 *
 * Invariants:
 *
 * - A leader offers its state only if that is verified, or no member can show that another follows from the log, or
 *   the members that can are known to contradict each other. It waits for a voter that could break a tie.
 * - Responses are voided without the operator only if the member that sent them has rebuilt its state, and now
 *   gives the response that another member gives.
 */
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { AuditPart, Doubt } from '../../core/types/message.js';
import type { Finding } from '../../journal/application-metadata.js';
import { compare, DAMAGED, type Comparison } from './fingerprint-text.js';

/** Another reachable member whose application could be compared, or is in doubt. */
export interface RepairPeer {
  readonly doubt: Doubt | undefined;
  /** Its part in the last audit. It has no fingerprint if a rebuild has since produced another state. */
  readonly part?: AuditPart | undefined;
}

/** What a node knows as the leader. */
export interface LeaderView {
  readonly peers: readonly RepairPeer[];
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

function isSameResult(one: Doubt, other: Doubt | undefined): boolean {
  return other?.stage === 'reproduced' && other.end === one.end && other.result === one.result;
}

/** A peer that has finished the rebuild of a state which the leader's last check does not cover. */
interface SettledPeer extends RepairPeer {
  readonly doubt: Doubt;
}

function settledPeers({ peers, checked_to }: Contest): SettledPeer[] {
  return peers.flatMap(({ doubt, part }) =>
    doubt !== undefined && doubt.stage !== 'rebuilding' && doubt.end > checked_to ? { doubt, part } : [],
  );
}

/**
 * Compares a reproduced result with that of another member. If they have differed in separate audits, or the other's
 * rebuild has changed its state, only their latest audit can tell.
 */
function compareResults(challenger: SettledPeer, other: SettledPeer): Comparison {
  const { end, is_response, result } = challenger.doubt;
  const is_reproduced = other.doubt.stage === 'reproduced';
  if (is_reproduced && other.doubt.end === end && other.doubt.is_response === is_response) {
    return other.doubt.result === result ? 'equal' : 'different';
  }
  const [part, other_part] = [challenger.part, other.part];
  if (part === undefined || part.id !== other_part?.id) return 'incomparable';
  const states = compare(part.fingerprint, other_part.fingerprint);
  // Equal states do not make a random response right.
  return states === 'equal' && !is_reproduced && other.doubt.is_response ? 'incomparable' : states;
}

function countResults(challenger: SettledPeer, contest: Contest, comparison: Comparison): number {
  return settledPeers(contest).filter((other) => compareResults(challenger, other) === comparison).length;
}

/** A challenge needs a majority of the voters, or every other member. */
function isEnough(support: number, { peers, quorum }: Contest): boolean {
  return support >= quorum || support === peers.length;
}

/** The latest result that a member has reproduced against the leader, and that enough members share. */
function challengeOf(contest: Contest): Doubt | undefined {
  return settledPeers(contest)
    .filter(({ doubt }) => doubt.stage === 'reproduced' && doubt.may_challenge)
    .sort((a, b) => b.doubt.end - a.doubt.end)
    .find((challenger) => isEnough(countResults(challenger, contest, 'equal'), contest))?.doubt;
}

function isConceded(own: Doubt, peers: readonly RepairPeer[]): boolean {
  if (!own.is_response || own.stage !== 'reproduced') return false;
  const alike = peers.flatMap(({ doubt }) => (doubt && isSameResult(own, doubt) ? doubt : []));
  return alike.length > 0 && [own, ...alike].some(({ concedes }) => concedes);
}

export type Contest = Pick<LeaderView, 'peers' | 'quorum' | 'checked_to' | 'has_all_votes'>;

/** Whether another member's state may yet prevail over this node's. */
export function isContested(contest: Contest): boolean {
  const { peers, checked_to, has_all_votes } = contest;
  if (peers.some(({ doubt }) => doubt?.stage === 'rebuilding' && doubt.end > checked_to)) return true;
  const reproduced = settledPeers(contest).filter(({ doubt }) => doubt.stage === 'reproduced');
  if (!has_all_votes) return reproduced.length > 0;
  const mayFindSupport = (challenger: SettledPeer): boolean =>
    isEnough(peers.length - countResults(challenger, contest, 'different'), contest);
  return reproduced.some((peer) => peer.doubt.may_challenge && mayFindSupport(peer));
}

/** Whether a sound leader may offer its snapshot of entry `saved`. */
export function mayOffer(saved: Entry, leader: Contest): boolean {
  return saved <= leader.checked_to || !isContested(leader);
}

/** The outcome of a rebuild. `confirmed`: a challenged leader has reproduced its state. */
export type RebuildOutcome = 'repaired' | 'confirmed' | 'reproduced' | 'unexplained';

/** `rebuilt` is the second fingerprint, or empty if there is none. */
export function judgeRebuild(finding: Finding, rebuilt: string): RebuildOutcome {
  const { result, reference, is_challenged } = finding;
  if (compare(rebuilt, reference) === 'equal') return 'repaired';
  if (result === DAMAGED) return rebuilt === DAMAGED || rebuilt === '' ? 'unexplained' : 'repaired';
  if (compare(rebuilt, result) !== 'equal') return 'unexplained';
  return is_challenged ? 'confirmed' : 'reproduced';
}
