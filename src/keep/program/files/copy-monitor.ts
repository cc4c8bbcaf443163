/**
 * Tracks the progress of a long copy for the status: an adoption (the first replication of existing files) or
 * a checkout (from the store to the directory). The progress of any other large change is logged, at most
 * every `PROGRESS_MS`. The monitor only observes the reports of the replica process.
 */
import type { Log } from '../../../common/logging.js';
import { TimeEstimate } from '../../../common/time-estimate.js';
import type { CopyProgress } from '../../../cluster/program/program-status.js';
import type { DirectoryStatus } from '../../replica/control.js';

const MIB = 2 ** 20;
const PROGRESS_MS = 5_000;
/** Less is copied too quickly to report its progress. */
const MIN_REPORTED_BYTES = 16 * MIB;

export class CopyMonitor {
  readonly #name: string;
  readonly #log: Log;
  #logged_ms = 0;
  #copy: CopyProgress | undefined;
  #estimate = new TimeEstimate();

  constructor(name: string, log: Log) {
    this.#name = name;
    this.#log = log;
  }

  get progress(): CopyProgress | undefined {
    return (this.#copy?.total_bytes ?? 0) >= MIN_REPORTED_BYTES ? this.#copy : undefined;
  }

  note({ staged_bytes, copy }: DirectoryStatus): void {
    const now_ms = performance.now();
    if (copy?.kind !== this.#copy?.kind) this.#estimate = new TimeEstimate();
    this.#copy = copy && {
      ...copy,
      remaining_ms: this.#estimate.remaining_ms(copy.done_bytes, copy.total_bytes),
    };
    if (staged_bytes === 0 || copy !== undefined) this.#logged_ms = now_ms;
    if (now_ms - this.#logged_ms < PROGRESS_MS) return;
    this.#logged_ms = now_ms;
    const sent = `${Math.round(staged_bytes / MIB)} MiB`;
    this.#log('info', 'keep-sends', `replicating a large change to ${this.#name}: ${sent} so far`);
  }
}
