/**
 * Coordinates the upgrades of the application on a node (spec.md, "Application versions").
 *
 * Two versions may respond differently to the same entry, so the log names the active version, and only that
 * one serves clients. An operator restarts the nodes with the new version, one at a time. On such a node it
 * runs as a standby: it follows the log, and its responses are only compared. Once a majority runs it, the
 * leader performs the cutover. This class polls the components and exchanges their state in the greetings:
 *
 *     UpgradeRunner      executes the state machine that decides on cutovers, stops and crash snapshots
 *     StandbyReloader    fetches the snapshot that the local application needs, and restarts it from there
 *     SuccessorScan      lets idle followers check their files before a leadership transfer
 *     ReadGuard          holds back the reads of a node that returns to the active version
 *     Differences        blocks a version that responds differently, until the operator accepts it
 *     rolloutState       explains why the local version is not active yet
 *
 * Invariants:
 *
 * - The active version changes only by a log entry, so all nodes switch at the same entry.
 * - A new version starts from the state of the old one, and must reproduce all responses that clients have
 *   received since that state. Only the operator's `rewrite` overrides that.
 */
import { inheritedEnd } from '../../core/state/proposer-state.js';
import { isQuiesced } from '../../core/handover.js';
import { isBehind } from '../../core/liveness/catchup.js';
import { knownLeader } from '../../core/liveness/election.js';
import { knowsVersion, runsActiveVersion } from '../../core/state/versions.js';
import {
  isActiveVersion,
  mayBegin,
  missingSnapshotText,
  type VersionChange,
} from '../../core/types/app-version.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { indexOf } from '../../core/types/membership.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { After } from '../../common/platform.js';
import { printable } from '../../common/logging.js';
import { ConditionWaiter } from '../../common/condition-waiter.js';
import {
  entryBefore,
  type AppReport,
  type NextVersion,
  type PeerState,
} from '../../cluster/members/peer-state.js';
import { describeRollout, type Rollout } from '../../cluster/members/rollout.js';
import type { Handover } from '../../cluster/members/handover.js';
import type { Peers } from '../../cluster/members/peers.js';
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';
import type { Application } from '../runtime/application.js';
import type { ActiveVersionView } from '../runtime/shared-files.js';
import { savedStates, StandbyReloader, wantedStates, type SnapshotFilter } from './standby-reloader.js';
import type { UnansweredIndex } from './unanswered-index.js';
import { firstUnconfirmedRead, frontierOf, type ResponseReport } from '../common/evidence.js';
import { describe, type Divergence } from '../runtime/divergence/standby.js';
import { failureOf } from '../runtime/app-summary.js';
import { MAX_WAIT_MS, RETRY_MS } from './cutover.js';
import type { Differences } from './differences.js';
import { awaitsName } from './first-version.js';
import { canNameVersion, whyVersionsUnsupported } from './format-support.js';
import { localAppOf, type InspectedApp, type InspectedSnapshots } from './local-app.js';
import {
  firstMismatch,
  MAX_ERROR_LENGTH,
  rolloutState,
  type RolloutState,
  type StandbyProgress,
} from './rollout-state.js';
import { mayReadActive, type ReadGuard, type ReportedApp } from './read-guard.js';
import { closeReport, nextVersion } from './state-machine.js';
import type { View, Voter } from './state.js';
import { SuccessorScan } from './successor-scan.js';
import { UpgradeRunner, type StopOptions, type UpgradeRunnerOptions } from './upgrade-runner.js';
import { nextVersionStep, type VersionStep } from './version-step.js';
import type { Condition } from '../../cluster/conditions/condition.js';

/** While the log is this short, every commit makes the leader try to name the first version. */
const EARLY_ENTRIES = 64;

/** Poll interval during a rollout. Otherwise it is `RETRY_MS`. */
const POLL_MS = 100;

/** Poll interval during a cutover or a stop, when clients or the operator are waiting. */
const FAST_POLL_MS = 5;

export const NOTHING_TO_REWRITE = 'the leader runs the active version, so there is nothing to rewrite';

export interface VersionsOptions extends Omit<UpgradeRunnerOptions, 'view' | 'copy'> {
  readonly application: UpgradeRunnerOptions['application'] &
    InspectedApp &
    Pick<
      Application,
      | 'consumer'
      | 'is_child'
      | 'has_process'
      | 'is_everywhere'
      | 'standby'
      | 'is_fresh'
      | 'lacks_state'
      | 'start_condition'
      | 'has_unchecked_files'
      | 'poll'
      | 'refresh'
      | 'reload'
      | 'scanFiles'
      | 'latest_file'
      | 'replay_to'
      | 'replaced_version'
    > &
    Partial<Pick<Application, 'shared_files'>>;
  readonly snapshots: UpgradeRunnerOptions['snapshots'] &
    InspectedSnapshots &
    Pick<NodeSnapshots, 'kept' | 'copy' | 'transferred_ms'>;
  readonly peers: Pick<
    Peers,
    'peerState' | 'isConnected' | 'greetAll' | 'whyNotAll' | 'greeting_count' | 'command'
  >;
  readonly handover: UpgradeRunnerOptions['handover'] &
    Pick<Handover, 'is_in_progress' | 'isEligible' | 'announceStop'>;
  /** Whether a tiebreaker lets one of two voters continue alone. */
  readonly hasTiebreaker: () => boolean;
  readonly unanswered_index: UnansweredIndex;
  readonly differences: Differences;
  readonly read_guard: Pick<ReadGuard, 'onReport' | 'poll'>;
  /** Fetches the request at an entry and the response that clients received. */
  readonly explain: (entry: Entry) => Promise<Pick<Divergence, 'asked' | 'told'>>;
  /** Lets the leader log the first time entry. A standby waits for it, but causes no event that would. */
  readonly pollTime: () => void;
  /** The timer of the periodic poll. */
  readonly atNextTick: After;
}

export class Versions {
  readonly #options: VersionsOptions;
  readonly #runner: UpgradeRunner;
  readonly #reloader: StandbyReloader;
  readonly successor_scan: SuccessorScan;
  readonly differences: Differences;
  readonly #waiter: ConditionWaiter;
  #cancel: (() => void) | undefined;
  /** Whether the next poll follows within `FAST_POLL_MS`. */
  #is_fast = false;
  /** Whether the local standby was ready for the next entry at the last poll. */
  #was_ready = false;
  /** Earliest time of the next attempt to fetch the details of a divergence. */
  #explains_from_ms = -Infinity;
  /** A fingerprint of the comparison's progress and the reachable members, and when it last changed. */
  #progress = { fingerprint: '', since_ms: 0 };
  /** The last rollout state that was logged. */
  #logged: string | undefined;
  /** `Peers.greeting_count` when this node announced its stop. */
  #stop_count: number | undefined;
  /** The latest round that this node has promised, and `Peers.greeting_count` when it noticed that. */
  #term: { readonly round: number; readonly count: number } | undefined;
  /** The members to whose announcement of a stop this node has replied. */
  readonly #stopping = new Set<AgentIndex>();
  /** The last copy of a snapshot, which the next one waits for. */
  #copying: Promise<unknown> = Promise.resolve();

  constructor(options: VersionsOptions) {
    const { state, application, snapshots, after, now_ms, log } = options;
    const copy = (entry: Entry, from: AgentIndex): Promise<void> => this.#copy(entry, from);
    this.#options = options;
    this.#waiter = new ConditionWaiter(after);
    this.successor_scan = new SuccessorScan(options);
    this.differences = options.differences;
    this.#runner = new UpgradeRunner({ ...options, copy, view: () => this.#view });
    this.#reloader = new StandbyReloader({
      now_ms,
      log,
      copy,
      saved: () => savedStates(state, options.peers),
      known: () => state.learner.committed,
      kept: () => snapshots.kept,
      wanted: () => this.#wanted,
      reload: () => application.reload(),
    });
  }

  start(): void {
    const { state, application, atNextTick } = this.#options;
    const { phase, stop } = this.#runner.state;
    const is_switching = phase.purpose === 'cutover' || phase.purpose === 'unify' || this.#is_naming;
    const is_soon = is_switching || stop !== undefined || this.#next !== undefined;
    const is_serving = runsActiveVersion(state) && !application.is_standby && !application.lacks_state;
    const is_steady = is_serving && phase.name === 'serving';
    this.#is_fast = is_soon;
    this.#cancel?.();
    this.#cancel = atNextTick(is_soon ? FAST_POLL_MS : is_steady ? RETRY_MS : POLL_MS, () => {
      this.#poll();
      this.start();
    });
  }

  /** Whether this leader's application is connected, and waits for the entry that names its version. */
  get #is_naming(): boolean {
    const { state, application } = this.#options;
    const { learner, proposer } = state;
    if (learner.active_version !== undefined || learner.committed === 0) return false;
    return proposer.term !== undefined && application.applied !== undefined && this.awaits_name;
  }

  /** Whether the application must receive no entry, because the log does not name a version yet. */
  get awaits_name(): boolean {
    const { state, application, peers } = this.#options;
    if (state.learner.active_version !== undefined || !application.consumer.has_versions) return false;
    const leader = state.proposer.term === undefined ? this.#leader : undefined;
    return awaitsName({
      version: application.version,
      leader: leader?.is_present === true ? leader : undefined,
      is_unsupported: !canNameVersion(peers),
    });
  }

  /** Whether this node takes part in closing a version. A witness has a vote and a disk to contribute. */
  get closes(): boolean {
    const { state, application } = this.#options;
    return application.consumer.has_versions && (application.is_child || state.config.is_witness === true);
  }

  /** Announces that this node stops. Resolves when it may exit; see `stop.ts`. */
  leave(options: StopOptions): Promise<void> {
    const { state, peers, handover } = this.#options;
    this.#stop_count = peers.greeting_count;
    handover.announceStop();
    if (this.closes && state.proposer.term !== undefined) this.successor_scan.request();
    const left = this.#runner.leave(options);
    if (this.#cancel !== undefined) this.start();
    return left;
  }

  /** A standby and a close may want the same snapshot at the same time. */
  #copy(entry: Entry, from: AgentIndex): Promise<void> {
    const { snapshots } = this.#options;
    const copying = this.#copying.then(() =>
      snapshots.kept.includes(entry) ? undefined : snapshots.copy(entry, from),
    );
    this.#copying = copying.catch(() => undefined);
    return copying;
  }

  get #view(): Omit<View, 'now_ms'> {
    const { state, application, snapshots, peers, handover, hasTiebreaker } = this.#options;
    const { config, learner, proposer } = state;
    const voters = this.#voters;
    const may_activate =
      application.is_standby &&
      !this.#reloader.is_due &&
      this.#run?.unconfirmed_read === undefined &&
      !this.differences.awaitsAcceptance(application.version);
    return {
      self: config.self,
      voters,
      needed_voters: voters.length === 2 && hasTiebreaker() ? 1 : quorumSize(voters.length),
      leader: knownLeader(state),
      leader_timeout_ms: config.leader_timeout_ms,
      request_timeout_ms: config.request_timeout_ms,
      round: proposer.term?.round,
      knows_version: knowsVersion(state),
      is_quiesced: isQuiesced(state),
      inherited: proposer.term === undefined ? 0 : inheritedEnd(proposer.term),
      is_pausing: this.#runner.is_pausing,
      is_transferring: handover.is_in_progress,
      chunk_ms: snapshots.transferred_ms,
      committed: learner.committed,
      active: learner.active_version,
      unsupported: whyVersionsUnsupported(state, peers),
      can_name: canNameVersion(peers) && !application.has_unchecked_files,
      has_versions: application.consumer.has_versions,
      closes: this.closes,
      is_everywhere: application.is_everywhere,
      app: { ...localAppOf(state, application, snapshots), may_activate },
    };
  }

  /** The current run of the local standby, if one is connected. */
  get #run(): StandbyProgress | undefined {
    const { standby, summary, replay_to } = this.#options.application;
    const { run, unverified = Infinity } = standby;
    if (run === undefined) return undefined;
    // While clients are served, the digests of the latest responses are always in transit.
    const is_overdue = unverified < replay_to || !standby.is_matching || !this.#is_served;
    const loads = 'saves' in summary && summary.saves;
    return {
      state: run.state,
      loads,
      differs_at: run.first?.entry,
      unverified: is_overdue ? standby.unverified : undefined,
      unanswered: standby.uncompared,
      unconfirmed_read: firstUnconfirmedRead({ ...run, loads }),
    };
  }

  /** Whether the leader runs the active version. */
  get #is_served(): boolean {
    const { learner, proposer } = this.#options.state;
    return proposer.term === undefined && isActiveVersion(learner.active_version, this.#leader?.version);
  }

  /**
   * Implements `paxosd rewrite`: activates the local version although it diverges at `entry`. Resolves to the
   * number of invalidated responses, or to an error message.
   */
  async rewrite(entry: Entry): Promise<{ readonly version: string; readonly different: number } | string> {
    const { state, application, peers } = this.#options;
    const { version, standby } = application;
    const { run } = standby;
    const differs_from = firstMismatch(this.#run);
    if (runsActiveVersion(state)) return NOTHING_TO_REWRITE;
    if (run === undefined || version === undefined || differs_from === undefined) {
      return "the leader's application has not finished replaying the log; try again when it has";
    }
    if (entry !== differs_from) return `nothing was changed: the divergence begins at entry ${differs_from}`;
    const { different } = run;
    const refusal = whyVersionsUnsupported(state, peers);
    if (refusal !== undefined) return refusal;
    this.#runner.propose({ version, from: run.state, void_from: entry });
    const isActive = (): boolean => state.learner.active_version?.version === version;
    await this.#waiter.waitFor(() => isActive() || state.proposer.term === undefined, MAX_WAIT_MS);
    if (isActive()) return { version, different };
    return state.proposer.term === undefined
      ? 'this node is no longer the leader'
      : 'the version change was not committed in time';
  }

  /** Implements `paxosd accept-version`. Returns an error message if it is refused. */
  accept(version: string): { readonly version: string } | string {
    const { state, peers } = this.#options;
    const active = state.learner.active_version?.version;
    if (active === undefined) return 'no version is active yet, so no response can differ';
    if (active === version) return `version ${version} is already active`;
    const is_run = [...this.#voters, ...this.#non_voters].some((member) => member.version === version);
    if (!is_run && !this.differences.awaitsAcceptance(version)) {
      return `no member runs version ${printable(version)}. Start one with it first; "paxosd members" lists the versions`;
    }
    this.differences.accept(version);
    peers.greetAll();
    return { version };
  }

  /** The next step; undefined if this node does not lead, or the log names no version. */
  get step(): VersionStep | undefined {
    const { config, learner, proposer } = this.#options.state;
    const { active_version } = learner;
    return proposer.term && active_version && nextVersionStep(active_version, config.self, this.#voters);
  }

  /** The rollout state of this node; undefined if its version is the active one. */
  get rollout(): RolloutState | undefined {
    const { state, application, peers, now_ms } = this.#options;
    const { active_version } = state.learner;
    const { version } = application;
    if (active_version === undefined || version === undefined || runsActiveVersion(state)) return undefined;
    const { summary, standby, is_fresh } = application;
    const leads = state.proposer.term !== undefined;
    const is_current = leads ? knowsVersion(state) : !isBehind(state);
    // An application that waits for a snapshot has overcome the failure of its previous start.
    const is_waiting = application.start_condition !== undefined;
    const startup = 'obstacle' in summary ? summary.obstacle : 'no application is connected';
    return rolloutState({
      version,
      active_version: active_version.version,
      is_replaced: application.replaced_version === version,
      leader: is_current ? knownLeader(state) : undefined,
      voters: this.#voters,
      non_voters: this.#non_voters,
      last_skip_at: state.learner.skips.at(-1)?.at,
      run: this.#run,
      failure: application.shared_files?.conflict ?? (is_waiting ? undefined : failureOf(application)),
      startup: startup ?? (this.#reloader.is_due ? 'fetching the newest snapshot' : undefined),
      crashed_at: standby.crashed_at,
      awaits_acceptance: this.differences.awaitsAcceptance(version),
      is_announced: is_fresh || this.#next?.version === version,
      cutover_failure: leads ? this.#runner.state.failure?.reason : this.#leader?.cutover_failure,
      stalled_ms: this.#fingerprint === this.#progress.fingerprint ? now_ms() - this.#progress.since_ms : 0,
      change: describeChange(application.latest_file),
      command: peers.command,
    });
  }

  /** Why this node is not ready because of its application version, if that is the case. */
  get condition(): Condition | undefined {
    const { rollout } = this;
    const is_ready = rollout?.state === 'able' && this.#options.state.proposer.term === undefined;
    if (rollout === undefined) return this.#missing_state;
    if (is_ready) return undefined;
    const { suggestion, advice } = rollout;
    const describe = (reason: string): string => this.#describe({ ...rollout, reason });
    return {
      code: 'app-standby',
      text: describe(rollout.reason),
      ...(suggestion && { suggestion: { ...suggestion, text: describe(suggestion.text) } }),
      ...(advice && { brief: describe(advice.cause) }),
    };
  }

  /** Set if the active version cannot start here, for lack of a snapshot. */
  get #missing_state(): Condition | undefined {
    return this.#missing_snapshot ?? this.#options.application.start_condition;
  }

  /** Set if the local version is the active one, but has only states of its predecessor to start from. */
  get #missing_snapshot(): Condition | undefined {
    const { state, application, snapshots } = this.#options;
    const { active_version } = state.learner;
    const { run } = application.standby;
    if (active_version === undefined || !runsActiveVersion(state)) return undefined;
    const isUsable = (saved: Entry): boolean => mayBegin(active_version, saved);
    const has_usable = snapshots.kept.some((saved) => saved >= state.learner.first && isUsable(saved));
    const is_missing =
      run === undefined
        ? application.lacks_state && active_version.from !== undefined && !has_usable
        : !isUsable(run.state);
    if (!is_missing) return undefined;
    if (!this.#reloader.is_due) {
      return { code: 'app-snapshot-missing', text: missingSnapshotText(active_version) };
    }
    const text = `${application.consumer.subject} has to restart from a snapshot of the active version`;
    return { code: 'app-reloading', text };
  }

  #describe(rollout: Rollout): string {
    const { application } = this.#options;
    return `version ${application.version ?? ''} of ${application.consumer.subject} ${describeRollout(rollout)}`;
  }

  get #fingerprint(): string {
    const members = [...this.#voters, ...this.#non_voters].map(({ is_here, version }) => is_here && version);
    return JSON.stringify([{ ...this.#run, unanswered: undefined }, members]);
  }

  /** Logs each change of the rollout state, and sends it to the peers. */
  #report(): void {
    const { state, peers, log, now_ms } = this.#options;
    const fingerprint = runsActiveVersion(state) ? '' : this.#fingerprint;
    if (fingerprint !== this.#progress.fingerprint) this.#progress = { fingerprint, since_ms: now_ms() };
    const { rollout } = this;
    const is_outage = rollout?.state === 'blocked' && state.proposer.term !== undefined;
    const missing = state.proposer.term === undefined ? undefined : this.#missing_state;
    const key =
      rollout?.state === 'blocked' ? `${is_outage} ${rollout.reason}` : (rollout?.state ?? missing?.text);
    if (key === this.#logged) return;
    this.#logged = key;
    peers.greetAll();
    if (missing?.code === 'app-snapshot-missing') {
      log('warn', 'obstacle', `cannot serve requests: ${missing.text}`);
    }
    if (rollout === undefined) return;
    const text = this.#describe(rollout);
    if (is_outage) log('warn', 'obstacle', `cannot serve requests: ${text}`);
    else if (rollout.state === 'blocked') log('warn', 'rollout', text, { state: rollout.state });
    else log('info', 'rollout', text, { state: rollout.state });
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#runner.end();
    this.successor_scan.stop();
    this.#waiter.stop();
  }

  #poll(): void {
    const { application, peers, read_guard, pollTime } = this.#options;
    read_guard.poll(this.#reported_app);
    if (application.is_standby) {
      pollTime();
      application.standby.compare(this.unanswered_from);
      this.#noteDifference();
      void this.#explain();
    }
    const is_ready = application.is_standby && this.#is_ready;
    // The leader may be waiting for this report.
    if (is_ready && !this.#was_ready) peers.greetAll();
    this.#was_ready = is_ready;
    application.shared_files?.poll(this.#active_version_view);
    this.#runner.poll();
    this.#scanIfClosing();
    this.#prepare();
    this.#reloader.poll();
    application.poll();
    this.#waiter.poll();
    this.#report();
  }

  /**
   * Without the active version, a difference blocks the standby by itself, until it has loaded a later snapshot.
   * Responses before `from` are those of an earlier version.
   */
  #noteDifference(): void {
    const { state, application } = this.#options;
    const { version, standby, consumer } = application;
    if (version === undefined || !consumer.has_versions || runsActiveVersion(state)) return;
    const is_beside_active = this.#is_served && this.#leader?.is_present === true;
    if (is_beside_active && standby.differsFrom(state.learner.active_version?.from ?? 0)) {
      this.differences.add(version);
    }
  }

  /** After a close, an idle follower may be elected, and must not admit requests under an outdated version. */
  #scanIfClosing(): void {
    const is_closing = this.#runner.state.phase.purpose === 'stop' && this.closes;
    const leads = this.#options.state.proposer.term !== undefined;
    if (is_closing && leads && this.successor_scan.report.scan === 0) this.successor_scan.request();
  }

  get #active_version_view(): ActiveVersionView {
    const { state } = this.#options;
    const voters = this.#voters;
    const active = state.learner.active_version?.version;
    return {
      is_local: runsActiveVersion(state),
      is_running: voters.some(({ is_here, version }) => is_here && version === active),
      has_leader: knownLeader(state) !== undefined,
      are_all_reachable: voters.every(({ is_here }) => is_here),
    };
  }

  /** Fetches the details of the first divergence, for display. */
  async #explain(): Promise<void> {
    const { application, explain, now_ms } = this.#options;
    const { first } = application.standby.run ?? {};
    // Retried, because no leader may be known yet or it may not have the response.
    if (first === undefined || first.told !== undefined || now_ms() < this.#explains_from_ms) return;
    this.#explains_from_ms = now_ms() + RETRY_MS;
    // The entry may have been compacted. The divergence is then displayed without its details.
    const details = await explain(first.entry).catch(() => ({}));
    application.standby.explain(first.entry, details);
  }

  /** The last report of the leader, if another node leads. */
  get #leader(): PeerState | undefined {
    const { state, peers } = this.#options;
    const { leader } = state.election;
    return leader === undefined ? undefined : peers.peerState(leader);
  }

  /** The version that the leader has announced for a cutover. */
  get #next(): NextVersion | undefined {
    return this.#leader?.next;
  }

  /** Prestarts a process of the next version, which waits for the cutover snapshot. */
  #prepare(): void {
    const { application } = this.#options;
    const next = this.#next;
    const is_target = next !== undefined && next.version === application.version;
    const can_load = application.is_standby && this.#standby_report?.loads === true;
    if (is_target && next.state === undefined && can_load) application.refresh();
    // The cutover was abandoned.
    if (!is_target && application.is_fresh) application.reload();
  }

  /** Whether the local standby could execute the next entry. */
  get #is_ready(): boolean {
    const standby = this.#standby_report;
    return standby !== undefined && standby.agreed >= this.#options.state.learner.committed;
  }

  /** Call after each greeting from a member. */
  onGreeting(from: AgentIndex): void {
    const { state, peers, driver, unanswered_index, application } = this.#options;
    const peer = peers.peerState(from);
    const { unanswered_from, version, standby, ineligible, close } = peer;
    // Every release that reports an unanswered index also responds to read index requests.
    const may_request = from === state.election.leader && unanswered_from !== undefined;
    if (may_request && unanswered_index.from === undefined) driver.dispatch({ type: 'request-read-index' });
    // A stopping follower is no successor, so it need not start a standby.
    if (this.#stop_count === undefined) this.successor_scan.onGreeting(peer, from === state.election.leader);
    const is_stopping = ineligible?.code === 'stopping';
    // That node waits for a greeting that follows its announcement.
    if (is_stopping && !this.#stopping.has(from)) peers.greetAll();
    if (is_stopping) this.#stopping.add(from);
    else this.#stopping.delete(from);
    // No immediate action is needed if both nodes run the active version.
    const is_same = version === application.version && standby === undefined && !application.is_standby;
    if (!is_same || is_stopping || close?.is_closing === true || this.is_busy) this.#poll();
  }

  /** See `UpgradeRunner.propose`. */
  propose(change: VersionChange): void {
    this.#runner.propose(change);
  }

  /** Whether a cutover, a close or a stop is in progress. */
  get is_busy(): boolean {
    const { phase, stop } = this.#runner.state;
    return phase.name !== 'serving' || stop !== undefined;
  }

  /** Call when the commit index advances. A new cluster names its version right after its first request. */
  committed(): void {
    const { learner, proposer } = this.#options.state;
    const is_early = learner.active_version === undefined && learner.committed <= EARLY_ENTRIES;
    if (is_early && proposer.term !== undefined) this.#runner.poll();
  }

  /** Call after each batch of events. One of them may be the connection of an application that waits for its name. */
  handled(): void {
    if (!this.#is_fast && this.#cancel !== undefined && this.#is_naming) this.start();
  }

  /** Call when the leader has responded to all accepted requests. */
  finished(): void {
    this.#runner.poll();
  }

  /** Call when the leader changes. */
  onLeader(): void {
    this.successor_scan.withdraw();
    if (this.is_busy || this.#stopping.size > 0) this.#runner.poll();
  }

  /** The application state to include in greetings. */
  get app_report(): AppReport {
    const { application, snapshots, unanswered_index, read_guard } = this.#options;
    const next = nextVersion(this.#runner.state);
    const { failure } = this.#runner.state;
    const { is_closing, closed } = closeReport(this.#runner.state);
    const close = {
      is_closing,
      closed: closed === undefined ? 0 : closed + 1,
      has_process: application.has_process,
      ...this.successor_scan.report,
    };
    const { from } = unanswered_index;
    const { rollout } = this;
    const standby = this.#standby_report;
    const differences = this.differences.report;
    return {
      version: application.version ?? '',
      saved: snapshots.newest,
      silent_from: from === undefined ? 0 : from + 1,
      ...(read_guard.onReport(this.#reported_app) && { is_unguarded: true }),
      next_version: next?.version ?? '',
      next_state: next?.state === undefined ? 0 : next.state + 1,
      ...application.features,
      ...(differences && { differences }),
      ...(this.closes && { close }),
      ...(standby && { standby: { ...standby, ...(rollout?.is_veto && { is_blocked: true }) } }),
      ...(rollout && { rollout: { state: rollout.state, reason: rollout.advice?.cause ?? rollout.reason } }),
      ...(failure !== undefined && { cutover_failure: printable(failure.reason, MAX_ERROR_LENGTH) }),
    };
  }

  get #reported_app(): ReportedApp {
    const { version, features } = this.#options.application;
    return { version, serves_reads: features.serves_reads };
  }

  get #standby_report(): AppReport['standby'] {
    const { state, application } = this.#options;
    const { version, standby, is_fresh } = application;
    const { run } = standby;
    if (is_fresh) {
      return { state: entryOf(0), agreed: entryOf(0), is_alike: true, loads: true, is_fresh, about: '' };
    }
    if (run === undefined) return undefined;
    const { summary } = application;
    if (!('saves' in summary) || summary.busy === 'loading' || summary.done === null) return undefined;
    return {
      state: run.state,
      agreed: standby.agreed(entryOf(summary.done)),
      is_alike: standby.is_matching,
      loads: summary.saves,
      is_fresh,
      about: describe(standby.seen, state.learner.active_version?.version, version),
    };
  }

  /** The voter that has sent a message most recently comes first, because it is most likely alive. */
  get #voters(): Voter[] {
    const { state, peers } = this.#options;
    const { self } = state.config;
    const voters = state.learner.membership.voters.map((index) => {
      if (index === self) return { voter: this.#own_voter, idle_ms: 0 };
      const peer = peers.peerState(index);
      return { voter: this.#voterOf(index, peer), idle_ms: peer.idle_ms ?? Number.MAX_VALUE };
    });
    if (this.#stop_count !== undefined) voters.sort((a, b) => a.idle_ms - b.idle_ms);
    return voters.map(({ voter }) => voter);
  }

  get #own_voter(): Voter {
    const { state, application, snapshots } = this.#options;
    return {
      index: state.config.self,
      is_here: true,
      is_ineligible: false,
      is_eligible: false,
      is_stopping: this.#stop_count !== undefined,
      is_informed: true,
      is_witness: state.config.is_witness === true,
      version: application.version,
      standby: this.#standby_report,
      files: 'checked',
      has_process: application.has_process,
      saved: snapshots.newest,
      close: this.closes ? closeReport(this.#runner.state) : undefined,
    };
  }

  #voterOf(index: AgentIndex, peer: PeerState): Voter {
    const { is_present, ineligible, version, standby, lacks_save, serves_reads, witness, close } = peer;
    const is_stopping = this.#stop_count !== undefined;
    return {
      index,
      is_here: is_present,
      is_ineligible: ineligible !== undefined,
      is_diverged: ineligible?.code === 'app-diverged',
      is_eligible: is_stopping && this.#options.handover.isEligible(index),
      is_stopping: ineligible?.code === 'stopping',
      is_informed: this.#hasHeardSince(peer, this.#stop_count),
      is_witness: witness === true,
      version,
      standby,
      lacks_save,
      serves_reads,
      files: this.successor_scan.filesOf(peer),
      has_process: close?.has_process ?? true,
      saved: peer.saved ?? entryOf(0),
      close: close && { is_closing: close.is_closing, closed: entryBefore(close.closed) },
    };
  }

  /** Whether a peer sent its last report after this node's greeting `count`, in this incarnation. */
  #hasHeardSince({ heard = 0 }: PeerState, count = Infinity): boolean {
    return heard > count && heard <= this.#options.peers.greeting_count;
  }

  /** The result of `frontierOf` for the members' greetings. */
  get unanswered_from(): Entry | undefined {
    const { state, peers } = this.#options;
    const { round } = state.acceptor.promised;
    if (this.#term?.round !== round) this.#term = { round, count: peers.greeting_count };
    const others = [...state.learner.membership.voters, ...this.#consulted_non_voters].filter(
      (member) => member !== state.config.self,
    );
    return frontierOf([this.#own_report, ...others.map((member) => this.#reportOf(member))]);
  }

  /**
   * A member without a vote responds to no write, but its reads can reveal what a new version would change. One
   * that has no application now may have had one before.
   */
  get #consulted_non_voters(): AgentIndex[] {
    const { state, application } = this.#options;
    if (runsActiveVersion(state) || application.features.serves_reads !== true) return [];
    return state.learner.membership.members
      .filter(({ role }) => role === 'learner' || role === 'joining')
      .map(indexOf)
      .filter((member) => member !== state.config.self);
  }

  get #non_voters(): Voter[] {
    const { peers } = this.#options;
    return this.#consulted_non_voters.map((index) => this.#voterOf(index, peers.peerState(index)));
  }

  get #own_report(): ResponseReport {
    const { unanswered_index, read_guard } = this.#options;
    return {
      unanswered_from: unanswered_index.from,
      is_reachable: true,
      is_current: true,
      may_respond: read_guard.onReport(this.#reported_app),
    };
  }

  #reportOf(member: AgentIndex): ResponseReport {
    const { state, peers } = this.#options;
    const { active_version, membership } = state.learner;
    const peer = peers.peerState(member);
    // A voter responds to writes even without an application.
    const runs_active =
      active_version === undefined || membership.voters.includes(member)
        ? peer.witness !== true && isActiveVersion(active_version, peer.version)
        : mayReadActive(active_version.version, peer);
    // A member that has not applied the last activation cannot tell whether it needs a guard.
    const knows_active = (peer.committed ?? 0) > (active_version?.at ?? -1);
    const is_guarded = knows_active && peer.is_unguarded !== true;
    return {
      unanswered_from: peer.unanswered_from,
      // This also excludes a delayed greeting of an earlier incarnation.
      is_reachable: peers.isConnected(member),
      is_current: this.#hasHeardSince(peer, this.#term?.count),
      // A node that runs the active version responds like this one, if that runs it too.
      may_respond: !runsActiveVersion(state) && (runs_active || !is_guarded),
    };
  }

  get #wanted(): SnapshotFilter {
    const { state, application, snapshots } = this.#options;
    const { is_fresh, lacks_state, standby } = application;
    const { active_version, skips, first } = state.learner;
    // Restarting would not help a standby that cannot load snapshots.
    if (this.#run?.loads === false && !runsActiveVersion(state)) return undefined;
    return wantedStates({
      is_fresh,
      lacks_state,
      skips,
      next: this.#next?.state,
      run: standby.run?.state,
      active_version,
      is_active: runsActiveVersion(state),
      kept: snapshots.kept,
      first,
    });
  }
}

function describeChange(file: Application['latest_file']): string | undefined {
  if (file === undefined) return undefined;
  const time = new Date(file.changed_ms).toISOString().replace(/\.\d+Z$/, 'Z');
  return `Its most recently changed file is ${printable(file.name)} (${time})`;
}
