/**
 * A model of the machines, on which the real `RollingRestart` runs in virtual time. It has their files, their nodes'
 * start-up, failover and switchover, and no log: a step that would interrupt the service is a `Violation`.
 */
import type { DependentStates } from '../../../../src/cli/setup/remote/dependents.js';
import {
  RollingRestart,
  withUnfinished,
  type Health,
  type ManagedCluster,
  type ManagedNode,
  type NodeUpdate,
} from '../../../../src/cli/setup/remote/restart-executor.js';
import type { ClusterState, Redundancy } from '../../../../src/cli/setup/remote/rolling-plan.js';
import type { FileChange } from '../../../../src/cli/setup/remote/update-record.js';
import { must } from '../../../support/violation.js';

export const CONFIG = '/etc/paxosd/notes.yaml';
export const ENVIRONMENT = '/etc/paxosd/notes.env';

/** A node whose files contain the first does not start. With the second, it cannot run the program. */
export const BREAKS_NODE = 'breaks-node';
export const BREAKS_PROGRAM = 'breaks-program';

const START_MS = 4_000;
const TIMEOUT_MS = 120_000;

export class Machine implements ManagedNode {
  readonly unit = 'paxosd@notes';
  readonly record_path = '/etc/paxosd/notes.update';
  readonly files = new Map([[CONFIG, 'run: notes\n']]);
  /** The files as the running node has read them; undefined while it is stopped. */
  loaded: Map<string, string> | undefined = new Map(this.files);
  /** The last command that has run while the node was stopped. */
  installed: string | undefined;
  restarts = 0;
  ready_at_ms = 0;

  constructor(
    readonly host: string,
    private readonly cluster: ModelCluster,
  ) {}

  get is_ready(): boolean {
    return this.loaded !== undefined && this.cluster.now_ms >= this.ready_at_ms;
  }

  get can_run_program(): boolean {
    return this.is_ready && !this.#hasLoaded(BREAKS_PROGRAM);
  }

  #hasLoaded(word: string): boolean {
    return [...(this.loaded?.values() ?? [])].some((text) => text.includes(word));
  }

  stop(): void {
    this.loaded = undefined;
    if (this.cluster.primary === this) this.cluster.primary = undefined;
  }

  /** Stops the node, if it runs, and starts it. */
  start(duration_ms = START_MS): void {
    this.stop();
    this.loaded = new Map([...this.files].filter(([path]) => path !== this.record_path));
    this.ready_at_ms = this.cluster.now_ms + duration_ms;
    if (this.#hasLoaded(BREAKS_NODE)) this.stop();
  }

  /** Returns the change of a file, unless it already has the text. */
  change(path: string, after: string): FileChange[] {
    const before = this.files.get(path);
    return before === after ? [] : [{ path, before, after, mode: 0o600 }];
  }

  async read(path: string): Promise<string | undefined> {
    await this.cluster.request(this, 'read');
    return this.files.get(path);
  }

  async restart({ files, while_stopped }: NodeUpdate, record: readonly FileChange[]): Promise<void> {
    await this.cluster.request(this, 'restart', () => {
      this.cluster.requireSpare(this);
      if (record.length > 0) this.files.set(this.record_path, JSON.stringify(record));
      for (const { path, after } of files) {
        if (after === undefined) this.files.delete(path);
        else this.files.set(path, after);
      }
      this.installed = while_stopped ?? this.installed;
      this.restarts++;
      this.start();
    });
  }

  async deleteRecord(): Promise<void> {
    await this.cluster.request(this, 'delete', () => this.files.delete(this.record_path));
  }

  async health(): Promise<Health> {
    await this.cluster.request(this, 'health');
    const failure = this.loaded === undefined ? 'The node has exited.' : undefined;
    return { obstacle: this.is_ready ? undefined : 'The node is not ready.', failure };
  }

  dependents(): Promise<DependentStates> {
    return Promise.resolve({ starting: [], stopped: [] });
  }

  async moveProgram(): Promise<string | undefined> {
    let successor: Machine | undefined;
    await this.cluster.request(this, 'move', () => {
      successor = this.cluster.others(this).find((other) => other.can_run_program);
      this.cluster.primary = successor ?? this.cluster.primary;
    });
    return successor === undefined ? 'the program has exited on the other nodes' : undefined;
  }

  async log(): Promise<string> {
    await this.cluster.request(this, 'log');
    return 'the last line';
  }
}

export type RequestKind = 'read' | 'restart' | 'delete' | 'health' | 'move' | 'log';

/** Plans a command from the present files of a machine. Returns undefined if that needs no change. */
export type Command = (machine: Machine) => NodeUpdate | undefined;

export class ModelCluster implements ManagedCluster {
  readonly nodes: readonly Machine[];
  readonly redundancy: Redundancy;
  primary: Machine | undefined;
  now_ms = 0;
  /** The requests that have reached a machine. */
  requests = 0;
  /** Is called after each of those. If it throws, the command does not get the response. */
  afterRequest: (machine: Machine, kind: RequestKind) => void = () => undefined;
  /** The machine that `ssh` does not reach. Its node continues. */
  unreachable: Machine | undefined;

  /** Two voters have a tiebreaker. */
  constructor(voters: number) {
    this.nodes = Array.from({ length: voters }, (_, i) => new Machine(`10.0.0.${i + 1}`, this));
    this.redundancy = voters === 2 ? 'tiebreaker' : 'majority';
    this.primary = this.nodes[0];
  }

  others(machine: Machine): Machine[] {
    return this.nodes.filter((other) => other !== machine);
  }

  #isQuorum(machines: readonly Machine[]): boolean {
    const votes = machines.filter(({ is_ready }) => is_ready).length;
    return this.redundancy === 'tiebreaker' ? votes >= 1 : votes > this.nodes.length / 2;
  }

  requireSpare(machine: Machine): void {
    if (machine.loaded === undefined) return;
    must(this.#isQuorum(this.others(machine)), `${machine.host} was stopped, and no quorum remains`);
    must(this.primary !== machine, `${machine.host} was stopped without a switchover`);
  }

  request(machine: Machine, kind: RequestKind, effect?: () => unknown): Promise<void> {
    if (machine === this.unreachable) {
      return Promise.reject(new Error(`cannot run commands on ${machine.host}`));
    }
    effect?.();
    this.requests++;
    this.afterRequest(machine, kind);
    return Promise.resolve();
  }

  pass(ms: number): void {
    this.now_ms += ms;
    if (this.#isQuorum(this.nodes)) this.primary ??= this.nodes.findLast((node) => node.can_run_program);
  }

  async observe(): Promise<ClusterState> {
    for (const machine of this.nodes) await this.request(machine, 'health');
    const is_protected = this.nodes.every(({ is_ready }) => is_ready) && this.primary !== undefined;
    return {
      nodes: this.nodes.map((machine) => ({
        host: machine.host,
        is_running: machine.loaded !== undefined,
        obstacle: machine.is_ready ? undefined : 'The node is not ready.',
        is_voter: true,
        is_witness: false,
        is_primary: machine === this.primary,
        is_leader: machine === this.primary,
      })),
      has_program: true,
      may_fail: is_protected ? 1 : 0,
      hazard: undefined,
    };
  }

  /** The program of this model has no versions. */
  acceptDifferences(): Promise<boolean> {
    return Promise.resolve(false);
  }

  /** Resolves to the command's error, without its line breaks, or to undefined. */
  async run(command: Command): Promise<string | undefined> {
    const updates = new Map<ManagedNode, NodeUpdate>();
    for (const machine of this.nodes) {
      const update = command(machine);
      if (update !== undefined) updates.set(machine, update);
    }
    const runtime = {
      now_ms: () => this.now_ms,
      pause: (ms: number) => {
        this.pass(ms);
        return Promise.resolve();
      },
      print: () => undefined,
    };
    try {
      await new RollingRestart(this, TIMEOUT_MS, runtime).run(await withUnfinished(this.nodes, updates));
      return undefined;
    } catch (error) {
      if (!(error instanceof Error) || error.name === 'Violation') throw error;
      return error.message.replaceAll(/\s+/g, ' ');
    }
  }
}

/** Returns a command that gives these files their texts. */
export function writing(texts: Readonly<Record<string, string>>): Command {
  return (machine) => {
    const files = Object.entries(texts).flatMap(([path, text]) => machine.change(path, text));
    return files.length === 0 ? undefined : { files };
  };
}
