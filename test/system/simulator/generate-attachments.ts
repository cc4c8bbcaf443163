import { generatePairPlan, without } from './generate-pair.js';
import { generatePlan } from './generate-plan.js';
import type { Plan } from './world/plan.js';
import { Random } from './world/random.js';

/** Share of the plans whose values only imitate the form, as the clients of an application may. */
const IMITATION_SHARE = 0.1;

/** Generates a plan for a `--keep` cluster whose values name attachments. Some have a witness or a tiebreaker. */
export function generateAttachmentsPlan(seed: number, longest_ms = 20_000): Plan {
  const random = new Random(seed, 'attachments plan');
  const base = random.chance(0.1) ? generatePairPlan(seed) : generatePlan(seed, longest_ms);
  const plan = without(base, 'older', 'strange_lists', 'versions', 'time');
  const actions = plan.actions.filter(
    ({ kind }) => !['go-back', 'update', 'version', 'clock'].includes(kind),
  );
  const is_fixed = plan.spares === undefined && !actions.some(({ kind }) => kind === 'voters');
  const has_witness = is_fixed && plan.nodes >= 3 && random.chance(0.3);
  const raise_ms = random.chance(0.5) ? 0 : random.between(0, plan.duration_ms / 2);
  const log_bytes = Math.round(random.spread(2_000, 32_000));
  return {
    ...plan,
    ...(has_witness && { witness: random.below(plan.nodes) }),
    has_app: true,
    prehistory: 0,
    clients: { ...plan.clients, depth: Math.min(plan.clients.depth, 16) },
    snapshots: { state_bytes: 100, failures: 0, ...plan.snapshots, log_bytes },
    attachments: {
      share: random.spread(0.05, 0.8),
      ...(!random.chance(IMITATION_SHARE) && { raise_ms }),
      ...(random.chance(0.3) && { damage: random.spread(0.01, 0.3) }),
    },
    actions,
  };
}
