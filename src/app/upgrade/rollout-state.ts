import { printable } from '../../common/logging.js';
import { idOfAgent, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import { list } from '../../common/english-list.js';
import type { Rollout } from '../../cluster/members/rollout.js';
import { countWitnesses, keepsOwnState, type VoterVersion } from './version-step.js';
import type { Suggestion } from '../../cluster/conditions/condition.js';
import type { CommandLine } from '../../cluster/members/commands.js';
import { mayReadActive } from './read-guard.js';
import { describeRemedies, remediesFor, skipProviso, type Remedy } from './remedies.js';

/**
 * How long a missing report of another member is awaited, which takes seconds on a busy machine. Suggesting
 * `paxosd rewrite` earlier could make an operator invalidate responses needlessly.
 */
export const REPORT_TIMEOUT_MS = 10_000;

/** Maximum length of an application's own error in a reason, which travels in every greeting. */
export const MAX_ERROR_LENGTH = 200;

/** The current run of the standby application. */
export interface StandbyProgress {
  /** The entry from which it started. */
  readonly state: Entry;
  /** Whether it supports snapshots. */
  readonly loads: boolean;
  /** The first entry at which its response differs from the one that clients received. */
  readonly differs_at?: Entry | undefined;
  /** The first replayed entry for which the response that clients received is unknown. */
  readonly unverified?: Entry | undefined;
  /** The first replayed entry for which no response of the active version is known, even if none was sent. */
  readonly unanswered?: Entry | undefined;
  /** The result of `firstUnconfirmedRead`. */
  readonly unconfirmed_read?: Entry | undefined;
}

/** Everything that determines the rollout state of a node whose version is not the active one. */
export interface RolloutInputs {
  readonly version: string;
  readonly active_version: string;
  /** Whether `version` was active on this node until a cutover replaced it. */
  readonly is_replaced: boolean;
  /** The leader, which may be this node; undefined if none is known or this node is catching up. */
  readonly leader: AgentIndex | undefined;
  readonly voters: readonly VoterVersion[];
  /** The members without a vote whose reports are needed too. */
  readonly non_voters: readonly Pick<VoterVersion, 'index' | 'is_here' | 'version' | 'serves_reads'>[];
  /** The entry that recorded the last skip, if there was one. */
  readonly last_skip_at?: Entry | undefined;
  /** Undefined while the application is not connected. */
  readonly run: StandbyProgress | undefined;
  /** How the application last failed, unless it has recovered. */
  readonly failure: string | undefined;
  /** The startup step that the application has yet to complete, if any. */
  readonly startup: string | undefined;
  /** An entry that crashed this version, although the active version executed it. */
  readonly crashed_at: Entry | undefined;
  /** Whether a response of this version has differed on any node, and the operator has not accepted that. */
  readonly awaits_acceptance: boolean;
  /** Whether the leader has announced a cutover to this version. */
  readonly is_announced: boolean;
  /** Why the leader's last cutover failed, if it did. */
  readonly cutover_failure: string | undefined;
  /** Time since the comparison last advanced or the reachable members changed. */
  readonly stalled_ms: number;
  /** What distinguishes this version, as a sentence; undefined if that is unknown. */
  readonly change?: string | undefined;
  readonly command: CommandLine;
}

export interface RolloutState extends Rollout {
  /** Set if the leader must not count this node towards a cutover. */
  readonly is_veto?: true;
  /** Set if `reason` ends with a command. */
  readonly suggestion?: Suggestion;
  /** The parts of `reason`, if the cluster waits for the operator. */
  readonly advice?: { readonly cause: string; readonly remedies: readonly Remedy[] };
}

/**
 * Computes the rollout state of a standby node (spec.md, "Rollout states"). `/readyz`, `paxosd members`, the
 * log and the status page all show this value.
 */
export function rolloutState(inputs: RolloutInputs): RolloutState {
  const { voters, leader, active_version } = inputs;
  // A leader of an early release reports no version, and responds regardless of the active one.
  const has_active = voters.some(({ index, is_here, is_ineligible, version }) =>
    index === leader
      ? (version ?? active_version) === active_version
      : is_here && !is_ineligible && version === active_version,
  );
  if (!has_active) {
    const state = startupState(inputs) ?? withoutActiveVersion(inputs);
    // An acceptance would not end a crash or a mismatch.
    const has_other_cause = inputs.failure !== undefined || firstMismatch(inputs.run) !== undefined;
    return inputs.awaits_acceptance && !has_other_cause ? awaitingAcceptance(inputs) : state;
  }
  const veto = whyVetoed(inputs);
  if (veto !== undefined) return { ...blocked(veto), is_veto: true };
  // The version that a cutover has just replaced is about to be stopped, and cannot return without a majority.
  const is_leaving = inputs.is_replaced && !hasMajority(inputs);
  if (inputs.awaits_acceptance && !is_leaving && inputs.failure === undefined) {
    return awaitingAcceptance(inputs);
  }
  return startupState(inputs) ?? besideActiveVersion(inputs);
}

function awaitingAcceptance({ version, active_version, command }: RolloutInputs): RolloutState {
  const words = `accept-version ${version}`;
  const text =
    `its responses differ from those of version ${active_version}; see "paxosd members". Fix it, or return to ` +
    'that version. If the differences are intended, accept them';
  const suggestion = { text, command: words };
  return { ...blocked(`${text}: ${command(words)}`), suggestion, is_veto: true, awaits_acceptance: true };
}

const AWAITING_REPORTS: Rollout = {
  state: 'comparing',
  reason: 'waiting for reports from the other members',
};

function blocked(reason: string): Rollout {
  return { state: 'blocked', reason };
}

/** A condition that a report from another member may still resolve. */
function blockedUnlessReported({ stalled_ms }: RolloutInputs, reason: string): Rollout {
  return stalled_ms >= REPORT_TIMEOUT_MS ? blocked(reason) : AWAITING_REPORTS;
}

/** The state of an application that is not running at the end of the log yet. */
function startupState(inputs: RolloutInputs): Rollout | undefined {
  const { failure, startup, leader, is_announced, cutover_failure } = inputs;
  if (failure !== undefined) return blocked(printable(failure, MAX_ERROR_LENGTH));
  // Each attempt restarts the application, which must not hide the failure of the previous attempt.
  if (is_announced || (cutover_failure !== undefined && hasMajority(inputs))) return cutoverState(inputs);
  if (leader === undefined) return { state: 'comparing', reason: 'waiting for the log from a leader' };
  return startup === undefined ? undefined : { state: 'comparing', reason: startup };
}

/** Whether the version can start only by replaying the whole log, because no snapshot can be passed to it. */
function mustReplay({ run, voters, active_version }: RolloutInputs): boolean {
  return run?.loads === false || voters.some((one) => one.version === active_version && one.lacks_save);
}

function replayAdvice({ active_version, last_skip_at }: RolloutInputs): string {
  return (
    'Both versions need save and load to change behaviour. To deploy a version that computes the same ' +
    `state, such as one that only adds them, ${skipProviso(last_skip_at)}start it with --app-version ${active_version}`
  );
}

/** Why the version must not replace the running active version. */
function whyVetoed(inputs: RolloutInputs): string | undefined {
  const { run, crashed_at, voters, active_version } = inputs;
  if (crashed_at !== undefined) {
    return `it crashed at entry ${crashed_at}, which version ${active_version} executed. Fix it`;
  }
  if (run === undefined || !mustReplay(inputs)) return undefined;
  if (keepsOwnState(run)) {
    return 'it stores its own state and cannot load a snapshot. Stop all nodes, and start them with this version';
  }
  if (run.differs_at !== undefined) {
    return `it replays the log and diverges at entry ${run.differs_at}. ${replayAdvice(inputs)}`;
  }
  // Only responses to writes have digests, so a replay can change the result of a read unnoticed.
  return voters.some((one) => one.version === active_version && one.serves_reads)
    ? `it replays the log, which could change the results of reads. ${replayAdvice(inputs)}`
    : undefined;
}

function besideActiveVersion(inputs: RolloutInputs): Rollout {
  const { run, voters, active_version, is_replaced } = inputs;
  if (run?.unverified !== undefined && mustReplay(inputs)) {
    return blockedUnlessReported(inputs, `${unknownResponse(run.unverified)}. ${replayAdvice(inputs)}`);
  }
  if (hasMajority(inputs)) return cutoverState(inputs);
  const lacking = quorumSize(voters.length) - sameVersion(inputs).length;
  const reason = is_replaced
    ? `version ${active_version} has replaced it. Restart this node with that version to complete the rollout`
    : `it becomes active when ${lacking} more ${lacking === 1 ? 'member runs' : 'members run'} it`;
  return { state: 'able', reason };
}

/**
 * Without the active version, the new one may continue only if it reproduces all responses since its
 * snapshot.
 */
function withoutActiveVersion(inputs: RolloutInputs): RolloutState {
  const { run, voters, active_version } = inputs;
  const entry = firstMismatch(run);
  const matching = sameVersion(inputs).filter(({ standby }) => standby?.is_alike === true);
  if (entry === undefined && matching.length + countWitnesses(voters) >= quorumSize(voters.length)) {
    return cutoverState(inputs);
  }
  const active = voters.filter(({ is_here, version }) => is_here && version === active_version);
  const [old] = active;
  if (old !== undefined) {
    // A follower that has diverged prints no remedy, and does not recover without a leader's state.
    const is_lost =
      active.every(({ is_diverged }) => is_diverged === true) && inputs.stalled_ms >= REPORT_TIMEOUT_MS;
    if (is_lost && entry !== undefined) return withoutServedState(inputs, old.index, entry);
    return blockedUnlessReported(
      inputs,
      `member ${idOfAgent(old.index)} runs the active version ${active_version}, but cannot lead yet. ` +
        'If this persists, follow the advice in its log',
    );
  }
  const cause = `no reachable voter runs the active version ${active_version}`;
  if (entry === undefined) {
    return blockedUnlessReported(
      inputs,
      `${cause}, and no majority runs this version with matching responses. Start one member with ` +
        `version ${active_version}. If the members run the same program, give them the same --app-version`,
    );
  }
  return awaitingOperator(inputs, cause, entry);
}

function withoutServedState(inputs: RolloutInputs, member: AgentIndex, entry: Entry): RolloutState {
  const { active_version, command } = inputs;
  return blocked(
    `member ${idOfAgent(member)} runs the active version ${active_version}, but has diverged too. ` +
      `Wait while it rebuilds its state, and start the node that led last with version ${active_version}. ` +
      `As a last resort, accept that results that clients have received can change: ${command(`rewrite ${entry}`)}`,
  );
}

function awaitingOperator(inputs: RolloutInputs, cause: string, entry: Entry): RolloutState {
  const { run, voters, active_version, change, command, stalled_ms } = inputs;
  const differs = run?.differs_at === entry;
  const is_unknown = !differs && run?.unverified === entry;
  // A report may still supply a digest, or reveal the active version or a newer snapshot.
  const have_all_reported = voters.every(
    (one) => one.is_here && (one.version !== undefined || one.is_witness === true),
  );
  if ((is_unknown || !have_all_reported) && stalled_ms < REPORT_TIMEOUT_MS) return AWAITING_REPORTS;
  const unconfirmed = `this version replays the log from entry ${entry}, which could change the results of reads`;
  const mismatch = differs
    ? `this version diverges at entry ${entry}`
    : is_unknown
      ? unknownResponse(entry)
      : unconfirmed;
  const non_voters = is_unknown ? inputs.non_voters : [];
  const absent = [...voters, ...non_voters].flatMap(({ index, is_here }) =>
    is_here ? [] : idOfAgent(index),
  );
  const outdated = non_voters
    .filter((member) => member.is_here && mayReadActive(active_version, member))
    .map(({ index }) => idOfAgent(index));
  const remedies = remediesFor({
    active_version,
    entry,
    absent,
    outdated,
    command,
    differs: run?.differs_at !== undefined,
    may_have_crashed: is_unknown,
    unanswered: run?.loads === true ? run.unanswered : undefined,
    last_skip_at: inputs.last_skip_at,
  });
  const advice = { cause: `${cause}, and ${mismatch}${change === undefined ? '' : `. ${change}`}`, remedies };
  const reason = `${advice.cause}. ${describeRemedies(remedies)}`;
  const text = reason.slice(0, reason.lastIndexOf(': paxosd '));
  // The status page offers the command only if no member can return with a safer remedy.
  const is_last = absent.length === 0 && outdated.length === 0;
  const suggestion = is_last && { suggestion: { text, command: `rewrite ${entry}` } };
  return { ...blocked(reason), advice, ...suggestion };
}

/** The first entry at which a run diverges, cannot be verified, or could change a read. */
export function firstMismatch(run: StandbyProgress | undefined): Entry | undefined {
  const entries = [run?.differs_at, run?.unverified, run?.unconfirmed_read];
  return entries.filter((entry) => entry !== undefined).sort((a, b) => a - b)[0];
}

function unknownResponse(entry: Entry): string {
  return `no reachable member knows the response that clients received for entry ${entry}`;
}

function cutoverState(inputs: RolloutInputs): Rollout {
  const { cutover_failure, active_version } = inputs;
  if (cutover_failure !== undefined) {
    return blocked(`the cutover failed and is retried: ${printable(cutover_failure, MAX_ERROR_LENGTH)}`);
  }
  const late = sameVersion(inputs).filter(({ standby }) => standby === undefined || standby.is_blocked);
  const reason =
    late.length === 0
      ? `it is replacing version ${active_version}`
      : `waiting for the application on member ${list(late.map(({ index }) => idOfAgent(index)))}`;
  return { state: 'taking-over', reason };
}

function sameVersion({ voters, version }: RolloutInputs): VoterVersion[] {
  return voters.filter((voter) => voter.is_here && voter.version === version);
}

function hasMajority(inputs: RolloutInputs): boolean {
  return sameVersion(inputs).length >= quorumSize(inputs.voters.length);
}
