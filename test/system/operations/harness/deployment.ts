import { copyFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LOOPBACK } from '../../../support/cluster-ports.js';
import { Program, poll } from '../../../support/process.js';
import { Violation } from '../../../support/violation.js';
import { BUILD_UNDER_TEST, type Build } from './builds.js';
import { Machine, names, type Flags } from './machine.js';
import { Model } from './model.js';
import { KeyValueService, SqliteService, type Service } from './services.js';
import { LEADER_TIMEOUT_MS, TRANSITION_TIMEOUT_MS } from './timeouts.js';
import { within } from './violation.js';

/** Small, so that a run of a few hundred writes takes snapshots and compacts the log. */
const SEGMENT_BYTES = 2 ** 21;
const SNAPSHOT_LOG_BYTES = 2 ** 16;

export interface DeploymentOptions {
  readonly directory: string;
  readonly mode: 'app' | 'keep';
  readonly has_key: boolean;
  /** Whether the process has a private mount namespace. */
  readonly can_mount: boolean;
  /** Whether earlier releases may be built and installed. */
  readonly has_releases: boolean;
  readonly trace: (line: string) => void;
}

export interface CommandResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** The fields of `/status` that the test reads. */
export interface NodeStatus {
  readonly role: string;
  readonly ready: boolean;
  readonly deciding?: string | null;
  readonly rollout?: { readonly state: string; readonly awaits_acceptance?: true };
  readonly app: { readonly version?: string; readonly failing_entry?: number | null };
  readonly leader: string | null;
  readonly entries: { readonly chosen: number };
  readonly kept?: { readonly runs_on: string | null; readonly directory?: object };
  readonly backup?: {
    readonly timeline: string | null;
    readonly lag_ms: number;
    readonly uploaded: number;
    readonly problems: readonly object[];
  };
  readonly security?: { readonly key: string | null };
}

/** The machines of one run, and the operator's means of acting on them: the command line, HTTP and files. */
export class Deployment {
  readonly model = new Model();
  /** Includes machines that have left the cluster. */
  readonly machines: Machine[] = [];
  readonly trace: (line: string) => void;
  service: Service;
  /** The build that is installed on new machines and that runs commands. */
  build = BUILD_UNDER_TEST;
  /** The operator's token. Undefined while the cluster has no key. */
  token: string | undefined;
  /** Flags that every node gets from now on. */
  common_flags: Flags = {};
  /** Run at the end, to stop servers other than nodes. */
  readonly cleanups: (() => Promise<void>)[] = [];
  readonly #processes: Program[] = [];
  #paths = 0;

  constructor(readonly options: DeploymentOptions) {
    this.trace = options.trace;
    this.service = this.#serviceFrom(this.build);
  }

  /** Selects the build of the first installation. */
  installFrom(build: Build): void {
    this.build = build;
    this.service = this.#serviceFrom(build);
  }

  #serviceFrom(build: Build): Service {
    return this.options.mode === 'keep' ? new SqliteService() : new KeyValueService(build, () => this.token);
  }

  get running(): Machine[] {
    return this.model.members.filter(({ running }) => running);
  }

  /** Returns an unused path outside all machines. */
  newPath(prefix: string): string {
    return join(this.options.directory, `${prefix}-${++this.#paths}`);
  }

  async newMachine(): Promise<Machine> {
    const { directory, can_mount } = this.options;
    const machine = await Machine.create(`m${this.machines.length + 1}`, directory, this.build, can_mount);
    this.machines.push(machine);
    if (this.token !== undefined) this.copyKeyTo(machine);
    return machine;
  }

  get key_file(): string {
    return join(this.options.directory, 'cluster.key');
  }

  get #client_file(): string {
    return join(this.options.directory, 'operator.client');
  }

  copyKeyTo({ key_file }: Machine): void {
    copyFileSync(this.key_file, `${key_file}.new`);
    renameSync(`${key_file}.new`, key_file);
  }

  /** Creates the operator's client file from the newest key, and uses it from now on. */
  async issueClientFile(): Promise<void> {
    const text = await this.succeed('key', 'client', 'operator', '--role', 'operate', '--key', this.key_file);
    writeFileSync(this.#client_file, text, { mode: 0o600 });
    this.token = /^token (.+)$/m.exec(text)![1];
  }

  /** The flags with which `init`, `restore` and `recover` create the machine's data directory. */
  directoryFlags({ address, data_dir, key_file }: Machine): string[] {
    const key = this.token === undefined ? [] : ['--key', key_file];
    return ['--listen', address, '--data-dir', data_dir, ...key];
  }

  /** Starts a process that is killed at the end of the run at the latest. */
  spawn(command: readonly string[]): Program {
    const env = this.token === undefined ? {} : { PAXOSD_CLIENT: this.#client_file };
    const child = new Program(command.join(' '), command, { cwd: this.options.directory, env });
    this.#processes.push(child);
    return child;
  }

  /** Runs a command to completion. A command that exceeds the timeout is killed and has no exit code. */
  async run(command: readonly string[]): Promise<CommandResult> {
    const child = this.spawn(command);
    const timer = setTimeout(() => child.signal('SIGKILL'), 2 * TRANSITION_TIMEOUT_MS);
    const { code } = await child.ended;
    clearTimeout(timer);
    return { code, stdout: child.stdout, stderr: child.stderr };
  }

  /** Runs a paxosd command that may fail. */
  async attempt(...args: readonly string[]): Promise<CommandResult> {
    const result = await this.run(this.build.paxosd(...args));
    const outcome = result.code === 0 ? '' : ` -> exit ${String(result.code)}: ${result.stderr.trim()}`;
    this.trace(`paxosd ${args.join(' ')}${outcome}`);
    return result;
  }

  /** Runs a paxosd command that must succeed, and returns its output. */
  async succeed(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(...args);
    if (code === 0) return stdout;
    throw new Violation('procedure', `paxosd ${args.join(' ')} failed: ${stderr.trim()}`);
  }

  /** Runs a command that needs a leader. It is retried, because an election can interrupt it. */
  async request(...args: readonly string[]): Promise<void> {
    await within('procedure', `paxosd ${args.join(' ')} keeps failing`, async () => {
      return (await this.attempt(...args)).code === 0;
    });
  }

  #flags(machine: Machine): Flags {
    return {
      '--data-dir': machine.data_dir,
      '--http': `${LOOPBACK}:${machine.ports.http}`,
      '--heartbeat-ms': String(Math.round(LEADER_TIMEOUT_MS / 4)),
      '--leader-timeout-ms': String(LEADER_TIMEOUT_MS),
      '--segment-bytes': String(SEGMENT_BYTES),
      '--snapshot-log-bytes': machine.build.hasFlag('--snapshot-log-bytes')
        ? String(SNAPSHOT_LOG_BYTES)
        : undefined,
      '--key': this.token === undefined ? undefined : machine.key_file,
      ...this.service.flags(machine),
      ...this.common_flags,
    };
  }

  /** Starts the nodes that are not running. `extra` flags apply to this start only. */
  async start(machines: readonly Machine[], extra: Flags = {}): Promise<void> {
    const stopped = machines.filter(({ running }) => !running);
    if (stopped.length > 0) this.trace(`start ${names(stopped)}`);
    await Promise.all(stopped.map((machine) => machine.launch({ ...this.#flags(machine), ...extra })));
  }

  async stop(machines: readonly Machine[], signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    if (machines.length > 0) this.trace(`${signal} ${names(machines)}`);
    await Promise.all(machines.map((machine) => machine.stop(signal)));
  }

  async restart(machines: readonly Machine[], extra: Flags = {}): Promise<void> {
    await this.stop(machines);
    await this.start(machines, extra);
  }

  async status(machine: Machine): Promise<NodeStatus | undefined> {
    const response = await machine.request('/status', { token: this.token });
    return response.status === 200 ? (JSON.parse(response.body) as NodeStatus) : undefined;
  }

  /** Returns the member that reports itself as the primary (`--keep`) or the leader (`--app`). */
  async findPrimary(): Promise<Machine | undefined> {
    for (const machine of this.running) {
      const status = await this.status(machine);
      if (
        this.options.mode === 'keep' ? status?.kept?.runs_on === machine.address : status?.role === 'leader'
      ) {
        return machine;
      }
    }
    return undefined;
  }

  primary(): Promise<Machine> {
    return within('recovery', 'no member is the primary', () => this.findPrimary());
  }

  /** The members other than the primary. */
  async replicas(): Promise<Machine[]> {
    const primary = await this.primary();
    return this.model.members.filter((machine) => machine !== primary);
  }

  /** Sends a new write to one node, and records it in the model if it is acknowledged. */
  async write(machine: Machine): Promise<boolean> {
    const id = this.model.nextWriteId();
    const is_acknowledged = await this.service.write(machine, id);
    if (is_acknowledged) this.model.acknowledged.add(id);
    return is_acknowledged;
  }

  /** Kills every process of the run. */
  async destroy(): Promise<void> {
    try {
      for (const cleanup of this.cleanups) await cleanup();
    } finally {
      // An interrupted step can start another process at any time, so this comes last and each round
      // lists them again.
      await poll(() => {
        const all = [...this.#processes, ...this.machines.flatMap(({ incarnations }) => incarnations)];
        for (const child of all) child.signal('SIGKILL');
        return all.every(({ running }) => !running);
      }, TRANSITION_TIMEOUT_MS);
    }
  }
}
