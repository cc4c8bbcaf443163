/**
 * Decides when the primary is replaced (docs/design/failover.md, "Replacing the primary").
 *
 * An election costs milliseconds, but a promotion restarts the program, which may take minutes and breaks its
 * connections. Most stalls end sooner by themselves. The primary is therefore replaced for only two reasons:
 *
 * - Evidence that its epoch cannot continue, such as a port that refuses connections. There is nothing to
 *   wait for.
 * - Stalls that add up to the grace period. A tenth of the time without a stall is subtracted, so single
 *   stalls are forgotten within a minute, while a machine that stalls again and again is replaced.
 *
 * Time counts only while the other voters could commit without the primary. A failure of the whole network or
 * of shared storage therefore restarts nothing. Every member keeps its own sum, so a new leader does not
 * start from zero.
 *
 * A primary that is merely slow decides itself (`slow-primary.ts`).
 *
 * Nothing here affects safety: the log fences an earlier epoch whenever the promotion happens.
 */
import { isStall, type FailoverCause, type StallCause } from '../../cluster/program/failover-history.js';
import { phaseOf } from '../../cluster/program/program-phase.js';
import { hasFailure, type VoterContact } from '../../cluster/program/program-status.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { Epochs } from '../common/log-entries.js';
import type { Member, MembersEvent } from './events.js';
import { STALL_MS } from './state-machine.js';

/** Longer than the usual pause of a virtual machine for a snapshot or a migration. */
export const DEFAULT_GRACE_MS = 5_000;

/** The limit of the doubled grace period. */
const MAX_GRACE_MS = 60_000;

/** The share of the time without a stall that is subtracted from the sum. */
export const DECAY = 0.1;

/**
 * The sum stops this far above the grace period, so a verdict expires a second after the primary has
 * recovered.
 */
const OVERSHOOT_MS = 100;

/**
 * A verdict without a promotion for this long shows that the others could not continue after all, as when a
 * pair has lost its tiebreaker too. If the primary then returns, it is the quickest way back to service.
 */
export const FUTILE_VERDICT_MS = 2_000;

/** A longer gap between two polls is a pause of this process, which shows nothing about the primary. */
export const MAX_POLL_MS = 1_000;

/** The link checks report a fault only after it has lasted this long. */
const LINK_FAULT_MS = 3_000;

/** By this time every voter that receives nothing from the primary has reported that. */
const SILENCE_REPORT_MS = 2_000;

/**
 * A request may wait for several flushes in a row, so a disk this slow can block any primary for `STALL_MS`.
 */
const BLOCKING_FLUSH_MS = STALL_MS / 4;

export type PrimaryHealth =
  | { readonly type: 'working' }
  /** `lasted_ms`: how long the stall had lasted when it became noticeable. */
  | { readonly type: 'stalled'; readonly cause: StallCause; readonly lasted_ms: number }
  | { readonly type: 'failed'; readonly cause: FailoverCause };

/** This node's view of the voters, including itself and witnesses. */
export interface ClusterSample {
  readonly epochs: Pick<Epochs, 'epoch' | 'node' | 'session'>;
  readonly voters: readonly VoterContact[];
  readonly leadership: 'self' | 'other' | 'none';
  /** Whether there are two voters, and a tiebreaker lets either continue alone. */
  readonly is_pair: boolean;
  /** Whether the primary's port refuses connections, and no firewall is known to do that. */
  readonly is_refusing: boolean;
}

export interface MonitorTimes {
  readonly grace_ms: number;
  /** A member without a message for longer is silent. */
  readonly silence_ms: number;
  /** The interval of its greetings. */
  readonly heartbeat_ms: number;
}

const WORKING: PrimaryHealth = { type: 'working' };

/** Classifies the primary of the sample's epoch. */
export function primaryHealth(sample: ClusterSample, times: MonitorTimes): PrimaryHealth {
  const { epochs, voters, leadership, is_pair } = sample;
  const primary = voters.find(({ node }) => node === epochs.node);
  if (primary === undefined || primary.is_rejected) return { type: 'failed', cause: 'removed' };
  const { report, idle_ms, is_isolated } = primary;
  if (idle_ms === undefined) return { type: 'stalled', cause: 'silent', lasted_ms: 0 };
  if (report?.session !== epochs.session) return { type: 'failed', cause: 'restarted' };
  if (report.is_failing) return { type: 'failed', cause: failureCause(primary) };
  if (idle_ms > times.silence_ms) {
    // A firewall can refuse connections too, so a refusal counts only once the greetings have stopped.
    if (sample.is_refusing) return { type: 'failed', cause: 'exited' };
    if (idle_ms > SILENCE_REPORT_MS && isOnlyOwnLinkBroken(sample, times)) return WORKING;
    // Any longer silence was noticed by an earlier poll, and was then attributed to this node's own link.
    const lasted_ms = Math.min(idle_ms, times.silence_ms + MAX_POLL_MS) - times.heartbeat_ms;
    return { type: 'stalled', cause: 'silent', lasted_ms };
  }
  if (is_isolated) return { type: 'stalled', cause: 'isolated', lasted_ms: LINK_FAULT_MS };
  // One voter of a pair cannot elect a leader, so its replica would otherwise wait for a primary that commits
  // nothing.
  const is_blocked = report.is_stalled === true || (is_pair && leadership === 'none');
  return is_blocked ? { type: 'stalled', cause: 'blocked', lasted_ms: 0 } : WORKING;
}

/** Why a primary reports `is_failing`. One that gives up because it is slow names no failure. */
function failureCause({ is_isolated, is_slow, report }: VoterContact): FailoverCause {
  if (is_isolated) return 'isolated';
  return is_slow && !hasFailure(report) ? 'slow' : 'failed';
}

/** The other voters from which messages arrive, including this node. */
function activeOthers({ voters, epochs }: ClusterSample, { silence_ms }: MonitorTimes): VoterContact[] {
  return voters.filter(
    ({ node, idle_ms = Infinity, is_rejected }) =>
      node !== epochs.node && idle_ms <= silence_ms && !is_rejected,
  );
}

/** The primary commits through the leader, so the leader's link is never merely that of one replica. */
function isOnlyOwnLinkBroken(sample: ClusterSample, times: MonitorTimes): boolean {
  if (sample.leadership === 'self') return false;
  return activeOthers(sample, times).some(({ silent_peers }) => !silent_peers.includes(sample.epochs.node));
}

/** Whether a voter may be the reason why a primary waits for the log. */
export function mayBlock({ is_slow, flush_ms }: VoterContact): boolean {
  return is_slow || flush_ms >= BLOCKING_FLUSH_MS;
}

/** Whether the other voters that satisfy `isAble` could commit without the primary. */
export function couldCommitWithout(
  sample: ClusterSample,
  times: MonitorTimes,
  isAble: (voter: VoterContact) => boolean,
): boolean {
  const able = activeOthers(sample, times).filter(isAble);
  return able.length >= (sample.is_pair ? 1 : quorumSize(sample.voters.length));
}

/** A primary that returns from silence may be blocked for a moment, so another cause counts as an end too. */
function hasStallEnded(before: PrimaryHealth, after: PrimaryHealth): boolean {
  if (before.type !== 'stalled') return false;
  return (
    after.type === 'working' ||
    (after.type === 'stalled' && before.cause === 'silent' && after.cause !== 'silent')
  );
}

/**
 * Applies the verdict to the eligible members. A primary that is replaced for its stalls may look eligible,
 * and one that stays may be unreachable. A node that has restarted has another session, and may be promoted
 * again.
 */
export function membersEvent(
  leads: boolean,
  eligible: readonly Member[],
  { node, session }: ClusterSample['epochs'],
  { is_replaced, is_reachable }: { readonly is_replaced: boolean; readonly is_reachable: boolean },
): MembersEvent {
  if (!is_replaced) return { type: 'members', leads, eligible, awaits_primary: !is_reachable };
  const others = eligible.filter((member) => member.node !== node || member.session !== session);
  return { type: 'members', leads, eligible: others, awaits_primary: false };
}

export class PrimaryMonitor {
  readonly #times: MonitorTimes;
  #epoch = 0;
  #polled_ms = -Infinity;
  #health: PrimaryHealth = WORKING;
  /** How long the others have been able to commit without interruption. */
  #replaceable_ms = 0;
  #stalled_ms = 0;
  /** The sum at which the last poll would have given a verdict. */
  #limit_ms = 0;
  /** When there was last no verdict. */
  #retained_ms = 0;
  /** The cause of the latest stall in this epoch. */
  #stall: StallCause | undefined;
  #has_served = false;
  /** The epochs that a stall has ended before their program served, since one last did. */
  #wasted_starts = 0;
  /** Why the primary is to be replaced now; undefined if it is to stay. */
  verdict: FailoverCause | undefined;
  /** The last time at which a program is known to have served; undefined if this node has not seen one. */
  served_ms: number | undefined;

  /** Whether this node has seen a primary that worked, even if its program has not served yet. */
  has_seen_primary = false;

  constructor(times: MonitorTimes) {
    this.#times = times;
  }

  /**
   * Doubles with each wasted start, because a cluster whose stalls outlast the grace period would never
   * serve.
   */
  get grace_ms(): number {
    const { grace_ms } = this.#times;
    return Math.max(grace_ms, Math.min(grace_ms * 2 ** this.#wasted_starts, MAX_GRACE_MS));
  }

  /** The sum of the recent stalls. */
  get stalled_ms(): number {
    return this.#stalled_ms;
  }

  /** Whether the primary is isolated now, and has used up its grace period. */
  get is_cut_off(): boolean {
    return this.verdict === 'isolated' && !this.is_working;
  }

  /** Whether the primary is stalled, and may still recover. */
  get is_in_grace(): boolean {
    return this.#health.type === 'stalled' && this.verdict === undefined;
  }

  get is_working(): boolean {
    return this.#health.type === 'working';
  }

  /** Call at least twice a second, and frequently unless `is_working`. */
  poll(now_ms: number, sample: ClusterSample): void {
    if (sample.epochs.epoch !== this.#epoch) this.#beginEpoch(sample.epochs.epoch);
    const primary = sample.voters.find(({ node }) => node === sample.epochs.node);
    const health = primaryHealth(sample, this.#times);
    const limit_ms = this.grace_ms;
    // The limit falls once the program serves. Stalls that it has excused must stay excused.
    if (limit_ms < this.#limit_ms) this.#stalled_ms *= limit_ms / this.#limit_ms;
    this.#limit_ms = limit_ms;
    if (this.verdict === undefined) this.#retained_ms = now_ms;
    if (now_ms - this.#retained_ms > FUTILE_VERDICT_MS && hasStallEnded(this.#health, health)) {
      this.#stalled_ms = Math.min(this.#stalled_ms, limit_ms / 2);
    }
    // If the disks of the others are slow, they may be what blocks the primary.
    const needs_fast_disks = health.type === 'stalled' && health.cause === 'blocked';
    const isAble = (voter: VoterContact): boolean => !needs_fast_disks || !mayBlock(voter);
    this.#count(now_ms, health, couldCommitWithout(sample, this.#times, isAble));
    this.#stalled_ms = Math.min(this.#stalled_ms, limit_ms + OVERSHOOT_MS);
    this.#health = health;
    this.has_seen_primary ||= health.type === 'working';
    if (primary !== undefined) this.#noteService(now_ms, primary);

    if (health.type !== 'failed') this.verdict = this.#stalled_ms >= limit_ms ? this.#stall : undefined;
    // In a pair, the verdict leads to the demotion of the primary, which must not replace the cause.
    else if (health.cause !== 'removed' || this.verdict === undefined) this.verdict = health.cause;
  }

  #beginEpoch(epoch: number): void {
    // The sums of the members differ slightly, so this one need not have reached the leader's verdict.
    const has_stalled =
      this.verdict === undefined ? this.#stalled_ms >= this.grace_ms / 2 : isStall(this.verdict);
    if (has_stalled && !this.#has_served) this.#wasted_starts++;
    this.#epoch = epoch;
    this.#health = WORKING;
    this.#replaceable_ms = 0;
    this.#stalled_ms = 0;
    this.#stall = undefined;
    this.#has_served = false;
    this.verdict = undefined;
  }

  #count(now_ms: number, health: PrimaryHealth, is_replaceable: boolean): void {
    const gap_ms = now_ms - this.#polled_ms;
    const elapsed_ms = Math.min(gap_ms, MAX_POLL_MS);
    this.#polled_ms = now_ms;
    this.#replaceable_ms = is_replaceable && gap_ms <= MAX_POLL_MS ? this.#replaceable_ms + elapsed_ms : 0;
    if (health.type === 'working') this.#stalled_ms = Math.max(0, this.#stalled_ms - DECAY * elapsed_ms);
    if (health.type !== 'stalled' || !is_replaceable) return;
    this.#stall = health.cause;
    const is_new = this.#health.type !== 'stalled';
    // An isolated primary reports that it serves, although the clients of the other nodes cannot reach it.
    if (is_new && this.served_ms !== undefined) {
      this.served_ms = Math.min(this.served_ms, now_ms - health.lasted_ms);
    }
    this.#stalled_ms += is_new ? Math.min(health.lasted_ms, this.#replaceable_ms) : elapsed_ms;
  }

  #noteService(now_ms: number, { report, idle_ms = Infinity }: VoterContact): void {
    if (report?.runs !== this.#epoch || report.runs === 0) return;
    this.#has_served = true;
    this.#wasted_starts = 0;
    if (this.is_working && phaseOf(report) === 'serving') this.served_ms = now_ms - idle_ms;
  }
}
