import type { LearnerState } from '../../core/state/learner-state.js';
import type { AppRead } from '../../core/types/effect.js';
import { entry, type Entry } from '../../core/types/ids.js';
import type { AppResponse, ClientApp } from '../../core/types/message.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import { mutants } from '../../core/types/mutants.js';
import type { CommandOptions } from '../../process/app-command.js';
import { AppProcess, type AppProcessCallbacks, type AppProcessOptions } from './runner/app-process.js';
import type { LoadFile } from '../../net/log/app-files.js';
import { LogReaders } from '../../net/log/app-readers.js';
import type { AppSource } from '../../net/log/app-stream.js';
import type { TimeSource } from '../../net/log/log-time.js';
import type { PendingActions } from '../../net/log/pending-actions.js';
import type { ClientConnection, ClientRefusal } from '../../net/clients/client-connection.js';
import { ResponseCheck, type Difference } from './divergence/response-check.js';
import { NO_SENT_RESPONSES } from './divergence/sent-responses.js';
import { DivergenceHandler } from './divergence/divergence-handler.js';
import { AppFailures } from './app-failures.js';
import { AppProgram } from './runner/app-program.js';
import type { ApplicationOptions, AppRunner } from './application-options.js';
import { AppRole } from './app-role.js';
import { answerEvent, clientCallbacks, newPace, readerCallbacks, type Dispatcher } from './dispatcher.js';
import { Standby } from './divergence/standby.js';
import { summaryOfConnection, summaryOfProcess, type AppSummary } from './app-summary.js';
import { ApplyBatcher } from './apply-batcher.js';
import { Latch } from '../common/latch.js';
import { openOwnerCheckedListener } from './runner/owner-checked-listener.js';

/** What the log says of the application. */
type LoggedAppState = Pick<LearnerState, 'deciding' | 'skips'>;

/** An application that is further behind is still being given the log again. */
const MAX_LACKING_ENTRIES = 4096;

/**
 * Everything that reads the log: the application, as a process of ours or as a connection, and the log readers and
 * catching-up agents beside it (spec.md, "Applications").
 */
export class Application {
  readonly #options: ApplicationOptions;
  /** Holds the application against what clients were answered. */
  readonly answers: ResponseCheck;
  readonly #program: AppProgram;
  /** Its answers, while another version decides. */
  readonly standby: Standby;
  #divergence: DivergenceHandler | undefined;
  #role: AppRole | undefined;
  #process: AppRunner | undefined;
  #driver: Dispatcher | undefined;
  /** A fresh process waits there. */
  #latch: Latch | undefined;
  #readers: LogReaders | undefined;
  #source: AppSource | undefined;
  /** How many applications have asked for the log so far. */
  #runs = 0;
  /** How much of the log there was when the application asked for it. */
  #replay_to = entry(0);
  /** The first entry that it asked for: its own state covers the entries before. */
  #first = entry(0);
  /** Up to where entries are known to be chosen. */
  #known = (): Entry => entry(0);
  /** How long the state is that it begins with. */
  #state_bytes = 0;
  #lacks_state = false;
  #leads = false;
  #isHeld = false;
  #wants_time: boolean | undefined;
  #time: TimeSource | undefined;
  #logged: LoggedAppState = { deciding: undefined, skips: [] };
  readonly #batcher: ApplyBatcher;
  readonly #failures = new AppFailures();

  constructor(options: ApplicationOptions) {
    this.#options = options;
    const { told = NO_SENT_RESPONSES } = options;
    this.answers = new ResponseCheck(told);
    this.standby = new Standby(told);
    this.#batcher = new ApplyBatcher(
      () => this.#source?.committed() ?? entry(0),
      () => this.#process?.wake(),
      options.after,
    );
    this.#program = new AppProgram(options, (version) => {
      this.standby.forget();
      this.#driver?.dispatch({ type: 'app-version', version });
      if (this.#role?.poll() === true) this.#run();
    });
  }

  /** Refuses a command that can't be run, with an OptionError, before the node joins anything. */
  check(): Promise<void> {
    return this.#program.check();
  }

  /**
   * The version of the program that runs here, or would run; known when `check` has resolved. Undefined: none was given, and there
   * is nothing to tell it by.
   */
  get version(): string | undefined {
    return this.#program.versions.version;
  }

  /** Whether that is known of the process that runs. */
  get is_version_sure(): boolean {
    return this.#program.versions.is_sure;
  }

  /**
   * Connects the log on one side with the driver on the other. `known`: up to where entries are known to be chosen. `said`: what the log
   * says of the application.
   */
  attach(
    source: AppSource,
    driver: Dispatcher,
    known: () => Entry,
    said: LoggedAppState = this.#logged,
  ): void {
    const { hang_ms } = this.#options;
    this.#known = known;
    this.#driver = driver;
    this.#time = source.time;
    this.#logged = said;
    const begin = (first: Entry): void => {
      this.#runs++;
      this.#replay_to = known();
      this.#first = first;
      if (this.#leads) this.#checkState();
    };
    const onAttached = (first: Entry, reads: boolean, later: boolean): void => {
      this.#wants_time = later;
      begin(first);
      driver.dispatch({ type: 'app-attached', first, reads });
    };
    const { command } = this.#program;
    this.#readers = new LogReaders({
      source,
      mayRegister: () => command === undefined,
      callbacks: { ...readerCallbacks(driver, this.#options.log), onAttached },
      newPace: () => newPace(driver),
      hang_ms,
    });
    if (command === undefined) return;
    this.#source = source;
    this.#role = this.#newRole(driver, said);
    this.#process = this.#newProcess(command, source, driver, begin, this.#role);
  }

  #newRole(driver: Dispatcher, said: LoggedAppState): AppRole {
    const { path = '', log } = this.#options;
    const version = (): string | undefined => this.version;
    const done = (): Entry | undefined => this.#process?.status.done;
    const reload = (): void => this.reload();
    const leads = (): boolean => this.#leads;
    const forget = (entry: Entry): void => this.#options.told?.cut(entry);
    const divergence = new DivergenceHandler({
      check: this.answers,
      driver,
      leads,
      version,
      done,
      reload,
      path,
      log,
    });
    this.#divergence = divergence;
    return new AppRole({
      version,
      divergence,
      standby: this.standby,
      driver,
      done,
      forget,
      reload,
      deciding: () => said.deciding,
      skips: () => said.skips,
      next: () => this.#process?.status.next,
    });
  }

  #newProcess(
    command: CommandOptions,
    source: AppSource,
    driver: Dispatcher,
    begin: (first: Entry) => void,
    role: AppRole,
  ): AppRunner {
    const { told = NO_SENT_RESPONSES, note, log, hang_ms } = this.#options;
    const { run = (options: AppProcessOptions) => new AppProcess(options) } = this.#options;
    return run({
      command,
      chooseState: () => this.#chooseState(driver, role),
      mustLoad: (first) => note?.is_foreign === true || !role.decides || !role.mayBeginWith(first),
      source: {
        ...source,
        committed: () => {
          if (this.#isWithheld) return this.#first;
          // Otherwise each answer would fetch the newly chosen entries, a few at a time.
          return this.#leads ? source.committed() : this.#batcher.end;
        },
        // Answers are compared with what clients were told, also those that nobody may ask for any more.
        isRemembered: (entry, decree) =>
          role.waits || source.isRemembered(entry, decree) || told.get(entry) !== 0,
      },
      callbacks: this.#processCallbacks(driver, begin, role),
      watch: this.#program.versions,
      log,
      timing: { hang_ms },
      ...(this.#options.is_guarded && { openListener: openOwnerCheckedListener(this.#options.user) }),
    });
  }

  /** The application has asked for the log, and can begin with a state. */
  async #chooseState(driver: Dispatcher, role: AppRole): Promise<LoadFile | undefined> {
    const { states, note } = this.#options;
    await this.#latch?.passed();
    const state = await states?.choose(role.mayBeginWith);
    // Files of its own say what another version makes of the entries from now on, or are made anew.
    if (!role.decides) await note?.keep({ is_foreign: true });
    else if (state !== undefined) await note?.keep({ is_foreign: false });
    this.#state_bytes = state?.bytes ?? 0;
    this.#lacks_state = state === undefined && (this.#source?.first() ?? 0) > 0;
    // The application won't give them again.
    if (state !== undefined) driver.dispatch({ type: 'recalled', answers: state.answers });
    return state;
  }

  #processCallbacks(driver: Dispatcher, begin: (first: Entry) => void, role: AppRole): AppProcessCallbacks {
    const { states, exchange } = this.#options;
    return {
      ...clientCallbacks(driver),
      onAttached: (first, reads, later = false) => {
        this.#wants_time = later;
        this.#lacks_state = false;
        begin(first);
        role.attached(first, reads);
      },
      onDetached: () => {
        role.detached();
        // Whether it was stopped or died: an application of ours is always to be expected again.
        driver.dispatch({ type: 'app-detached', expected: true });
      },
      onLoadFailed: (state) => states?.failed(state),
      onBusy: (busy) => {
        driver.dispatch({ type: 'app-busy', busy });
        if (!busy) void exchange?.takeBack();
      },
      onAnswer: (entry, value, wishes) => {
        this.#failures.gotPast(entry);
        if (role.passes(entry, value, wishes)) driver.dispatchSoon(answerEvent(entry, value, wishes));
      },
      onAnswerTooLarge: (entry) => {
        if (role.passes(entry, undefined))
          driver.dispatchSoon({ type: 'app-response', entry, value: undefined });
      },
      onReadAnswered: (ticket, value) => {
        if (this.answers.mayAnswer && !role.waits)
          driver.dispatchSoon({ type: 'read-answered', ticket, value });
      },
      onTrouble: (trouble) => {
        if (this.#failures.isReason(trouble, this.#leads, this.is_everywhere))
          driver.dispatch({ type: 'app-failed', reason: trouble.text });
      },
    };
  }

  /** Whether it wants to be told the time, as it has said when it asked for the log last; undefined: none has asked so far. */
  get wants_time(): boolean | undefined {
    return this.#wants_time;
  }

  /** What an application that answers clients has wished and not heard of yet; undefined: none is there. */
  get wishes(): PendingActions | undefined {
    if (this.waits || !this.answers.mayAnswer) return undefined;
    return this.#process === undefined ? this.#readers?.wishes : this.#process.wishes;
  }

  /** Every entry below this is dealt with by the application; undefined: none is there, or it is still being given the log again. */
  get done(): Entry | undefined {
    const done = this.#process === undefined ? this.#readers?.app?.done : this.#process.status.done;
    const { void_from, at } = this.#logged.deciding ?? {};
    // Where an operator has had another version decide, that entry says for what nobody is called any more.
    const known = Math.max(this.#replay_to, void_from === undefined || at === undefined ? 0 : at + 1);
    return done === undefined || done < known ? undefined : done;
  }

  get lives(): number {
    return this.#runs;
  }

  /** Whether another version decides, and the application here only waits to take over. */
  get waits(): boolean {
    return this.#role?.waits === true;
  }

  /** Whether it waits, and has a state of its own that nothing could put right again: that one stays as it is. */
  get #isWithheld(): boolean {
    return this.waits && this.#first > 0 && this.#process?.status.saves === false;
  }

  /** Whether it has been given all that was logged when it began. */
  get has_begun(): boolean {
    const { done } = this.#process?.status ?? {};
    return done !== undefined && done >= this.#replay_to;
  }

  /** Whether it runs on nodes that follow, too. */
  get is_everywhere(): boolean {
    return this.#options.place === 'all';
  }

  /** What is in the way of all requests as long as this application is here; undefined: nothing. */
  get obstacle(): string | undefined {
    return this.#divergence?.obstacle;
  }

  /** The first answer of a version that waits of which this node doesn't know what clients were told; undefined: there is none. */
  get unknown(): Entry | undefined {
    return this.standby.unknown;
  }

  /** It has answered an entry otherwise than the leader's. */
  differ(difference: Difference): void {
    this.#divergence?.differ(difference);
  }

  get summary(): AppSummary {
    const { version, standby } = this;
    const lacking = this.#wants_time === true ? this.#time?.obstacle : undefined;
    const about = { version, standby: standby.life, replay_to: this.#replay_to, obstacle: lacking };
    if (this.#process === undefined) return summaryOfConnection(this.#readers?.app, about);
    const { difference } = this.answers;
    const isNext = this.#latch !== undefined;
    const obstacle = isNext
      ? `version ${version ?? ''} of the application is about to take over`
      : (this.obstacle ?? lacking);
    return summaryOfProcess(this.#process.status, {
      ...about,
      obstacle,
      differs_at: difference?.entry,
      state_bytes: this.#state_bytes,
      is_other: this.#role?.decides === false,
    });
  }

  /** The node takes part from now on. */
  start(): void {
    this.#run();
    this.#batcher.now();
  }

  /** Where applications run on leaders only, one whose version waits to take over has to show itself all the same. */
  #run(): void {
    const isWanted = this.is_everywhere || this.#leads || this.#role?.decides === false;
    if (isWanted && !this.#isHeld) this.#process?.start();
    else void this.#process?.stop();
  }

  /** Ends the application, and starts none until the function is called that this gives back. */
  hold(): () => void {
    this.#isHeld = true;
    this.#run();
    return () => {
      this.#isHeld = false;
      this.#run();
    };
  }

  /** Leadership is gained: clients wait for the application's answers now. */
  lead(): void {
    this.#leads = true;
    this.#run();
    this.#process?.hurry();
    this.#divergence?.turn();
    this.#checkState();
    this.#batcher.now();
  }

  /** An application that has the state of an older cluster takes new entries for done. */
  #checkState(): void {
    const logged = this.#known();
    if (this.#first <= logged) return;
    const text =
      `the application has a state from before entry ${this.#first}, and only ${logged} are logged: it won't be given what is ` +
      `logged until then. If the state is another cluster's, remove it`;
    this.#options.log('warn', 'app-state-file', text);
  }

  /** Leadership is lost. What the application has seen was chosen, so there is nothing that it would have to undo. */
  follow(): void {
    this.#leads = false;
    this.#divergence?.turn();
    this.#batcher.now();
    this.#run();
  }

  /** The commit index has moved. */
  wake(): void {
    if (this.#role?.poll() === true) this.#run();
    if (this.#leads) this.#process?.wake();
    else this.#batcher.soon();
    this.#readers?.wake();
  }

  /** Whether it could write its state now: it has said that it can, and isn't far behind. */
  get can_save(): boolean {
    const { state, saves = false, busy, next } = this.#process?.status ?? {};
    const lacks = (this.#source?.committed() ?? 0) - (next ?? 0);
    const isReady = state === 'connected' && busy === undefined && lacks < MAX_LACKING_ENTRIES;
    // A wrong state must not reach other nodes.
    const isRight = !this.waits || mutants.waiting_saves;
    return isReady && saves && isRight && this.answers.difference === undefined;
  }

  /**
   * Has it write its state after all entries below `entry`, which is as much as is committed. Resolves to what it had wished by then and
   * not heard of.
   */
  save(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    const saves = (path: string): Promise<readonly PendingAction[]> =>
      this.#process?.save(entry, path) ?? Promise.reject(new Error('no application is run here'));
    const { exchange } = this.#options;
    const saved = exchange === undefined ? saves(file) : exchange.receive(file, saves);
    this.#batcher.now();
    return saved;
  }

  /** Starts a fresh process, which waits for `reload` to tell it with what state it begins: so nobody waits for its start then. */
  refresh(): void {
    if (this.#latch !== undefined) return;
    this.#latch = new Latch();
    this.#process?.restart();
  }

  /** Whether such a process is there, and has asked for the log. */
  get is_fresh(): boolean {
    return this.#latch?.is_awaited === true;
  }

  /** Whether it can't begin: the log lacks its beginning, and no state is here with which the application may begin. */
  get lacks_state(): boolean {
    return this.#lacks_state;
  }

  /** There is a state that it should begin with: it begins again with that. */
  reload(): void {
    const latch = this.#latch;
    this.#latch = undefined;
    if (latch?.is_awaited === true) return latch.open();
    latch?.open();
    this.#process?.restart();
  }

  /** Clients read: the application gets their questions when it has got all entries below `index`. */
  read(index: Entry, reads: readonly AppRead[]): void {
    if (this.#process === undefined) return this.#readers?.read(index, reads);
    this.#process.read(index, reads);
    if (!this.#leads) this.#batcher.want(index);
  }

  reads(connection: ClientConnection): boolean {
    return this.#readers?.reads(connection.id) === true;
  }

  handle(connection: ClientConnection, message: ClientApp | AppResponse): void {
    this.#readers?.handle(connection, message);
  }

  ended(connection: ClientConnection): void {
    this.#readers?.ended(connection.id);
  }

  /** A message of this connection was refused: if it is the application's, the log says so. */
  refused(connection: ClientConnection, code: ClientRefusal, why: string): void {
    this.#readers?.refused(connection.id, code, why);
  }

  /** A connection sent an object that says nothing. */
  empty(connection: ClientConnection): void {
    this.#readers?.empty(connection.id);
  }

  closed(connection: ClientConnection): void {
    this.#readers?.closed(connection.id);
  }

  /** The node stops: streams end, and the process is gone when this resolves. */
  async end(): Promise<void> {
    this.#batcher.stop();
    this.#readers?.stop();
    await this.#process?.stop();
    await this.#options.exchange?.close();
  }
}
