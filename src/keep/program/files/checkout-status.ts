/**
 * The replica process's last report on the program's files, and what follows from it.
 */
import type { Condition } from '../../../cluster/conditions/condition.js';
import type { CopyProgress } from '../../../cluster/program/program-status.js';
import type { Log } from '../../../common/logging.js';
import type { DirectoryStatus } from '../../replica/control.js';
import { CopyMonitor } from './copy-monitor.js';

export class CheckoutStatus {
  readonly #name: string;
  readonly #copies: CopyMonitor;
  #last: DirectoryStatus | undefined;

  /** `name` is how messages refer to the files. */
  constructor(name: string, log: Log) {
    this.#name = name;
    this.#copies = new CopyMonitor(name, log);
  }

  /** Undefined while the replica process is not running. */
  get last(): DirectoryStatus | undefined {
    return this.#last;
  }

  noteReport(status: DirectoryStatus): void {
    this.#last = status;
    this.#copies.note(status);
  }

  noteUnavailable(): void {
    this.#last = undefined;
  }

  /** The files of a former primary need a rollback. */
  noteEpochEnded(): void {
    this.#last &&= { ...this.#last, is_ready: false };
  }

  get is_ready(): boolean {
    return this.#last?.is_ready === true;
  }

  /** Why the checkout fails, unless that is a `conflict`. */
  get failure(): string | undefined {
    return this.#last?.is_conflict === true ? undefined : this.#last?.problem;
  }

  /** Another process uses the files. It may be gone by the time of a failover. */
  get conflict(): string | undefined {
    return this.#last?.is_conflict === true ? this.#last.problem : undefined;
  }

  /** `problem` is the `failure`, or an error of the node's own work on the files. */
  ineligibleFor(problem: string | undefined): Condition | undefined {
    if (problem === undefined) return undefined;
    return { code: 'checkout-failed', text: `cannot update ${this.#name}: ${problem}` };
  }

  get in_use(): readonly string[] {
    return this.#last?.in_use ?? [];
  }

  get copy(): CopyProgress | undefined {
    return this.#last && this.#copies.progress;
  }
}
