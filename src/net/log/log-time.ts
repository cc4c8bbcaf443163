import type { LoggedTime } from '../../core/state/learner-state.js';
import type { Entry } from '../../core/types/ids.js';
import { mutants } from '../../core/types/mutants.js';
import type { SystemEntry } from '../../core/types/system-entry.js';

/** Tells the time on which the cluster agrees. */
export interface TimeSource {
  /** As the log has it; undefined: it has none yet. */
  readonly logged: LoggedTime | undefined;
  /** Now, in milliseconds since 1970, UTC. */
  readonly time_ms: number;
  /** Why the log has none yet, for people; undefined: it has. */
  readonly obstacle: string | undefined;
}

/** The time on an application's way through the log: the same on every node, and in each life (spec.md, "Time"). */
export class LogTime {
  readonly #source: TimeSource;
  #latest_ms: number | undefined;

  /** `latest_ms`: that of the state with which the application begins; undefined: nobody had logged the time by then. */
  constructor(source: TimeSource, latest_ms: number | undefined) {
    this.#source = source;
    this.#latest_ms = latest_ms;
  }

  /** Whether the log says the time. Before that no entry has one. */
  get is_known(): boolean {
    return this.#source.logged !== undefined;
  }

  /** Whether the answer to an entry may have somebody called: clients were answered older ones by an application that couldn't. */
  mayCall(entry: Entry): boolean {
    return entry >= (this.#source.logged?.calls_from ?? 0);
  }

  /** An entry of the agents' own is passed. */
  pass({ time_ms }: SystemEntry): void {
    this.#latest_ms = mutants.time_goes_back ? time_ms : Math.max(this.entry_ms, time_ms);
  }

  /** The time of the entry that comes next. */
  get entry_ms(): number {
    return this.#latest_ms ?? this.#source.logged?.began_ms ?? 0;
  }

  /** The time of a read. */
  get read_ms(): number {
    return Math.max(this.entry_ms, this.#source.time_ms);
  }
}
