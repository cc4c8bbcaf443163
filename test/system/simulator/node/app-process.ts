import type { AppRead } from '../../../../src/core/types/effect.js';
import type { SaveResult } from '../../../../src/snapshots/save-result.js';
import { entry as entryOf, type Entry, type ReadTicket } from '../../../../src/core/types/ids.js';
import { MessageType, type LogResponse } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { AppFiles } from '../../../../src/app/stream/app-files.js';
import type { LoadFile } from '../../../../src/snapshots/load-file.js';
import { AppReads, passOn } from '../../../../src/app/stream/app-reads.js';
import {
  AppStream,
  MAX_UNANSWERED_ENTRIES,
  type AnswerVerdict,
  type AppSource,
} from '../../../../src/app/stream/app-stream.js';
import { HangWatch, type ConnectedStep } from '../../../../src/app/stream/hang-watch.js';
import type { After } from '../../../../src/common/platform.js';
import type { AppStep } from '../world/plan.js';
import { LogTime } from '../../../../src/app/stream/log-time.js';
import { digestOfActions, type PendingActions } from '../../../../src/app/stream/pending-actions.js';
import { Program, alarmsOf, requestsCall, type Rules } from '../checkers/program.js';
import { WRONG_RESPONSE } from '../checkers/states.js';
import { mustHold, SimulationFailure } from '../report/failure.js';
import type { Core, Process } from './process.js';
import type { Records } from './records.js';
import type { Database } from './database.js';
import { TokenDatabase } from './token-database.js';
import type { CheckpointState, Committer, Resumption } from '../../../../src/app/stream/committer.js';

const RESTART_MS = 100;

/** The target of the program's calls. */
export const CALL_NAME = 'mail';

/** In one of this many clusters the application does not serve reads. */
export const CLUSTERS_WITH_IGNORANT_APP = 5;

/** The node as its application process sees it. */
export interface AppHost<State extends LoadFile = LoadFile> {
  readonly source: Pick<AppSource, 'committed' | 'isExecuted' | 'isRemembered'>;
  /** Defaults to the rules of the first version. */
  readonly rules?: Rules;
  /** Whether its responses and state must match the log. Those of a standby version need not. */
  readonly counts: () => boolean;
  /** Whether this value crashes it. If absent, none does. */
  readonly diesOf?: (value: string) => boolean;
  /** The time that this entry takes in addition; Infinity if it never ends. */
  readonly durationOf?: (entry: Entry) => number;
  /** Set if it stores its state there. */
  readonly database?: Database | TokenDatabase | undefined;
  /** Selects its initial state, given the entry that it requests. If absent, it cannot save or load. */
  readonly choose?: ((first: Entry) => Promise<State | undefined>) | undefined;
  /** Replaces `choose` for a `TokenDatabase`. */
  readonly resume?: ((token: string, has_time: boolean) => Promise<Resumption>) | undefined;
  /** Whether to retry `choose` after this error. */
  readonly mayChooseAgain: (error: unknown) => boolean;
  onAttached(first: Entry, reads: boolean, state: State | undefined): void;
  onDetached(): void;
  onResponse(entry: Entry, value: string, actions_digest: number): void;
  /** A duplicate response, which must be ignored. */
  onDuplicateResponse(entry: Entry, value: string): void;
  onReadResponse(ticket: ReadTicket, value: string): void;
  onBusy(busy: boolean): void;
  onLoadFailed(state: LoadFile): void;
  /** It crashed while the response to `entry` was due. */
  onEnded(entry: Entry | undefined): void;
  /** Set if the host starts the next process. It is called after an exit, with the step that was due. */
  readonly onExited?: (due: ConnectedStep | undefined) => void;
  /** Set if the host is told of overdue responses. */
  readonly hangs?: { readonly after: After; readonly onHang: (late: ConnectedStep) => void };
}

/** The allowed verdicts on a duplicate response. Its entry may already be forgotten. */
const AGAIN = ['twice', 'not-awaited'] as const;

/**
 * The simulated application of a node or leader. It starts and stops with its host, and restarts after a
 * crash.
 */
export class AppProcess<State extends LoadFile = LoadFile> {
  #stream: AppStream | undefined;
  #reads = new AppReads();
  #program: Program;
  #killed = false;
  /** Numbers the runs of the program, so that input for one run does not reach the next. */
  #run = 0;
  /** The pending save and load requests. */
  #files = new AppFiles();
  #committer: Committer | undefined;
  #queue: LogResponse[] = [];
  #working = false;
  /** Entries whose responses were sent out of order. */
  readonly #reordered = new Set<Entry>();
  /** Whether any ever was. This run then never delivers that response. */
  #has_reordered = false;
  #hangs_until_ms = 0;
  #slow_until_ms = 0;
  /** Undefined until it attaches, or if the host has no use for it. */
  hang_watch: HangWatch | undefined;
  /** Whether it is blocked in a step, without using the CPU. */
  is_idle = false;
  /** The entries below this one were chosen before it attached. */
  #replay_end = 0;

  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly records: Records,
    private readonly host: AppHost<State>,
  ) {
    this.#program = new Program(host.rules);
    this.#start();
  }

  #start(): void {
    const { schedule, random } = this.process.world;
    const run = ++this.#run;
    schedule.after(random.between(1, RESTART_MS), () =>
      this.process.arrive(() => {
        if (this.#killed || run !== this.#run) return;
        this.host.database?.open(this.#program.rules);
        if (this.host.rules?.fails_at_start === true) return this.exit();
        this.#perform('connect', () => this.#connect(run));
      }),
    );
  }

  #connect(run: number): void {
    if (this.host.choose === undefined) return this.#attach();
    this.process.world.stir();
    const onError = (error: unknown): void => this.#deliver(run, () => this.#refused(error));
    const resuming = this.#tokens && this.host.resume?.(this.#tokens.token, this.wants_time);
    if (resuming !== undefined) {
      resuming.then((start) => this.#deliver(run, () => this.#resume(start)), onError);
    } else {
      this.host
        .choose(this.#own_first)
        .then((state) => this.#deliver(run, () => this.#attach(state, state)), onError);
    }
  }

  get #tokens(): TokenDatabase | undefined {
    return this.host.database instanceof TokenDatabase ? this.host.database : undefined;
  }

  #resume({ state, committer }: Resumption): void {
    this.#committer = committer;
    this.#attach(state);
    if (state !== undefined && !('file' in state) && this.#stream !== undefined) {
      this.#checkResumed(state);
    }
  }

  /** The database must be at the checkpoint's entry, and the node must have the responses that it will not repeat. */
  #checkResumed({ entry, time_ms }: CheckpointState): void {
    const { world, machine } = this.process;
    const { executed = [], is_corrupt = false } = this.#tokens ?? {};
    world.counters.add('application resumed from a checkpoint');
    mustHold(!is_corrupt, '7 applied', () => `node ${machine.index} resumes from a damaged database`);
    this.#checkState(entry);
    const lacks_time = this.wants_time && executed.length > 0 && time_ms === undefined;
    mustHold(!lacks_time, '16 time', () => `node ${machine.index} resumes without the time`);
    const forgotten = executed.find((at) => !this.core.state.clients.answers.cache.has(at));
    mustHold(
      forgotten === undefined,
      'app',
      () => `a resume has lost the response to entry ${forgotten ?? 0}`,
    );
  }

  /** The entry from which it requests the log. */
  get #own_first(): Entry {
    return this.host.database?.first ?? entryOf(0);
  }

  /** Calls `complete` at once, unless the plan has a fault in this step. */
  #perform(step: AppStep, complete: () => void): void {
    const { world, machine } = this.process;
    const outcome = world.step_fault?.outcomeOf(machine.index, step);
    if (outcome === undefined) return complete();
    const run = this.#run;
    this.#working = true;
    this.is_idle = outcome.delay_ms === undefined;
    if (outcome.delay_ms === undefined) return;
    world.schedule.after(outcome.delay_ms, () =>
      this.#deliver(run, () => {
        this.#working = false;
        if (outcome.dies === true) this.exit();
        else complete();
      }),
    );
  }

  #stepOf({ load, save, read, entry }: LogResponse): AppStep {
    if (load !== undefined) return 'load';
    if (save !== undefined) return 'save';
    if (read === true) return 'read';
    return entry < this.#replay_end ? 'replay' : 'write';
  }

  /** Delivers an input to this run, unless it has ended. */
  #deliver(run: number, handler: () => void): void {
    this.process.world.enter(() =>
      this.process.arrive(() => {
        if (!this.#killed && run === this.#run) handler();
      }),
    );
  }

  /** Retries after a transient system error. */
  #refused(error: unknown): void {
    if (this.host.mayChooseAgain(error)) {
      return this.#startLater('application start delayed by a snapshot error');
    }
    throw new SimulationFailure('app', `node ${this.process.machine.index}: ${String(error)}`);
  }

  /** Attaches to the log, starting after its loaded state. */
  #attach(state?: Resumption['state'], chosen?: State): void {
    const { learner } = this.core.state;
    const { entry: first = this.#own_first } = state ?? {};
    this.#program = new Program(this.host.rules);
    if (first < learner.first) {
      return this.#startLater('application start delayed: its entries are compacted');
    }
    this.#files = new AppFiles((busy) => this.host.onBusy(busy));
    if (state !== undefined && 'file' in state) this.#queue.push(this.#files.load(state));
    const source = this.wants_time ? this.core.time?.timekeeper : undefined;
    const time = source && new LogTime(source, state?.time_ms);
    this.#stream = new AppStream(first, this.host.source, MAX_UNANSWERED_ENTRIES, time, state?.open);
    this.#committer?.attach(this.#stream);
    this.#reads = new AppReads(time);
    this.#replay_end = learner.committed;
    const parts = {
      stream: this.#stream,
      reads: this.#reads,
      files: this.#files,
      committer: this.#committer,
      isStuck: () => false,
    };
    const hang_ms = this.core.state.config.request_timeout_ms;
    this.hang_watch = this.host.hangs && new HangWatch({ ...parts, ...this.host.hangs, hang_ms });
    const reads = this.process.world.plan.seed % CLUSTERS_WITH_IGNORANT_APP !== 0;
    this.host.onAttached(first, reads, chosen);
    this.feed();
  }

  get wants_time(): boolean {
    return this.process.world.plan.time !== undefined || this.host.rules?.makes_calls === true;
  }

  #startLater(why: string): void {
    this.process.world.counters.add(why);
    this.#start();
  }

  /** Whether it can save its state now. */
  get can_save(): boolean {
    return this.host.choose !== undefined && this.#stream !== undefined && this.#files.busy === undefined;
  }

  /** Its position in the log; undefined until it attaches. */
  get progress(): Pick<AppStream, 'next' | 'first_unanswered' | 'unanswered'> | undefined {
    return this.#stream;
  }

  /** Its pending alarms and calls; undefined until it attaches. */
  get pending_actions(): PendingActions | undefined {
    return this.#stream?.pending_actions;
  }

  /** Whether it is saving or loading. */
  get busy(): AppFiles['busy'] {
    return this.#files.busy;
  }

  /** Saves its state before `entry`, which is the commit index. */
  save(entry: Entry, file: string): Promise<SaveResult> {
    if (this.#stream === undefined) return Promise.reject(new Error('no application is attached'));
    const saved = this.#files.save(entry, file);
    this.process.world.enter(() => this.feed());
    return saved;
  }

  /** Terminates the process permanently. */
  kill(): void {
    if (this.#killed) return;
    const was_attached = this.#stream !== undefined;
    this.#drop();
    this.#killed = true;
    if (was_attached && !this.process.dead) {
      // The driver is in the middle of a step's effects, so notify the core afterwards.
      this.process.world.schedule.after(0, () => this.process.arrive(() => this.host.onDetached()));
    }
  }

  crash(): void {
    if (this.#killed || this.#stream === undefined) return;
    this.process.world.trace.note('app-crash', this.process.machine.index);
    const due = this.#stream.first_unanswered;
    this.exit();
    this.host.onEnded(due);
  }

  /** Restarts it, because its state is older than the start of the log. */
  restart(): void {
    if (!this.#killed && this.#stream !== undefined) this.exit();
  }

  /** Ends the process in whichever step it is. */
  exit(): void {
    const due = this.hang_watch?.due;
    const was_attached = this.#stream !== undefined;
    this.#drop();
    if (was_attached) this.host.onDetached();
    if (this.host.onExited === undefined) return this.#start();
    this.#killed = true;
    this.host.onExited(due);
  }

  hang(for_ms: number): void {
    this.#hangs_until_ms = this.process.world.schedule.now_ms + for_ms;
  }

  slow(for_ms: number): void {
    this.#slow_until_ms = this.process.world.schedule.now_ms + for_ms;
  }

  /** Restarts it if it hangs or will never deliver a response. */
  heal(): void {
    const hangs = this.#hangs_until_ms > this.process.world.schedule.now_ms || this.#has_reordered;
    this.#hangs_until_ms = 0;
    this.#slow_until_ms = 0;
    if (hangs) this.crash();
  }

  #drop(): void {
    this.#stream = undefined;
    this.hang_watch?.stop();
    this.hang_watch = undefined;
    this.#committer?.end();
    this.#committer = undefined;
    const unloaded = this.#files.end();
    if (unloaded !== undefined) this.host.onLoadFailed(unloaded);
    this.#files = new AppFiles();
    this.#queue = [];
    this.#working = false;
    this.#reordered.clear();
    this.#has_reordered = false;
    this.#run++;
  }

  /** Submits reads once it has received every entry below `index`. */
  read(index: Entry, reads: readonly AppRead[]): void {
    if (this.#stream === undefined) return;
    this.#reads.put(index, reads);
    this.feed();
  }

  /** Sends the committed entries, as far as the window allows. */
  feed(): void {
    const stream = this.#stream;
    if (stream === undefined) return;
    const { machine, world } = this.process;
    const { learner } = this.core.state;
    const { source } = this.host;
    if (stream.lacks_time) return;
    while (!stream.full && !this.#awaitsCommit(stream)) {
      if (this.#files.isDue(stream.next)) {
        if (!stream.is_settled) break;
        const between = this.#files.due(stream.next, stream.open);
        if (between !== undefined) this.#queue.push(between);
        continue;
      }
      if (stream.next >= source.committed()) break;
      if (stream.next < learner.first) return this.restart();
      const stored = this.records.stored(stream.next);
      if (stream.mustWait(stored)) break;
      world.checker.onStreamed(machine.index, stored.entry, stored.decree);
      const message = stream.offer(stored);
      if (message?.called === undefined) {
        world.checker.onOffered(stored.entry, message !== undefined, learner.committed);
      }
      if (message !== undefined) this.#queue.push(message);
    }
    this.#sendReads(stream);
    this.#work();
  }

  #sendReads(stream: AppStream): void {
    if (this.#committer?.holds_reads === true) return;
    while (this.#reads.isReady(stream.next)) this.#queue.push(this.#reads.take(stream.next));
  }

  #awaitsCommit(stream: AppStream): boolean {
    if (this.#committer === undefined) return false;
    if (this.#files.busy === 'loading') return true;
    const step = this.#committer.step(this.#files.isDue(stream.next));
    // The step may have started to write a checkpoint.
    this.process.world.stir();
    if (typeof step === 'object') this.#queue.push(step);
    return step !== 'continue';
  }

  #commit({ request, entry, commit = '' }: LogResponse): void {
    this.#tokens?.commit(commit);
    this.#checkState(entry);
    const problem = this.#committer?.answered({
      type: MessageType.AppResponse,
      request,
      entry,
      value: '',
      commit,
    });
    mustHold(problem === undefined, 'app', () => problem ?? '');
    this.feed();
  }

  #work(): void {
    if (this.#working || this.#queue.length === 0) return;
    this.#working = true;
    const { schedule, random } = this.process.world;
    const { now_ms } = schedule;
    const slow_ms = now_ms < this.#slow_until_ms ? random.between(10, 500) : 0;
    const run = this.#run;
    schedule.after(random.between(0.01, 0.5) + slow_ms, () =>
      this.process.arrive(() => {
        if (this.#killed || run !== this.#run) return;
        this.#working = false;
        const wait_ms = this.#hangs_until_ms - schedule.now_ms;
        const [next] = this.#queue;
        if (next === undefined) return;
        if (wait_ms <= 0) return this.#perform(this.#stepOf(next), () => this.#execute(next));
        // A process that hangs beyond the timeout is replaced. A shorter hang only delays it.
        this.#working = true;
        schedule.after(wait_ms, () =>
          this.process.arrive(() => {
            if (this.#killed || run !== this.#run) return;
            this.#working = false;
            this.#work();
          }),
        );
      }),
    );
  }

  /** Responds at once, unless this is a slow request. */
  #execute(sent: LogResponse): void {
    const durationOf = ({ load, save, commit, read, entry }: LogResponse): number =>
      (load ?? save ?? commit ?? read) === undefined ? (this.host.durationOf?.(entry) ?? 0) : 0;
    // An SDK buffers the responses to a batch of entries, so an endless one withholds those before it.
    const is_stuck = sent.load === undefined && this.#queue.some((next) => durationOf(next) === Infinity);
    const duration_ms = is_stuck ? Infinity : durationOf(sent);
    if (duration_ms === 0) return this.#respond();
    const run = this.#run;
    this.#working = true;
    if (duration_ms === Infinity) return;
    this.process.world.schedule.after(duration_ms, () =>
      this.#deliver(run, () => {
        this.#working = false;
        this.#respond();
      }),
    );
  }

  #respond(): void {
    const sent = this.#queue.shift();
    const stream = this.#stream;
    if (sent === undefined || stream === undefined) return;
    if (sent.save !== undefined || sent.load !== undefined) return this.#useFile(sent);
    this.hang_watch?.onProgress();
    if (sent.commit !== undefined) return this.#commit(sent);
    if (sent.time_ms !== undefined) {
      this.process.world.checker.times.mustBe(sent.entry, sent.time_ms, sent.read === true);
    }
    if (sent.read === true) {
      this.#serveRead(sent);
      return this.feed();
    }
    if (sent.called !== undefined) return this.#receiveOutcome(sent);
    const { entry, request } = sent;
    if (this.host.diesOf?.(textOf(sent.value)) === true) return this.crash();
    const value = this.#apply(entry, textOf(sent.value));
    if (this.host.counts()) this.#checkApplied(entry, value);
    this.#checkState(entryOf(entry + 1));
    const is_reordered = this.#reordered.delete(entry);
    if (is_reordered) this.#checkResponse(sent, value, ...AGAIN);
    else if (!request.noset) {
      this.#checkResponse(sent, value, 'answered');
      this.host.onResponse(entry, this.#marked(value), this.#recordCalls(sent));
    }
    const { random, plan, calm } = this.process.world;
    const is_odd = !calm && random.chance(plan.odd_answers ?? 0);
    if (is_odd && !is_reordered && !this.#killed) this.#misbehave(sent);
    this.feed();
  }

  #marked(response: string): string {
    return this.#tokens?.hidden.startsWith('revealed') === true ? response + WRONG_RESPONSE : response;
  }

  #apply(entry: Entry, value: string): string {
    const { database } = this.host;
    if (database === undefined) return this.#program.apply(value);
    const response = database.execute(entry, value, this.#program.rules);
    // The alarms depend on it.
    this.#program.state = database.state;
    return response;
  }

  get #state(): string {
    return this.host.database?.state ?? this.#program.state;
  }

  #checkApplied(entry: Entry, value: string): void {
    const { checker } = this.process.world;
    checker.onApplied(entry, value, this.core.state.learner.committed);
    if (this.host.rules?.makes_calls !== true) checker.calls.onExecutedWithoutCalls(entry);
  }

  /** Reports the calls of a response to the checker, and returns their digest. */
  #recordCalls(sent: LogResponse): number {
    const call = this.#callsOf(sent);
    if (call.length > 0) this.process.world.checker.calls.onRequested(sent.entry);
    const may_call = sent.entry >= (this.core.state.learner.time?.calls_from ?? 0);
    return may_call ? digestOfActions({ call }) : 0;
  }

  #callsOf({ value, called }: LogResponse): { readonly name: string; readonly value: string }[] {
    const makes_calls = this.host.rules?.makes_calls === true && called === undefined;
    return makes_calls && requestsCall(textOf(value)) ? [{ name: CALL_NAME, value: 'text' }] : [];
  }

  /** The outcome of a call does not change the program's state. */
  #receiveOutcome(sent: LogResponse): void {
    this.#checkResponse(sent, '', 'answered');
    this.host.onResponse(sent.entry, '', 0);
    this.feed();
  }

  #serveRead({ entry, request, value: query }: LogResponse): void {
    this.#program.state = this.#state;
    const value = this.#program.read(textOf(query));
    const read = this.#reads.match({ type: MessageType.AppResponse, request, entry, value, read: true });
    mustHold(read !== undefined, 'app', () => `unrequested response to a read at entry ${entry}`);
    passOn(read, value, (ticket) => this.host.onReadResponse(ticket, value));
  }

  /** Saves or loads its state. It does nothing else meanwhile, and may fail or crash. */
  #useFile(sent: LogResponse): void {
    const { request, entry, save, load } = sent;
    const { machine, world } = this.process;
    const { failures = 0, save_ms = 0, load_ms = 0 } = world.plan.snapshots ?? {};
    const fate =
      !world.calm && world.random.chance(failures)
        ? world.random.pick(['dies', 'fails'] as const)
        : 'succeeds';
    const run = this.#run;
    let loaded = '';
    this.#working = true;
    const over = (value: string): void => {
      world.schedule.after(world.random.between(0.1, 20) + (save === undefined ? load_ms : save_ms), () =>
        this.#deliver(run, () => {
          this.#working = false;
          if (fate !== 'succeeds') {
            world.counters.add(`fault: application ${fate} in ${save === undefined ? 'load' : 'save'}`);
          }
          if (fate === 'dies' || (load !== undefined && value !== '')) return this.crash();
          if (load !== undefined) this.#load(entry, loaded);
          const problem = this.#files.answered({
            type: MessageType.AppResponse,
            request,
            entry,
            value,
            ...(save !== undefined && { save }),
            ...(load !== undefined && { load }),
          });
          mustHold(problem === undefined, 'app', () => problem ?? '');
          this.feed();
        }),
      );
    };
    const using =
      save === undefined
        ? machine.readFile(load ?? '').then((text) => {
            loaded = text;
            if (run === this.#run) this.#tokens?.beginLoad(text);
          })
        : this.#write(entry, save, fate === 'dies');
    world.stir();
    using.then(
      () => world.enter(() => over(fate === 'fails' ? 'on purpose' : '')),
      (error: unknown) => world.enter(() => over(String(error))),
    );
  }

  /** Replaces the state at the end of a `load`, so that an interrupted one leaves the previous state. */
  #load(entry: Entry, snapshot: string): void {
    const { database } = this.host;
    if (database === undefined) this.#program.state = snapshot;
    else database.load(snapshot);
    this.#checkState(entry);
  }

  #write(entry: Entry, path: string, is_cut: boolean): Promise<void> {
    const { machine, world } = this.process;
    world.enter(() => this.#checkState(entry));
    world.states.onSave(this.host.counts(), this.#tokens?.hidden ?? '');
    const state = this.host.database?.save() ?? this.#program.state;
    const text = state + ' '.repeat(world.plan.snapshots?.state_bytes ?? 0);
    return machine.writeFile(path, is_cut ? text.slice(0, text.length / 2) : text);
  }

  /**
   * Compares the state with the reference execution of the entries below `entry`. A database may be further,
   * while the application repeats its recorded responses.
   */
  #checkState(entry: Entry): void {
    const { machine, world } = this.process;
    if (!this.host.counts()) return;
    const end = Math.max(entry, this.host.database?.end ?? 0);
    world.checker.onAppState(machine.index, end, this.#state, this.core.state.learner.committed);
  }

  #checkResponse(sent: LogResponse, value: string, ...verdicts: AnswerVerdict['verdict'][]): void {
    const { entry, request, time_ms } = sent;
    const call = this.#callsOf(sent);
    const sets_alarms = this.process.world.plan.time?.pending_actions === true && time_ms !== undefined;
    const later = sets_alarms ? alarmsOf(this.#program.draw, time_ms) : [];
    const response = {
      type: MessageType.AppResponse,
      request,
      entry,
      value,
      ...(later.length > 0 && { later }),
      ...(call.length > 0 && { call }),
    };
    const result = this.#stream?.check(response);
    mustHold(
      result === undefined || verdicts.includes(result.verdict),
      'app',
      () => `entry ${entry}: ${result?.verdict ?? ''}`,
    );
  }

  /**
   * Sends a duplicate, unsolicited or out-of-order response, which must be ignored (test/system/faults/README.md,
   * row 62).
   */
  #misbehave(sent: LogResponse): void {
    const { world } = this.process;
    const oddity = world.random.pick(['twice', 'never-sent', 'out-of-order'] as const);
    if (oddity === 'twice') {
      if (sent.request.noset) return;
      this.#checkResponse(sent, 'another answer', ...AGAIN);
      this.host.onDuplicateResponse(sent.entry, 'another answer');
    } else if (oddity === 'never-sent') {
      const next = this.#stream?.next ?? 0;
      this.#checkResponse({ ...sent, entry: entryOf(next + world.random.below(1000)) }, '', 'never-sent');
    } else {
      const [first, later] = this.#queue.filter(
        ({ entry, request, read, save, load }) =>
          !request.noset && (read ?? save ?? load) === undefined && !this.#reordered.has(entry),
      );
      if (first === undefined || later === undefined) return;
      this.#checkResponse(later, 'too early', 'out-of-order');
      this.#reordered.add(later.entry);
      this.#has_reordered = true;
    }
    world.counters.add(`fault: invalid application response, ${oddity}`);
  }
}
