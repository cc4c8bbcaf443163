/**
 * The entry point of `--run` with `--keep`: runs a program on one node of the cluster at a time, and
 * replicates its files (docs/design/replication.md). Every node has one `ProgramManager`.
 *
 * The decisions are made in `primary`: by the state machine in `state-machine.ts`, by `PrimaryMonitor`,
 * `LocalFailures` and `QuorumWatch`, and in `own-report.ts`. This class connects them to the components:
 *
 *     ProgramProxy, OutputGate      clients' connections, and the output that waits for the log
 *     Program, ExecServer           the program's processes, and the commands of `paxosd exec`
 *     ProgramData, EpochLifecycle   the program's files, and their use on the primary
 *     LogClient                     requests to the log
 *     JoinedCluster                 the reports of the other members
 *
 * `#dispatch` passes an event to the state machine, and `#execute` performs each effect, whose result is a
 * later event. `PeriodicChecks` supplies the other events, and `ProgramReporter` reports this node's state
 * to the members.
 *
 * Invariants:
 *
 * - Events are handled one at a time, in order. An event that an effect causes waits for the remaining
 *   effects.
 * - Buffered output leaves only through a `release` effect, which `OutputHold` may delay.
 */
import { resolve, join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { OptionError } from '../options/options.js';
import { afterTimeout } from '../common/platform.js';
import type { ReplicationPeers } from '../cluster/program/node/replication-peers.js';
import { atNextTick } from '../common/ticks.js';
import { assertInvariant } from '../core/state/invariants.js';
import type { Address } from '../core/types/address.js';
import { formatChunk } from './common/log-entries.js';
import { EpochLifecycle, type LifecycleNode } from './epoch-lifecycle.js';
import { admission } from './exec/admission.js';
import { ExecServer } from './exec/server.js';
import { PeriodicChecks } from './periodic-checks.js';
import { hasOutputSinceCapture } from './primary/cycle.js';
import type { PrimaryEpoch } from './primary/epoch.js';
import type { Member, ProgramEffect, ProgramEvent, ProgramTimer } from './primary/events.js';
import { checkedStep } from './primary/invariants.js';
import { JoinedCluster } from './primary/joined-cluster.js';
import { LocalFailures } from './primary/local-failures.js';
import { LogClient } from './primary/log-client.js';
import { DEFAULT_GRACE_MS } from './primary/primary-monitor.js';
import { isAbandoned, mayCrash } from './primary/state-machine.js';
import { newProgramState, timeoutsFor, type ProgramState } from './primary/state.js';
import { ProgramData, type DataSettings } from './program-data.js';
import { FirstRun } from './program/health/first-run.js';
import { ProgramReporter } from './program-reporter.js';
import { OutputHold } from './program/paths/output-hold.js';
import { SoleCopy } from './program/paths/sole-copy.js';
import { UnreplicatedFiles } from './program/paths/unreplicated-files.js';
import type { Supervision } from './program/process/supervision.js';
import { Program } from './program/process/supervisor.js';
import { OutputGate } from './proxy/output-gate.js';
import { ProgramProxy, type ProxySettings } from './proxy/proxy.js';
import type { Upstream } from './proxy/router.js';
import { Stats } from './stats.js';

/** The interval between checks while waiting for a local condition. */
const WAIT_MS = 10;

/** The time that a switchover may take, beyond the stop timeout, to replicate the last commits. */
const LEAVE_MS = 6_000;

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
  readonly #lifecycle: EpochLifecycle;
  readonly #unreplicated: UnreplicatedFiles;
  readonly #sole_copy: SoleCopy;
  readonly #first_run: FirstRun;
  readonly #gate = new OutputGate((waited_ms) => this.#stats.released(waited_ms));
  readonly #hold: OutputHold;
  readonly #proxy: ProgramProxy;
  readonly #failures: LocalFailures;
  readonly #reporter: ProgramReporter;
  readonly #timers = new Map<ProgramTimer, () => void>();
  /** `begin` creates these three. */
  #cluster: JoinedCluster | undefined;
  #checks: PeriodicChecks | undefined;
  #client: LogClient | undefined;
  #state: ProgramState = newProgramState(0);
  /** See `Demand.inputs`. */
  #inputs = 0;
  /** When the last `pause` effect was executed. */
  #pause_began_ms = 0;
  #events: ProgramEvent[] = [];
  #is_stopping = false;
  #is_handed_over = false;

  constructor(options: ProgramManagerOptions) {
    const { run, fronts } = options;
    this.#stats = new Stats(options.log);
    this.#first_run = new FirstRun(options.data_dir);
    const { log } = this.#stats;
    const ports = fronts.map(({ port }) => port);
    this.#options = { ...options, log };
    this.#failures = new LocalFailures(options.start_timeout_ms);
    this.#unreplicated = new UnreplicatedFiles({
      ...options,
      directory: options.directory.path,
      pids: () => this.#program.serverPids(),
      responses: () => this.#stats.traffic.responses,
      isEmpty: () => (this.#data.bytes ?? 0) === 0,
    });
    this.#sole_copy = new SoleCopy(options.data_dir, this.#unreplicated, log);
    this.#hold = new OutputHold(this.#gate, this.#unreplicated, this.#sole_copy);
    const program = new Program(run, options.directory.path, options.log, options.supervision);
    this.#program = program;
    const data = new ProgramData({
      ...this.#options,
      ports,
      program,
      state: () => this.#state,
      demand: () => ({
        inputs: this.#inputs,
        responses: this.#stats.traffic.responses,
        longest_wait_ms: Math.max(this.#gate.longest_wait_ms, this.#proxy.longest_unanswered_ms),
      }),
      peers: () => this.#cluster?.peers,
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
      admission: () => admission(this.#state, this.#cluster?.peers, program.is_pre_start),
      clientFile: async () => {
        const path = (await this.#cluster?.peers.credentials()) ?? '';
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
    this.#lifecycle = new EpochLifecycle(this.#options, this.#node);
    this.#proxy = this.#newProxy(ports);
    this.#reporter = this.#newReporter();
  }

  get #node(): LifecycleNode {
    return {
      stats: this.#stats,
      data: this.#data,
      program: this.#program,
      failures: this.#failures,
      unreplicated: this.#unreplicated,
      first_run: this.#first_run,
      gate: this.#gate,
      state: () => this.#state,
      dispatch: (event) => this.#dispatch(event),
      isStopping: () => this.#is_stopping,
      publish: () => this.#reporter.publish(),
    };
  }

  #newChecks(cluster: JoinedCluster): PeriodicChecks {
    const node = {
      ...this.#node,
      lifecycle: this.#lifecycle,
      proxy: this.#proxy,
      exec: this.#exec,
      reporter: this.#reporter,
      paused_ms: () => this.#paused_ms,
      switchOver: (to: Member) => this.#switchOver(cluster, to),
    };
    return new PeriodicChecks({ ...this.#options, grace_ms: this.#grace_ms }, node, cluster);
  }

  #newReporter(): ProgramReporter {
    return new ProgramReporter(
      this.#options,
      { ...this.#node, proxy: this.#proxy, sole_copy: this.#sole_copy },
      () => ({
        state: this.#state,
        cluster: this.#cluster,
        epoch: this.#epoch,
        epoch_problem: this.#checks?.epoch_problem,
        is_stopping: this.#is_stopping,
        grace_ms: this.#grace_ms,
      }),
    );
  }

  #newProxy(ports: readonly number[]): ProgramProxy {
    const options = this.#options;
    const { fronts, log } = options;
    return new ProgramProxy({
      ...options.proxy,
      listen: fronts.map(({ listen }) => listen),
      program_ports: ports,
      max_connections: options.max_connections,
      spill_dir: join(options.replica_dir, 'spill'),
      log,
      upstream: (front) => this.#upstream(front),
      isProgram: (front) => this.#epoch?.health?.ownsPort(front) === true,
      listenerOf: (front) => this.#epoch?.health?.listenerOf(front),
      onInput: (has_bytes) => {
        if (has_bytes) this.#inputs++;
        this.#dispatch({ type: 'input', has_bytes });
      },
      onOutput: (bytes, send) => this.#dispatch({ type: 'output', no: this.#gate.add(send), bytes }),
      onResponse: (total_ms, delay_ms) => this.#stats.traffic.note(total_ms, delay_ms),
      isPaused: () => this.#reporter.is_serving && this.#state.program === 'paused',
      grace_ms: () => this.#grace_ms,
      pacedBytes: () => this.#epoch?.capture.paced_bytes,
      peers: () => this.#cluster?.peers,
    });
  }

  /**
   * Opens the proxy ports, where clients wait from now on. Rejects with a `ListenError` or an `OptionError`.
   */
  async open(): Promise<void> {
    const fault = await this.#data.check();
    if (fault !== undefined) throw new OptionError(fault);
    await this.#proxy.open();
  }

  /** Joins the cluster. The program may run here from now on. */
  async begin(peers: ReplicationPeers): Promise<void> {
    const { log } = this.#options;
    this.#proxy.removeLeftovers();
    await this.#sole_copy.begin(peers);
    const cluster = new JoinedCluster(peers, this.#graceWith(peers), log);
    this.#cluster = cluster;
    const checks = this.#newChecks(cluster);
    this.#checks = checks;
    peers.attach({
      report: () => this.#reporter.report,
      copy: () => this.#data.copy,
      fileBytes: () => this.#data.bytes,
      isProxyFull: () => this.#proxy.limits.is_at_connection_limit,
      proxyWait_ms: () => Math.max(this.#paused_ms, this.#gate.longest_wait_ms, this.#proxy.tunnel_delay_ms),
      retainedPrimary: () => (cluster.failovers.monitor.verdict ? undefined : this.#state.epochs.node),
      onChange: () => checks.wake(),
      moveTo: (target) => this.#switchOver(cluster, target),
      crashTo: (to, cause) => {
        if (!mayCrash(this.#state)) return false;
        this.#stats.crashed(to.node, cause);
        this.#dispatch({ type: 'crash', to });
        return true;
      },
      stop: () => this.#stop(cluster, checks),
      acceptTunnel: (socket) => this.#proxy.acceptTunnel(socket),
      probeTunnels: (host, onSuccess) => this.#proxy.probeTunnels(host, onSuccess),
    });
    const { pause_after_ms } = timeoutsFor(peers.leader_timeout_ms);
    this.#state = newProgramState(peers.self, { pause_after_ms });
    await this.#exec.listen(this.#options.data_dir);
    await checks.start();
    this.#client = await LogClient.open(peers, (session) => this.#dispatch({ type: 'session', session }));
  }

  /** Stops the program, if it runs here, and switches over to another node, if there is one. */
  async #stop(cluster: JoinedCluster, checks: PeriodicChecks): Promise<void> {
    this.#is_stopping = true;
    this.#proxy.beginClosing();
    const { node, session } = this.#state;
    const target = cluster.successor(this.#state);
    if (cluster.candidates.has_majority) {
      this.#is_handed_over = target !== undefined;
      await this.#switchOver(cluster, target ?? { node, session });
    }
    await this.#proxy.finish(() => cluster.hasOtherCandidate(this.#state));
    for (const cancel of this.#timers.values()) cancel();
    checks.stop();
    this.#disconnect();
    const until_ms = performance.now() + LEAVE_MS;
    while (this.#program.pid !== undefined && performance.now() < until_ms) await pause(WAIT_MS);
    this.#closeEpoch();
    await Promise.race([
      this.#lifecycle.closed.then(() => this.#data.release()),
      pause(LEAVE_MS, undefined, { ref: false }),
    ]);
    await this.#sole_copy.stored;
    this.#data.close();
    this.#proxy.close();
    this.#exec.close();
    this.#client?.close();
  }

  #graceWith(peers: ReplicationPeers | undefined): number {
    return this.#options.grace_ms ?? Math.max(DEFAULT_GRACE_MS, peers?.leader_timeout_ms ?? 0);
  }

  get #grace_ms(): number {
    return this.#graceWith(this.#cluster?.peers);
  }

  get #paused_ms(): number {
    return this.#state.primary?.is_paused === true ? performance.now() - this.#pause_began_ms : 0;
  }

  get #epoch(): PrimaryEpoch | undefined {
    return this.#lifecycle.epoch;
  }

  #closeEpoch(): void {
    const is_final = this.#is_stopping && (!this.#is_handed_over || this.#options.is_shared);
    this.#lifecycle.close(is_final ? 'stopped' : 'superseded');
  }

  /** Lets the requests in progress finish, and then moves the program. */
  #switchOver(cluster: JoinedCluster, to: Member): Promise<void> {
    this.#data.prepareSwitchover(to.node);
    return this.#proxy.drain(() => this.#moveTo(cluster, to));
  }

  /**
   * Resolves when this node's epoch has ended, or after a timeout.
   */
  async #moveTo(cluster: JoinedCluster, to: Member): Promise<void> {
    const until_ms = performance.now() + this.#program.stop_timeout_ms + LEAVE_MS;
    const { primary } = this.#state;
    const hasLeft = (): boolean =>
      primary === undefined ||
      this.#state.primary !== primary ||
      (this.#state.program === 'none' && (!cluster.candidates.has_majority || isAbandoned(primary)));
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
    this.#checks?.wake();
  }

  readonly #onViolation = ({ message }: Error): void => {
    const text =
      `${message}. Discarding the buffered output and restarting the program from the replicated state; ` +
      'please report this';
    this.#options.log('error', 'keep-lost', text);
    this.#failures.lost_epochs.note(message);
    this.#checks?.wake();
  };

  #execute(effect: ProgramEffect): void {
    switch (effect.type) {
      case 'prepare':
        assertInvariant(this.#cluster !== undefined, 'only a node that has joined its cluster is promoted');
        return this.#lifecycle.prepare(this.#cluster, effect);
      case 'start':
        return this.#lifecycle.start();
      case 'pause':
        this.#pause_began_ms = performance.now();
        return this.#program.suspend();
      case 'resume':
        this.#data.pauses.endPause(() => this.#program.resume());
        this.#checks?.wake();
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
        this.#cluster?.notePromotion(this.#state, this.#is_stopping);
        return void this.#await(effect.request_id, this.#client?.request(effect.text));
      case 'send':
        return void this.#send(effect);
      case 'confirmed':
        return this.#epoch?.capture.confirm();
      case 'release':
        return this.#hold.release(effect.upto);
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
    else void epoch.capture.isLatest().then((is_latest) => then(is_latest && primary?.output === output));
  }

  #disconnect(): void {
    this.#gate.drop();
    this.#program.endEpoch();
    this.#proxy.resetConnections();
    this.#proxy.onPauseEnd();
    this.#exec.abort();
    this.#lifecycle.abort();
  }

  #upstream(front: number): Upstream | undefined {
    if (this.#cluster?.peers.awaits_voter === true) return undefined;
    if (this.#state.primary === undefined) return this.#cluster?.candidates.proxyOfPrimary();
    const epoch = this.#epoch;
    const port = this.#options.fronts[front]?.port;
    const address = epoch?.health?.hostOf(front);
    if (epoch?.is_serving !== true || address === undefined || this.#state.program !== 'running') {
      return undefined;
    }
    return { type: 'here', epoch: epoch.number, address: { address, port: String(port) } };
  }
}
