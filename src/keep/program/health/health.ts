/**
 * Observes whether one run of the program accepts connections and passes its health check. It polls the
 * program's local ports, quickly during the start and then every second. A port counts only if its listener
 * belongs to the program, because the writes of another process would not be replicated.
 *
 * This class only reports. Its callers admit clients while `is_listening`, end the run on `takeFailure` or
 * `refusal`, and treat the start as failed when `is_overdue`. A pause that this node imposes is not held against the
 * program.
 */
import type { Log } from '../../../common/logging.js';
import type { ProgramCondition } from '../../../cluster/program/program-status.js';
import { describeProcesses, isStopped, processesWithOpen } from '../../../process/processes.js';
import { isListening } from '../../proxy/dial.js';
import { forStatus } from '../../common/for-status.js';
import { ExposedPorts } from './exposed-ports.js';
import { HealthCheck } from './health-check.js';
import { LOOPBACK_HOSTS, PortOwner, portsOf, socketsAt, type LoopbackHost } from './port-owner.js';
import type { Program } from '../process/supervisor.js';
import { atNextTick } from '../../../common/ticks.js';

/** The interval between checks while the program is starting, and once it listens. */
const PROBE_MS = 20;
const CHECK_MS = 1_000;

/** A port on which the program does not listen is logged after this time. */
const WARN_MS = 10_000;

/** A daemon's exit cannot be observed, so it counts as exited once it has not listened for this long. */
const DAEMON_GONE_MS = 3_000;

/**
 * The program counts as stopped by a signal after this many consecutive checks, so a brief stop is ignored.
 */
const STOPPED_CHECKS = 2;

const MAX_LISTED_PORTS = 5;

export interface ProgramHealthOptions {
  readonly program: Program;
  readonly run: string;
  readonly ports: readonly number[];
  readonly timeout_ms: number;
  readonly log: Log;
  readonly onChange: () => void;
}

interface Port {
  readonly port: number;
  readonly owner: PortOwner;
  /** The address at which the program was seen to accept a connection. */
  host: LoopbackHost | undefined;
  /** Whether a process outside the program listens on the port. */
  is_foreign: boolean;
}

export class ProgramHealth {
  readonly #options: ProgramHealthOptions;
  readonly #ports: readonly Port[];
  readonly exposed: ExposedPorts;
  /** Consecutive checks in which the program was stopped by a signal that this node did not send. */
  #stopped_checks = 0;
  /** When the program last started, listened or wrote to its database. */
  #progress_ms = performance.now();
  /** When there was last no problem to report. A warning follows `WARN_MS` later. */
  #complete_ms = performance.now();
  #logged: string | undefined;
  /** The ports on which the program listened while it lacked one of `#ports`, and when they were found. */
  #program_ports: readonly number[] = [];
  #ports_found_ms = performance.now();
  /** Begins when the program first listens. */
  #user_check: HealthCheck | undefined;
  #has_listened = false;
  #is_failure_taken = false;
  #has_ended = false;
  #refusal: string | undefined;

  constructor(options: ProgramHealthOptions) {
    const { ports, program } = options;
    this.#options = options;
    this.#ports = ports.map((port) => ({
      port,
      owner: new PortOwner(port, () => program.serverPids()),
      host: undefined,
      is_foreign: false,
    }));
    this.exposed = new ExposedPorts(ports, () => program.serverPids(), options.log);
    void this.#watch();
  }

  /**
   * Whether the program accepts connections on at least one port, and passes its health check if it has one.
   */
  get is_listening(): boolean {
    const check = this.#user_check;
    const passes =
      this.#options.program.supervision.health === undefined ||
      (check?.has_passed === true && !check.has_failed);
    return (
      passes &&
      this.#refusal === undefined &&
      this.#stopped_checks < STOPPED_CHECKS &&
      this.#host !== undefined
    );
  }

  /** Why the program must not run: it would respond to other machines without waiting for replication. */
  get refusal(): string | undefined {
    return this.#refusal;
  }

  #checkExposure(): void {
    if (this.#options.program.supervision.is_port_blocked === true) return;
    this.#refusal ??= this.exposed.findRefusal();
  }

  get #host(): LoopbackHost | undefined {
    return this.#ports.find(({ host }) => host !== undefined)?.host;
  }

  /** The process that listens, as opposed to a wrapper that started it; undefined if none does. */
  get listener(): number | undefined {
    return this.#ports.find(({ host }) => host !== undefined)?.owner.pid;
  }

  get condition(): ProgramCondition {
    const { program } = this.#options;
    if (program.is_pre_start) return 'pre-start';
    if (!this.is_listening) {
      return this.#has_listened || this.#user_check?.has_passed === true ? 'unhealthy' : 'starting';
    }
    if (this.#user_check === undefined) return 'listening';
    return this.#user_check.failures > 0 ? 'failing' : 'healthy';
  }

  /** Returns, once, why this run must be ended although its processes still exist. */
  takeFailure(): string | undefined {
    const is_gone =
      this.#options.program.is_detached &&
      this.#has_listened &&
      this.#host === undefined &&
      performance.now() - this.#progress_ms > DAEMON_GONE_MS;
    if (this.#is_failure_taken || !(is_gone || this.#user_check?.has_failed === true)) return undefined;
    this.#is_failure_taken = true;
    return this.problem;
  }

  /** Whether the program has accepted no connection, and made no progress, within the start timeout. */
  get is_overdue(): boolean {
    return !this.is_listening && performance.now() - this.#progress_ms > this.#options.timeout_ms;
  }

  /** Why some clients cannot reach the program; undefined if all can. */
  get problem(): string | undefined {
    const { run, program } = this.#options;
    const check = this.#user_check;
    if (program.is_pre_start) return 'the pre-start command is running';
    if (this.#refusal !== undefined) return `${run} is refused: ${this.#refusal}`;
    if (check?.has_failed === true || check?.has_passed === false) {
      return `the health check ${check.error === undefined ? 'has not passed yet' : `fails: ${check.error}`}`;
    }
    if (this.#stopped_checks >= STOPPED_CHECKS) {
      return `${run} was stopped by a signal. Send it SIGCONT, or kill it`;
    }
    const { port, is_foreign } = this.#ports.find(({ host }) => host === undefined) ?? {};
    if (port === undefined) return undefined;
    return is_foreign === true
      ? `${run} is running, but another process listens on its port ${port}. Stop that process`
      : `${run} does not accept connections on 127.0.0.1:${port}${this.#remedyFor(port)}`;
  }

  /** A program that is starting or crashing listens nowhere, and its settings are not the cause. */
  #remedyFor(port: number): string {
    if (this.#program_ports.includes(port)) {
      return ', but only at another address. Make it listen on 127.0.0.1';
    }
    const others = this.#program_ports.filter((one) => !this.#options.ports.includes(one));
    if (others.length === 0) return '';
    const listed = others.slice(0, MAX_LISTED_PORTS).join(', ');
    return `, but listens on ${listed}. If it has finished starting, correct the port after "=" in --front`;
  }

  /** This reads the descriptors of all processes, so it is repeated only once per `CHECK_MS`. */
  #findProgramPorts(): void {
    if (performance.now() < this.#ports_found_ms + CHECK_MS) return;
    this.#ports_found_ms = performance.now();
    this.#program_ports = forStatus(() => portsOf(this.#options.program.serverPids()), []);
  }

  get timeout_ms(): number {
    return this.#options.timeout_ms;
  }

  hostOf(front: number): LoopbackHost | undefined {
    return this.#ports[front]?.host;
  }

  /**
   * Whether the listener behind a front still belongs to the program. If the program has exited, another
   * process may have taken its port, and must get no clients (R7).
   */
  ownsPort(front: number): boolean {
    const { pid } = this.#options.program;
    const port = this.#ports[front];
    return pid !== undefined && port?.host !== undefined && port.owner.isProgram(port.host) === true;
  }

  /** The process that listens behind a front. */
  listenerOf(front: number): number | undefined {
    return this.#ports[front]?.owner.pid;
  }

  /**
   * Restarts the start timeout, so that a long migration is not interrupted. Writes do not excuse a program
   * that listens but fails its health check.
   */
  noteProgress(): void {
    if (this.#user_check === undefined) this.#progress_ms = performance.now();
  }

  end(): void {
    this.#has_ended = true;
    this.#user_check?.end();
  }

  async #watch(): Promise<void> {
    const { program, onChange } = this.#options;
    for (;;) {
      const is_starting = performance.now() - this.#complete_ms < WARN_MS || !this.is_listening;
      const is_probing = this.problem !== undefined && is_starting && this.#stopped_checks === 0;
      await new Promise<void>((resolve) => atNextTick(is_probing ? PROBE_MS : CHECK_MS, resolve));
      const { pid } = program;
      if (pid !== undefined && !program.is_pre_start && !this.#hasEnded()) await this.#check(pid);
      if (this.#hasEnded()) return;
      this.#report();
      onChange();
    }
  }

  /** A method, because the compiler assumes that a field keeps its value across an `await`. */
  #hasEnded(): boolean {
    return this.#has_ended;
  }

  async #check(pid: number): Promise<void> {
    const { program, log, onChange } = this.#options;
    const is_stopped_externally = isStopped(this.listener ?? pid) && !program.is_suspended;
    this.#stopped_checks = is_stopped_externally ? this.#stopped_checks + 1 : 0;
    // This precedes the probes, so that a port that has just been opened is not reported as unreachable.
    if (this.#ports.some(({ host }) => host === undefined)) this.#findProgramPorts();
    for (const port of this.#ports) {
      if (port.host !== undefined && port.owner.isProgram(port.host) === false) port.host = undefined;
      if (port.host === undefined) await probe(port);
      // No client is admitted between the probe and this check.
      this.#checkExposure();
    }
    const host = this.#host;
    const settings = program.supervision.health;
    if (host !== undefined && settings !== undefined && !this.#hasEnded()) {
      this.#user_check ??= new HealthCheck({ settings, program, host, log, onChange });
    }
    this.#has_listened ||= this.is_listening;
    if (this.is_listening) void this.exposed.poll(performance.now());
    if (this.is_listening || program.is_suspended) this.#progress_ms = performance.now();
  }

  #report(): void {
    const { problem } = this;
    const foreign = this.#ports.find(({ is_foreign }) => is_foreign);
    if (problem === undefined || this.#options.program.is_pre_start) this.#complete_ms = performance.now();
    else if (foreign === undefined && performance.now() - this.#complete_ms < WARN_MS) return;
    if (problem !== undefined && problem !== this.#logged && !this.#options.program.is_pre_start) {
      if (foreign === undefined) this.#options.log('warn', 'keep-unreachable', problem);
      else this.#options.log('error', 'keep-foreign', `${problem} (${listenerOn(foreign.port)})`);
    }
    this.#logged = problem;
  }
}

async function probe(port: Port): Promise<void> {
  let is_foreign = false;
  for (const host of LOOPBACK_HOSTS) {
    if (!(await isListening({ address: host, port: String(port.port) }))) continue;
    const is_own = port.owner.isProgram(host);
    is_foreign = is_own === false;
    if (is_own !== true) continue;
    port.host = host;
    break;
  }
  port.is_foreign = is_foreign;
}

/** Names the process that listens on a local port, for a message. */
export function listenerOn(port: number): string {
  try {
    const [socket] = LOOPBACK_HOSTS.flatMap((host) => socketsAt(port, host));
    return describeProcesses(socket === undefined ? [] : processesWithOpen(socket));
  } catch {
    return describeProcesses([]);
  }
}
