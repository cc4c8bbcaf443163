/** Detects an application that works, but cannot keep up with the requests. */
import type { Application } from '../../app/runtime/application.js';
import { queuedForApp } from '../../core/state/app-window.js';
import type { AgentState } from '../../core/state/state.js';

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

/** Returns the argument of `BacklogWatch.add`. */
export function sampleBacklog(
  { learner, clients }: Pick<AgentState, 'learner' | 'clients'>,
  {
    done,
    condition,
    is_standby,
    consumer,
  }: Pick<Application, 'done' | 'condition' | 'is_standby' | 'consumer'>,
): BacklogSample | undefined {
  // An application that is not ready has its own problem. Entries may be withheld from a standby.
  const is_serving = done !== undefined && condition === undefined && !is_standby && consumer.serves_clients;
  return is_serving ? { committed: learner.committed, done, queued: queuedForApp(clients) } : undefined;
}

export class BacklogWatch {
  #samples: BacklogSample[] = [];

  /** Call every second, with undefined if the application is absent or has another problem. */
  add(sample: BacklogSample | undefined): void {
    this.#samples = sample === undefined ? [] : [...this.#samples.slice(-LASTING_SAMPLES), sample];
  }

  /** Whether an entry that was chosen at the first sample is still not executed. */
  get is_lagging(): boolean {
    const first = this.#samples[0];
    const last = this.#samples[LASTING_SAMPLES];
    return first !== undefined && last !== undefined && last.done < first.committed;
  }

  /** Set if requests were queued in every sample, or the application is lagging. */
  get backlog(): Backlog | undefined {
    const last = this.#samples[LASTING_SAMPLES];
    if (last === undefined) return undefined;
    const is_lasting = this.is_lagging || this.#samples.every(({ queued }) => queued > 0);
    return is_lasting ? { entries: Math.max(0, last.committed - last.done), queued: last.queued } : undefined;
  }
}
