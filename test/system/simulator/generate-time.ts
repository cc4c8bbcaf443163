import type { Plan, TimedAction } from './world/plan.js';
import type { Random } from './world/random.js';

/** Share of the clusters with an application in which it requests the time. */
const SHARE = 0.3;

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

/** Generates wall clock jumps of up to a month, on a minority of the nodes or on all. */
export function generateTime(random: Random, plan: Plan): Partial<Plan> {
  const { has_app, nodes, older, strange_lists, spares, duration_ms, actions } = plan;
  const is_mixed = older !== undefined || actions.some(({ kind }) => kind === 'go-back');
  if (!has_app || is_mixed || strange_lists !== undefined || !random.chance(SHARE)) return {};
  // If the voters change, it is not known in advance which clocks form a majority.
  const is_steady = spares === undefined && !actions.some(({ kind }) => kind === 'voters');
  const is_right = is_steady && random.chance(0.7);
  const order = random.shuffle(Array.from({ length: nodes }, (_, node) => node));
  const wrong = is_right ? order.slice(0, (nodes - 1) >> 1) : order;
  const jumps: TimedAction[] = [];
  const mean_ms = random.spread(300, 10_000);
  for (let at_ms = 0; wrong.length > 0 && at_ms < duration_ms; at_ms += random.interval(mean_ms)) {
    const far_ms = random.chance(0.3) ? 0 : random.spread(500, 30 * DAY_MS);
    const ahead_ms = Math.round(random.chance(0.5) ? far_ms : -far_ms);
    jumps.push({ kind: 'clock', node: random.pick(wrong), ahead_ms, at_ms });
  }
  // The log does not determine the alarms of another version or of an out-of-order response.
  const pending_actions = plan.versions === undefined && random.chance(0.8);
  return {
    time: { is_right, pending_actions },
    actions: [...actions, ...jumps],
    ...(pending_actions && { odd_answers: 0 }),
  };
}
