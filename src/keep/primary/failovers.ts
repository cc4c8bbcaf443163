/**
 * Supplies `PrimaryMonitor` and `SlowPrimary` with this node's view of the cluster, and records each failover
 * that this node performs: its cause when the log has accepted the promotion, and its outage when a program
 * serves again. A requested switchover, and the first promotion after all nodes were stopped, are no
 * failovers.
 */
import { causeText, isStall, secondsText, type Failover } from '../../cluster/program/failover-history.js';
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';
import type { Log } from '../../common/logging.js';
import type { Epochs } from '../common/log-entries.js';
import type { Member } from './events.js';
import { PrimaryMonitor, type ClusterSample, type MonitorTimes } from './primary-monitor.js';
import { RefusalProbe } from './refusal-probe.js';
import { SlowPrimary, type ServiceSample } from './slow-primary.js';
import { timeoutsFor } from './state.js';

/**
 * The port of a primary is probed after this share of the time that makes it silent, so the result is known
 * by then.
 */
const PROBE_SHARE = 0.75;

const SWITCHOVER_REASONS = {
  slow: 'requests keep waiting while only this node is slow',
  'no-progress': 'the log has accepted nothing from this node for minutes',
} as const;

/** A failover that this node has started. */
interface Attempt {
  readonly failover: Failover;
  readonly session: number;
  /** When a program last served; undefined if this node has not seen one, so that the outage is unknown. */
  readonly served_ms: number | undefined;
}

export class Failovers {
  readonly #peers: ReplicationPeers;
  readonly #log: Log;
  readonly #times: MonitorTimes;
  readonly #probe: RefusalProbe;
  readonly monitor: PrimaryMonitor;
  /** For the last epoch in which this node was the primary. */
  #slowness: { readonly epoch: number; readonly policy: SlowPrimary } | undefined;
  /** Until the local replica has applied the promotion, and from then until a program serves. */
  #proposed: Attempt | undefined;
  #accepted: Attempt | undefined;
  /** Whether the primary is stalled or about to be, so that polls must be frequent. */
  is_urgent = false;

  constructor(peers: ReplicationPeers, grace_ms: number, log: Log) {
    const { leader_timeout_ms, heartbeat_ms } = peers;
    this.#peers = peers;
    this.#log = log;
    this.#times = { grace_ms, silence_ms: timeoutsFor(leader_timeout_ms).silence_ms, heartbeat_ms };
    this.#probe = new RefusalProbe((node, onAnswer) => peers.queryPort(node, onAnswer));
    this.monitor = new PrimaryMonitor(this.#times);
  }

  #sample(epochs: Epochs): ClusterSample {
    const { contacts: voters, leadership, is_pair } = this.#peers;
    return { epochs, voters, leadership, is_pair, is_refusing: this.#probe.is_refusing };
  }

  poll(epochs: Epochs): void {
    const { self } = this.#peers;
    const sample = this.#sample(epochs);
    const now_ms = performance.now();
    const primary = sample.voters.find(({ node }) => node === epochs.node && node !== self);
    const idle_ms = primary?.idle_ms ?? Infinity;
    const is_late = primary !== undefined && idle_ms > PROBE_SHARE * this.#times.silence_ms;
    this.#probe.poll(now_ms, epochs.epoch, primary && { node: primary.node, idle_ms, is_silent: is_late });
    this.monitor.poll(now_ms, { ...sample, is_refusing: this.#probe.is_refusing });
    this.is_urgent = is_late || !this.monitor.is_working;
    this.#recordPromotion(epochs);
    this.#recordOutage(now_ms);
  }

  /** Call on the primary. Returns the member to which it must switch over because it is slow, once. */
  pollSlowness(epochs: Epochs, service: Omit<ServiceSample, 'failovers'>): Member | undefined {
    if (this.#slowness?.epoch !== epochs.epoch) {
      this.#slowness = { epoch: epochs.epoch, policy: new SlowPrimary(this.#times) };
    }
    const failovers = this.#peers.failovers.records;
    const { policy } = this.#slowness;
    const decision = policy.poll(performance.now(), this.#sample(epochs), { ...service, failovers });
    if (decision.action !== 'switch-over') return undefined;
    const { to, reason } = decision;
    const text =
      `switching over to member ${to.node}, because ${SWITCHOVER_REASONS[reason]}. ` +
      'Check its disk, its network, and its limits on I/O, CPU time and memory';
    this.#log('warn', 'keep-slow', text, { epoch: epochs.epoch });
    return to;
  }

  /** Undefined unless this node has been the primary of `epoch`. */
  slownessIn(epoch: number): Pick<SlowPrimary, 'is_leaving' | 'needs_failover'> | undefined {
    return this.#slowness?.epoch === epoch ? this.#slowness.policy : undefined;
  }

  /**
   * Call when this node proposes the successor of `epochs`. `has_failed`: the local program or its
   * replication has.
   */
  onPromote(epochs: Epochs, { node: to, session }: Member, has_failed: boolean): void {
    const { verdict, stalled_ms, served_ms } = this.monitor;
    const own_cause = this.slownessIn(epochs.epoch)?.is_leaving === true ? 'slow' : 'failed';
    const cause = has_failed && to !== epochs.node ? own_cause : verdict;
    this.#proposed = undefined;
    const is_first_promotion = served_ms === undefined && !this.monitor.has_seen_primary;
    if (cause === undefined || is_first_promotion) return;
    const waited_ms = Math.round(stalled_ms);
    const failover = { epoch: epochs.epoch + 1, from: epochs.node, to, cause, at_ms: Date.now(), waited_ms };
    this.#proposed = { failover, session, served_ms };
  }

  stop(): void {
    this.#probe.stop();
  }

  #recordPromotion({ epoch, node, session }: Epochs): void {
    const attempt = this.#proposed;
    if (attempt === undefined || epoch < attempt.failover.epoch) return;
    const { failover } = attempt;
    this.#proposed = undefined;
    // Another member's promotion may have been first.
    if (epoch !== failover.epoch || node !== failover.to || session !== attempt.session) return;
    this.#accepted = attempt;
    this.#peers.failovers.add(failover);
    const { cause, waited_ms } = failover;
    const setting = isStall(cause) ? '. To wait longer, raise --failover-grace-ms on all nodes' : '';
    const text = `failing over to node ${node}, because ${causeText(failover)}${setting}`;
    this.#log('warn', 'keep-failover', text, { epoch, cause, waited_ms });
  }

  #recordOutage(now_ms: number): void {
    if (this.#accepted === undefined) return;
    const { failover, served_ms } = this.#accepted;
    if ((this.#peers.primary?.runs ?? 0) < failover.epoch) return;
    this.#accepted = undefined;
    if (served_ms === undefined) return;
    const outage_ms = Math.round(now_ms - served_ms);
    this.#peers.failovers.add({ ...failover, outage_ms });
    const text = `the program serves again after the failover; the outage was ${secondsText(outage_ms)}`;
    this.#log('info', 'keep-failed-over', text, { epoch: failover.epoch, outage_ms });
  }
}
