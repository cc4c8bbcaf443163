/**
 * Decides when a slow primary gives up the program (docs/design/failover.md, "Replacing the primary").
 *
 * Such a primary still commits now and then, so it never stalls for long. It is replaced only if there is both
 * harm and a better machine: it adds up the time in which clients wait while it alone reports the pace `slow`.
 * That pace compares the results of test writes and transfers, so the cause of the slowness does not matter,
 * and neither does the size of a write. At the limit it switches over, and if that does not finish either, it
 * asks the leader for a failover.
 *
 * `decide` is the whole policy, and `SlowPrimary` keeps the times that it needs. Only the primary does that,
 * because only it sees the requests of all nodes. A leader of any release acts on the result.
 */
import type { Failover } from '../../cluster/program/failover-history.js';
import { DELAYED_MS } from '../../cluster/members/link-trials.js';
import type { VoterContact } from '../../cluster/program/program-status.js';
import type { Member } from './events.js';
import {
  couldCommitWithout,
  DECAY,
  MAX_POLL_MS,
  mayBlock,
  type ClusterSample,
  type MonitorTimes,
} from './primary-monitor.js';
import type { PrimaryState } from './state.js';

/** The limit of the sum, in grace periods. It is higher than for stalls, because clients are still served. */
export const SLOW_GRACE_PERIODS = 4;

/** A switchover waits for the requests in progress, the program's exit and its last commits, on this machine. */
export const SWITCHOVER_GRACE_PERIODS = 2;

/**
 * A program that overloads its machine makes every primary slow, and moving it only adds restarts. The limit
 * therefore grows by this factor with each consecutive move, until a primary has served promptly for
 * `PROMPT_MS`.
 */
const BACKOFF_FACTOR = 10;
const PROMPT_MS = 60_000;

/**
 * A primary from which the log has accepted nothing for this long counts as slow without a comparison, which a
 * pair or members of an earlier release may be unable to make. A link of 1 Mbit/s carries the largest chunk
 * sooner. The limit of the sum still applies, so that a primary can resume after an outage of all nodes.
 */
const MAX_PAUSE_MS = 300_000;

/** What the primary knows about its own service. */
export interface ServiceSample {
  readonly stage: PrimaryState['stage'];
  readonly has_started: PrimaryState['has_started'];
  readonly is_serving: boolean;
  /** How long the program has been paused, because the log has not confirmed the epoch. */
  readonly paused_ms: number;
  /** How long the oldest output has waited in the gate. */
  readonly gate_wait_ms: number;
  /** Whether its own flushes are slow, so that the program may be waiting for the disk too. */
  readonly has_slow_disk: boolean;
  /** The longest time for which the program has been working on a request. */
  readonly programWait_ms: () => number;
  /** Best first. */
  readonly eligible: readonly Member[];
  readonly failovers: readonly Failover[];
}

/** The times that a primary has counted in its epoch. */
export interface Tally {
  /** The sum of the time in which it has delayed clients while a better machine was available. */
  readonly delayed_ms: number;
  /** The time in which it has served with a sum of 0. */
  readonly prompt_ms: number;
  /** The time since it began a switchover; undefined before. */
  readonly leaving_ms: number | undefined;
}

export type Decision =
  | {
      readonly action: 'stay';
      readonly reason: 'not-slow' | 'no-better-machine' | 'no-harm' | 'below-limit' | 'switching-over';
    }
  | { readonly action: 'switch-over'; readonly reason: 'slow' | 'no-progress'; readonly to: Member }
  | { readonly action: 'fail-over'; readonly reason: 'switchover-overdue' };

export function decide(
  cluster: ClusterSample,
  service: ServiceSample,
  tally: Tally,
  times: MonitorTimes,
): Decision {
  const is_stuck = service.paused_ms >= MAX_PAUSE_MS;
  const is_slow = contactOf(cluster, cluster.epochs.node)?.is_slow === true;
  if (!is_slow && !is_stuck) return { action: 'stay', reason: 'not-slow' };
  const to = betterMachine(cluster, service.eligible, times);
  if (to === undefined) return { action: 'stay', reason: 'no-better-machine' };
  if (tally.leaving_ms !== undefined) {
    return tally.leaving_ms >= SWITCHOVER_GRACE_PERIODS * times.grace_ms
      ? { action: 'fail-over', reason: 'switchover-overdue' }
      : { action: 'stay', reason: 'switching-over' };
  }
  if (!is_stuck && !delaysClients(cluster, service, times)) return { action: 'stay', reason: 'no-harm' };
  const moves = tally.prompt_ms >= PROMPT_MS ? 0 : movesBefore(cluster.epochs.epoch, service.failovers);
  return tally.delayed_ms >= SLOW_GRACE_PERIODS * times.grace_ms * BACKOFF_FACTOR ** moves
    ? { action: 'switch-over', reason: is_stuck ? 'no-progress' : 'slow', to }
    : { action: 'stay', reason: 'below-limit' };
}

function contactOf({ voters }: ClusterSample, member: number): VoterContact | undefined {
  return voters.find(({ node }) => node === member);
}

/**
 * Undefined unless the others could serve promptly without this node. A last choice does not count: one that
 * is still writing its files, for example, would turn a slow service into a long outage.
 */
function betterMachine(
  cluster: ClusterSample,
  eligible: readonly Member[],
  times: MonitorTimes,
): Member | undefined {
  // A voter reports one long flush until several more have followed, and this node may be what prevents them.
  // Its pace is the later result.
  if (!couldCommitWithout(cluster, times, (voter) => voter.is_fast || !mayBlock(voter))) return undefined;
  return eligible.find(({ node }) => {
    const contact = contactOf(cluster, node);
    return (
      node !== cluster.epochs.node && contact?.is_slow === false && contact.report?.problem === undefined
    );
  });
}

/**
 * The proxy cannot tell a long poll from a request that waits for the disk, so the program's own time counts
 * only on a slow disk.
 */
function delaysClients({ voters }: ClusterSample, service: ServiceSample, times: MonitorTimes): boolean {
  const { stage, paused_ms, gate_wait_ms, has_slow_disk } = service;
  // A switchover that an operator has requested may be what the slow machine delays.
  if (stage === 'leaving' || stage === 'left') return true;
  // A restart waits until the writes of the previous run are replicated, and so do all clients.
  if (stage !== 'running') return service.has_started;
  if (voters.some(({ is_delayed, idle_ms = Infinity }) => is_delayed && idle_ms <= times.silence_ms)) {
    return true;
  }
  return Math.max(paused_ms, gate_wait_ms, has_slow_disk ? service.programWait_ms() : 0) >= DELAYED_MS;
}

/** The number of consecutive moves for slowness of which the last began `epoch`. */
function movesBefore(epoch: number, failovers: readonly Failover[]): number {
  const is_move = failovers.some((failover) => failover.epoch === epoch && failover.cause === 'slow');
  return is_move ? 1 + movesBefore(epoch - 1, failovers) : 0;
}

/** Covers one epoch in which this node is the primary. */
export class SlowPrimary {
  readonly #times: MonitorTimes;
  #polled_ms: number | undefined;
  #tally: Tally = { delayed_ms: 0, prompt_ms: 0, leaving_ms: undefined };
  #decision: Decision = { action: 'stay', reason: 'not-slow' };

  constructor(times: MonitorTimes) {
    this.#times = times;
  }

  get is_leaving(): boolean {
    return this.#tally.leaving_ms !== undefined;
  }

  /** Whether the switchover is overdue, so that the leader should promote another member. */
  get needs_failover(): boolean {
    return this.#decision.action === 'fail-over';
  }

  /** Call at least twice a second. It returns `switch-over` only once. */
  poll(now_ms: number, cluster: ClusterSample, service: ServiceSample): Decision {
    const elapsed_ms = Math.min(now_ms - (this.#polled_ms ?? now_ms), MAX_POLL_MS);
    this.#polled_ms = now_ms;
    const decision = decide(cluster, service, this.#tally, this.#times);
    let { delayed_ms, prompt_ms, leaving_ms } = this.#tally;
    if (decision.reason === 'below-limit') {
      // A delay has already lasted `DELAYED_MS` when it is noticed.
      delayed_ms += this.#decision.reason === 'below-limit' ? elapsed_ms : DELAYED_MS;
    } else delayed_ms = Math.max(0, delayed_ms - DECAY * elapsed_ms);
    if (service.is_serving && delayed_ms === 0) prompt_ms += elapsed_ms;
    if (leaving_ms !== undefined) leaving_ms += elapsed_ms;
    else if (decision.action === 'switch-over') leaving_ms = 0;
    this.#tally = { delayed_ms, prompt_ms, leaving_ms };
    this.#decision = decision;
    return decision;
  }
}
