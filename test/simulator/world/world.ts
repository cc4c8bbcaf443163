import { step } from '../../../src/core/agent.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { compareAddresses, type Address } from '../../../src/core/types/address.js';
import type { Effect } from '../../../src/core/types/effect.js';
import type { Event } from '../../../src/core/types/event.js';
import type { StepRecorder } from '../../../src/recording/step-recorder.js';
import type { Checker } from '../checkers/checker.js';
import type { Counters } from '../report/counters.js';
import type { Trace } from '../report/trace.js';
import type { Network } from './network.js';
import type { Plan } from './plan.js';
import type { Random } from './random.js';
import type { Schedule } from './schedule.js';

/** When a run begins, in milliseconds since 1970. */
const START_MS = 1_800_000_000_000;

/** What everything in a simulated cluster shares. */
export class World {
  /** Whether the safety phase is over: then nothing fails any more. */
  calm = false;
  /** The node that runs the first release, which knows no snapshots, and no votes without their values. */
  older: number | undefined;
  /** The leader there says that another version of the application takes over soon. */
  onTakeover: (node: number) => void = () => undefined;
  /** How far the wall clock of each machine is ahead. */
  readonly clocks = new Map<number, number>();
  #stirred = false;
  #failed: { readonly error: unknown } | undefined;

  constructor(
    readonly plan: Plan,
    readonly schedule: Schedule,
    readonly trace: Trace,
    readonly counters: Counters,
    readonly network: Network,
    readonly checker: Checker,
    /** The members that the cluster begins with. */
    readonly agents: readonly Address[],
    /** Where all machines are, of which some become members later. */
    readonly places: readonly Address[],
    /** Draws of the nodes' drivers: timers, crashes, delays inside a host. */
    readonly random: Random,
    /** Where all that the nodes do is recorded; nowhere, if there is none. */
    private readonly tape?: StepRecorder,
  ) {
    this.older = plan.older;
  }

  /** The right time. */
  get time_ms(): number {
    return START_MS + this.schedule.now_ms;
  }

  /** A step of the core, recorded if that is wanted. */
  step(state: AgentState, event: Event): Effect[] {
    return this.tape === undefined ? step(state, event) : this.tape.step(state, event, this.schedule.now_ms);
  }

  /** The journals, which work in promises, have something to do before virtual time goes on. */
  stir(): void {
    this.#stirred = true;
  }

  /** Runs what a promise has set off; what goes wrong there ends the run, as if it had been thrown by an event. */
  enter(act: () => void): void {
    if (this.#failed !== undefined) return;
    try {
      act();
    } catch (error) {
      this.#failed = { error };
    }
  }

  /** Ends the run with this error, as soon as what happens now is over. */
  fail(error: Error): void {
    this.#failed ??= { error };
    this.stir();
  }

  /** Why the run has to end; undefined: it needn't. */
  get failed(): { readonly error: unknown } | undefined {
    return this.#failed;
  }

  /** Lets the journals do all that needs no virtual time. Their promises resolve in the same order in every run. */
  async settle(): Promise<void> {
    while (this.#stirred) {
      this.#stirred = false;
      await new Promise((resolve) => setImmediate(resolve));
    }
    if (this.#failed !== undefined) throw this.#failed.error;
  }

  get stirred(): boolean {
    return this.#stirred;
  }
}

/** Addresses of `count` machines from the `first` on, in the order that makes agents of them. */
export function addresses(first: number, count: number): Address[] {
  const machines = Array.from({ length: count }, (_, i) => first + i + 1);
  return machines.map((machine) => ({ address: `10.0.0.${machine}`, port: '7000' })).sort(compareAddresses);
}
