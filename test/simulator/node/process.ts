import type { Address } from '../../../src/core/types/address.js';
import type { AgentIndex } from '../../../src/core/types/ids.js';
import type { AgentState } from '../../../src/core/state/state.js';
import type { Driver } from '../../../src/driver/driver.js';
import type { Watches } from '../../../src/driver/watches.js';
import type { TimeSource } from '../../../src/net/log/log-time.js';
import type { World } from '../world/world.js';

/** The machine that a process runs on, as the process needs it. */
export interface Machine {
  readonly world: World;
  readonly index: number;
  readonly self: AgentIndex;
  /** What names it in messages between agents. */
  readonly address: Address;
  /** Where it is. */
  readonly place: Address;
  /** The name of its journal. */
  readonly journal: string;
  /** The agents as this machine has been told. */
  readonly agents: readonly Address[];
  /** Its timers take this many times as long as they should. */
  readonly timerSpeed: number;
  /** Which version of the application is there, counted from 0. */
  readonly app_version: number;
  /** Something has changed a snapshot there behind the node's back. */
  readonly snapshot_damaged: boolean;
  /** What programs there do with files. */
  readFile(path: string): Promise<string>;
  writeFile(path: string, text: string): Promise<void>;
  /** It was removed from the cluster, and ends for good. */
  leave(): void;
  /** Ends the process at once, and starts another one later. */
  crashFor(power: boolean, down_ms: number): void;
}

/** The driver of a process and its core's state, as what surrounds them there needs them. */
export interface Core {
  readonly state: AgentState;
  readonly driver: Driver;
  readonly watches: Watches;
  /** Tells the time, if the application wants to be told it. */
  readonly time: { readonly keeper: TimeSource } | undefined;
}

/** A process as the system runs it: what reaches it waits while it is paused, and is lost once it is dead. */
export class Process {
  dead = false;
  #paused = false;
  #arrived: (() => void)[] = [];
  /** Timers that came due while it was paused. */
  #due: (() => void)[] = [];

  constructor(readonly machine: Machine) {}

  get world(): World {
    return this.machine.world;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** Something reaches the process: at once, or when it runs again. */
  arrive(happens: () => void): void {
    if (this.dead) return;
    if (this.#paused) this.#arrived.push(happens);
    else happens();
  }

  /** A timer of the process; what is given back cancels it. */
  after(ms: number, happens: () => void): () => void {
    const ring = (): void => {
      if (!made.cancelled && !this.dead) happens();
    };
    const made = this.world.schedule.after(ms, () => {
      if (this.#paused) this.#due.push(ring);
      else ring();
    });
    return () => (made.cancelled = true);
  }

  pause(): void {
    this.#paused = true;
  }

  /** Runs again. The platform looks first at its timers, or at its sockets. */
  resume(timersFirst: boolean): void {
    this.#paused = false;
    const due = this.#due;
    this.#due = [];
    if (!timersFirst) this.drain();
    for (const ring of due) ring();
    this.drain();
  }

  /** Hands over all that arrived during a pause. */
  drain(): void {
    const arrived = this.#arrived;
    this.#arrived = [];
    for (const happens of arrived) this.arrive(happens);
  }
}
