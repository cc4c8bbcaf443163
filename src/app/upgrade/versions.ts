/**
 * Coordinates the upgrades of the application on a node (spec.md, "Application versions").
 *
 * Two versions may respond differently to the same entry, so the log names the active version, and only that
 * one serves clients. An operator restarts the nodes with the new version, one at a time. On such a node it
 * runs as a standby: it follows the log, and its responses are only compared. Once a majority runs it, the
 * leader performs the cutover. This class polls the components and exchanges their state in the greetings:
 *
 *     Cutover            on the leader: logs the new version as active
 *     StandbyReloader    fetches the snapshot that the local application needs, and restarts it from there
 *     CrashSnapshot      saves the state before an entry that crashes the active version
 *     rolloutState       explains why the local version is not active yet
 *
 * Invariants:
 *
 * - The active version changes only by a log entry, so all nodes switch at the same entry.
 * - A new version starts from the state of the old one, and must reproduce all responses that clients have
 *   received since that state. Only the operator's `rewrite` overrides that.
 * - Before a node stops, it tries to save a snapshot if the remaining nodes may need it, because they may all
 *   restart with a new version.
 */
import { isBehind } from '../../core/liveness/catchup.js';
import { knownLeader } from '../../core/liveness/election.js';
import { knowsVersion, runsActiveVersion } from '../../core/state/versions.js';
import { isActiveVersion, mayBegin, missingSnapshotText } from '../../core/types/app-version.js';
import type { AgentState } from '../../core/state/state.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import type { Event } from '../../core/types/event.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { After } from '../../driver/ports.js';
import { describeError } from '../../common/errors.js';
import { printable, type Log } from '../../common/logging.js';
import { ConditionWaiter } from '../../cluster/common/condition-waiter.js';
import type { AppReport, NextVersion, PeerState } from '../../cluster/members/peer-state.js';
import { describeRollout, type Rollout } from '../../cluster/members/rollout.js';
import type { Handover } from '../../cluster/members/handover.js';
import type { Peers } from '../../cluster/members/peers.js';
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';
import type { Application } from '../runtime/application.js';
import type { ActiveVersionView } from '../runtime/shared-files.js';
import { StandbyReloader, wantedStates, type SavedState, type SnapshotFilter } from './standby-reloader.js';
import { unansweredFrom, type UnansweredIndex } from './unanswered-index.js';
import { describe, type Divergence } from '../runtime/divergence/standby.js';
import { failureOf, subjectOf } from '../runtime/app-summary.js';
import { CrashSnapshot } from './crash-snapshot.js';
import { Cutover, RETRY_MS } from './cutover.js';
import { whyVersionsUnsupported } from './format-support.js';
import {
  firstMismatch,
  MAX_ERROR_LENGTH,
  rolloutState,
  type RolloutState,
  type StandbyProgress,
} from './rollout-state.js';
import { countWitnesses, type VersionStep, type VoterVersion } from './version-step.js';
import type { Condition } from '../../cluster/common/condition.js';
import { awaitSnapshot, FINAL_SNAPSHOT_MS, type FinalSnapshotOptions } from './final-snapshot.js';

/**
 * Time limit for a cutover during shutdown, and for a `CrashSnapshot`. A container is killed ten seconds
 * after the stop signal, and the application needs part of that to exit.
 */
const SHUTDOWN_STEP_MS = 4_500;

/**
 * How long a stopping node waits for other nodes: for their own shutdown announcements, and for the votes on
 * outstanding requests, which never arrive if a majority has already stopped.
 */
const SHUTDOWN_PEERS_MS = 500;

/** A snapshot up to this size is saved within milliseconds. */
const SMALL_STATE_BYTES = 4 * 1024 * 1024;

/** A stopping node may be made leader after its final snapshot and then has to save another. */
const MAX_LAST_SAVES = 3;

/** Poll interval during a rollout. Otherwise it is `RETRY_MS`. */
const POLL_MS = 100;

/** Poll interval during a cutover, when clients are waiting. */
const FAST_POLL_MS = 5;

export interface VersionsOptions extends Pick<FinalSnapshotOptions, 'watchProgress'> {
  readonly state: AgentState;
  readonly application: Pick<
    Application,
    | 'is_replica'
    | 'version'
    | 'is_version_confirmed'
    | 'is_standby'
    | 'standby'
    | 'summary'
    | 'is_fresh'
    | 'lacks_state'
    | 'refresh'
    | 'reload'
    | 'features'
    | 'replay_to'
    | 'replaced_version'
    | 'unsaved_crash'
    | 'stopBefore'
    | 'is_stopped'
  > &
    Partial<Pick<Application, 'shared_files' | 'beforeFinalSnapshot'>>;
  readonly snapshots: Pick<
    NodeSnapshots,
    'kept' | 'newest' | 'state_bytes' | 'copy' | 'can_save' | 'saveNow' | 'saveBefore'
  >;
  readonly peers: Pick<Peers, 'peerState' | 'greetAll' | 'whyNotAll'>;
  readonly handover: Pick<Handover, 'is_in_progress' | 'forceTransfer'> &
    Partial<Pick<Handover, 'drainCalls'>>;
  readonly unanswered_index: UnansweredIndex;
  /** Fetches the request at an entry and the response that clients received. */
  readonly explain: (entry: Entry) => Promise<Pick<Divergence, 'asked' | 'told'>>;
  readonly driver: { dispatch(event: Event): void };
  readonly randomHex: (bytes: number) => string;
  readonly after: After;
  /** The timer of the periodic poll. Defaults to `after`. */
  readonly atNextTick?: After;
  readonly now_ms: () => number;
  readonly log: Log;
}

export class Versions {
  readonly #options: VersionsOptions;
  readonly #cutover: Cutover;
  readonly #reloader: StandbyReloader;
  readonly #crash_snapshot: CrashSnapshot;
  readonly #waiter: ConditionWaiter;
  #cancel: (() => void) | undefined;
  /** Whether the local standby was ready for the next entry at the last poll. */
  #was_ready = false;
  /** Earliest time of the next attempt to fetch the details of a divergence. */
  #explains_from_ms = -Infinity;
  /** A fingerprint of the comparison's progress and the reachable members, and when it last changed. */
  #progress = { fingerprint: '', since_ms: 0 };
  /** The last rollout state that was logged. */
  #logged: string | undefined;
  #is_yielding = false;

  constructor(options: VersionsOptions) {
    const { state, application, snapshots, peers, handover, driver, randomHex, after, now_ms, log } = options;
    this.#options = options;
    this.#crash_snapshot = new CrashSnapshot(options);
    this.#waiter = new ConditionWaiter(after);
    this.#cutover = new Cutover({
      state,
      driver,
      randomHex,
      after,
      now_ms,
      log,
      voters: () => this.#voters,
      isConfirmed: () => application.is_version_confirmed,
      isNewest: () => !this.#reloader.is_due,
      saves: () => snapshots.can_save,
      save: (answers_from) => snapshots.saveNow(answers_from),
      greetAll: () => peers.greetAll(),
      handOver: (to) => {
        if (!handover.is_in_progress) handover.forceTransfer(to);
      },
      drainCalls: handover.drainCalls?.bind(handover),
      whyUnsupported: () => whyVersionsUnsupported(state, peers),
    });
    this.#reloader = new StandbyReloader({
      now_ms,
      log,
      saved: () => this.#saved,
      known: () => state.learner.committed,
      kept: () => snapshots.kept,
      wanted: () => this.#wanted,
      copy: (least, from) => snapshots.copy(least, from),
      reload: () => application.reload(),
    });
  }

  start(): void {
    const { state, application, after, atNextTick = after } = this.#options;
    const is_soon = this.#cutover.is_in_progress || this.#next !== undefined;
    const is_steady =
      runsActiveVersion(state) && !application.is_standby && this.#crash_snapshot.entry === undefined;
    this.#cancel = atNextTick(is_soon ? FAST_POLL_MS : is_steady ? RETRY_MS : POLL_MS, () => {
      this.#poll();
      this.start();
    });
  }

  /**
   * Saves a final snapshot before shutdown if it may be needed. If the other nodes cannot continue without
   * this one, they may all restart with a new version, which then starts from this snapshot.
   * `has_tiebreaker`: the other of two voters can continue alone.
   */
  async beforeStop(has_tiebreaker = false): Promise<void> {
    const { state, application, snapshots, log } = this.#options;
    const is_pair = this.#voters.filter(({ is_witness }) => is_witness !== true).length === 2;
    this.#is_yielding = is_pair && (has_tiebreaker || countWitnesses(this.#voters) > 0);
    await this.#wait(SHUTDOWN_STEP_MS, this.#cutover.beforeStop());
    this.#cutover.stop();
    await this.#waiter.waitFor(() => this.#crash_snapshot.entry === undefined, SHUTDOWN_STEP_MS);
    if (!snapshots.can_save) return;
    // Other nodes may be stopping at the same time. Saving a small snapshot is faster than finding out.
    const is_small = snapshots.state_bytes <= SMALL_STATE_BYTES;
    if (!is_small) await this.#wait(SHUTDOWN_PEERS_MS);
    if (!is_small && !this.#is_needed) return;
    const until_ms = this.#options.now_ms() + FINAL_SNAPSHOT_MS;
    for (let saves = 0; saves < MAX_LAST_SAVES; saves++) {
      // Drain first: a response sent after the snapshot would have to be reproduced by the new version.
      await this.#cutover.rest(SHUTDOWN_PEERS_MS);
      if (snapshots.newest >= state.learner.committed) return;
      application.beforeFinalSnapshot?.();
      const saved = snapshots.saveNow().then(
        () => undefined,
        (error: unknown) => {
          const text = `cannot save a final snapshot before shutdown: ${describeError(error)}`;
          log('warn', 'state-not-saved', text);
        },
      );
      await awaitSnapshot(saved, until_ms, this.#options);
      // Repeat if another stopping node has made this one leader, because clients may have received more
      // responses.
      if (state.proposer.term === undefined) return;
    }
  }

  /** Whether the remaining voters lack a quorum or none of them runs the active version. */
  get #is_needed(): boolean {
    const { state, peers } = this.#options;
    const { active_version, membership } = state.learner;
    const { voters } = membership;
    const staying = voters.filter((voter) => {
      const { is_present, ineligible } = peers.peerState(voter);
      return voter !== state.config.self && is_present && ineligible?.code !== 'stopping';
    });
    const is_last = !staying.some((voter) => isActiveVersion(active_version, peers.peerState(voter).version));
    return voters.includes(state.config.self) && (is_last || staying.length < quorumSize(voters.length));
  }

  /** Resolves after `ms`, or earlier when `done` resolves. */
  #wait(ms: number, done?: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#options.after(ms, resolve);
      void done?.then(() => {
        cancel();
        resolve();
      });
    });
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
    const { state, application } = this.#options;
    const { version, standby } = application;
    const { run } = standby;
    const differs_from = firstMismatch(this.#run);
    if (runsActiveVersion(state)) return 'the leader runs the active version, so there is nothing to rewrite';
    if (run === undefined || version === undefined || differs_from === undefined) {
      return "the leader's application has not finished replaying the log; try again when it has";
    }
    if (entry !== differs_from) return `nothing was changed: the divergence begins at entry ${differs_from}`;
    const { different } = run;
    return (await this.#cutover.rewrite(version, run.state, entry)) ?? { version, different };
  }

  /** The next step; undefined if this node does not lead. */
  get step(): VersionStep | undefined {
    return this.#cutover.step;
  }

  /** The rollout state of this node; undefined if its version is the active one. */
  get rollout(): RolloutState | undefined {
    const { state, application, now_ms } = this.#options;
    const { active_version } = state.learner;
    const { version } = application;
    if (active_version === undefined || version === undefined || runsActiveVersion(state)) return undefined;
    const { summary, standby, is_fresh } = application;
    const leads = state.proposer.term !== undefined;
    const is_current = leads ? knowsVersion(state) : !isBehind(state);
    const startup = 'obstacle' in summary ? summary.obstacle : 'no application is connected';
    return rolloutState({
      version,
      active_version: active_version.version,
      is_replaced: application.replaced_version === version,
      leader: is_current ? knownLeader(state) : undefined,
      voters: this.#voters,
      run: this.#run,
      failure: application.shared_files?.conflict ?? failureOf(application),
      startup: startup ?? (this.#reloader.is_due ? 'fetching the newest snapshot' : undefined),
      crashed_at: standby.crashed_at,
      is_announced: is_fresh || this.#next?.version === version,
      cutover_failure: leads ? this.#cutover.failure : this.#leader?.cutover_failure,
      stalled_ms: this.#fingerprint === this.#progress.fingerprint ? now_ms() - this.#progress.since_ms : 0,
    });
  }

  /** Why this node is not ready because of its application version, if that is the case. */
  get condition(): Condition | undefined {
    const { rollout } = this;
    const is_ready = rollout?.state === 'able' && this.#options.state.proposer.term === undefined;
    if (rollout === undefined) return this.#missing_snapshot;
    if (is_ready) return undefined;
    const { suggestion } = rollout;
    const describe = (reason: string): string => this.#describe({ ...rollout, reason });
    return {
      code: 'app-standby',
      text: describe(rollout.reason),
      ...(suggestion && { suggestion: { ...suggestion, text: describe(suggestion.text) } }),
    };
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
    const text = `${subjectOf(application)} has to restart from a snapshot of the active version`;
    return { code: 'app-reloading', text };
  }

  #describe(rollout: Rollout): string {
    const { application } = this.#options;
    return `version ${application.version ?? ''} of ${subjectOf(application)} ${describeRollout(rollout)}`;
  }

  get #fingerprint(): string {
    const members = this.#voters.map(({ is_here, version }) => is_here && version);
    return JSON.stringify([this.#run, members]);
  }

  /** Logs each change of the rollout state, and sends it to the peers. */
  #report(): void {
    const { state, peers, log, now_ms } = this.#options;
    const fingerprint = runsActiveVersion(state) ? '' : this.#fingerprint;
    if (fingerprint !== this.#progress.fingerprint) this.#progress = { fingerprint, since_ms: now_ms() };
    const { rollout } = this;
    const is_outage = rollout?.state === 'blocked' && state.proposer.term !== undefined;
    const missing = state.proposer.term === undefined ? undefined : this.#missing_snapshot;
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
    this.#cutover.stop();
    this.#waiter.stop();
  }

  #poll(): void {
    const { application, peers } = this.#options;
    if (application.is_standby) {
      application.standby.compare(this.unanswered_from);
      void this.#explain();
    }
    const is_ready = application.is_standby && this.#is_ready;
    // The leader may be waiting for this report.
    if (is_ready && !this.#was_ready) peers.greetAll();
    this.#was_ready = is_ready;
    application.shared_files?.poll(this.#active_version_view);
    this.#cutover.poll();
    this.#prepare();
    this.#reloader.poll();
    this.#crash_snapshot.poll();
    this.#waiter.poll();
    this.#report();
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
    application.standby.explain(first.entry, await explain(first.entry));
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
    const { state, peers, unanswered_index, application } = this.#options;
    const { unanswered_from, committed, version, standby } = peers.peerState(from);
    const knows = unanswered_from !== undefined && committed !== undefined;
    if (from === state.election.leader && knows) unanswered_index.onCommitted(committed);
    // No immediate action is needed if both nodes run the active version.
    const is_steady = version === application.version && standby === undefined && !application.is_standby;
    if (!is_steady || this.#cutover.is_in_progress) this.#poll();
  }

  /** Call when the commit index advances. */
  committed(): void {
    this.#cutover.committed();
  }

  /** Call when the leader has responded to all accepted requests. */
  finished(): void {
    this.#cutover.finished();
  }

  /** The application state to include in greetings. */
  get app_report(): AppReport {
    const { application, snapshots, unanswered_index } = this.#options;
    const { next, failure } = this.#cutover;
    const { from } = unanswered_index;
    const { rollout } = this;
    const standby = this.#standby_report;
    return {
      version: application.version ?? '',
      saved: snapshots.newest,
      silent_from: from === undefined ? 0 : from + 1,
      next_version: next?.version ?? '',
      next_state: next?.state === undefined ? 0 : next.state + 1,
      ...application.features,
      ...(standby && { standby: { ...standby, ...(rollout?.is_veto && { is_blocked: true }) } }),
      ...(rollout && { rollout: { state: rollout.state, reason: rollout.reason } }),
      ...(failure !== undefined && { cutover_failure: printable(failure, MAX_ERROR_LENGTH) }),
    };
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

  get #voters(): VoterVersion[] {
    const { state, peers, application } = this.#options;
    return state.learner.membership.voters.map((index) => {
      if (index === state.config.self) {
        return {
          index,
          is_here: true,
          is_ineligible: false,
          is_yielding: this.#is_yielding && runsActiveVersion(state),
          version: application.version,
          standby: this.#standby_report,
        };
      }
      const { is_present, ineligible, version, standby, lacks_save, serves_reads, witness } =
        peers.peerState(index);
      return {
        index,
        is_here: is_present,
        is_ineligible: ineligible !== undefined,
        is_witness: witness === true,
        version,
        standby,
        lacks_save,
        serves_reads,
      };
    });
  }

  /** The entry from which no client has received a response; undefined if unknown. */
  get unanswered_from(): Entry | undefined {
    const { state, peers, unanswered_index } = this.#options;
    const { membership, active_version } = state.learner;
    return unansweredFrom(
      membership.voters.map((voter) => {
        if (voter === state.config.self) {
          return { unanswered_from: unanswered_index.from, is_answering: false };
        }
        const { unanswered_from, version } = peers.peerState(voter);
        const is_answering = voter === state.election.leader && version === active_version?.version;
        return { unanswered_from, is_answering };
      }),
    );
  }

  get #saved(): SavedState[] {
    const { state, peers } = this.#options;
    return state.learner.membership.voters.flatMap((member) => {
      if (member === state.config.self) return [];
      const { is_present, saved } = peers.peerState(member);
      return is_present && saved !== undefined ? [{ member, entry: saved }] : [];
    });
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
