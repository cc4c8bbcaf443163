import { without } from './generate-pair.js';
import { generatePlan } from './generate-plan.js';
import type { Plan } from './world/plan.js';
import { Random } from './world/random.js';

/** Generates a plan with keyed requests and frequent snapshots. It has no basic member, which would block them. */
export function generateKeysPlan(seed: number, longest_ms = 20_000): Plan {
  const random = new Random(seed, 'keys plan');
  const plan = without(generatePlan(seed, longest_ms), 'older', 'strange_lists');
  const log_bytes = Math.round(random.spread(2_000, 32_000));
  return {
    ...plan,
    clients: { ...plan.clients, keyed: random.integer(1, 4) },
    ...(plan.has_app && { snapshots: { state_bytes: 100, failures: 0, ...plan.snapshots, log_bytes } }),
    actions: plan.actions.filter(({ kind }) => kind !== 'go-back' && kind !== 'update'),
  };
}
