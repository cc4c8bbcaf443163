import type { FSWatcher } from 'node:fs';
import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import type { Address } from '../core/types/address.js';
import { clientId } from '../core/types/ids.js';
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import type { ReplicationPeers } from '../server/members/replication-peers.js';
import type { ProgramReport } from '../server/members/program-status.js';
import { OptionError } from '../server/common/options.js';
import { Stats } from './stats.js';
import { Candidates } from './primary/candidates.js';
import { readReplicaState, watchReplicaState } from './replica/replica.js';
import { ChangeCapture } from './primary/capture.js';
import { noteOrder, orderFault } from './program/database-names.js';
import { digestOf } from './program/initial-database.js';
import { ProxyServer, type Upstream } from './proxy/proxy.js';
import {
  hasOtherFiles,
  isFailing,
  isLeaving,
  newProgramState,
  timeoutsFor,
  step,
  type ProgramEffect,
  type ProgramEvent,
  type ProgramState,
  type ProgramTimer,
  type Member,
} from './primary/state-machine.js';
import { PortOwner } from './program/port-owner.js';
import { LogClient } from './primary/log-client.js';
import { StartLock } from './program/start-lock.js';
import { WorkingFiles } from './program/working-files.js';
import { ChunkSender } from './primary/chunk-sender.js';
import { Program } from './program/supervisor.js';
import { DiskSpace } from './program/disk-space.js';
import { sizeOf } from './replica/snapshot.js';
import { OutputGate } from './proxy/output-gate.js';
import { hasOutputSincePoll } from './primary/state-machine.js';
import { UnreplicatedFiles } from './program/unreplicated-files.js';

/** How often this node looks how the others are. */
const MEMBERS_MS = 50;

/** How often it looks at its own copy, where the system doesn't tell of changes. */
const COPY_MS = 200;

/** Between two looks whether something is there, or over. */
const FREE_MS = 10;

/** How long a node that stops may take to hand the program over: its end, and what the log still lacks. */
const LEAVE_MS = 8_000;

/** These come with each answer of the program, and others needn't be told of anything then. */
const IN_PASSING: ReadonlySet<ProgramEvent['type']> = new Set(['polled', 'output']);

/** Where clients come in, and where the program listens on this machine. */
export interface ProxyPorts {
  readonly listen: Address;
  readonly port: number;
}

export interface ProgramManagerOptions {
  /** The folder of this node's copy. */
  readonly folder: string;
  /** The databases of the program, and its command. */
  readonly files: readonly string[];
  readonly run: string;
  /** The databases as the user has named them. */
  readonly names: readonly string[];
  readonly fronts: readonly ProxyPorts[];
  readonly log: Log;
}

/**
 * Keeps a program with its database on one node of the cluster at a time (docs/explanation/sqlite-replication.md). What is to be done, `holder.ts` decides; this carries
 * it out, and tells what comes of it.
 */
export class ProgramManager {
  readonly #options: ProgramManagerOptions;
  readonly #stats: Stats;
  #files: WorkingFiles;
  /** The program is known by its first database. */
  readonly #file: string;
  readonly #program: Program;
  readonly #unkept: UnreplicatedFiles;
  readonly #room: DiskSpace;
  readonly #timers = new Map<ProgramTimer, NodeJS.Timeout>();
  readonly #fronts: ProxyServer[] = [];
  #replication: ReplicationPeers | undefined;
  #candidates: Candidates | undefined;
  /** Which databases lie here, as long as the log has none; undefined: that isn't known yet. */
  #first_files: string | undefined;
  readonly #reading = new AbortController();
  #state: ProgramState = newProgramState(0);
  #line: LogClient | undefined;
  #databases: ChangeCapture | undefined;
  #sender: ChunkSender | undefined;
  /** Whose the files are that are being prepared: a later one takes its place. */
  #preparing = 0;
  #work: Promise<void> = Promise.resolve();
  #place: StartLock | undefined;
  readonly #gate = new OutputGate((waited_ms) => this.#stats.leaves(waited_ms));
  #copy_version = '';
  #watcher: FSWatcher | undefined;
  #intervals: NodeJS.Timeout[] = [];
  #events: ProgramEvent[] = [];
  #is_stopping = false;
  /** The process in whose place another program was met. */
  #strange: number | undefined;
  #told = '';

  constructor(options: ProgramManagerOptions) {
    this.#stats = new Stats(options.log);
    this.#options = { ...options, log: this.#stats.log };
    this.#unkept = new UnreplicatedFiles(options);
    this.#files = new WorkingFiles(options.files);
    this.#file = options.files[0] ?? '';
    this.#program = new Program(options.run, this.#file, options.log);
    this.#room = new DiskSpace(this.#file, options.log);
  }

  /** Opens the fronts, where clients wait from now on. Rejects with a ListenError, or with an OptionError if the program can't be run so. */
  async open(): Promise<void> {
    const { folder, names } = this.#options;
    const fault = orderFault(folder, names) ?? (await this.#program.fault());
    if (fault !== undefined) throw new OptionError(fault);
    for (const [i, { listen, port }] of this.#options.fronts.entries()) {
      const upstream = (): Upstream | undefined => this.#upstream(i);
      const listener = new PortOwner(port, this.#file);
      const isProgram = (): boolean => this.#isProgram(listener, port);
      const onOutput = (bytes: number, leave: () => void): void => this.#onOutput(bytes, leave);
      this.#fronts.push(await ProxyServer.open({ listen, port, upstream, isProgram, onOutput }));
    }
  }

  /** The node takes part: the program may run here from now on. */
  async begin(replication: ReplicationPeers): Promise<void> {
    const { folder, files, fronts, run, log } = this.#options;
    this.#replication = replication;
    this.#files = new WorkingFiles(files, replication.cluster);
    const ports = fronts.map(({ port }) => port);
    this.#place = new StartLock({ files: this.#files, program: this.#program, run, ports });
    replication.attach({ report: () => this.#report, moveTo: (target) => this.#moveTo(target) });
    this.#state = newProgramState(replication.self, {
      files: files.length,
      freeze_ms: timeoutsFor(replication.leader_timeout_ms).freeze_ms,
    });
    this.#candidates = new Candidates(replication, log);
    void this.#readFirstFiles();
    this.#watcher = watchReplicaState(folder, () => this.#lookAtCopy());
    this.#intervals = [
      setInterval(() => this.#lookAtCopy(), COPY_MS),
      setInterval(() => this.#lookAtMembers(), MEMBERS_MS),
    ];
    this.#line = await LogClient.open(replication, (session) => this.#dispatch({ type: 'session', session }));
    this.#lookAtCopy();
  }

  get #report(): ProgramReport {
    const { folder, files, names, run } = this.#options;
    const { epochs, program } = this.#state;
    const sizes = program === 'none' ? [] : files.map((file) => sizeOf(`${file}-wal`));
    const wal_bytes = sizes.reduce((sum, bytes) => sum + bytes, 0);
    const about = {
      program: run,
      file: names.join(', '),
      epoch: epochs.epoch,
      wal_bytes,
      unkept: this.#unkept.lines,
    };
    return this.#stats.report(about, folder);
  }

  async #readFirstFiles(): Promise<void> {
    const { signal } = this.#reading;
    try {
      const digests = await Promise.all(this.#options.files.map((file) => digestOf(file, signal)));
      this.#first_files = digests.join();
    } catch (error) {
      if (!signal.aborted) this.#options.log('error', 'keep-waits', describeError(error));
    }
  }

  /** Ends the program, if it runs here, and hands it over to another node, if there is one. */
  async stop(): Promise<void> {
    this.#is_stopping = true;
    this.#reading.abort();
    const { node, session, epochs } = this.#state;
    const target = this.#candidates?.eligible(epochs).find((one) => one.node !== node) ?? { node, session };
    if (this.#canLog) await this.#moveTo(target);
    for (const timer of [...this.#intervals, ...this.#timers.values()]) clearTimeout(timer);
    this.#watcher?.close();
    this.#silence();
    this.#program.kill();
    for (const front of this.#fronts) front.close();
    this.#line?.close();
  }

  get #canLog(): boolean {
    return this.#candidates?.hasMajority === true;
  }

  /** Resolves when the program has left this node, or the time for that is over. */
  async #moveTo(to: Member): Promise<void> {
    const until_ms = performance.now() + LEAVE_MS;
    const isLeft = (): boolean =>
      this.#state.primary === undefined || (this.#state.program === 'none' && !this.#canLog);
    this.#dispatch({ type: 'move', to });
    while (!isLeft() && performance.now() < until_ms) await pause(FREE_MS);
  }

  #dispatch(event: ProgramEvent): void {
    this.#events.push(event);
    if (this.#events.length > 1) return;
    let isNews = false;
    for (let next; (next = this.#events[0]) !== undefined; this.#events.shift()) {
      isNews ||= !IN_PASSING.has(next.type);
      for (const effect of step(this.#state, next)) this.#execute(effect);
    }
    if (isNews) this.#tell();
  }

  #execute(effect: ProgramEffect): void {
    switch (effect.type) {
      case 'prepare':
        return this.#prepareInTurn(effect.epoch, effect.is_first);
      case 'start':
        return this.#inTurn(() => this.#start());
      case 'freeze':
        return this.#program.freeze();
      case 'thaw':
        return this.#program.thaw();
      case 'kill':
        return this.#program.kill();
      case 'stop':
        return this.#program.stop();
      case 'poll':
        return void this.#poll(effect.ask);
      case 'ask':
        return void this.#ask(effect.ask, this.#line?.read(effect.text));
      case 'call':
        return void this.#ask(effect.ask, this.#line?.request(effect.text));
      case 'send':
        return void this.#send(effect);
      case 'confirmed':
        this.#databases?.confirm();
        this.#unkept.committed();
        // The databases that the program began with are in the log from now on.
        return this.#files.own();
      case 'release':
        return this.#gate.release(effect.upto);
      case 'disconnect':
        return this.#silence();
      case 'pause':
        for (const front of this.#fronts) front.pause();
        return;
      case 'resume':
        for (const front of this.#fronts) front.resume();
        return;
      case 'set-timer':
        return this.#setTimer(effect.timer, effect.after_ms);
      case 'clear-timer':
        clearTimeout(this.#timers.get(effect.timer));
    }
  }

  #setTimer(timer: ProgramTimer, after_ms: number): void {
    clearTimeout(this.#timers.get(timer));
    this.#timers.set(
      timer,
      setTimeout(() => this.#dispatch({ type: 'timer', timer }), after_ms),
    );
  }

  /* --- the program and its files ----------------------------------------------------------------------------------- */

  /** One after the other, as they use the same files. */
  #inTurn(work: () => Promise<void>): void {
    this.#work = this.#work
      .then(work)
      .catch((error: unknown) => this.#options.log('error', 'keep-failed', describeError(error)))
      .then(() => this.#state.primary === undefined && this.#place?.leave())
      .then(() => undefined);
  }

  #prepareInTurn(epoch: number, is_first: boolean): void {
    const turn = ++this.#preparing;
    this.#inTurn(() => this.#prepare(turn, epoch, is_first));
  }

  async #prepare(turn: number, epoch: number, is_first: boolean): Promise<void> {
    if (this.#is_stopping || turn !== this.#preparing) return;
    const { folder, files: paths, log } = this.#options;
    this.#databases?.close();
    const databases = new ChangeCapture({
      paths,
      log,
      onLost: () => this.#databases === databases && this.#dispatch({ type: 'lost-track' }),
    });
    this.#databases = databases;
    try {
      if ((await this.#place?.becomesFree(() => turn === this.#preparing)) !== true) return;
      if (!is_first) {
        for (;;) {
          const moved = await this.#files.replace(folder, epoch);
          for (const { from, to } of moved ?? [])
            log('warn', 'keep-aside', `${from} wasn't the one that is kept: it is ${to} now`);
          if (moved !== undefined) break;
          await pause(FREE_MS);
          if (turn !== this.#preparing) return;
        }
        await databases.follow();
      }
      if (turn === this.#preparing) this.#dispatch({ type: 'prepared', epoch });
    } catch (error) {
      log('error', 'keep-failed', describeError(error));
      if (turn === this.#preparing) this.#dispatch({ type: 'unprepared', epoch });
    }
  }

  async #start(): Promise<void> {
    const { run, fronts, log, folder, names } = this.#options;
    const { epoch } = this.#state.primary ?? {};
    const isWanted = (): boolean =>
      this.#state.primary?.epoch === epoch && this.#state.primary?.stage === 'running';
    const isFree = await this.#place?.becomesFree(isWanted).catch((error: unknown) => {
      log('error', 'keep-failed', describeError(error));
    });
    const lock = isFree === true ? this.#place?.take() : undefined;
    if (lock === undefined) {
      this.#dispatch({ type: 'ended' });
      return;
    }
    noteOrder(folder, names);
    this.#stats.started();
    this.#unkept.started(this.#state.primary?.is_first === true);
    const ports = fronts.map(({ listen }) => listen.port).join(', ');
    log(
      'info',
      'keep-runs',
      `${run} runs here (epoch ${epoch}). Clients may go to any node, here to port ${ports}`,
    );
    await this.#program.start(lock, (reason) => {
      this.#unkept.ended();
      const { primary, program } = this.#state;
      const is_wanted = this.#is_stopping || program === 'dying' || primary?.target !== undefined;
      if (!is_wanted) log('warn', 'keep-ended', `${run} has ended: it ${reason}`);
      this.#dispatch({ type: 'ended' });
    });
    this.#files.unlock(lock);
  }

  async #poll(ask: number): Promise<void> {
    const databases = this.#databases;
    const parts = await databases?.poll();
    // What the program has said meanwhile is read now.
    await turn();
    if (parts === undefined || databases === undefined || databases !== this.#databases) return;
    this.#sender = new ChunkSender({ databases, request: (text) => this.#line?.request(text) });
    this.#dispatch({ type: 'polled', ask, parts, is_latest: this.#isLatest() });
  }

  async #send(effect: Extract<ProgramEffect, { type: 'send' }>): Promise<void> {
    const databases = this.#databases;
    const sent = this.#sender?.send(effect).catch((error: unknown) => {
      this.#options.log('debug', 'keep-unsent', describeError(error));
      return null;
    });
    const answer = await sent;
    if (answer !== null) this.#onAnswer(effect.ask, answer);
    else if (databases === this.#databases) this.#dispatch({ type: 'lost-track' });
  }

  async #ask(ask: number, asked: Promise<string | undefined> | undefined): Promise<void> {
    this.#onAnswer(ask, await asked);
  }

  /** Undefined: there was none, and nobody knows whether it has happened. */
  #onAnswer(ask: number, answer: string | undefined): void {
    const is_latest = this.#isLatest();
    this.#dispatch(
      answer === undefined ? { type: 'failed', ask } : { type: 'answered', ask, answer, is_latest },
    );
  }

  /** The files are looked at only if that could let more go. */
  #isLatest(): boolean {
    return hasOutputSincePoll(this.#state.primary) && this.#databases?.is_latest === true;
  }

  /* --- what the program says --------------------------------------------------------------------------------------- */

  #onOutput(bytes: number, leave: () => void): void {
    this.#dispatch({ type: 'output', no: this.#gate.add(leave), bytes });
  }

  #silence(): void {
    this.#preparing++;
    this.#gate.drop();
    for (const front of this.#fronts) front.cut();
    this.#databases?.close();
    this.#databases = undefined;
    this.#inTurn(() => Promise.resolve());
  }

  /** Where connections to the front of this number lead. */
  #upstream(front: number): Upstream | undefined {
    const { primary, program } = this.#state;
    if (primary !== undefined)
      return program === 'running' && primary.stage === 'running'
        ? { type: 'here', epoch: primary.epoch }
        : undefined;
    const holder = this.#candidates?.frontOfHolder(front);
    return holder && { type: 'there', ...holder };
  }

  /** R7: whether the program that runs here, and nobody else, listens at the port. */
  #isProgram(listener: PortOwner, port: number): boolean {
    const { pid } = this.#program;
    if (pid === undefined) return false;
    const is_own = listener.belongsTo(pid);
    if (is_own === undefined) return false;
    const { run, log } = this.#options;
    if (!is_own && this.#strange !== pid) {
      this.#strange = pid;
      const text = `${run} runs, but another program listens at port ${port}, and clients aren't led there: end that one`;
      log('error', 'keep-foreign', text);
    }
    return is_own;
  }

  /* --- the other members ------------------------------------------------------------------------------------------- */

  #lookAtCopy(): void {
    const copy = readReplicaState(this.#options.folder);
    if (copy === undefined || copy.version === this.#copy_version) return;
    this.#copy_version = copy.version;
    if (copy.epochs.has_files) {
      this.#reading.abort();
      this.#first_files ??= '';
    }
    this.#dispatch({ type: 'epoch', epochs: copy.epochs });
    if (hasOtherFiles(this.#state)) this.#tellOtherFiles(copy.epochs.files);
  }

  #tellOtherFiles(files: number): void {
    const text =
      `the program can't run here: the log has ${files} of its databases, and --keep names ${this.#options.files.length}. ` +
      'Name the same on all machines. Others can be kept by a new cluster only';
    this.#options.log('error', 'keep-waits', text);
  }

  #lookAtMembers(): void {
    const [replication, candidates] = [this.#replication, this.#candidates];
    if (replication === undefined || candidates === undefined) return;
    const eligible = candidates.eligible(this.#state.epochs);
    const { leads } = replication;
    const text = JSON.stringify([leads, eligible]);
    if (text !== this.#told) this.#dispatch({ type: 'members', leads, eligible });
    this.#told = text;
    candidates.giveLead();
    void this.#room.poll();
    for (const front of this.#fronts) front.leaveEarlier();
    replication.look();
    this.#tell();
  }

  /** Tells the others how this node stands to the program. */
  #tell(): void {
    const file = this.#first_files;
    // Others would take it for one without a database.
    if (file === undefined) return;
    const { primary, session } = this.#state;
    const runs = this.#upstream(0)?.type === 'here' ? (primary?.epoch ?? 0) : 0;
    const fronts = this.#options.fronts.map(({ listen }) => listen.port).join();
    this.#replication?.tell({
      session: clientId(session),
      runs,
      fronts,
      file,
      is_failing:
        this.#room.is_full || (this.#is_stopping && !isLeaving(this.#state)) || isFailing(this.#state),
    });
  }
}
