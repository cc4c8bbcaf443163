/**
 * Decides when a primary gives up the program because of its slow disk (docs/design/replication.md,
 * "Failover").
 *
 * Such a primary still commits now and then, so it never stalls for long. It is replaced only if there is both
 * harm and a better machine: it adds up the time in which requests wait while it alone is measured as slow. It
 * does not matter what they wait for, or how large their writes are. At the limit it switches over, and if
 * that does not finish either, it asks the leader for a failover.
 *
 * Only the primary keeps this sum, because only it sees the requests of all nodes. A leader of any release
 * acts on the result.
 */
import type { Failover } from '../../cluster/members/failover-history.js';
import type { Member } from './events.js';
import {
  couldCommitWithout,
  DECAY,
  MAX_POLL_MS,
  type ClusterSample,
  type MonitorTimes,
} from './primary-monitor.js';
import type { PrimaryState } from './state.js';

/** A request counts once it has waited this long. */
export const DELAYED_MS = 1_000;

/** The limit of the sum, in grace periods. It is higher than for stalls, because clients are still served. */
export const SLOW_GRACE_PERIODS = 4;

/** A switchover waits for the requests in progress, the program's exit and its last commits, on this disk. */
export const SWITCHOVER_GRACE_PERIODS = 2;

/**
 * A program that overloads its disk makes every primary slow, and moving it only adds restarts. The limit
 * therefore grows by this factor with each consecutive move, until a primary has served promptly for
 * `PROMPT_MS`.
 */
const BACKOFF_FACTOR = 10;
const PROMPT_MS = 60_000;

/** What the primary knows about its own service. */
export interface ServiceSample {
  readonly primary: Pick<PrimaryState, 'stage' | 'is_paused'>;
  readonly is_serving: boolean;
  /** The longest time for which a request in progress has waited. It is called only on a slow machine. */
  readonly longestWait_ms: () => number;
  /** Best first. */
  readonly eligible: readonly Member[];
  readonly failovers: readonly Failover[];
}

/** Covers one epoch in which this node is the primary. */
export class SlowPrimary {
  readonly #times: MonitorTimes;
  #polled_ms: number | undefined;
  /** When the program was last seen without a pause. */
  #unpaused_ms = 0;
  #is_delayed = false;
  #delayed_ms = 0;
  #prompt_ms = 0;
  /** The time since the limit was reached; undefined before. */
  #leaving_ms: number | undefined;
  /** Whether the switchover is overdue, so that the leader should promote another member. */
  needs_failover = false;

  constructor(times: MonitorTimes) {
    this.#times = times;
  }

  get is_leaving(): boolean {
    return this.#leaving_ms !== undefined;
  }

  /** Call at least twice a second. Returns the target of the switchover, once. */
  poll(now_ms: number, cluster: ClusterSample, service: ServiceSample): Member | undefined {
    const { grace_ms } = this.#times;
    const elapsed_ms = Math.min(now_ms - (this.#polled_ms ?? now_ms), MAX_POLL_MS);
    if (!service.primary.is_paused || this.#polled_ms === undefined) this.#unpaused_ms = now_ms;
    this.#polled_ms = now_ms;
    const successor = this.#fasterSuccessor(cluster, service.eligible);

    if (this.#leaving_ms !== undefined) {
      this.#leaving_ms += elapsed_ms;
      const is_overdue = this.#leaving_ms >= SWITCHOVER_GRACE_PERIODS * grace_ms;
      this.needs_failover = is_overdue && successor !== undefined;
      return undefined;
    }
    // A paused program receives no requests, so they wait on the other nodes for as long as the pause lasts.
    const is_delayed =
      successor !== undefined &&
      service.primary.stage === 'running' &&
      Math.max(service.longestWait_ms(), now_ms - this.#unpaused_ms) >= DELAYED_MS;
    this.#count(elapsed_ms, is_delayed);
    if (service.is_serving && this.#delayed_ms === 0) this.#prompt_ms += elapsed_ms;

    const moves = this.#prompt_ms >= PROMPT_MS ? 0 : movesBefore(cluster.epochs.epoch, service.failovers);
    if (!is_delayed || this.#delayed_ms < SLOW_GRACE_PERIODS * grace_ms * BACKOFF_FACTOR ** moves) {
      return undefined;
    }
    this.#leaving_ms = 0;
    return successor;
  }

  /** A delay has already lasted `DELAYED_MS` when it is noticed. */
  #count(elapsed_ms: number, is_delayed: boolean): void {
    if (is_delayed) this.#delayed_ms += this.#is_delayed ? elapsed_ms : DELAYED_MS;
    else this.#delayed_ms = Math.max(0, this.#delayed_ms - DECAY * elapsed_ms);
    this.#is_delayed = is_delayed;
  }

  /**
   * Undefined unless this node is slow, and the others could serve promptly without it. A last choice does not
   * count: one that is still writing its files, for example, would turn a slow service into a long outage.
   */
  #fasterSuccessor(cluster: ClusterSample, eligible: readonly Member[]): Member | undefined {
    const contactOf = (member: number) => cluster.voters.find(({ node }) => node === member);
    if (contactOf(cluster.epochs.node)?.is_slow !== true) return undefined;
    if (!couldCommitWithout(cluster, this.#times, { needs_fast_disks: true })) return undefined;
    return eligible.find(({ node }) => {
      const contact = contactOf(node);
      return contact?.is_slow === false && contact.report?.problem === undefined;
    });
  }
}

/** The number of consecutive moves for slowness of which the last began `epoch`. */
function movesBefore(epoch: number, failovers: readonly Failover[]): number {
  const is_move = failovers.some((failover) => failover.epoch === epoch && failover.cause === 'slow');
  return is_move ? 1 + movesBefore(epoch - 1, failovers) : 0;
}
