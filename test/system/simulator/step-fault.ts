import type { Node } from './node/node.js';
import { mustHold } from './report/failure.js';
import { DIRECTORY } from './world/disk.js';
import type { AppStep, StepFaultPlan } from './world/plan.js';
import type { World } from './world/world.js';

const SAMPLE_MS = 1_000;

/** The duration of a slow request, and that of any other slow step. */
const SLOW_REQUEST_MS = 300;
const SLOW_STEP_MS = 40_000;

/** A process works for this long before it runs out of memory. */
const GROWTH_MS = 3_000;

/** A stall is reported after at most 15 s, and the leadership moves one request timeout later. */
const MAX_GAP_MS = 25_000;

/** How the status names each step. */
const NAMES: Readonly<Record<AppStep, RegExp>> = {
  connect: /requested the log|restarting it/,
  load: /loading (a|its) snapshot/,
  replay: /at entry|to entry|replaying/,
  write: /at entry|to entry|replaying|restarting it/,
  read: /a read/,
  save: /saving a snapshot/,
  exit: /not exited/,
};

/** What a step does instead of completing at once. Without `delay_ms`, it waits forever and is idle. */
export interface StepOutcome {
  readonly delay_ms?: number;
  readonly dies?: boolean;
}

/**
 * Makes one step of the application slow, hung or fatal on some machines, and checks the result:
 *
 * - The service continues if the applications of a majority work.
 * - During an outage, the conditions of the nodes name the step.
 * - Every application recovers after the fault, before the simulation heals anything.
 */
export class StepFault {
  #victims: readonly Node[] = [];
  #is_active = false;
  #hits = 0;
  #acknowledged_ms = 0;
  /** The conditions of the victims since the last acknowledged write. */
  readonly #conditions = new Set<string>();

  constructor(
    private readonly world: World,
    private readonly nodes: readonly Node[],
    private readonly plan: StepFaultPlan,
  ) {}

  start(): void {
    const { schedule, checker, plan } = this.world;
    const { onAcknowledged } = checker;
    checker.onAcknowledged = () => {
      onAcknowledged();
      this.#acknowledged_ms = schedule.now_ms;
      this.#conditions.clear();
    };
    schedule.after(this.plan.at_ms, () => this.#begin());
    schedule.after(this.plan.at_ms + this.plan.for_ms, () => (this.#is_active = false));
    schedule.after(plan.duration_ms - SAMPLE_MS, () => this.#checkRecovery());
  }

  /** Returns undefined if the step completes as usual. */
  outcomeOf(machine: number, step: AppStep): StepOutcome | undefined {
    const is_victim = this.#victims.some(({ index }) => index === machine);
    if (!this.#is_active || step !== this.plan.step || !is_victim) return undefined;
    this.#hits++;
    switch (this.plan.effect) {
      case 'slow':
        return { delay_ms: ['replay', 'write', 'read'].includes(step) ? SLOW_REQUEST_MS : SLOW_STEP_MS };
      case 'hung':
        // Nothing can end a process that has been killed and does not exit, except the end of the cause.
        return step === 'exit' ? { delay_ms: this.plan.for_ms } : {};
      case 'crashed':
        return { delay_ms: 0, dies: true };
      case 'out of memory':
        return { delay_ms: GROWTH_MS, dies: true };
    }
  }

  #begin(): void {
    const leads = ({ state }: Node): boolean => state?.proposer.term !== undefined;
    const { on } = this.plan;
    const chosen = this.nodes.filter((node) => on === 'all nodes' || leads(node) === (on === 'the leader'));
    this.#victims = on === 'all nodes' ? chosen : chosen.slice(0, 1);
    this.#is_active = true;
    for (const node of this.#victims) this.#provoke(node);
    this.#sample();
  }

  /** Causes a step that does not follow from the clients' requests. */
  #provoke({ incarnation, state }: Node): void {
    const { step } = this.plan;
    if (step === 'write' || step === 'read' || state === undefined) return;
    if (step !== 'save') return incarnation?.versioned?.reload();
    this.world.stir();
    incarnation?.versioned?.save(state.learner.committed, `${DIRECTORY}/provoked`).catch(() => undefined);
  }

  #sample(): void {
    const { schedule, counters, calm } = this.world;
    const { step, effect, on } = this.plan;
    if (calm) return;
    for (const node of this.#victims) this.#conditions.add(conditionOf(node) ?? '');
    const gap_ms = schedule.now_ms - this.#acknowledged_ms;
    counters.most('most ms without a write', Math.round(gap_ms));
    if (gap_ms > MAX_GAP_MS) {
      const texts = [...this.#conditions];
      // A leader's save that makes progress is no reason for a failover.
      const is_excused = on === 'all nodes' || (step === 'save' && effect === 'slow');
      mustHold(is_excused, 'outage', () => `no write for ${gap_ms} ms: ${texts.join('; ')}`);
      const is_named = texts.some((text) => NAMES[step].test(text));
      mustHold(is_named, 'advice', () => `the status does not name the step: ${texts.join('; ')}`);
    }
    schedule.after(SAMPLE_MS, () => this.#sample());
  }

  #checkRecovery(): void {
    const gap_ms = this.world.schedule.now_ms - this.#acknowledged_ms;
    mustHold(this.#hits > 0, 'app', () => 'the fault has affected no step');
    mustHold(gap_ms < 5 * SAMPLE_MS, 'outage', () => `no write for ${gap_ms} ms after the fault`);
    for (const node of this.nodes) {
      const { code, text } = node.incarnation?.versioned?.condition_inputs.app.condition ?? {};
      const has_recovered = code === undefined || code === 'app-saving';
      mustHold(has_recovered, 'liveness', () => `node ${node.index} has not recovered: ${text}`);
    }
  }
}

function conditionOf({ incarnation }: Node): string | undefined {
  return incarnation?.versioned?.condition_inputs.app.condition?.text;
}
