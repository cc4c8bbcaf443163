import type { Address } from '../../../../src/core/types/address.js';
import type { AgentIndex } from '../../../../src/core/types/ids.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import type { Driver } from '../../../../src/driver/driver.js';
import type { Watches } from '../../../../src/driver/watches.js';
import type { TimeSource } from '../../../../src/app/stream/log-time.js';
import type { Disk, DurableSnapshot } from '../world/disk.js';
import type { World } from '../world/world.js';
import type { Database } from './database.js';
import type { TokenDatabase } from './token-database.js';

/** A machine as its process sees it. */
export interface Machine {
  readonly world: World;
  readonly index: number;
  readonly self: AgentIndex;
  /** Its identifier in peer messages. */
  readonly address: Address;
  /** Its network address. */
  readonly place: Address;
  readonly disk: Disk;
  /** The id of its journal. */
  readonly journal: string;
  /** Its peer list. */
  readonly agents: readonly Address[];
  /** Factor by which its timers are prolonged. */
  readonly timerSpeed: number;
  /** The version of the application's installed files, counted from 0. */
  readonly app_version: number;
  /** The version that the operator passes to `--app-version`, if it is not that of the files. */
  readonly given_version: number | undefined;
  /** Whether its node can determine that version. */
  readonly knows_version: boolean;
  /** Set if the application stores its state there. */
  readonly database: Database | TokenDatabase | undefined;
  /** Its snapshots that were corrupted. */
  readonly damaged_snapshots: readonly DurableSnapshot[];
  /** File access for the application. */
  readFile(path: string): Promise<string>;
  writeFile(path: string, text: string): Promise<void>;
  /** Stops the machine permanently after its removal from the cluster. */
  leave(): void;
  /** Kills the process and restarts it later. */
  crashFor(power: boolean, down_ms: number): void;
}

/** The parts of a node that its simulated components need. */
export interface Core {
  readonly state: AgentState;
  readonly driver: Driver;
  readonly watches: Watches;
  /** The time source, if the application requests the time. */
  readonly time: { readonly timekeeper: TimeSource } | undefined;
}

/** A simulated process. Input is queued while it is paused, and lost once it is dead. */
export class Process {
  dead = false;
  #paused = false;
  #arrived: (() => void)[] = [];
  /** Timers that expired during the pause. */
  #due: (() => void)[] = [];

  constructor(readonly machine: Machine) {}

  get world(): World {
    return this.machine.world;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** Delivers an input now or, if paused, on resume. */
  arrive(handler: () => void): void {
    if (this.dead) return;
    if (this.#paused) this.#arrived.push(handler);
    else handler();
  }

  /** Starts a timer. Returns a function that cancels it. */
  after(ms: number, handler: () => void): () => void {
    const ring = (): void => {
      if (!made.cancelled && !this.dead) handler();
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

  /** Resumes. Node.js may process either timers or sockets first. */
  resume(timersFirst: boolean): void {
    this.#paused = false;
    const due = this.#due;
    this.#due = [];
    if (!timersFirst) this.drain();
    for (const ring of due) ring();
    this.drain();
  }

  /** Delivers the input that arrived during a pause. */
  drain(): void {
    const arrived = this.#arrived;
    this.#arrived = [];
    for (const handler of arrived) this.arrive(handler);
  }
}
