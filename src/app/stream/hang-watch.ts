/** Determines which response a connected application owes, and whether it is overdue. */
import type { Entry } from '../../core/types/ids.js';
import type { After } from '../../common/platform.js';
import type { AppFiles } from './app-files.js';
import type { AppReads } from './app-reads.js';
import type { AppStream } from './app-stream.js';
import type { Committer } from './committer.js';

/** A message whose response the application owes. For a read, `entry` is the read index. */
export interface ConnectedStep {
  readonly step: 'load' | 'entry' | 'read' | 'save' | 'commit';
  readonly entry: Entry;
}

export interface HangWatchOptions {
  readonly stream: Pick<AppStream, 'first_unanswered' | 'next'>;
  readonly reads: Pick<AppReads, 'due'>;
  readonly files: Pick<AppFiles, 'busy' | 'pending'>;
  readonly committer?: Pick<Committer, 'pending'> | undefined;
  /** Whether the application has stopped reading its input. */
  readonly isStuck: () => boolean;
  readonly hang_ms: number;
  readonly after: After;
  /** Called once when the response to an entry, a read or a commit has been due for an entire interval of `hang_ms`. */
  readonly onHang: (late: ConnectedStep) => void;
}

/** A load or a save may take much longer than a request, and is left to `StepWatch`. */
export class HangWatch {
  readonly #options: HangWatchOptions;
  /** The step that was reported, until the application makes progress. */
  hanging: ConnectedStep | undefined;
  /** Identifies the response that was due at the last poll. */
  #owed: unknown;
  #cancel: () => void;

  constructor(options: HangWatchOptions) {
    this.#options = options;
    this.#cancel = options.after(options.hang_ms, () => this.#poll());
  }

  /** The step whose response must arrive first. A request that merely waits behind others is not due. */
  get due(): ConnectedStep | undefined {
    const { stream, reads, files, committer } = this.#options;
    const { first_unanswered: entry } = stream;
    const file = files.busy === undefined ? undefined : files.pending;
    if (file !== undefined && file.entry <= (entry ?? Infinity)) return file;
    const read = reads.due;
    if (read !== undefined && read.next <= (entry ?? Infinity)) return { step: 'read', entry: read.entry };
    if (entry !== undefined) return { step: 'entry', entry };
    return committer?.pending === undefined ? undefined : { step: 'commit', entry: committer.pending };
  }

  /** The step that is overdue, or else a load or save in progress. */
  get wait(): ConnectedStep | undefined {
    return this.hanging ?? this.#options.files.pending;
  }

  /** Call with each response to an entry, a read or a commit. */
  onProgress(): void {
    this.hanging = undefined;
  }

  stop(): void {
    this.#cancel();
  }

  #poll(): void {
    const { stream, reads, files, isStuck, hang_ms, after, onHang } = this.#options;
    this.#cancel = after(hang_ms, () => this.#poll());
    // The responses to earlier entries may stay in the application's buffer until it has finished.
    if (files.busy !== undefined) {
      this.#owed = undefined;
      return;
    }
    const request = this.due ?? (isStuck() ? ({ step: 'entry', entry: stream.next } as const) : undefined);
    // Consecutive reads may have the same index.
    const owed = request?.step === 'read' ? reads.due : request?.entry;
    const is_late = owed === this.#owed;
    this.#owed = owed;
    if (request === undefined || !is_late) this.hanging = undefined;
    else if (this.hanging === undefined) {
      this.hanging = request;
      onHang(request);
    }
  }
}
