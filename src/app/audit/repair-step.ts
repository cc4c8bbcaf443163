/**
 * Decides the next step of a repair from the node's own doubt and those that the other members report
 * (docs/design/audits.md). `Repair` executes the steps. These functions are pure.
 *
 * Invariants:
 *
 * - A leader offers its state only if that is verified, or no member can show that another follows from the log.
 *   It waits for a voter that could break a tie.
 * - Responses are voided without the operator only if the member that sent them has rebuilt its state, and now
 *   gives a response that more members share than contradict.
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

export type Contest = Pick<LeaderView, 'peers' | 'checked_to' | 'has_all_votes'>;

/** The doubts about entries that the leader's last check does not cover. */
function openDoubts({ peers, checked_to }: Contest): Doubt[] {
  return peers.flatMap((doubt) => (doubt !== undefined && doubt.end > checked_to ? doubt : []));
}

function isChallenge({ stage, may_challenge }: Doubt): boolean {
  return stage === 'reproduced' && may_challenge;
}

/**
 * The latest challenge, once a majority, or every other member, still differs after a rebuild. They need not agree,
 * because the leader returns to its state if the challenge fails.
 */
export function challengeOf(leader: LeaderView): Doubt | undefined {
  const rebuilt = openDoubts(leader).filter(({ stage }) => stage !== 'rebuilding');
  if (rebuilt.length < Math.min(leader.quorum, leader.peers.length)) return undefined;
  return rebuilt.sort((a, b) => b.end - a.end).find(isChallenge);
}

/**
 * What the other members show about a response that still differs after a restart.
 * - `shared`: it follows from the log, so the response that was sent was wrong.
 * - `random`: the application is nondeterministic, or every machine differs.
 * - `undecided`: a match may be chance, as with a clock reading in seconds, or no member has a result for that entry.
 */
export type ReplayOutcome = 'shared' | 'random' | 'undecided';

function finalResponses(peers: LeaderView['peers']): Doubt[] {
  return peers.flatMap((doubt) => (doubt?.is_response === true && doubt.stage !== 'rebuilding' ? doubt : []));
}

/** `earlier` are the doubts when the challenge began. They count instead if members have restarted since. */
export function judgeReplay(
  own: Doubt,
  peers: LeaderView['peers'],
  earlier: LeaderView['peers'] = [],
): ReplayOutcome {
  const current = finalResponses(peers);
  const former = finalResponses(earlier);
  const others = current.length >= former.length ? current : former;
  const alike = others.filter((other) => isSameResult(own, other));
  const contrary = others.filter(
    (other) => !alike.includes(other) && (other.end === own.end || other.stage === 'unexplained'),
  );
  const is_steady = own.stage === 'reproduced';
  if (alike.length > 0) return is_steady && alike.length > contrary.length ? 'shared' : 'undecided';
  return is_steady && contrary.length === 0 ? 'undecided' : 'random';
}

function isConceded(own: Doubt, peers: LeaderView['peers']): boolean {
  if (!own.is_response || judgeReplay(own, peers) !== 'shared') return false;
  return [own, ...peers].some(
    (doubt) => doubt?.stage === 'reproduced' && doubt.concedes && isSameResult(own, doubt),
  );
}

/** Whether another member's state may yet prevail over this node's. A reproduced state votes only in the next audit. */
export function isContested(contest: Contest): boolean {
  const isAwaited = ({ stage, needs_state }: Doubt): boolean =>
    stage === 'rebuilding' || (stage === 'reproduced' && !(needs_state && contest.has_all_votes));
  return openDoubts(contest).some((doubt) => isAwaited(doubt) || isChallenge(doubt));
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
