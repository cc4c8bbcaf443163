import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { KeepError } from './common/errors.js';
import { listenerOn } from './program/health.js';
import { isUsedByOther } from './program/port-owner.js';
import { whyNoCheckout } from './program/standby-check.js';
import type { Program } from './program/supervisor.js';
import type { WorkingFiles } from './program/working-files.js';

export interface EligibilityOptions {
  /** The directory of the replica. */
  readonly replica_dir: string;
  readonly ports: readonly number[];
  readonly files: WorkingFiles;
  readonly program: Pick<Program, 'fault'>;
  readonly log: Log;
}

/** Checks ahead of a failover whether this machine could run the program. */
export class Eligibility {
  readonly #options: EligibilityOptions;
  #ineligible: string | undefined;
  #file_conflict: KeepError | undefined;
  #port_conflict: string | undefined;
  #logged: string | undefined;

  constructor(options: EligibilityOptions) {
    this.#options = options;
  }

  /** Why this replica cannot become the primary. */
  get ineligible(): string | undefined {
    return (
      this.#ineligible ?? (this.#file_conflict?.code === 'in-use' ? undefined : this.#file_conflict?.message)
    );
  }

  /** Another process has the program's port or database. It may be gone by the time of a failover. */
  get conflict(): string | undefined {
    return this.#port_conflict ?? this.#file_conflict?.message;
  }

  /**
   * Checks a node that is not the primary. `is_replica`: the program runs elsewhere, so any database here is
   * stale.
   */
  async pollStandby(is_replica: boolean): Promise<void> {
    const { replica_dir, ports, files, program, log } = this.#options;
    try {
      this.#ineligible = (await program.fault()) ?? (await whyNoCheckout(replica_dir, files.paths));
      const port = is_replica ? ports.find(isUsedByOther) : undefined;
      this.#port_conflict =
        port === undefined
          ? undefined
          : (this.#port_conflict ??
            `${listenerOn(port)} listens on the program's port ${port}. Stop that process`);
      this.#file_conflict = undefined;
      if (is_replica && this.#ineligible === undefined) await files.retire();
    } catch (error) {
      if (error instanceof KeepError) this.#file_conflict = error;
      else this.#ineligible = describeError(error);
    }
    const problem = this.ineligible ?? this.conflict;
    if (problem !== undefined && problem !== this.#logged)
      log('warn', 'keep-ineligible', `this node cannot become the primary: ${problem}`);
    this.#logged = problem;
  }

  /** Forgets the results of `pollStandby`, once this node is the primary. */
  reset(): void {
    this.#ineligible = this.#file_conflict = this.#port_conflict = this.#logged = undefined;
  }
}
