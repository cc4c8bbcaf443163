import { runsActiveVersion } from '../../core/state/versions.js';
import { isActiveVersion, type ActiveVersion } from '../../core/types/app-version.js';
import type { AgentState } from '../../core/state/state.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import type { Event } from '../../core/types/event.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { After } from '../../driver/ports.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { AppReport } from '../members/peer-state.js';
import { STOPPING } from '../members/member-list.js';
import { list } from '../members/plan.js';
import type { Handover } from '../members/handover.js';
import type { Peers } from '../members/peers.js';
import type { NextVersion } from '../members/peer-state.js';
import type { NodeSnapshots } from '../snapshots/node-snapshots.js';
import type { Application } from '../app/application.js';
import { StandbyReloader, wantedStates, type SavedState, type SnapshotFilter } from './standby-reloader.js';
import { unansweredFrom, type UnansweredIndex } from './unanswered-index.js';
import { describe, type Divergence } from '../app/divergence/standby.js';
import { Cutover } from './cutover.js';
import type { VersionStep, VoterVersion } from './version-step.js';

/**
 * Time limit for the final snapshot. A container is killed ten seconds after the stop signal, and the
 * application needs part of that to exit.
 */
const MAX_SAVE_MS = 5_000;

/** Time limit for a cutover during shutdown. */
const MAX_CUTOVER_MS = 4_000;

/**
 * How long a stopping leader waits for outstanding responses. They never arrive if a majority has already
 * stopped.
 */
const MAX_DRAIN_MS = 500;

/** A snapshot up to this size is saved within milliseconds. */
const SMALL_STATE_BYTES = 4 * 1024 * 1024;

/** A stopping node may be made leader after its final snapshot and then has to save another. */
const MAX_LAST_SAVES = 3;

/** Time for other stopping nodes to announce their shutdown. */
const OTHERS_MS = 200;

/** Requests that are blocked for this long are reported, because the cause is not transient. */
const BLOCKED_MS = 1_000;

/**
 * The same delay while a member may still return or report the missing digests, which takes seconds on a busy
 * machine. Suggesting `paxosd rewrite` earlier could make an operator invalidate responses needlessly.
 */
const MAX_REPORT_WAIT_MS = 10_000;

/** Poll interval while the local version is a standby, and while it is active. */
const POLL_MS = 100;
const IDLE_POLL_MS = 500;

/** Retry interval for fetching the original response at a divergence. */
const EXPLAIN_MS = 1_000;

/** Poll interval during a cutover, when clients are waiting. */
const FAST_POLL_MS = 5;

export interface VersionsOptions {
  readonly state: AgentState;
  readonly application: Pick<
    Application,
    | 'version'
    | 'is_version_sure'
    | 'waits'
    | 'can_save'
    | 'standby'
    | 'summary'
    | 'is_fresh'
    | 'lacks_state'
    | 'refresh'
    | 'reload'
  >;
  readonly snapshots: Pick<NodeSnapshots, 'kept' | 'newest' | 'state_bytes' | 'copy' | 'saveNow'>;
  readonly peers: Pick<Peers, 'peerState' | 'greetAll' | 'whyNotAll'>;
  readonly handover: Pick<Handover, 'is_under_way' | 'give'>;
  readonly unanswered_index: UnansweredIndex;
  /** Fetches the request at an entry and the response that clients received. */
  readonly explain: (entry: Entry) => Promise<Pick<Divergence, 'asked' | 'told'>>;
  readonly driver: { dispatch(event: Event): void };
  readonly drawHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
  readonly log: Log;
}

/** Why no requests can be served, and how long that must last before it is reported as permanent. */
interface Blocker {
  readonly why: string;
  readonly after_ms: number;
}

/** Coordinates application upgrades on a node (spec.md, "Application versions"). */
export class Versions {
  readonly #options: VersionsOptions;
  readonly #cutover: Cutover;
  readonly #reloader: StandbyReloader;
  #cancel: (() => void) | undefined;
  /** Whether the local standby was ready for the next entry at the last poll. */
  #was_ready = false;
  /** Earliest time of the next attempt to fetch the details of a divergence. */
  #explains_from_ms = -Infinity;
  /** Why no requests can be served, and since when. */
  #blocked: { readonly why: string; readonly since_ms: number; is_logged: boolean } | undefined;

  constructor(options: VersionsOptions) {
    const { state, application, snapshots, peers, handover, driver, drawHex, after, now_ms, log } = options;
    this.#options = options;
    this.#cutover = new Cutover({
      state,
      driver,
      drawHex,
      after,
      now_ms,
      log,
      voters: () => this.#voters,
      isSure: () => application.is_version_sure,
      isNewest: () => !this.#reloader.is_due,
      saves: () => application.can_save,
      save: (answers_from) => snapshots.saveNow(answers_from),
      greetAll: () => peers.greetAll(),
      handOver: (to) => {
        if (!handover.is_under_way) handover.give(to);
      },
      allKnow: (format) => peers.whyNotAll(format) === undefined,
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
    const { state, application, after } = this.#options;
    const isSoon = this.#cutover.is_under_way || this.#next !== undefined;
    const isCalm = runsActiveVersion(state) && !application.waits;
    this.#cancel = after(isSoon ? FAST_POLL_MS : isCalm ? IDLE_POLL_MS : POLL_MS, () => {
      this.#poll();
      this.start();
    });
  }

  /**
   * Saves a final snapshot before shutdown if it may be needed. If the other nodes cannot continue without
   * this one, they may all restart with a new version, which then starts from this snapshot.
   */
  async beforeStop(): Promise<void> {
    const { state, application, snapshots, log } = this.#options;
    await this.#wait(MAX_CUTOVER_MS, this.#cutover.beforeStop());
    this.#cutover.stop();
    if (!application.can_save || state.learner.configuration === undefined) return;
    // Other nodes may be stopping at the same time. Saving a small snapshot is faster than finding out.
    const isSmall = snapshots.state_bytes <= SMALL_STATE_BYTES;
    if (!isSmall) await this.#wait(OTHERS_MS);
    if (!isSmall && !this.#isNeeded) return;
    for (let saves = 0; saves < MAX_LAST_SAVES; saves++) {
      // Drain first: a response sent after the snapshot would have to be reproduced by the new version.
      await this.#cutover.rest(MAX_DRAIN_MS);
      if (snapshots.newest >= state.learner.committed) return;
      const saved = snapshots.saveNow().then(
        () => undefined,
        (error: unknown) => {
          const text = `cannot save a final snapshot before shutdown: ${describeError(error)}`;
          log('warn', 'state-not-saved', text);
        },
      );
      await this.#wait(MAX_SAVE_MS, saved);
      // Repeat if another stopping node has made this one leader, because clients may have received more
      // responses.
      if (state.proposer.reign === undefined) return;
    }
  }

  /** Whether the remaining voters lack a quorum or none of them runs the active version. */
  get #isNeeded(): boolean {
    const { state, peers } = this.#options;
    const { deciding, membership } = state.learner;
    const { voters } = membership;
    const staying = voters.filter((voter) => {
      const { is_present, unfit } = peers.peerState(voter);
      return voter !== state.config.self && is_present && unfit !== STOPPING;
    });
    const isLast = !staying.some((voter) => isActiveVersion(deciding, peers.peerState(voter).version));
    return voters.includes(state.config.self) && (isLast || staying.length < quorumSize(voters.length));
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

  /** The first entry at which the local standby diverges or cannot be verified, if any. */
  get #differs_from(): Entry | undefined {
    const { life, unknown } = this.#options.application.standby;
    const first = life?.first?.entry;
    return first === undefined ? unknown : entryOf(Math.min(first, unknown ?? first));
  }

  /**
   * Implements `paxosd rewrite`: activates the local version although it diverges at `entry`. Resolves to the
   * number of invalidated responses, or to an error message.
   */
  async rewrite(entry: Entry): Promise<{ readonly version: string; readonly different: number } | string> {
    const { state, application } = this.#options;
    const { version, standby } = application;
    const { life } = standby;
    const differs_from = this.#differs_from;
    if (runsActiveVersion(state)) return 'the leader runs the active version, so there is nothing to rewrite';
    if (life === undefined || version === undefined || differs_from === undefined)
      return "the leader's application has not finished replaying the log; try again when it has";
    if (entry !== differs_from) return `nothing was changed: the divergence begins at entry ${differs_from}`;
    const { different } = life;
    return (await this.#cutover.rewrite(version, life.state, entry)) ?? { version, different };
  }

  /** The next step; undefined if this node does not lead. */
  get step(): VersionStep | undefined {
    return this.#cutover.step;
  }

  /** Why this leader cannot serve requests because of its application version, if that is the case. */
  get obstacle(): string | undefined {
    const { state, application } = this.#options;
    const { deciding } = state.learner;
    if (deciding === undefined || runsActiveVersion(state) || state.proposer.reign === undefined)
      return undefined;
    const { version = '' } = application;
    const found = this.#blocker(deciding);
    if (found !== undefined && this.#lasted_ms(found) >= found.after_ms) return found.why;
    return `version ${version} of the application is replacing ${deciding.version}`;
  }

  #lasted_ms({ why }: Blocker): number {
    return why === this.#blocked?.why ? this.#options.now_ms() - this.#blocked.since_ms : 0;
  }

  #blocker(deciding: ActiveVersion): Blocker | undefined {
    const { version = '', standby } = this.#options.application;
    const { step } = this.#cutover;
    const voters = this.#voters;
    if (step?.kind === 'wait' && step.why !== undefined) {
      const isSaid = voters.every((voter) => !voter.is_here || voter.version !== undefined);
      return { why: step.why, after_ms: isSaid ? 0 : MAX_REPORT_WAIT_MS };
    }
    const entry = this.#differs_from;
    if (entry === undefined) return undefined;
    const isOtherwise = standby.life?.first?.entry === entry;
    const answers = isOtherwise
      ? `${version} diverges at entry ${entry}`
      : `no reachable member knows the response that clients received for entry ${entry}`;
    // An unreachable member may have the old program or a newer snapshot, or may confirm that no response was
    // sent.
    const silent = voters.flatMap(({ index, is_here }) => (is_here ? [] : index + 1));
    const rewrite = `paxosd rewrite ${entry}`;
    const advice =
      silent.length === 0
        ? `Start one member with the old program, or type: ${rewrite}`
        : `Start member ${list(silent)} again, or one member with the old program (as a last resort: ${rewrite})`;
    const isKnown = isOtherwise && voters.every((voter) => voter.is_here && voter.version !== undefined);
    return {
      why: `no reachable voter runs version ${deciding.version} of the application, and ${answers}. ${advice}`,
      after_ms: isKnown && !this.#reloader.is_due ? BLOCKED_MS : MAX_REPORT_WAIT_MS,
    };
  }

  /** Logs a blocker once it has persisted, for operators who watch only the log. */
  #report(): void {
    const { state, log, now_ms } = this.#options;
    const { deciding } = state.learner;
    const found = this.obstacle === undefined || deciding === undefined ? undefined : this.#blocker(deciding);
    if (found?.why !== this.#blocked?.why)
      this.#blocked = found && { why: found.why, since_ms: now_ms(), is_logged: false };
    const impeded = this.#blocked;
    if (found === undefined || impeded === undefined || impeded.is_logged) return;
    if (this.#lasted_ms(found) < Math.max(found.after_ms, BLOCKED_MS)) return;
    impeded.is_logged = true;
    log('warn', 'obstacle', `cannot serve requests: ${found.why}`);
  }

  stop(): void {
    this.#cancel?.();
    this.#cutover.stop();
  }

  #poll(): void {
    const { application, peers } = this.#options;
    if (application.waits) {
      application.standby.compare(this.#unansweredFrom);
      void this.#explain();
    }
    const isReady = application.waits && this.#isReady;
    // The leader may be waiting for this report.
    if (isReady && !this.#was_ready) peers.greetAll();
    this.#was_ready = isReady;
    this.#cutover.poll();
    this.#report();
    this.#prepare();
    this.#reloader.poll();
  }

  /** Fetches the details of the first divergence, for display. */
  async #explain(): Promise<void> {
    const { application, explain, now_ms } = this.#options;
    const { first } = application.standby.life ?? {};
    // Retried, because no leader may be known yet or it may not have the response.
    if (first === undefined || first.told !== undefined || now_ms() < this.#explains_from_ms) return;
    this.#explains_from_ms = now_ms() + EXPLAIN_MS;
    application.standby.explain(first.entry, await explain(first.entry));
  }

  /** The version that the leader has announced for a cutover. */
  get #next(): NextVersion | undefined {
    const { state, peers } = this.#options;
    const { leader } = state.election;
    return leader === undefined ? undefined : peers.peerState(leader).next;
  }

  /** Prestarts a process of the next version, which waits for the cutover snapshot. */
  #prepare(): void {
    const { application } = this.#options;
    const next = this.#next;
    const isMeant = next !== undefined && next.version === application.version;
    const canLoad = application.waits && this.appReport.standby?.loads === true;
    if (isMeant && next.state === undefined && canLoad) application.refresh();
    // The cutover was abandoned.
    if (!isMeant && application.is_fresh) application.reload();
  }

  /** Whether the local standby could execute the next entry. */
  get #isReady(): boolean {
    const { standby } = this.appReport;
    return standby !== undefined && standby.agreed >= this.#options.state.learner.committed;
  }

  /** Call after each greeting from a member. */
  heard(from: AgentIndex): void {
    const { state, peers, unanswered_index, application } = this.#options;
    const { silent_from, committed, version, standby } = peers.peerState(from);
    const knows = silent_from !== undefined && committed !== undefined;
    if (from === state.election.leader && knows) unanswered_index.hear(committed);
    // No immediate action is needed if both nodes run the active version.
    const isCalm = version === application.version && standby === undefined && !application.waits;
    if (!isCalm || this.#cutover.is_under_way) this.#poll();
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
  get appReport(): AppReport {
    const { state, application, snapshots, unanswered_index } = this.#options;
    const { version = '', standby, is_fresh } = application;
    const { next } = this.#cutover;
    const { from } = unanswered_index;
    const { life } = standby;
    const { summary } = application;
    const done = 'saves' in summary ? summary.done : null;
    const isThere = life !== undefined && 'saves' in summary && summary.busy !== 'loading' && done !== null;
    const waiting = isThere && {
      state: life.state,
      agreed: standby.agreed(entryOf(done)),
      is_alike: standby.is_alike,
      loads: summary.saves,
      is_fresh: false,
      about: describe(standby.seen, state.learner.deciding?.version, version),
    };
    const fresh = { state: entryOf(0), agreed: entryOf(0), is_alike: true, loads: true, is_fresh, about: '' };
    return {
      version,
      saved: snapshots.newest,
      silent_from: from === undefined ? 0 : from + 1,
      next_version: next?.version ?? '',
      next_state: next?.state === undefined ? 0 : next.state + 1,
      ...(is_fresh ? { standby: fresh } : waiting !== false && { standby: waiting }),
    };
  }

  get #voters(): VoterVersion[] {
    const { state, peers } = this.#options;
    const { version, standby } = this.appReport;
    return state.learner.membership.voters.map((index) => {
      if (index === state.config.self)
        return {
          index,
          is_here: true,
          is_unfit: false,
          version: version === '' ? undefined : version,
          standby,
        };
      const { is_present: is_here, unfit, version: theirs, standby: waiting } = peers.peerState(index);
      return { index, is_here, is_unfit: unfit !== undefined, version: theirs, standby: waiting };
    });
  }

  /** The entry from which no client has received a response; undefined if unknown. */
  get #unansweredFrom(): Entry | undefined {
    const { state, peers, unanswered_index } = this.#options;
    const { membership, deciding } = state.learner;
    return unansweredFrom(
      membership.voters.map((voter) => {
        if (voter === state.config.self) return { silent_from: unanswered_index.from, is_answering: false };
        const { silent_from, version } = peers.peerState(voter);
        const is_answering = voter === state.election.leader && version === deciding?.version;
        return { silent_from, is_answering };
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
    const { deciding, skips } = state.learner;
    return wantedStates({
      is_fresh,
      lacks_state,
      skips,
      next: this.#next?.state,
      life: standby.life?.state,
      deciding,
      decides: runsActiveVersion(state),
      kept: snapshots.kept,
    });
  }
}
