/**
 * Polls what can change without an event, and reports the changes to the state machine: the epoch of the
 * local replica, the other members, the program's health, and this machine's eligibility. The decisions are
 * those of `PrimaryMonitor`, `SlowPrimary`, `LocalFailures` and `QuorumWatch`.
 */
import type { FSWatcher } from 'node:fs';
import { describeError, isDiskError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { atEveryTick, atNextTick } from '../common/ticks.js';
import { Poller } from './common/poller.js';
import type { EpochLifecycle, LifecycleNode } from './epoch-lifecycle.js';
import type { ExecServer } from './exec/server.js';
import type { Member } from './primary/events.js';
import type { JoinedCluster } from './primary/joined-cluster.js';
import { QuorumWatch } from './primary/quorum-watch.js';
import type { ProgramReporter } from './program-reporter.js';
import { ABORT_TIMEOUT_MS } from './program/process/supervisor.js';
import type { ProgramProxy } from './proxy/proxy.js';
import { readReplicaState, watchReplicaState } from './replica/replica.js';

/**
 * Polling intervals: the other members, during changes and otherwise; this machine's eligibility.
 */
const MEMBERS_MS = 50;
const QUIET_MEMBERS_MS = 500;
const MACHINE_MS = 1_000;

/**
 * While the log is idle, an eligible replica skips this many polls of its machine in a row, except for the
 * volumes.
 */
const SKIPPED_MACHINE_POLLS = 4;

export interface CheckOptions {
  readonly replica_dir: string;
  readonly grace_ms: number;
  readonly log: Log;
}

export interface CheckedNode extends LifecycleNode {
  readonly lifecycle: EpochLifecycle;
  readonly proxy: ProgramProxy;
  readonly exec: ExecServer;
  readonly reporter: ProgramReporter;
  /** See `ServiceSample`. */
  readonly paused_ms: () => number;
  readonly switchOver: (to: Member) => Promise<void>;
}

export class PeriodicChecks {
  readonly #options: CheckOptions;
  readonly #node: CheckedNode;
  readonly #cluster: JoinedCluster;
  readonly #quorum = new QuorumWatch();
  readonly #poller = new Poller({
    active_ms: MEMBERS_MS,
    quiet_ms: QUIET_MEMBERS_MS,
    after: atNextTick,
    poll: () => this.#pollMembers(),
  });
  #is_checking = false;
  /** The commit index at the last full poll of this machine, and the polls skipped since. */
  #machine_poll = { committed: -1, skipped: 0 };
  #replica_version = '';
  #epoch_problem: string | undefined;
  #members_text = '';
  #watcher: FSWatcher | undefined;
  #stopMachinePolls: (() => void) | undefined;

  constructor(options: CheckOptions, node: CheckedNode, cluster: JoinedCluster) {
    this.#options = options;
    this.#node = node;
    this.#cluster = cluster;
  }

  /** Set while the replica's epoch is unreadable. This node would not notice its own promotion. */
  get epoch_problem(): string | undefined {
    return this.#epoch_problem;
  }

  /** Resolves when the replica and this machine have been checked once. */
  async start(): Promise<void> {
    this.#pollReplica();
    await this.#pollMachine();
    await this.#node.lifecycle.drained;
    this.#watcher = watchReplicaState(this.#options.replica_dir, () => this.#pollReplica());
    this.#poller.start();
    this.#stopMachinePolls = atEveryTick(MACHINE_MS, () => void this.#pollMachine());
  }

  /** Reports a change, after which the members are polled frequently for a while. */
  wake(): void {
    this.#poller.wake();
  }

  stop(): void {
    this.#stopMachinePolls?.();
    this.#poller.stop();
    this.#cluster.failovers.stop();
    this.#watcher?.close();
  }

  #pollReplica(): void {
    const { replica_dir } = this.#options;
    this.#epoch_problem = undefined;
    const replica = readReplicaState(replica_dir, (error) => {
      if (isDiskError(error)) {
        this.#epoch_problem = `cannot read the epoch in ${replica_dir}: ${describeError(error)}. Check the disk`;
      }
    });
    if (replica === undefined || replica.version === this.#replica_version) return;
    this.#replica_version = replica.version;
    const { data, dispatch } = this.#node;
    data.noteEpochs(replica.epochs);
    dispatch({ type: 'epoch', epochs: replica.epochs });
  }

  /** Returns whether a failover or a start may be in progress. */
  #pollMembers(): boolean {
    const { peers, candidates, failovers } = this.#cluster;
    // In case inotify is unavailable.
    this.#pollReplica();
    const { epochs, primary } = this.#node.state();
    try {
      this.#node.data.pollMembers();
      if (primary !== undefined) this.#pollProgram();
    } catch (error) {
      this.#options.log('debug', 'keep-failed', describeError(error));
    }
    this.#node.reporter.publish();
    failovers.poll(epochs);
    const members = candidates.membersEvent(epochs, failovers.monitor.verdict !== undefined);
    const { leads, eligible } = members;
    const text = JSON.stringify(members);
    if (text !== this.#members_text) this.#node.dispatch(members);
    this.#members_text = text;
    this.#leaveIfSlow(eligible);
    candidates.followPrimary(epochs);
    peers.raiseFormat();
    if (this.#node.data.has_hung_volume) this.#leaveHungVolume(eligible[0]);
    const { primary: reported } = peers;
    if (reported?.runs === epochs.epoch) this.#node.failures.preparation = undefined;
    this.#node.proxy.poll(reported !== undefined);
    peers.poll();
    return (
      reported === undefined ||
      failovers.is_urgent ||
      leads !== (reported.node === peers.self) ||
      this.#node.isStopping() ||
      this.#node.proxy.problem !== undefined
    );
  }

  #leaveIfSlow(eligible: readonly Member[]): void {
    const { primary, epochs } = this.#node.state();
    if (primary === undefined) return;
    const to = this.#cluster.failovers.pollSlowness(epochs, {
      stage: primary.stage,
      has_started: primary.has_started,
      eligible,
      is_serving: this.#node.reporter.is_serving,
      paused_ms: this.#node.paused_ms(),
      gate_wait_ms: this.#node.gate.longest_wait_ms,
      has_slow_disk: this.#cluster.peers.has_slow_disk,
      programWait_ms: () => this.#node.proxy.longest_unanswered_ms,
    });
    // A switchover that is already in progress retains its target.
    const is_moving = primary.target !== undefined || this.#node.proxy.is_draining;
    if (to !== undefined && !is_moving) void this.#node.switchOver({ ...to, is_failover: true });
  }

  /**
   * The replica process may be blocked too, so it can neither respond as the leader nor report the next
   * epoch.
   */
  #leaveHungVolume(best: Member | undefined): void {
    const { peers } = this.#cluster;
    const { primary, epochs } = this.#node.state();
    const { primary: reported, leads } = peers;
    if (leads && best !== undefined) void peers.handLeadTo(best.node);
    if (primary === undefined || reported === undefined || reported.runs <= primary.epoch) return;
    const { runs: epoch, node, session } = reported;
    this.#node.dispatch({ type: 'epoch', epochs: { ...epochs, epoch, node, session } });
  }

  #pollProgram(): void {
    const { epoch } = this.#node.lifecycle;
    if (epoch === undefined) return;
    epoch.capture.tick();
    if (this.#node.state().primary?.stage === 'left') this.#node.exec.abort();
    this.#node.data.record(this.#node.state().program === 'paused' ? 'unconfirmed' : 'running');
    const { health } = epoch;
    const failure = health?.takeFailure();
    if (failure !== undefined) this.#recover(failure);
    if (health?.is_overdue !== true) return;
    const overdue = this.#node.failures.onOverdue(health.timeout_ms, health.problem);
    if (overdue === undefined) return;
    this.#options.log('error', 'keep-failed', `${overdue}. Failing over if another node is eligible`);
  }

  /** Restarts an unhealthy program, or fails over. */
  #recover(failure: string): void {
    const state = this.#node.state();
    if (state.primary?.stage !== 'running') return;
    const successor = this.#cluster.successor(state);
    const to = this.#node.failures.onUnhealthy(failure, successor, this.#node.exec.is_busy);
    const action =
      to === undefined
        ? 'Restarting the program'
        : `A restart did not help; failing over to member ${to.node}`;
    this.#options.log('error', 'keep-unhealthy', `${failure}. ${action}`);
    this.#node.program.stop(ABORT_TIMEOUT_MS);
    if (to !== undefined) this.#node.dispatch({ type: 'move', to: { ...to, is_failover: true } });
  }

  get #is_idle_replica(): boolean {
    const { own, primary, committed, self } = this.#cluster.peers;
    const is_eligible = own !== undefined && !own.is_failing && own.problem === undefined;
    return is_eligible && (primary?.node ?? self) !== self && committed === this.#machine_poll.committed;
  }

  #pollMachine(): Promise<void> {
    const { peers } = this.#cluster;
    // A rotated key must be in the credentials before a failover needs them.
    void peers.credentials().catch(() => undefined);
    this.#node.data.pollVolumes();
    if (this.#quorum.poll(peers.lacks_quorum, this.#options.grace_ms)) this.#node.proxy.cutOffProgram();
    if (this.#is_idle_replica && this.#machine_poll.skipped < SKIPPED_MACHINE_POLLS) {
      this.#machine_poll.skipped++;
      return Promise.resolve();
    }
    this.#machine_poll = { committed: peers.committed, skipped: 0 };
    if (!this.#is_checking) {
      this.#node.lifecycle.enqueue(() =>
        this.#node.data.pollDatabases().finally(() => (this.#is_checking = false)),
      );
    }
    this.#is_checking = true;
    return this.#node.data.pollDirectory(() => this.#node.isStopping());
  }
}
