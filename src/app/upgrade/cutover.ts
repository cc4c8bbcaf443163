/**
 * Switches to a new version of the application between two requests, on the leader (spec.md, "Application
 * versions").
 *
 * The new version must not replay the requests of the old one, to which it may respond differently. It starts
 * from the old version's state instead. If the leader runs the old version, the steps are:
 *
 * 1. Trial: save a snapshot, and wait until a majority has loaded it. Clients are still served.
 * 2. Wait for the running outbound calls, and let the members prestart a process of the new version.
 * 3. Pause proposals, wait for the pending responses, and save the final snapshot.
 * 4. Wait until a majority has loaded that snapshot into the new version.
 * 5. Log the new version as active, and transfer leadership to a member that runs it.
 *
 * If no member runs the old version, the new one continues from the snapshot that it has loaded, provided
 * that it reproduces all later responses.
 *
 * Invariants:
 *
 * - Nothing changes until the entry of step 5 is chosen. If a step fails, the old version resumes, and the
 *   cutover is retried with a backoff.
 * - Clients wait only from step 3 on, under one deadline.
 * - At most one attempt is in progress, and it fails when the leadership term ends.
 */
import { isQuiesced } from '../../core/handover.js';
import type { AgentState } from '../../core/state/state.js';
import { runsActiveVersion } from '../../core/state/versions.js';
import type { VersionChange } from '../../core/types/app-version.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';
import type { Event } from '../../core/types/event.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { After } from '../../driver/ports.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { ConditionWaiter } from '../../cluster/common/condition-waiter.js';
import type { NextVersion } from '../../cluster/members/peer-state.js';
import { nextConfiguration } from '../../cluster/members/plan.js';
import {
  countWitnesses,
  countYielding,
  keepsOwnState,
  nextVersionStep,
  type StandbyReport,
  type VersionStep,
  type VoterVersion,
} from './version-step.js';

/** While the log is this short, every commit triggers a check whether all voters run the same version. */
const EARLY_ENTRIES = 64;

/** Maximum time that a cutover blocks clients. After that, the old version resumes. */
export const MAX_WAIT_MS = 3_000;

/**
 * Maximum time for members to load a large snapshot in the trial run and to prestart a process. Clients are
 * served meanwhile, but blocked in the cutover for about as long as loading took. Also the longest backoff.
 */
const MAX_TRIAL_MS = 60_000;

/** The cutover may take this many times as long as the trial run. */
const TOLERANCE = 2;

/** Delay before a step that blocks no client is repeated. */
export const RETRY_MS = 500;

/**
 * How long a stopping leader waits for a member's first report. That member's `/readyz` can return 200, and
 * so let the rolling restart continue, before its next greeting arrives.
 */
const LAST_REPORT_MS = 1_000;

const TOO_FEW = 'too few members loaded the snapshot in time';

/** Waits for a condition. Rejects with `failure` on timeout. */
type Wait = (isOver: () => boolean, failure: string) => Promise<void>;

export interface CutoverOptions {
  readonly state: AgentState;
  /** The current voters, including this node. */
  readonly voters: () => readonly VoterVersion[];
  readonly driver: { dispatch(event: Event): void };
  /** Whether the local application version is confirmed. */
  readonly isConfirmed: () => boolean;
  /** Whether the local standby started from the newest snapshot of any member. */
  readonly isNewest: () => boolean;
  /** Whether the local application can save a snapshot. */
  readonly saves: () => boolean;
  /** Saves a snapshot that includes the responses from `answers_from`. Resolves to its entry. */
  readonly save: (answers_from?: Entry) => Promise<Entry>;
  /** Sends this node's state to all peers immediately. */
  readonly greetAll: () => void;
  /** Transfers leadership to a member that runs the active version. */
  readonly handOver: (to: AgentIndex) => void;
  /** Pauses outbound calls until the returned function is called, and reports when none is running. */
  readonly drainCalls?: ((onDrained: () => void) => () => void) | undefined;
  /** See `whyVersionsUnsupported`. */
  readonly whyUnsupported: () => string | undefined;
  readonly randomHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
  readonly log: Log;
}

export class Cutover {
  readonly #options: CutoverOptions;
  readonly #waiter: ConditionWaiter;
  #attempt: Promise<void> | undefined;
  /** Whether the leader has responded to all accepted requests. */
  #is_finished = false;
  #retry_at_ms = -Infinity;
  /** Number of consecutive failed cutovers. */
  #failures = 0;
  /** The last failed cutover, for as long as a majority runs that version. */
  #failure: { readonly version: string; readonly reason: string } | undefined;
  #next: NextVersion | undefined;
  #is_stopped = false;
  #resumeCalls: (() => void) | undefined;

  constructor(options: CutoverOptions) {
    this.#options = options;
    this.#waiter = new ConditionWaiter(options.after);
  }

  /** The version that is about to become active, if any. */
  get next(): NextVersion | undefined {
    return this.#next;
  }

  /** Why this leader's last cutover failed, if it is still pending. */
  get failure(): string | undefined {
    return this.#failure?.reason;
  }

  get is_in_progress(): boolean {
    return this.#attempt !== undefined;
  }

  /** The next step; undefined if this node does not lead. */
  get step(): VersionStep | undefined {
    const { state, voters } = this.#options;
    if (state.proposer.term === undefined) return undefined;
    return nextVersionStep(state.learner.active_version, state.config.self, voters());
  }

  /**
   * Call when the commit index advances. If all voters run the same version, a new cluster logs it right
   * after its first request.
   */
  committed(): void {
    const { learner, proposer } = this.#options.state;
    const is_early = learner.active_version === undefined && learner.committed <= EARLY_ENTRIES;
    if (is_early && proposer.term !== undefined && !this.is_in_progress) this.poll();
  }

  /** Call after each greeting from a member and when the local application makes progress. */
  poll(): void {
    this.#waiter.poll();
    const { state, handOver, isConfirmed, now_ms } = this.#options;
    const { term } = state.proposer;
    if (this.#failure !== undefined && !this.#isPending(this.#failure.version)) {
      this.#failure = undefined;
      this.#failures = 0;
    }
    if (
      term === undefined ||
      this.is_in_progress ||
      this.#is_stopped ||
      state.learner.committed < term.gap + term.inherited.length
    ) {
      return;
    }
    const step = this.step;
    switch (step?.kind) {
      case 'name':
        if (state.learner.committed > 0 && isConfirmed()) this.#propose({ version: step.version });
        return;
      case 'give-way':
        return handOver(step.to);
      case 'take-over':
        if (now_ms() >= this.#retry_at_ms && this.#mayBegin(step.version)) this.#begin(step.version);
        return;
      case 'wait':
      case undefined:
    }
  }

  /** Whether this node leads, and a majority runs `version` although it is not active. */
  #isPending(version: string): boolean {
    const { state, voters } = this.#options;
    if (state.proposer.term === undefined || state.learner.active_version?.version === version) return false;
    return this.#isMajority(voters().filter((voter) => voter.is_here && voter.version === version).length);
  }

  /**
   * Whether a cutover, which blocks clients, can succeed now. The local application may have only just
   * started and be unable to save a snapshot yet.
   */
  #mayBegin(version: string): boolean {
    const { state, saves } = this.#options;
    if (!runsActiveVersion(state)) return this.#is_ready;
    const isMatching = ({ state: from, is_alike, is_fresh }: StandbyReport): boolean =>
      from === 0 && is_alike && !is_fresh;
    return saves() || this.#isMajority(this.#standbys(version).filter(isMatching).length);
  }

  /** Whether the local standby could execute the next request. */
  get #is_ready(): boolean {
    const { state, isNewest } = this.#options;
    const { standby } = this.#own ?? {};
    if (standby === undefined || !isNewest()) return false;
    return keepsOwnState(standby) || standby.agreed >= state.learner.committed;
  }

  #begin(version: string): void {
    const { state, driver, greetAll, log, now_ms } = this.#options;
    this.#attempt = this.#cutOver(version)
      .catch((error: unknown) => {
        this.#failure = { version, reason: describeError(error) };
        this.#failures++;
        // The old version serves clients for longer than the next attempt may block them.
        const backoff_ms = Math.min(MAX_TRIAL_MS, MAX_WAIT_MS * 2 ** this.#failures);
        this.#retry_at_ms = now_ms() + (runsActiveVersion(state) ? backoff_ms : RETRY_MS);
        // A node that is shutting down does not resume proposals.
        if (!this.#is_stopped) driver.dispatch({ type: 'lead-on' });
        const text = `cutover to version ${version} of the application failed: ${describeError(error)}`;
        log('warn', 'version-waits', text);
      })
      .finally(() => {
        this.#attempt = undefined;
        this.#next = undefined;
        this.#resumeCalls?.();
        greetAll();
      });
  }

  /**
   * Activates the local version at the operator's request, although it diverges at entry `void_from`.
   * Resolves to an error message, or undefined on success.
   */
  async rewrite(version: string, from: Entry, void_from: Entry): Promise<string | undefined> {
    const refusal = this.#options.whyUnsupported();
    if (refusal !== undefined) return refusal;
    return this.#log({ version, from, void_from }, this.#deadline(MAX_WAIT_MS)).then(
      () => undefined,
      describeError,
    );
  }

  /** Rejects with the reason on failure. */
  async #cutOver(version: string): Promise<void> {
    const { state, whyUnsupported, log, now_ms } = this.#options;
    const refusal = whyUnsupported();
    if (refusal !== undefined) throw new Error(refusal);
    const began_ms = now_ms();
    const from = runsActiveVersion(state)
      ? await this.#switchFromActive(version)
      : await this.#switchWithoutActive(version);
    const ms = Math.round(now_ms() - began_ms);
    const text = `version ${version} of the application is now active`;
    log('info', 'version', text, { ms, ...(from !== undefined && { from }) });
  }

  /**
   * Performs a cutover when the old version runs on this node: the standbys load its latest snapshot.
   * Resolves to the snapshot's entry.
   */
  async #switchFromActive(version: string): Promise<Entry> {
    const { driver, saves, greetAll } = this.#options;
    const takesState = saves() && this.#standbys(version).every(({ loads }) => loads);
    let ahead = { sent: entryOf(0), ms: 0 };
    const trial = this.#deadline(MAX_TRIAL_MS, () => !this.#isPending(version));
    if (takesState) ahead = await this.#sendAhead(version, trial);
    // The cutover ends with a change of leader, which would interrupt running calls.
    const { drainCalls } = this.#options;
    if (drainCalls) await new Promise<void>((resolve) => (this.#resumeCalls = drainCalls(resolve)));
    if (takesState) {
      this.#next = { version, state: undefined };
      greetAll();
      const isPrepared = (): boolean => this.#isMajority(this.#fresh(version));
      await trial(isPrepared, 'too few members started the new version in time');
    }
    const wait = this.#deadline(Math.max(MAX_WAIT_MS, TOLERANCE * ahead.ms));
    this.#is_finished = false;
    driver.dispatch({ type: 'hand-over' });
    await wait(() => this.#is_finished, 'pending requests did not complete in time');
    const from = takesState ? await this.#save(ahead.sent, wait) : entryOf(0);
    if (takesState) this.#next = { version, state: from };
    greetAll();
    await wait(() => this.#isMajority(this.#ready(version, from).length), TOO_FEW);
    const [successor] = this.#ready(version, from);
    await this.#log({ version, from }, wait);
    if (successor !== undefined) driver.dispatch({ type: 'hand-over', successor });
    return from;
  }

  /**
   * Runs a trial while clients are still served. It distributes most of the cached responses to a majority,
   * measures how long loading a snapshot takes, exposes members that cannot load one, and warms up the code
   * path. Resolves to the snapshot's entry and the duration.
   */
  async #sendAhead(version: string, wait: Wait): Promise<{ readonly sent: Entry; readonly ms: number }> {
    const { greetAll, now_ms } = this.#options;
    const began_ms = now_ms();
    const sent = await this.#save(undefined, wait);
    greetAll();
    const started = (): number => this.#standbys(version).filter((one) => one.state >= sent).length;
    await wait(() => this.#isMajority(started()), TOO_FEW);
    return { sent, ms: now_ms() - began_ms };
  }

  /** Saves a snapshot and resolves to its entry. Rejects on timeout. */
  async #save(answers_from: Entry | undefined, wait: Wait): Promise<Entry> {
    const saving = this.#options.save(answers_from).catch((error: unknown) => {
      throw new Error(`the active version cannot save a snapshot: ${describeError(error)}`);
    });
    let is_saved = false;
    const saved = saving.then(() => {
      is_saved = true;
      this.#waiter.poll();
    });
    await Promise.race([saved, wait(() => is_saved, 'the snapshot was not saved in time')]);
    return saving;
  }

  /**
   * Performs a cutover when no member runs the old version: the new one continues from the snapshot that it
   * loaded. Resolves to that snapshot's entry.
   */
  async #switchWithoutActive(version: string): Promise<Entry | undefined> {
    const own = this.#own?.standby;
    if (own === undefined) throw new Error('the application has exited');
    const wait = this.#deadline(MAX_WAIT_MS);
    const from = keepsOwnState(own) ? undefined : own.state;
    const witnesses = (): number => countWitnesses(this.#options.voters());
    if (from !== undefined) {
      await wait(() => this.#isMajority(this.#ready(version, from).length + witnesses()), TOO_FEW);
    }
    await this.#log({ version, ...(from !== undefined && { from }) }, wait);
    return from;
  }

  #isMajority(members: number): boolean {
    const { voters } = this.#options.state.learner.membership;
    return members + countYielding(this.#options.voters()) >= quorumSize(voters.length);
  }

  /** Logs the version as active and waits until the entry is chosen. */
  async #log(change: VersionChange, wait: Wait): Promise<void> {
    const { learner } = this.#options.state;
    this.#propose(change);
    await wait(
      () => learner.active_version?.version === change.version,
      'the version change was not committed in time',
    );
  }

  /**
   * Returns a `Wait` whose calls share one deadline, and fail when this leadership term ends or
   * `isAbandoned`.
   */
  #deadline(limit_ms: number, isAbandoned = (): boolean => false): Wait {
    const { state, now_ms } = this.#options;
    const end_ms = now_ms() + limit_ms;
    const round = state.proposer.term?.round;
    const leads = (): boolean =>
      !this.#is_stopped && round !== undefined && state.proposer.term?.round === round;
    return async (isOver, failure) => {
      await this.#waiter.waitFor(() => isOver() || !leads() || isAbandoned(), Math.max(0, end_ms - now_ms()));
      if (!leads()) throw new Error('this node is no longer the leader');
      if (!isOver()) throw new Error(isAbandoned() ? 'a majority no longer runs that version' : failure);
    };
  }

  get #own(): VoterVersion | undefined {
    const { state, voters } = this.#options;
    return voters().find(({ index }) => index === state.config.self);
  }

  /**
   * Returns the members that are ready for the cutover: they run `version`, started from the snapshot `from`
   * and have matched every response since.
   */
  #ready(version: string, from: Entry): AgentIndex[] {
    const { state, voters } = this.#options;
    const { committed } = state.learner;
    const isReady = ({ is_here, standby, version: theirs }: VoterVersion): boolean =>
      is_here &&
      theirs === version &&
      standby?.is_fresh === false &&
      standby.is_blocked !== true &&
      standby.state === from &&
      (from === committed || standby.agreed >= committed);
    return voters()
      .filter(isReady)
      .map(({ index }) => index);
  }

  /** Returns the standby reports of the reachable members that run `version` and are not blocked. */
  #standbys(version: string): StandbyReport[] {
    const voters = this.#options.voters().filter((voter) => voter.is_here && voter.version === version);
    return voters.flatMap(({ standby }) =>
      standby === undefined || standby.is_blocked === true ? [] : standby,
    );
  }

  /** Returns the number of members with a prestarted process of `version`. */
  #fresh(version: string): number {
    return this.#standbys(version).filter(({ is_fresh }) => is_fresh).length;
  }

  #propose(app: VersionChange): void {
    const { state, driver, randomHex } = this.#options;
    const configuration = nextConfiguration(state.learner, randomHex);
    const format = app.from === undefined ? configuration.format : VERSIONS_FORMAT;
    driver.dispatch({ type: 'configure', configuration: { ...configuration, format, app } });
  }

  /** Call when the leader has responded to all accepted requests. */
  finished(): void {
    this.#is_finished = true;
    this.#waiter.poll();
  }

  /**
   * Performs a pending cutover before shutdown, because this node may be the last one that runs the active
   * version. Resolves when another node leads or the attempt fails.
   */
  async beforeStop(): Promise<void> {
    const { state } = this.#options;
    await this.#attempt;
    if (this.#awaits_report) await this.#waiter.waitFor(() => !this.#awaits_report, LAST_REPORT_MS);
    // That report may have started a cutover.
    await this.#attempt;
    const { step } = this;
    if (!runsActiveVersion(state) || step?.kind !== 'take-over' || !this.#mayBegin(step.version)) return;
    this.#begin(step.version);
    await this.#attempt;
    if (state.learner.active_version?.version === step.version) {
      await this.#waiter.waitFor(() => state.proposer.term === undefined, state.config.leader_timeout_ms);
    }
  }

  /**
   * Whether this node leads with the active version, and a member with another has not reported its standby.
   */
  get #awaits_report(): boolean {
    const { state, voters } = this.#options;
    const active = state.learner.active_version?.version;
    if (state.proposer.term === undefined || active === undefined || !runsActiveVersion(state)) return false;
    return voters().some(
      (one) => one.is_here && (one.version ?? active) !== active && one.standby === undefined,
    );
  }

  /** Pauses new proposals. Resolves when all accepted requests have a response, or on timeout. */
  async rest(timeout_ms: number): Promise<void> {
    const { state, driver } = this.#options;
    driver.dispatch({ type: 'hand-over' });
    await this.#waiter.waitFor(() => state.proposer.term === undefined || isQuiesced(state), timeout_ms);
  }

  /** Aborts the cutover in progress and prevents new ones. */
  stop(): void {
    this.#is_stopped = true;
    this.#waiter.stop();
  }
}
