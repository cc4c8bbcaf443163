import { createHash } from 'node:crypto';
import { isUsingClaim, knownLeader } from '../../core/liveness/election.js';
import { whyNoClaim } from '../../core/safety/claim.js';
import type { AgentState } from '../../core/state/state.js';
import { idOfAgent } from '../../core/types/ids.js';
import { indexOf, type Member } from '../../core/types/membership.js';
import type { Greeting } from '../../core/types/message.js';
import type { CommandLine } from '../members/commands.js';
import type { PairStatus, Successor } from '../members/member-list.js';
import type { PeerState } from '../members/peer-state.js';
import type { ClaimOutcome } from './claim.js';

export type TiebreakerReport = NonNullable<Greeting['tiebreaker']>;

export interface PairInputs {
  readonly state: AgentState;
  readonly own: TiebreakerReport;
  /** The other voter, or the demoted member, or the sole voter if this node is demoted. */
  readonly other: Member;
  readonly peer: PeerState;
  /** Whether this node has been unable to commit with its peer at the last tick. */
  readonly has_failure: boolean;
  /** The result of this node's claim of the current generation. */
  readonly outcome: ClaimOutcome | undefined;
  readonly is_spent: boolean;
  /** Whether the peer has applied the current membership. */
  readonly is_peer_current: boolean;
  /** The result of `backupCopyText`. */
  readonly backup: string;
  /** Why the backup would hold all responses of a node that runs alone. */
  readonly sync_problem?: string | undefined;
  readonly successor?: Successor | undefined;
  readonly command: CommandLine;
}

const BUCKET_DIGITS = 16;

/** Identifies a bucket in greetings. */
export function bucketDigest(url: string): string {
  return createHash('sha256').update(url).digest('hex').slice(0, BUCKET_DIGITS);
}

/** Describes a cluster of two voters, or of one voter and a demoted member. */
export function pairStatus(inputs: PairInputs): PairStatus {
  const { successor } = inputs;
  const status = ownStatus(inputs);
  if (successor === undefined) return status;
  // The usual remedies would replace a restored node, or restore the backup once more.
  const { state, since_ms } = status;
  const effect =
    state === 'waiting'
      ? 'This node has outdated data, and does not continue alone.'
      : 'This node still serves outdated data, and accepts writes that the restored cluster lacks.';
  return {
    state: state === 'protected' ? 'unprotected' : state,
    text: `${takeoverText(successor)} ${effect}`,
    advice: SUCCESSOR_ADVICE,
    ...(since_ms !== undefined && { since_ms }),
    successor,
  };
}

const SUCCESSOR_ADVICE =
  'Stop this node, and move its data directory away. Keep that directory, because it may have writes that ' +
  'the restored cluster lacks. With an empty one, this machine can join that cluster. If that cluster is ' +
  'only a test copy, see "Returning machines of a pair" in docs/reference/backup.md.';

function takeoverText({ timeline, addresses }: Successor): string {
  return `A restored cluster at ${addresses.join(', ')} has taken over the backup, in timeline ${timeline}.`;
}

/** The cause and the remedy, for the log. */
export function successorText(successor: Successor): string {
  return `${takeoverText(successor)} This node will not claim the tiebreaker. ${SUCCESSOR_ADVICE}`;
}

function ownStatus(inputs: PairInputs): PairStatus {
  const { state, other, peer, has_failure } = inputs;
  const { members, voters } = state.learner.membership;
  if (voters.length === 1) {
    const since_ms = members.find(({ demoted_ms }) => demoted_ms !== undefined)?.demoted_ms ?? 0;
    if (other.role !== 'voter' || peer.is_present) return alone(inputs, since_ms);
    return stale(inputs, `this node was demoted at ${timeText(since_ms)}`);
  }
  if (has_failure || !peer.is_present || isUsingClaim(state)) return waiting(inputs);
  const risk = whyUnprotected(inputs);
  if (risk === undefined) return { state: 'protected', text: 'Either member may fail now.' };
  return { state: 'unprotected', text: `A failure now could stop the service: ${risk[0]}.`, advice: risk[1] };
}

/** Describes what is at risk while one member runs alone. */
export function backupCopyText(
  backup: { readonly problems: readonly unknown[] } | undefined,
  is_sync: boolean,
): string {
  if (backup === undefined) return 'New writes are on its disk only, because there is no backup.';
  if (is_sync) return 'New writes are acknowledged when they are on its disk and in the backup.';
  if (backup.problems.length > 0) {
    return 'New writes may be on its disk only, because the backup has a problem.';
  }
  return 'New writes are on its disk only until the next upload to the backup.';
}

function timeText(time_ms: number): string {
  return `${new Date(time_ms).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

function alone({ state, other, backup, command }: PairInputs, since_ms: number): PairStatus {
  const self = idOfAgent(state.config.self);
  const [voter, demoted] = other.role === 'voter' ? [other.id, self] : [self, other.id];
  return {
    state: 'alone',
    since_ms,
    text: `Member ${voter} has run alone since ${timeText(since_ms)}. ${backup}`,
    advice: `Member ${demoted} rejoins automatically when it is running and has caught up. If it is permanently lost, replace it:`,
    command: command(`replace ${demoted} HOST:PORT`),
  };
}

/** This node may lack acknowledged writes, so only the peer or the operator can end the wait. */
function stale({ state, other }: PairInputs, cause: string): PairStatus {
  return {
    state: 'waiting',
    text: `Waiting for member ${other.id}, which may have newer writes: ${cause}.`,
    advice:
      `Start or reconnect member ${other.id}. If its disk is lost, use whichever has more: this node has committed the entries below ` +
      `${state.learner.committed.toLocaleString('en')}, and "paxosd backup --list URL" shows those of a backup. ` +
      'Run "paxosd restore URL" for the backup, or "paxosd recover --accept-loss" for this node. ' +
      "Keep this node's data directory: it may have accepted later writes, which recover reports.",
  };
}

function waiting(inputs: PairInputs): PairStatus {
  const { state, own, other, outcome } = inputs;
  if (outcome === 'lost') return stale(inputs, 'it has claimed the tiebreaker');
  if (outcome === 'no-marker') return stale(inputs, "the tiebreaker's marker is missing from the bucket");
  const reason = whyNoClaim(state);
  if (reason === 'pending-change') return stale(inputs, 'a change of voters was in progress when it failed');
  if (reason !== undefined) return stale(inputs, 'the tiebreaker was not armed when it failed');
  const blocked = (text: string, advice: string): PairStatus => ({
    state: 'waiting',
    text: `Cannot continue without member ${other.id}: ${text}.`,
    advice: `${advice}, or start or reconnect member ${other.id}.`,
  });
  const { url = '' } = state.learner.membership.tiebreaker ?? {};
  if (own.bucket !== bucketDigest(url)) {
    return blocked('this node was started with another bucket', `Restart it with --tiebreaker '${url}'`);
  }
  if (own.problem !== '') return blocked(own.problem, 'Restore access to the bucket');
  return {
    state: 'waiting',
    text: `No writes can be committed with member ${other.id}; the tiebreaker is about to decide which member continues.`,
    advice: "This takes a few seconds. If it persists, check this node's disk and log.",
  };
}

/** Returns the cause and the remedy; undefined if either voter could claim successfully now. */
function whyUnprotected(inputs: PairInputs): readonly [string, string] | undefined {
  const { state, own, other, peer, is_spent, is_peer_current } = inputs;
  const { tiebreaker } = state.learner.membership;
  const theirs = peer.tiebreaker;
  const same = 'Start both members with the same --tiebreaker, on this release.';
  if (peer.witness === true) {
    return [`member ${other.id} is a witness and cannot take over`, 'Add a member that runs the program.'];
  }
  if (theirs === undefined) return [`member ${other.id} was started without --tiebreaker`, same];
  if (theirs.bucket !== own.bucket) return ['the members were started with different buckets', same];
  const access =
    'Check the bucket, the credentials and the network. Service continues while both members are up.';
  if (own.problem !== '') {
    return [`member ${idOfAgent(state.config.self)} cannot use the bucket: ${own.problem}`, access];
  }
  if (theirs.problem !== '') return [`member ${other.id} cannot use the bucket: ${theirs.problem}`, access];
  if (inputs.sync_problem !== undefined) {
    return [
      `${inputs.sync_problem}, and a node that runs alone waits for it`,
      'See the backup in "paxosd status".',
    ];
  }
  const soon =
    'The leader corrects this within seconds, provided that all members are up and run this release.';
  if (is_spent) return ['the claim of the tiebreaker is taken and must be renewed', soon];
  const is_armed =
    tiebreaker?.armed === true && bucketDigest(tiebreaker.url) === own.bucket && is_peer_current;
  const leader = knownLeader(state);
  const is_led = leader === state.config.self || leader === indexOf(other);
  return is_armed && is_led && whyNoClaim(state) === undefined
    ? undefined
    : ['the tiebreaker is not armed yet', soon];
}
