/**
 * The entry point of `--run` with `--keep`: runs a program on one node of the cluster at a time, and
 * replicates its files (docs/design/replication.md). Every node has one `ProgramManager`.
 *
 * The decisions are made in `primary`: by the state machine in `state-machine.ts`, by `PrimaryMonitor`,
 * `LocalFailures` and `QuorumWatch`, and in `own-report.ts`. This class connects them to the components:
 *
 *     ProgramProxy, OutputGate    clients' connections, and the output that waits for the log
 *     Program, ExecServer         the program's processes, and the commands of `paxosd exec`
 *     ProgramData, PrimaryEpoch   the program's files, and their capture on the primary
 *     LogClient                   requests to the log
 *     Candidates, Failovers       the reports of the other members
 *
 * `#dispatch` passes an event to the state machine, and `#execute` performs each effect, whose result is a
 * later event. Periodic checks supply the other events, and `ProgramReporter` reports this node's state to
 * the members.
 *
 * Invariants:
 *
 * - Events are handled one at a time, in order. An event that an effect causes waits for the remaining
 *   effects.
 * - Buffered output leaves only through a `release` effect.
 * - Preparations and starts run one at a time (`#enqueue`). The epoch can end during any `await`, so each
 *   checks afterwards that it is still wanted.
 */
import { closeSync, type FSWatcher } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { describeError, isDiskError } from '../common/errors.js';
import type { Address } from '../core/types/address.js';
import { OptionError } from '../cluster/common/options.js';
import { afterTimeout } from '../cluster/common/platform.js';
import type { ReplicationPeers } from '../cluster/members/replication-peers.js';
import { KeepError } from './common/errors.js';
import { contentsOf, entryFormatOf, formatChunk, isTree, type LogContents } from './common/log-entries.js';
import { Poller } from './common/poller.js';
import { admission } from './exec/admission.js';
import { ExecServer } from './exec/server.js';
import { Candidates } from './primary/candidates.js';
import { PrimaryEpoch, WAL_ADVICE } from './primary/epoch.js';
import { Failovers } from './primary/failovers.js';
import { DEFAULT_GRACE_MS } from './primary/primary-monitor.js';
import { checkedStep } from './primary/invariants.js';
import { LogClient } from './primary/log-client.js';
import { LocalFailures } from './primary/local-failures.js';
import { QuorumWatch } from './primary/quorum-watch.js';
import { StartLock } from './program/locks/start-lock.js';
import type { Supervision } from './program/process/supervision.js';
import { ABORT_TIMEOUT_MS, Program } from './program/process/supervisor.js';
import { UnreplicatedFiles } from './program/paths/unreplicated-files.js';
import { OutputGate } from './proxy/output-gate.js';
import { ProgramProxy, type ProxySettings } from './proxy/proxy.js';
import type { Upstream } from './proxy/router.js';
import { readReplicaState, watchReplicaState } from './replica/replica.js';
import { Stats } from './stats.js';
import { StrayDatabases } from './databases/node/stray-database.js';
import { ProgramData, type DataSettings } from './program-data.js';
import { ProgramReporter } from './program-reporter.js';
import { atEveryTick, atNextTick } from '../common/ticks.js';
import { hasOtherFiles, isAbandoned, isLeaving } from './primary/state-machine.js';
import { hasOutputSinceCapture } from './primary/cycle.js';
import { newProgramState, timeoutsFor, type ProgramState } from './primary/state.js';
import type { Member, ProgramEffect, ProgramEvent, ProgramTimer } from './primary/events.js';
import { convertEpoch } from './legacy/entry-format.js';
import type { Mode } from './program/data/mode.js';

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

/** The interval between checks while waiting for a local condition. */
const WAIT_MS = 10;

/** The time that a switchover may take, beyond the stop timeout, to replicate the last commits. */
const LEAVE_MS = 6_000;

/** A program that exits this soon after its start may be unable to open a database in WAL mode. */
const EARLY_EXIT_MS = 30_000;

/** These events occur for every response or poll, and change nothing that other members need to know. */
function isFrequent(event: ProgramEvent): boolean {
  const { type } = event;
  return type === 'timer'
    ? event.timer === 'poll' || event.timer === 'idle'
    : type === 'changed' ||
        type === 'input' ||
        type === 'output' ||
        type === 'captured' ||
        type === 'answered';
}

/** One `--front`: the proxy's address, and the program's local port. */
export interface ProxyPorts {
  readonly listen: Address;
  readonly port: number;
}

export interface ProgramManagerOptions extends DataSettings {
  /** Databases of the program that need not be replicated, as absolute paths. */
  readonly ignored: readonly string[];
  readonly fronts: readonly ProxyPorts[];
  readonly max_connections: number;
  readonly proxy: ProxySettings;
  readonly start_timeout_ms: number;
  /** Undefined for the default. */
  readonly grace_ms: number | undefined;
  readonly is_last_resort: boolean;
  readonly supervision: Supervision;
  readonly data_dir: string;
}

export class ProgramManager {
  readonly #options: ProgramManagerOptions;
  readonly #stats: Stats;
  readonly #data: ProgramData;
  readonly #program: Program;
  readonly #exec: ExecServer;
  readonly #lock: StartLock;
  readonly #unreplicated: UnreplicatedFiles;
  readonly #strays: StrayDatabases;
  readonly #gate = new OutputGate((waited_ms) => this.#stats.released(waited_ms));
  readonly #proxy: ProgramProxy;
  readonly #failures: LocalFailures;
  readonly #reporter: ProgramReporter;
  readonly #quorum = new QuorumWatch();
  readonly #timers = new Map<ProgramTimer, () => void>();
  readonly #poller = new Poller({
    active_ms: MEMBERS_MS,
    quiet_ms: QUIET_MEMBERS_MS,
    after: atNextTick,
    poll: () => this.#pollMembers(),
  });
  #peers: ReplicationPeers | undefined;
  #candidates: Candidates | undefined;
  #failovers: Failovers | undefined;
  #client: LogClient | undefined;
  #state: ProgramState = newProgramState(0);
  #events: ProgramEvent[] = [];
  /** The current epoch, or the last one until its program has exited. */
  #epoch: PrimaryEpoch | undefined;
  /** Resolves when the last epoch has released its files. */
  #closed: Promise<void> = Promise.resolve();
  /** Counts `prepare` effects and ended epochs. A preparation stops when this changes. */
  #generation = 0;
  /** Serializes all work on the program's files. */
  #work: Promise<void> = Promise.resolve();
  #is_checking = false;
  /** The commit index at the last full poll of this machine, and the polls skipped since. */
  #machine_poll = { committed: -1, skipped: 0 };
  #replica_version = '';
  /** Set while the replica's epoch is unreadable. This node would not notice its own promotion. */
  #epoch_problem: string | undefined;
  #members_text = '';
  #watcher: FSWatcher | undefined;
  #stopMachinePolls: (() => void) | undefined;
  #is_stopping = false;
  #is_handed_over = false;

  constructor(options: ProgramManagerOptions) {
    const { files: paths, run, fronts } = options;
    this.#stats = new Stats(options.log);
    const { log } = this.#stats;
    const ports = fronts.map(({ port }) => port);
    this.#options = { ...options, log };
    this.#failures = new LocalFailures(options.start_timeout_ms);
    this.#unreplicated = new UnreplicatedFiles({
      ...options,
      pids: () => this.#program.serverPids(),
      responses: () => this.#stats.traffic.responses,
      isEmpty: () => this.#data.status.bytes === 0,
    });
    const program = new Program(
      run,
      paths[0] ?? options.directory?.path ?? '',
      options.log,
      options.supervision,
    );
    this.#program = program;
    const data = new ProgramData({
      ...this.#options,
      ports,
      program,
      state: () => this.#state,
      hasClients: () => this.#proxy.counts.connections > 0,
      peers: () => this.#peers,
    });
    this.#data = data;
    data.control.onChanged = () => this.#dispatch({ type: 'changed' });
    data.control.onBusy = (has_backlog) => {
      if (has_backlog) this.#epoch?.capture.throttle();
      this.#dispatch({ type: 'timer', timer: 'poll' });
    };
    this.#exec = new ExecServer({
      program,
      log,
      admission: () => admission(this.#state, this.#peers, program.is_pre_start),
      beginCommand: () => this.#epoch?.beginCommand(),
      clientFile: async () => {
        const path = (await this.#peers?.credentials()) ?? '';
        return path && resolve(path);
      },
      problem: () =>
        this.#state.primary?.is_paused === true
          ? 'paused, because this node cannot reach a majority'
          : this.#epoch?.capture.problem,
      // The size is given as 1, because 0 would mean the end of a connection, which gets no epoch check of
      // its own.
      gate: (release) => {
        this.#dispatch({ type: 'input', has_bytes: false });
        this.#dispatch({ type: 'output', no: this.#gate.add(release), bytes: 1 });
      },
    });
    this.#strays = new StrayDatabases({
      paths: () => data.database_paths,
      files: options.files,
      ignored: options.ignored,
      run,
      pids: () => program.serverPids(),
    });
    this.#lock = new StartLock({ files: () => data.epoch_data, program, run, ports });
    this.#proxy = this.#newProxy(ports);
    this.#reporter = this.#newReporter();
  }

  #newReporter(): ProgramReporter {
    const components = {
      stats: this.#stats,
      data: this.#data,
      program: this.#program,
      proxy: this.#proxy,
      failures: this.#failures,
      unreplicated: this.#unreplicated,
    };
    return new ProgramReporter(this.#options, components, () => ({
      state: this.#state,
      peers: this.#peers,
      candidates: this.#candidates,
      failovers: this.#failovers,
      epoch: this.#epoch,
      epoch_problem: this.#epoch_problem,
      is_stopping: this.#is_stopping,
      grace_ms: this.#grace_ms,
    }));
  }

  #newProxy(ports: readonly number[]): ProgramProxy {
    const options = this.#options;
    const { fronts, log } = options;
    return new ProgramProxy({
      ...options.proxy,
      listen: fronts.map(({ listen }) => listen),
      program_ports: ports,
      max_connections: options.max_connections,
      log,
      upstream: (front) => this.#upstream(front),
      isProgram: (front) => this.#epoch?.health?.ownsPort(front) === true,
      listenerOf: (front) => this.#epoch?.health?.listenerOf(front),
      onInput: (has_bytes) => this.#dispatch({ type: 'input', has_bytes }),
      onOutput: (bytes, send) => this.#dispatch({ type: 'output', no: this.#gate.add(send), bytes }),
      onResponse: (total_ms, delay_ms) => this.#stats.traffic.note(total_ms, delay_ms),
      isPaused: () => this.#reporter.is_serving && this.#state.program === 'paused',
      grace_ms: () => this.#grace_ms,
      pacedBytes: () => this.#epoch?.capture.paced_bytes,
      peers: () => this.#peers,
    });
  }

  /**
   * Opens the proxy ports, where clients wait from now on. Rejects with a `ListenError` or an `OptionError`.
   */
  async open(): Promise<void> {
    const { files, log } = this.#options;
    const fault = await this.#data.check();
    if (fault !== undefined) throw new OptionError(fault);
    if (files.length > 1) {
      const text =
        'a transaction across attached databases is not atomic in WAL mode: a crash or failover can leave it in only some of them';
      log('warn', 'keep-wal', text);
    }
    await this.#proxy.open();
  }

  /** Joins the cluster. The program may run here from now on. */
  async begin(peers: ReplicationPeers): Promise<void> {
    const { replica_dir, files, log } = this.#options;
    this.#peers = peers;
    peers.attach({
      report: () => this.#reporter.report,
      copy: () => this.#data.copy,
      isProxyFull: () => this.#proxy.limits.is_at_connection_limit,
      retainedPrimary: () => (this.#failovers?.monitor.verdict ? undefined : this.#state.epochs.node),
      onChange: () => this.#poller.wake(),
      moveTo: (target) => this.#switchOver(target),
      stop: () => this.#stop(),
      acceptTunnel: (socket) => this.#proxy.acceptTunnel(socket),
      probeTunnels: (host, onSuccess) => this.#proxy.probeTunnels(host, onSuccess),
    });
    const { pause_after_ms } = timeoutsFor(peers.leader_timeout_ms);
    this.#state = newProgramState(peers.self, { files: Math.max(1, files.length), pause_after_ms });
    this.#candidates = new Candidates(peers, log);
    this.#failovers = new Failovers(peers, this.#grace_ms, log);
    await this.#exec.listen(this.#options.data_dir);
    this.#pollReplica();
    await this.#pollMachine();
    await this.#work;
    this.#watcher = watchReplicaState(replica_dir, () => this.#pollReplica());
    this.#poller.start();
    this.#stopMachinePolls = atEveryTick(MACHINE_MS, () => void this.#pollMachine());
    this.#client = await LogClient.open(peers, (session) => this.#dispatch({ type: 'session', session }));
  }

  /** Stops the program, if it runs here, and switches over to another node, if there is one. */
  async #stop(): Promise<void> {
    this.#is_stopping = true;
    this.#proxy.beginClosing();
    const { node, session, epochs } = this.#state;
    const target = this.#candidates?.eligible(epochs).find((one) => one.node !== node);
    if (this.#has_majority) {
      this.#is_handed_over = target !== undefined;
      await this.#switchOver(target ?? { node, session });
    }
    await this.#proxy.finish(() => this.#has_candidate);
    for (const cancel of [this.#stopMachinePolls, ...this.#timers.values()]) cancel?.();
    this.#poller.stop();
    this.#failovers?.stop();
    this.#watcher?.close();
    this.#disconnect();
    const until_ms = performance.now() + LEAVE_MS;
    while (this.#program.pid !== undefined && performance.now() < until_ms) await pause(WAIT_MS);
    this.#closeEpoch();
    await Promise.race([
      this.#closed.then(() => this.#data.release()),
      pause(LEAVE_MS, undefined, { ref: false }),
    ]);
    this.#data.close();
    this.#proxy.close();
    this.#exec.close();
    this.#client?.close();
  }

  get #grace_ms(): number {
    return this.#options.grace_ms ?? Math.max(DEFAULT_GRACE_MS, this.#peers?.leader_timeout_ms ?? 0);
  }

  get #contents(): LogContents {
    return contentsOf(this.#state.epochs);
  }

  get #has_majority(): boolean {
    return this.#candidates?.has_majority === true;
  }

  /** Whether another node runs the program or could start it. */
  get #has_candidate(): boolean {
    const { node, epochs } = this.#state;
    const others = [this.#peers?.primary, ...(this.#candidates?.eligible(epochs) ?? [])];
    return this.#has_majority && others.some((one) => one !== undefined && one.node !== node);
  }

  /** Lets the requests in progress finish, and then moves the program. */
  #switchOver(to: Member): Promise<void> {
    this.#data.prepareSwitchover(to.node);
    return this.#proxy.drain(() => this.#moveTo(to));
  }

  /**
   * Resolves when this node's epoch has ended, or after a timeout. A migration may promote this node again.
   */
  async #moveTo(to: Member): Promise<void> {
    const until_ms = performance.now() + this.#program.stop_timeout_ms + LEAVE_MS;
    const { primary } = this.#state;
    const hasLeft = (): boolean =>
      primary === undefined ||
      this.#state.primary !== primary ||
      (this.#state.program === 'none' && (!this.#has_majority || isAbandoned(primary)));
    this.#dispatch({ type: 'move', to, is_shutdown: this.#is_stopping && to.node === this.#state.node });
    while (!hasLeft() && performance.now() < until_ms) await pause(WAIT_MS);
  }

  #dispatch(event: ProgramEvent): void {
    this.#events.push(event);
    if (this.#events.length > 1) return;
    let has_changed = false;
    for (let next = this.#events[0]; next !== undefined; next = this.#events[0]) {
      has_changed ||= !isFrequent(next);
      for (const effect of checkedStep(this.#state, next, this.#onViolation)) this.#execute(effect);
      // The event stays in the queue until now, so that a nested call only appends to it.
      this.#events.shift();
    }
    if (this.#state.primary === undefined && this.#state.program === 'none') this.#closeEpoch();
    if (!has_changed) return;
    this.#reporter.publish();
    this.#poller.wake();
  }

  readonly #onViolation = ({ message }: Error): void => {
    const text =
      `${message}. Discarding the buffered output and restarting the program from the replicated state; ` +
      'please report this';
    this.#options.log('error', 'keep-lost', text);
    this.#failures.lost_epochs.note(message);
    this.#poller.wake();
  };

  #execute(effect: ProgramEffect): void {
    switch (effect.type) {
      case 'prepare': {
        this.#generation++;
        const generation = this.#generation;
        return this.#enqueue(() => this.#prepare(generation, effect.epoch, effect.is_first));
      }
      case 'start':
        return this.#enqueue(() => this.#start());
      case 'pause':
        return this.#program.suspend();
      case 'resume':
        this.#data.pauses.endPause(() => this.#program.resume());
        this.#poller.wake();
        return this.#proxy.onPauseEnd();
      case 'kill':
        return this.#program.kill();
      case 'stop':
        return this.#program.stop();
      case 'capture':
        return void this.#capture(effect.request_id);
      case 'check-epoch':
        return void this.#await(effect.request_id, this.#client?.read(effect.text));
      case 'promote':
        this.#notePromotion();
        return void this.#await(effect.request_id, this.#client?.request(effect.text));
      case 'send':
        return void this.#send(effect);
      case 'confirmed':
        return this.#epoch?.capture.confirm();
      case 'release':
        return this.#gate.release(effect.upto);
      case 'disconnect':
        return this.#disconnect();
      case 'set-timer': {
        const { timer, after_ms } = effect;
        const after = timer === 'idle' ? atNextTick : afterTimeout;
        this.#timers.get(timer)?.();
        this.#timers.set(
          timer,
          after(after_ms, () => this.#dispatch({ type: 'timer', timer })),
        );
        return;
      }
      case 'clear-timer':
        this.#timers.get(effect.timer)?.();
    }
  }

  /**
   * A primary names its successor in a switchover, and also after its program or its replication has failed.
   */
  #notePromotion(): void {
    const { epochs, promotion, primary, node } = this.#state;
    const has_failed =
      epochs.node === node &&
      this.#state.last_primary_epoch === epochs.epoch &&
      (primary === undefined || primary.target?.is_failover === true);
    const is_planned = this.#is_stopping || (primary?.target !== undefined && !has_failed);
    if (promotion !== undefined && !is_planned) this.#failovers?.onPromote(epochs, promotion, has_failed);
  }

  /* --- The program and its files --- */

  #enqueue(work: () => Promise<void>): void {
    this.#work = this.#work
      .then(work)
      .catch((error: unknown) => this.#options.log('error', 'keep-failed', describeError(error)))
      .then(() => {
        if (this.#state.primary === undefined) this.#lock.leave();
      });
  }

  async #prepare(generation: number, number: number, is_first: boolean): Promise<void> {
    const isWanted = (): boolean => !this.#is_stopping && generation === this.#generation;
    const peers = this.#peers;
    const candidates = this.#candidates;
    if (peers === undefined || candidates === undefined || !isWanted()) return;
    this.#closeEpoch();
    try {
      if (entryFormatOf(this.#state.epochs) === 'changesets') {
        await convertEpoch(peers, isWanted, () => this.#dispatch({ type: 'convert' }));
      }
      if (!isWanted()) return;
      const mode = this.#data.beginEpoch(candidates);
      // The first copy of a directory is made while the user's own process may still be serving from it.
      const ignores_ports = mode === 'directory' && is_first;
      const is_free = await this.#lock.becomesFree(isWanted, ignores_ports ? [] : undefined);
      if (!is_free) return;
      while (isWanted() && !(await this.#data.checkOut(number, candidates.legacy))) await pause(WAIT_MS);
      if (!isWanted()) return;
      this.#epoch = this.#newEpoch(number, peers, mode);
      this.#data.record('running');
      this.#failures.preparation = undefined;
      this.#dispatch({ type: 'prepared', epoch: number });
    } catch (error) {
      this.#failures.preparation = describeError(error);
      this.#options.log('error', 'keep-failed', this.#failures.preparation);
      this.#data.migration.abandon();
      if (isWanted()) this.#dispatch({ type: 'unprepared', epoch: number });
    }
  }

  #newEpoch(number: number, peers: ReplicationPeers, mode: Mode): PrimaryEpoch {
    const { replica_dir, run, log } = this.#options;
    const isCurrent = (): boolean => this.#state.primary?.epoch === number;
    const onLost = (error: unknown): void => {
      if (!isCurrent()) return;
      // `LostEpochs` is for faults that may end by themselves. A wrong `--keep` path needs an operator, so it
      // only counts towards the program's failures, as every `lost-track` does.
      const is_wrong_path = error instanceof KeepError && error.code === 'bypassed';
      if (!is_wrong_path) this.#failures.lost_epochs.note(describeError(error));
      this.#data.migration.abandon();
      this.#dispatch({ type: 'lost-track' });
    };
    const whyHeld = async (): Promise<string | undefined> => {
      // The user's own process may still be serving from the directory, so the first copy is not committed
      // before it exits.
      const is_first_copy =
        mode === 'directory' && this.#contents === 'empty' && this.#state.primary?.stage === 'confirming';
      const reason = is_first_copy ? await this.#data.earlier_instance.whyRunning() : undefined;
      return reason && `the files are copied, but ${reason}`;
    };
    const hasOutput = (): boolean => !this.#gate.is_empty || isLeaving(this.#state);
    const hasLeft = (): boolean => this.#state.primary?.stage === 'left';
    const capture = {
      control: this.#data.control,
      program: this.#program,
      hasOutput,
      hasLeft,
      whyHeld,
      isReplicated: () => (mode === 'directory' ? this.#contents === 'directory' : isTree(this.#contents)),
      format: () => peers.format,
      attachments: peers.attachments,
      data_dir: dirname(replica_dir),
      onLost,
      log,
    };
    return new PrimaryEpoch({
      number,
      capture,
      paths: this.#data.database_paths,
      run,
      log,
      names: this.#data.names,
      program: this.#program,
      strays: this.#strays,
      isRunning: () =>
        isCurrent() && this.#state.primary?.stage === 'running' && this.#program.pid !== undefined,
      hasOutput: () => !this.#gate.is_empty,
    });
  }

  #closeEpoch(): void {
    const epoch = this.#epoch;
    if (epoch === undefined) return;
    this.#epoch = undefined;
    epoch.ended();
    const is_final = this.#is_stopping && (!this.#is_handed_over || this.#options.is_shared);
    this.#closed = this.#data.endEpoch(is_final ? 'stopped' : 'superseded').catch((error: unknown) => {
      this.#options.log(
        'error',
        'keep-failed',
        `cannot release the program's files: ${describeError(error)}`,
      );
    });
  }

  async #start(): Promise<void> {
    const { run, fronts, log } = this.#options;
    const epoch = this.#epoch;
    const isWanted = (): boolean =>
      this.#state.primary?.epoch === epoch?.number && this.#state.primary?.stage === 'running';
    const is_free = await this.#lock.becomesFree(isWanted).catch((error: unknown) => {
      log('error', 'keep-failed', describeError(error));
    });
    const lock = is_free === true ? this.#lock.take() : undefined;
    if (lock === undefined || epoch === undefined) {
      this.#dispatch({ type: 'ended' });
      return;
    }
    const started_ms = performance.now();
    this.#stats.started();
    const directory = epoch.mode === 'directory' ? this.#options.directory?.path : undefined;
    this.#unreplicated.started(
      this.#state.primary?.is_first === true,
      directory,
      this.#data.former_directory,
    );
    log('info', 'keep-starts', `starting ${run}`, { epoch: epoch.number });
    epoch.started({
      ports: fronts.map(({ port }) => port),
      timeout_ms: this.#failures.start_timeout_ms,
      onChange: () =>
        epoch.awaits_poll ? this.#dispatch({ type: 'timer', timer: 'poll' }) : this.#reporter.publish(),
    });
    const onEnded = (reason: string): void => {
      epoch.ended();
      this.#unreplicated.ended();
      const is_early = performance.now() - started_ms < EARLY_EXIT_MS && epoch.has_pins;
      const advice = is_early ? `. Its database is in WAL mode and is open in paxosd. ${WAL_ADVICE}` : '';
      if (!this.#is_stopping && isWanted()) log('warn', 'keep-ended', `${run} ${reason}${advice}`);
      this.#dispatch({ type: 'ended' });
    };
    await this.#program.start(lock, onEnded, {
      unlock: () => closeSync(lock),
      beginCommand: () => epoch.beginCommand(),
      beforeProgram: () => epoch.beforeProgram(),
    });
  }

  /* --- Replication --- */

  async #capture(request_id: number): Promise<void> {
    const epoch = this.#epoch;
    const chunks = await epoch?.poll();
    // Read the output that has arrived in the meantime, so that this cycle can cover it.
    await nextTurn();
    if (chunks === undefined || epoch === undefined || epoch !== this.#epoch) return;
    const { is_partial } = epoch.capture;
    this.#withLatest(!is_partial, (is_latest) => {
      const { is_idle, is_large } = epoch.capture;
      this.#dispatch({ type: 'captured', request_id, chunks, is_latest, is_partial, is_idle, is_large });
      if (epoch.is_serving !== this.#reporter.is_serving) this.#reporter.publish();
    });
  }

  async #send({
    request_id,
    epoch,
    no,
    chunk,
    is_last,
  }: Extract<ProgramEffect, { type: 'send' }>): Promise<void> {
    const content = this.#epoch?.capture.part(chunk);
    if (content !== undefined) {
      return this.#await(request_id, this.#client?.request(formatChunk({ epoch, no, is_last, content })));
    }
    this.#options.log('debug', 'keep-unsent', `chunk ${chunk} is no longer available`);
    await nextTurn();
    if (this.#state.primary?.epoch === epoch) this.#dispatch({ type: 'lost-track' });
  }

  async #await(request_id: number, response: Promise<string | undefined> | undefined): Promise<void> {
    this.#onResponse(request_id, await response);
  }

  /** An undefined `answer` means that the outcome is unknown. */
  #onResponse(request_id: number, answer: string | undefined): void {
    // At this point a cycle can add only the ends of connections to the output that it covers.
    const { ends = 0, output = 0 } = this.#state.primary?.cycle ?? {};
    if (answer === undefined) this.#dispatch({ type: 'failed', request_id });
    else {
      this.#withLatest(ends > output, (is_latest) =>
        this.#dispatch({ type: 'answered', request_id, answer, is_latest }),
      );
    }
  }

  /**
   * Determines `is_latest` for an event, and passes it to `then`. Output that was buffered after the capture
   * can join the cycle if the files have not changed since. Checking that costs a request to the replica
   * process, so it is done only if there is such output and the cycle `may_extend`. Output that arrives
   * during the check voids it. False is always safe: the output then waits for the next cycle.
   */
  #withLatest(may_extend: boolean, then: (is_latest: boolean) => void): void {
    const { primary } = this.#state;
    const epoch = this.#epoch;
    const output = primary?.output;
    if (!may_extend || !hasOutputSinceCapture(primary) || epoch === undefined) then(false);
    else void epoch.isLatest().then((is_latest) => then(is_latest && primary?.output === output));
  }

  #disconnect(): void {
    this.#generation++;
    this.#gate.drop();
    this.#program.endEpoch();
    this.#proxy.resetConnections();
    this.#proxy.onPauseEnd();
    this.#exec.abort();
    this.#epoch?.capture.stop();
    // Releases the start lock once any preparation has ended.
    this.#enqueue(() => Promise.resolve());
  }

  #upstream(front: number): Upstream | undefined {
    if (this.#state.primary === undefined) return this.#candidates?.proxyOfPrimary(front);
    const epoch = this.#epoch;
    const port = this.#options.fronts[front]?.port;
    const address = epoch?.health?.hostOf(front);
    if (epoch?.is_serving !== true || address === undefined || this.#state.program !== 'running') {
      return undefined;
    }
    return { type: 'here', epoch: epoch.number, address: { address, port: String(port) } };
  }

  /* --- Periodic checks --- */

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
    this.#data.noteEpochs(replica.epochs);
    this.#dispatch({ type: 'epoch', epochs: replica.epochs });
    if (hasOtherFiles(this.#state)) this.#options.log('error', 'keep-waits', this.#data.mismatch?.text ?? '');
  }

  /** Returns whether a failover or a start may be in progress. */
  #pollMembers(): boolean {
    const peers = this.#peers;
    const candidates = this.#candidates;
    const failovers = this.#failovers;
    if (peers === undefined || candidates === undefined || failovers === undefined) return true;
    // In case inotify is unavailable.
    this.#pollReplica();
    const { epochs, primary } = this.#state;
    try {
      this.#data.pollMembers();
      if (primary !== undefined) this.#pollProgram(candidates);
    } catch (error) {
      this.#options.log('debug', 'keep-failed', describeError(error));
    }
    this.#reporter.publish();
    failovers.poll(epochs);
    const members = candidates.membersEvent(epochs, failovers.monitor.verdict !== undefined);
    const { leads, eligible } = members;
    const text = JSON.stringify(members);
    if (text !== this.#members_text) this.#dispatch(members);
    this.#members_text = text;
    this.#leaveSlowDisk(failovers, eligible);
    candidates.followPrimary(epochs);
    peers.raiseFormat();
    if (this.#data.has_hung_volume) this.#leaveHungVolume(peers, eligible[0]);
    const { primary: reported } = peers;
    if (reported?.runs === epochs.epoch) this.#failures.preparation = undefined;
    this.#proxy.poll(reported !== undefined);
    peers.poll();
    return (
      reported === undefined ||
      failovers.is_urgent ||
      leads !== (reported.node === peers.self) ||
      this.#is_stopping ||
      this.#proxy.problem !== undefined
    );
  }

  #leaveSlowDisk(failovers: Failovers, eligible: readonly Member[]): void {
    const { primary, epochs } = this.#state;
    if (primary === undefined) return;
    const to = failovers.pollSlowness(epochs, {
      primary,
      eligible,
      is_serving: this.#reporter.is_serving,
      longestWait_ms: () => Math.max(this.#gate.longest_wait_ms, this.#proxy.longest_unanswered_ms),
    });
    // A switchover that is already in progress retains its target.
    const is_moving = primary.target !== undefined || this.#proxy.is_draining;
    if (to !== undefined && !is_moving) void this.#switchOver({ ...to, is_failover: true });
  }

  /**
   * The replica process may be blocked too, so it can neither respond as the leader nor report the next
   * epoch.
   */
  #leaveHungVolume(peers: ReplicationPeers, best: Member | undefined): void {
    const { primary, epochs } = this.#state;
    const { primary: reported, leads } = peers;
    if (leads && best !== undefined) void peers.handLeadTo(best.node);
    if (primary === undefined || reported === undefined || reported.runs <= primary.epoch) return;
    const { runs: epoch, node, session } = reported;
    this.#dispatch({ type: 'epoch', epochs: { ...epochs, epoch, node, session } });
  }

  #pollProgram(candidates: Candidates): void {
    const epoch = this.#epoch;
    if (epoch === undefined) return;
    const { migration } = this.#data;
    if (epoch.mode === 'databases') {
      if (!this.#is_stopping) migration.poll(candidates, (to) => this.#switchOver(to));
    } else if (epoch.capture.problem !== undefined) {
      // If a migration's copy is blocked, the epoch ends, so that the service resumes with only the
      // databases.
      const is_abandoned = migration.abandon();
      if (is_abandoned) return this.#dispatch({ type: 'lost-track' });
    }
    epoch.tick();
    if (this.#state.primary?.stage === 'left') this.#exec.abort();
    this.#data.record(this.#state.program === 'paused' ? 'unconfirmed' : 'running');
    if (epoch.takeRestart(() => !this.#proxy.is_busy)) this.#dispatch({ type: 'restart' });
    const { health } = epoch;
    const failure = health?.takeFailure();
    if (failure !== undefined) this.#recover(failure);
    if (health?.is_overdue !== true) return;
    const overdue = this.#failures.onOverdue(health.timeout_ms, health.problem);
    if (overdue === undefined) return;
    this.#options.log('error', 'keep-failed', `${overdue}. Failing over if another node is eligible`);
  }

  /** Restarts an unhealthy program, or fails over. */
  #recover(failure: string): void {
    const { primary, node, epochs } = this.#state;
    if (primary?.stage !== 'running') return;
    const successor = this.#candidates?.eligible(epochs).find((one) => one.node !== node);
    const to = this.#failures.onUnhealthy(failure, successor, this.#exec.is_busy);
    const action =
      to === undefined
        ? 'Restarting the program'
        : `A restart did not help; failing over to member ${to.node}`;
    this.#options.log('error', 'keep-unhealthy', `${failure}. ${action}`);
    this.#program.stop(ABORT_TIMEOUT_MS);
    if (to !== undefined) this.#dispatch({ type: 'move', to: { ...to, is_failover: true } });
  }

  get #is_idle_replica(): boolean {
    const { own, primary, committed, self } = this.#peers ?? {};
    const is_eligible = own !== undefined && !own.is_failing && own.problem === undefined;
    return is_eligible && (primary?.node ?? self) !== self && committed === this.#machine_poll.committed;
  }

  #pollMachine(): Promise<void> {
    // A rotated key must be in the credentials before a failover needs them.
    void this.#peers?.credentials().catch(() => undefined);
    this.#data.pollVolumes();
    if (this.#quorum.poll(this.#peers?.lacks_quorum === true, this.#grace_ms)) this.#proxy.cutOffProgram();
    if (this.#is_idle_replica && this.#machine_poll.skipped < SKIPPED_MACHINE_POLLS) {
      this.#machine_poll.skipped++;
      return Promise.resolve();
    }
    this.#machine_poll = { committed: this.#peers?.committed ?? -1, skipped: 0 };
    if (!this.#is_checking) {
      this.#enqueue(() => this.#data.pollDatabases().finally(() => (this.#is_checking = false)));
    }
    this.#is_checking = true;
    return this.#data.pollDirectory(() => this.#is_stopping);
  }
}
