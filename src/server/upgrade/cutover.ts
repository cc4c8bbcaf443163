import { isQuiesced } from '../../core/handover.js';
import type { AgentState } from '../../core/state/state.js';
import { runsActiveVersion } from '../../core/state/versions.js';
import type { VersionChange } from '../../core/types/app-version.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';
import type { Event } from '../../core/types/event.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { mutants } from '../../core/types/mutants.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { After } from '../../driver/ports.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { ConditionWaiter } from '../common/condition-waiter.js';
import type { NextVersion } from '../members/peer-state.js';
import { nextConfiguration } from '../members/plan.js';
import {
  keepsOwnState,
  nextVersionStep,
  type StandbyReport,
  type VersionStep,
  type VoterVersion,
} from './version-step.js';

/** As long as the log has no more entries, each one is a reason to look whether all voters run one version. */
const EARLY_ENTRIES = 64;

/** Clients wait no longer than that for another version to take over. Then the one before goes on. */
const MAX_WAIT_MS = 3_000;

/** So long members may take to begin with a large state; clients are answered meanwhile, and wait for as long later. */
const MAX_LARGE_MS = 60_000;

/** The second time may take so much longer. */
const TOLERANCE = 2;

/** So long members may take to start a process that waits for the state; clients are answered meanwhile. */
const PREPARE_MS = 10_000;

/** After that a takeover that failed is tried again, and after twice as long each time up to the second; the third while nobody is answered. */
const RETRY_MIN_MS = 4_000;
const RETRY_MAX_MS = 60_000;
const RETRY_UNAVAILABLE_MS = 500;

const TOO_FEW = 'too few members could go on with its state in time';
const OLD_MEMBER = 'a member runs an older release; update it';

/** Waits until something holds. Rejects with `failure` if it doesn't in time. */
type Wait = (isOver: () => boolean, failure: string) => Promise<void>;

export interface CutoverOptions {
  readonly state: AgentState;
  /** The voters, this node among them, as they are now. */
  readonly voters: () => readonly VoterVersion[];
  readonly driver: { dispatch(event: Event): void };
  /** Whether the version of the application here is certain. */
  readonly isSure: () => boolean;
  /** Whether the application here, which waits, has begun with the newest state that any member has. */
  readonly isNewest: () => boolean;
  /** Whether the application here can save its state. */
  readonly saves: () => boolean;
  /** Has it do so, with its answers from an entry on. Resolves to the entry of that state. */
  readonly save: (answers_from?: Entry) => Promise<Entry>;
  /** Tells the others at once how this node is. */
  readonly greetAll: () => void;
  /** Has that member lead, whose application decides. */
  readonly handOver: (to: AgentIndex) => void;
  /** Whether all other members, as they run now, know what a takeover is. */
  readonly allKnow: (format: number) => boolean;
  readonly drawHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
  readonly log: Log;
}

/**
 * Has another version of the application take over between two requests (spec.md, "Application versions"): a leader stops
 * taking up requests, has the old version save its state, waits until a majority has begun with that state, and logs who decides from
 * there on. Nothing has happened until that entry is chosen: the old version goes on whenever a step fails.
 */
export class Cutover {
  readonly #options: CutoverOptions;
  readonly #waiter: ConditionWaiter;
  #attempt: Promise<void> | undefined;
  /** Whether the leader has answered all that it had taken up. */
  #is_finished = false;
  #retry_at_ms = -Infinity;
  /** Takeovers that have failed since one hasn't. */
  #failures = 0;
  #next: NextVersion | undefined;
  #is_stopped = false;

  constructor(options: CutoverOptions) {
    this.#options = options;
    this.#waiter = new ConditionWaiter(options.after);
  }

  /** The version that takes over soon; undefined: none does. */
  get next(): NextVersion | undefined {
    return this.#next;
  }

  get is_under_way(): boolean {
    return this.#attempt !== undefined;
  }

  /** What comes next; undefined where this node doesn't lead. */
  get step(): VersionStep | undefined {
    const { state, voters } = this.#options;
    if (state.proposer.reign === undefined) return undefined;
    return nextVersionStep(state.learner.deciding, state.config.self, voters());
  }

  /**
   * To be called when an entry was committed: if all voters run one version, the log says so right behind the first request. So a cluster
   * that has logged nothing yet begins with that.
   */
  committed(): void {
    const { learner, proposer } = this.#options.state;
    const isEarly = learner.deciding === undefined && learner.committed <= EARLY_ENTRIES;
    if (isEarly && proposer.reign !== undefined && !this.is_under_way) this.poll();
  }

  /** To be called when a member has said how it is, and when the application here has got further. */
  poll(): void {
    this.#waiter.poll();
    const { state, handOver, isSure, now_ms } = this.#options;
    const { reign } = state.proposer;
    if (
      reign === undefined ||
      this.is_under_way ||
      this.#is_stopped ||
      state.learner.committed < reign.gap + reign.inherited.length
    )
      return;
    const step = this.step;
    switch (step?.kind) {
      case 'name':
        if (state.learner.committed > 0 && isSure()) this.#propose({ version: step.version });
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

  /**
   * Whether that version could take over now: clients wait meanwhile. The application here may have been started just now, and have no
   * state to hand on yet.
   */
  #mayBegin(version: string): boolean {
    const { state, saves } = this.#options;
    if (!runsActiveVersion(state)) return this.#isReady;
    const isAlike = ({ state: from, is_alike, is_fresh }: StandbyReport): boolean =>
      from === 0 && is_alike && !is_fresh;
    return saves() || this.#isMajority(this.#standbys(version).filter(isAlike).length);
  }

  /** Whether the application here could go on with the next request. */
  get #isReady(): boolean {
    const { state, isNewest } = this.#options;
    const { standby } = this.#own ?? {};
    if (standby === undefined || !isNewest()) return false;
    return keepsOwnState(standby) || standby.agreed >= state.learner.committed;
  }

  #begin(version: string): void {
    const { state, driver, greetAll, log, now_ms } = this.#options;
    this.#attempt = this.#cutOver(version)
      .then(() => {
        this.#failures = 0;
      })
      .catch((error: unknown) => {
        const again_ms = (): number => Math.min(RETRY_MAX_MS, RETRY_MIN_MS * 2 ** this.#failures++);
        this.#retry_at_ms = now_ms() + (runsActiveVersion(state) ? again_ms() : RETRY_UNAVAILABLE_MS);
        // A node that stops takes up nothing new any more.
        if (!this.#is_stopped) driver.dispatch({ type: 'lead-on' });
        const text = `version ${version} of the application has not taken over: ${describeError(error)}`;
        log('warn', 'version-waits', text);
      })
      .finally(() => {
        this.#attempt = undefined;
        this.#next = undefined;
        greetAll();
      });
  }

  /**
   * Has the version that is here decide, although it answers the entry `void_from` otherwise than clients were told: an operator wants that.
   * Resolves to why nothing came of it; undefined: it decides.
   */
  async rewrite(version: string, from: Entry, void_from: Entry): Promise<string | undefined> {
    if (!this.#options.allKnow(VERSIONS_FORMAT)) return OLD_MEMBER;
    return this.#log({ version, from, void_from }, this.#deadline(MAX_WAIT_MS)).then(
      () => undefined,
      describeError,
    );
  }

  /** Rejects with the reason if nothing comes of it. */
  async #cutOver(version: string): Promise<void> {
    const { state, allKnow, log, now_ms } = this.#options;
    if (!allKnow(VERSIONS_FORMAT)) throw new Error(OLD_MEMBER);
    const began_ms = now_ms();
    const from = runsActiveVersion(state)
      ? await this.#switchFromActive(version)
      : await this.#switchWithoutActive(version);
    const ms = Math.round(now_ms() - began_ms);
    const text = `version ${version} of the application answers from now on`;
    log('info', 'version', text, { ms, ...(from !== undefined && { from }) });
  }

  /** The version before is here: members that run the next one begin with the state to which it has come. Resolves to that state's entry. */
  async #switchFromActive(version: string): Promise<Entry> {
    const { driver, saves, greetAll } = this.#options;
    const takesState = saves() && this.#standbys(version).every(({ loads }) => loads);
    let ahead = { sent: entryOf(0), ms: 0 };
    if (takesState) {
      ahead = await this.#sendAhead(version);
      this.#next = { version, state: undefined };
      greetAll();
      const isPrepared = (): boolean => this.#isMajority(this.#fresh(version));
      await this.#deadline(PREPARE_MS)(isPrepared, 'too few processes of it were there in time');
    }
    const wait = this.#deadline(Math.max(MAX_WAIT_MS, TOLERANCE * ahead.ms));
    this.#is_finished = false;
    driver.dispatch({ type: 'hand-over' });
    await wait(() => this.#is_finished, 'what had been asked before was not answered in time');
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
   * Sees to it that a majority has most of what clients were answered, while these are served, and finds out how long it takes to begin
   * with a state. Resolves to the entry up to which it has that, and to the time. Whoever can't begin with a state shows it here, too; and
   * what nodes do for the first time takes them longer.
   */
  async #sendAhead(version: string): Promise<{ readonly sent: Entry; readonly ms: number }> {
    const { greetAll, now_ms } = this.#options;
    const began_ms = now_ms();
    const wait = this.#deadline(MAX_LARGE_MS);
    const sent = await this.#save(undefined, wait);
    greetAll();
    const begun = (): number => this.#standbys(version).filter((one) => one.state >= sent).length;
    await wait(() => this.#isMajority(begun()), TOO_FEW);
    return { sent, ms: now_ms() - began_ms };
  }

  /** Has the application here save its state. Resolves to the entry of that; rejects if it isn't saved in time. */
  async #save(answers_from: Entry | undefined, wait: Wait): Promise<Entry> {
    const saving = this.#options.save(answers_from);
    let isSaved = false;
    const saved = saving.then(() => {
      isSaved = true;
      this.#waiter.poll();
    });
    await Promise.race([saved, wait(() => isSaved, 'the state was not saved in time')]);
    return saving;
  }

  /** No member has the version before: the next one goes on with the state that it has begun with. Resolves to that state's entry. */
  async #switchWithoutActive(version: string): Promise<Entry | undefined> {
    const own = this.#own?.standby;
    if (own === undefined) throw new Error('its application has ended');
    const wait = this.#deadline(MAX_WAIT_MS);
    const from = keepsOwnState(own) ? undefined : own.state;
    if (from !== undefined) await wait(() => this.#isMajority(this.#ready(version, from).length), TOO_FEW);
    await this.#log({ version, ...(from !== undefined && { from }) }, wait);
    return from;
  }

  #isMajority(members: number): boolean {
    const { voters } = this.#options.state.learner.membership;
    return members >= (mutants.state_on_one_disk ? 1 : quorumSize(voters.length));
  }

  /** Logs that this version decides. */
  async #log(change: VersionChange, wait: Wait): Promise<void> {
    const { learner } = this.#options.state;
    this.#propose(change);
    await wait(() => learner.deciding?.version === change.version, 'the log did not take it up in time');
  }

  /** Waits as long as this reign lasts, and no longer than that together. */
  #deadline(limit_ms: number): Wait {
    const { state, now_ms } = this.#options;
    const end_ms = now_ms() + limit_ms;
    const round = state.proposer.reign?.round;
    const leads = (): boolean =>
      !this.#is_stopped && round !== undefined && state.proposer.reign?.round === round;
    return async (isOver, failure) => {
      await this.#waiter.holds(() => isOver() || !leads(), Math.max(0, end_ms - now_ms()));
      if (!leads()) throw new Error('this node leads no longer');
      if (!isOver()) throw new Error(failure);
    };
  }

  get #own(): VoterVersion | undefined {
    const { state, voters } = this.#options;
    return voters().find(({ index }) => index === state.config.self);
  }

  /** Members that could go on with this version: they have begun with that state, and answered all since as clients were told. */
  #ready(version: string, from: Entry): AgentIndex[] {
    const { state, voters } = this.#options;
    const { committed } = state.learner;
    const isReady = ({ is_here, standby, version: theirs }: VoterVersion): boolean =>
      is_here &&
      theirs === version &&
      standby?.is_fresh === false &&
      standby.state === from &&
      (from === committed || standby.agreed >= committed);
    return voters()
      .filter(isReady)
      .map(({ index }) => index);
  }

  /** How the members are that run that version. */
  #standbys(version: string): StandbyReport[] {
    const voters = this.#options.voters().filter((voter) => voter.is_here && voter.version === version);
    return voters.flatMap(({ standby }) => standby ?? []);
  }

  /** How many members have a process of that version that waits for a state. */
  #fresh(version: string): number {
    return this.#standbys(version).filter(({ is_fresh }) => is_fresh).length;
  }

  #propose(app: VersionChange): void {
    const { state, driver, drawHex } = this.#options;
    const drawn = nextConfiguration(state.learner, drawHex);
    const format = app.from === undefined ? drawn.format : VERSIONS_FORMAT;
    driver.dispatch({ type: 'configure', configuration: { ...drawn, format, app } });
  }

  /** The leader has answered all that it had taken up. */
  finished(): void {
    this.#is_finished = true;
    this.#waiter.poll();
  }

  /**
   * This node is about to stop, and may be the last one with the version that decides: another one that a majority runs takes over before
   * that. Resolves when another node leads, or when nothing comes of it.
   */
  async beforeStop(): Promise<void> {
    const { state } = this.#options;
    await this.#attempt;
    const { step } = this;
    if (!runsActiveVersion(state) || step?.kind !== 'take-over' || !this.#mayBegin(step.version)) return;
    this.#begin(step.version);
    await this.#attempt;
    if (!runsActiveVersion(state))
      await this.#waiter.holds(() => state.proposer.reign === undefined, state.config.leader_timeout_ms);
  }

  /** Resolves when this leader has answered all that it had taken up, or not in time. It takes up nothing new. */
  async rest(timeout_ms: number): Promise<void> {
    const { state, driver } = this.#options;
    driver.dispatch({ type: 'hand-over' });
    await this.#waiter.holds(() => state.proposer.reign === undefined || isQuiesced(state), timeout_ms);
  }

  /** Nothing is taken over any more. */
  stop(): void {
    this.#is_stopped = true;
    this.#waiter.stop();
  }
}
