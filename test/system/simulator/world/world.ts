import { step } from '../../../../src/core/agent.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { compareAddresses, type Address } from '../../../../src/core/types/address.js';
import type { Effect } from '../../../../src/core/types/effect.js';
import type { Event } from '../../../../src/core/types/event.js';
import type { StepRecorder } from '../../../../tools/replay/step-recorder.js';
import type { Checker } from '../checkers/checker.js';
import type { LinksChecker } from '../checkers/links.js';
import type { SimulatedTransport } from '../node/transport.js';
import type { Counters } from '../report/counters.js';
import type { Trace } from '../report/trace.js';
import type { Network } from './network.js';
import type { Plan } from './plan.js';
import type { Random } from './random.js';
import type { Schedule } from './schedule.js';
import { Drafts } from './attachments.js';
import { StateChecker } from '../checkers/states.js';
import { SimulatedBucket } from './bucket.js';
import type { StepFault } from '../step-fault.js';
import type { LinkChecks } from './link-checks.js';

/** Wall time at the start of a run, in milliseconds since 1970. */
const START_MS = 1_800_000_000_000;

/** The state shared by all parts of a simulated cluster. */
export class World {
  /** Whether the safety phase is over, so that no more faults are injected. */
  calm = false;
  /**
   * The node that is a basic member, which supports neither snapshots nor votes that omit their value.
   */
  older: number | undefined;
  /** Called when a leader announces a version cutover. */
  onTakeover: (node: number) => void = () => undefined;
  /** The offset of each machine's wall clock. */
  readonly clocks = new Map<number, number>();
  /** Called after each step of a core. */
  onStep: (node: number, state: AgentState) => void = () => undefined;
  readonly states: StateChecker;
  readonly bucket: SimulatedBucket | undefined;
  readonly drafts: Drafts | undefined;
  /** Set if the plan has a firewall. */
  link_checks: LinkChecks | undefined;
  /** The transport of each machine's latest process, and the oracles, if the plan has links. */
  readonly transports = new Map<number, SimulatedTransport>();
  links_checker: LinksChecker | undefined;
  /** Set if the plan has one. */
  step_fault: StepFault | undefined;
  /** The end of the latest fault. Orderly stops and installations are not faults. */
  disturbed_ms = -Infinity;
  /** When a node last started after a crash. It cannot know which responses it has sent until then. */
  recovered_ms = -Infinity;
  /** The entry at which an application has crashed since the last response, if any. */
  crashed_at: number | undefined;
  /** The last time at which a node began or ended an orderly stop, and how many are in one now. */
  readonly stops = { last_ms: -Infinity, count: 0 };
  #stirred = false;
  #failed: { readonly error: unknown } | undefined;

  constructor(
    readonly plan: Plan,
    readonly schedule: Schedule,
    readonly trace: Trace,
    readonly counters: Counters,
    readonly network: Network,
    readonly checker: Checker,
    /** The founding members. */
    readonly agents: readonly Address[],
    /** The addresses of all machines, including spares. */
    readonly addresses: readonly Address[],
    /** Randomness for the drivers: timers, crashes and delays within a host. */
    readonly random: Random,
    /** Records every step, if set. */
    private readonly tape?: StepRecorder,
  ) {
    this.older = plan.older;
    this.states = new StateChecker(this);
    this.drafts = plan.attachments && new Drafts(this, plan.attachments);
    this.bucket = plan.bucket && new SimulatedBucket(this, plan.bucket);
  }

  /** The true wall time. */
  get time_ms(): number {
    return START_MS + this.schedule.now_ms;
  }

  /** Runs a step of the core, and records it if requested. */
  step(state: AgentState, event: Event): Effect[] {
    return this.tape === undefined ? step(state, event) : this.tape.step(state, event, this.schedule.now_ms);
  }

  /** Records a fault that lasts `for_ms`. */
  disturb(for_ms = 0): void {
    this.disturbed_ms = Math.max(this.disturbed_ms, this.schedule.now_ms + for_ms);
  }

  /** Signals that promises must settle before virtual time advances. */
  stir(): void {
    this.#stirred = true;
  }

  /** Runs a promise callback. An error ends the run as if an event had thrown it. */
  enter(act: () => void): void {
    if (this.#failed !== undefined) return;
    try {
      act();
    } catch (error) {
      this.#failed = { error };
    }
  }

  /** Ends the run with this error after the current event. */
  fail(error: Error): void {
    this.#failed ??= { error };
    this.stir();
  }

  /** The error that ends the run, if any. */
  get failed(): { readonly error: unknown } | undefined {
    return this.#failed;
  }

  /** Lets all promises settle that need no virtual time. They resolve in the same order in every run. */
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

/** The addresses of `count` machines from `first` on, in agent order. */
export function addresses(first: number, count: number): Address[] {
  const machines = Array.from({ length: count }, (_, i) => first + i + 1);
  return machines.map((machine) => ({ address: `10.0.0.${machine}`, port: '7000' })).sort(compareAddresses);
}
