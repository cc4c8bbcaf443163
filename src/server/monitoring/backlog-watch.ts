/** Detects an application that works, but cannot keep up with the requests. */

/** A backlog that lasts for this many samples, one per second, is more than a burst. */
const LASTING_SAMPLES = 10;

export interface BacklogSample {
  readonly committed: number;
  /** The application has executed all entries below this one. */
  readonly done: number;
  /** The requests that this node holds back for lack of capacity in the application. */
  readonly queued: number;
}

export interface Backlog {
  /** Chosen entries that the application has not executed. */
  readonly entries: number;
  readonly queued: number;
}

export class BacklogWatch {
  #samples: BacklogSample[] = [];

  /** Call every second, with undefined if the application is absent or has another problem. */
  add(sample: BacklogSample | undefined): void {
    this.#samples = sample === undefined ? [] : [...this.#samples.slice(-LASTING_SAMPLES), sample];
  }

  /** Set if requests were queued in every sample, or an entry of the first is still not executed. */
  get backlog(): Backlog | undefined {
    const first = this.#samples[0];
    const last = this.#samples[LASTING_SAMPLES];
    if (first === undefined || last === undefined) return undefined;
    const is_lasting = last.done < first.committed || this.#samples.every(({ queued }) => queued > 0);
    return is_lasting ? { entries: Math.max(0, last.committed - last.done), queued: last.queued } : undefined;
  }
}
