import { generatePlan } from './generate-plan.js';
import { BUCKET_FLAWS, type Action, type Plan, type TimedAction } from './world/plan.js';
import { Random } from './world/random.js';

/** Long enough for several failovers and readmissions. */
const DURATION_MS = 90_000;

/** Share of the plans that have a witness instead of a tiebreaker. */
const WITNESS_SHARE = 0.1;

/** Generates a plan for two machines: one to three voters with a tiebreaker, or two and a witness. */
export function generatePairPlan(seed: number): Plan {
  const random = new Random(seed, 'pair');
  const has_witness = random.chance(WITNESS_SHARE);
  const nodes = has_witness ? 3 : random.pick([1, 2, 2, 2, 2, 3]);
  const usual = without(generatePlan(seed, 20_000, nodes), 'older', 'strange_lists', 'versions');
  const { time } = usual;
  const isSupported = ({ kind }: Action): boolean =>
    !['go-back', 'update', 'version', 'voters'].includes(kind);
  const plan: Plan = {
    ...usual,
    prehistory: 0,
    ...(time && { time: { ...time, is_right: false } }),
    actions: usual.actions.filter(isSupported),
  };
  if (has_witness) {
    const actions = plan.actions.filter(({ kind }) => !['add', 'remove'].includes(kind));
    return { ...without(plan, 'spares'), actions, witness: random.below(nodes) };
  }
  const flaw = random.chance(0.25) ? undefined : random.pick(BUCKET_FLAWS);
  const spares = Math.max(plan.spares ?? 0, nodes === 1 ? 1 : random.below(2));
  // The usual faults are spread out, because a pair needs quiet seconds to become armed again.
  const stretch = DURATION_MS / plan.duration_ms;
  const stretched = plan.actions.map((action) => ({ ...action, at_ms: action.at_ms * stretch }));
  return {
    ...plan,
    spares,
    duration_ms: DURATION_MS,
    clients: {
      ...plan.clients,
      count: Math.min(plan.clients.count, 3),
      depth: Math.min(plan.clients.depth, 4),
      think_ms: random.spread(50, 2_000),
    },
    bucket: { ...(flaw && { flaw }), faults: random.chance(0.3) ? 0 : random.spread(0.01, 0.3) },
    actions: [...stretched, ...generatePairActions(random, nodes, nodes + spares)],
  };
}

export function without(plan: Plan, ...features: readonly (keyof Plan)[]): Plan {
  const copy = { ...plan };
  for (const feature of features) Reflect.deleteProperty(copy, feature);
  return copy;
}

function generatePairActions(random: Random, nodes: number, machines: number): TimedAction[] {
  const actions: TimedAction[] = [];
  const first_ms = random.between(1_000, 5_000);
  if (nodes === 1) actions.push({ kind: 'add', node: 'leader', at_ms: first_ms });
  if (nodes === 3) {
    actions.push({ kind: 'remove', node: 'leader', member: random.integer(1, 3), at_ms: first_ms });
  }
  const mean_ms = random.spread(2_000, 15_000);
  for (let at_ms = first_ms; at_ms < DURATION_MS; at_ms += random.interval(mean_ms)) {
    const node = random.below(machines);
    const for_ms = random.spread(500, 15_000);
    const others = Array.from({ length: machines }, (_, other) => other);
    const isolate: Action = {
      kind: 'cut',
      cuts: others.flatMap(
        (other) =>
          [
            [node, other],
            [other, node],
          ] as const,
      ),
      for_ms,
    };
    const first = random.pick<Action>([
      isolate,
      isolate,
      { kind: 'stop', node, down_ms: for_ms / 5 },
      { kind: 'crash', node, power: true, effects: random.below(8), down_ms: for_ms },
      { kind: 'bucket-outage', node, for_ms },
      { kind: 'add', node: 'leader' },
      { kind: 'remove', node: 'leader', member: machines },
    ]);
    if (first.kind !== 'remove' || machines > 2) actions.push({ ...first, at_ms });
    // Bugs appear when a second fault interrupts a change of voters.
    if (random.chance(0.5)) {
      actions.push({ kind: 'cut-at-change', node: 'leader', steps: random.below(24), for_ms, at_ms });
    }
  }
  return actions;
}
