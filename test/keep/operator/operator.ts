import { runToEnd } from '../../support/process.js';
import type { SeededRandom } from '../../support/random.js';
import type { Deployment } from './deployment.js';
import type { Database, OperatorMachine } from './machine.js';
import type { Oracle } from './oracle.js';
import { Shell, type ShellKind } from './shell.js';

export interface Choice {
  readonly name: string;
  /** The relative frequency; 1 by default. */
  readonly weight?: number;
}

/** Something that the operator does on one machine. It does not change the roles. */
export interface Action extends Choice {
  /** Whether it is limited to replicas and stopped nodes, because the primary would rightly replicate the damage. */
  readonly needs_replica?: boolean;
  /** Whether the node must be running, and the program must be serving. */
  readonly needs_service?: boolean;
  run(operator: Operator, machine: OperatorMachine, random: SeededRandom): Promise<void>;
}

/** A shell that the operator has left open. */
export interface OpenShell {
  readonly shell: Shell;
  readonly machine: OperatorMachine;
  /** Absent if its file is an upload. */
  readonly database?: Database;
  readonly description: string;
  /** The node's epoch just after the shell was opened. */
  readonly epoch: number;
  is_in_transaction: boolean;
}

/** The state that the operator's actions share. */
export class Operator {
  shells: OpenShell[] = [];
  /** False while the operator changes the roles, or has stopped a majority. */
  is_serving = true;
  /** The machine of the last action. */
  last_machine: OperatorMachine | undefined;
  /** The number of files in `settings` that have been overwritten. */
  overwrites = 0;
  readonly #spawned: Shell[] = [];
  readonly #jobs: Promise<unknown>[] = [];
  #names = 0;

  constructor(
    readonly deployment: Deployment,
    readonly oracle: Oracle,
  ) {}

  trace(text: string): void {
    this.deployment.trace(text);
  }

  uniqueName(prefix: string): string {
    return `${prefix}-${++this.#names}`;
  }

  /** Whether the machine is stopped, or is a replica that is not about to be promoted. */
  isReplica(machine: OperatorMachine): boolean {
    return !machine.node.running || (this.is_serving && machine !== this.deployment.primary);
  }

  /** Runs an action that would be replicated if a stall of the test machine caused a failover at that moment. */
  async onReplica(machine: OperatorMachine, action: () => Promise<unknown>): Promise<void> {
    const is_replica = await this.deployment.staysReplicaDuring(machine, action);
    if (!is_replica) {
      throw new Error(`inconclusive: an unplanned failover during an action on ${machine.name}`);
    }
  }

  /**
   * Whether a read transaction excludes the program's writes, as it would without paxosd. That needs a rollback journal,
   * and a shell that was opened on the current primary. A shell from before the promotion must not block the program.
   */
  isBlocked(database: Database): boolean {
    const { epoch } = this.deployment;
    if (database !== 'rollback') return false;
    return this.shells
      .filter((open) => open.machine === epoch.primary && open.epoch >= epoch.number)
      .some((open) => open.database === database && open.is_in_transaction);
  }

  /** Returns whether the command has succeeded. */
  async execute(command: readonly string[]): Promise<boolean> {
    const { code, stderr } = await runToEnd(command);
    this.trace(`${command.join(' ')}${code === 0 ? '' : `: ${stderr.split('\n', 1)[0]}`}`);
    return code === 0;
  }

  spawnShell(kind: ShellKind, path: string): Shell {
    if (this.deployment.is_closed) throw new Error('the run has ended');
    const shell = new Shell(kind, path);
    this.#spawned.push(shell);
    return shell;
  }

  async closeShell(open: OpenShell, how: 'quit' | 'kill'): Promise<void> {
    this.trace(`${how} ${open.description}`);
    await open.shell[how]();
    this.shells = this.shells.filter((other) => other !== open);
  }

  /** `finishJobs` reports a failure of the job. */
  inBackground(job: Promise<unknown>): void {
    job.catch(() => undefined);
    this.#jobs.push(job);
  }

  async finishJobs(): Promise<void> {
    await Promise.all(this.#jobs.splice(0));
  }

  async killProcesses(): Promise<void> {
    await Promise.all(this.#spawned.map((shell) => shell.kill()));
    await Promise.allSettled(this.#jobs);
  }
}

export function pickWeighted<T extends Choice>(choices: readonly T[], random: SeededRandom): T {
  return random.pick(choices.flatMap((choice) => Array<T>(choice.weight ?? 1).fill(choice)));
}
