/**
 * Checks ahead of a failover whether this machine could run the program, so that the user learns of a problem
 * while the primary still works. A lasting problem, such as a missing executable, makes the node ineligible.
 * A conflict with another process may end by itself, and only makes it the last choice.
 */
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { listenerOn } from './program/health/health.js';
import { isUsedByOther, socketsAt, type PrimaryProgram } from './program/health/port-owner.js';
import type { Program } from './program/process/supervisor.js';
import { conditionIf, type Condition } from '../cluster/conditions/condition.js';

export interface EligibilityOptions {
  readonly ports: readonly number[];
  /** Returns why the program would not use the replicated files. It also selects the program's directory. */
  readonly checkPaths: () => string | undefined;
  readonly isReplicated: (path: string) => boolean;
  readonly program: Pick<Program, 'fault' | 'variablesFault'>;
  readonly log: Log;
}

export class Eligibility {
  readonly #options: EligibilityOptions;
  #ineligible: Condition | undefined;
  #port_conflict: string | undefined;
  #logged: string | undefined;

  constructor(options: EligibilityOptions) {
    this.#options = options;
  }

  /** Why this replica cannot become the primary. */
  get ineligible(): Condition | undefined {
    return this.#ineligible;
  }

  /** Another process has the program's port. It may be gone by the time of a failover. */
  get conflict(): string | undefined {
    return this.#port_conflict;
  }

  /** Checks a node that is not the primary. `primary` is undefined unless another node runs the program. */
  async pollStandby(primary: PrimaryProgram | undefined): Promise<void> {
    const { checkPaths, isReplicated, program, log } = this.#options;
    try {
      this.#ineligible =
        conditionIf('keep-mismatch', checkPaths()) ??
        conditionIf('program-missing', (await program.fault()) ?? program.variablesFault(isReplicated));
      const port = await this.#usedPort(primary);
      if (port === undefined) this.#port_conflict = undefined;
      else {
        this.#port_conflict ??= `${listenerOn(port)} listens on the program's port ${port}. Stop that process`;
      }
    } catch (error) {
      this.#ineligible = { code: 'program-failed', text: describeError(error) };
    }
    const problem = this.ineligible?.text ?? this.conflict;
    if (problem !== undefined && problem !== this.#logged) {
      log('warn', 'keep-ineligible', `this node cannot become the primary: ${problem}`);
    }
    this.#logged = problem;
  }

  async #usedPort(primary: PrimaryProgram | undefined): Promise<number | undefined> {
    const { ports } = this.#options;
    if (primary === undefined) {
      // A new listener may be the program of a primary on this machine. A known conflict matters most at a
      // failover.
      if (this.#port_conflict === undefined) return undefined;
      return ports.find((port) => socketsAt(port, '127.0.0.1').length > 0);
    }
    for (const port of ports) if (await isUsedByOther(port, primary)) return port;
    return undefined;
  }

  /** Forgets the results of `pollStandby`, once this node is the primary. */
  reset(): void {
    this.#ineligible = undefined;
    this.#port_conflict = undefined;
    this.#logged = undefined;
  }
}
