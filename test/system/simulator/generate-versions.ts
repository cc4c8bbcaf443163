import type { Rules } from './checkers/program.js';
import type { Plan, TimedAction } from './world/plan.js';
import type { Random } from './world/random.js';

/** Share of the clusters with an application in which its version changes. */
const SHARE = 0.3;

/** From this many clients on, a run sends thousands of requests. */
const HEAVY_CLIENTS = 8;

const HOW = ['stop', 'stop', 'kill', 'power'] as const;

/** Generates restarts with another application version: rolling, partial, all at once, or of single nodes. */
export function generateVersions(random: Random, plan: Plan): Partial<Plan> {
  const { has_app, nodes, older, strange_lists, duration_ms, actions } = plan;
  // A basic member does not support versions.
  const is_mixed = older !== undefined || actions.some(({ kind }) => kind === 'go-back');
  if (!has_app || is_mixed || strange_lists !== undefined || !random.chance(SHARE)) return {};
  const rules = generateRules(random);
  const changes: TimedAction[] = [];
  const mean_ms = random.spread(2_000, 20_000);
  for (let at_ms = random.interval(mean_ms); at_ms < duration_ms; at_ms += random.interval(mean_ms)) {
    changes.push(...generateChange(random, nodes, rules.length, at_ms));
  }
  const deaths = random.chance(0.5) ? random.spread(0.01, 0.5) : 0;
  // Without snapshots, every crash replays the entire log, which is slow to simulate.
  const is_deadly = plan.snapshots !== undefined && random.chance(0.4);
  // Most runs complete few requests, and would meet no rare poison request. A heavy run could not afford many.
  const is_heavy = plan.prehistory > 0 || plan.clients.count >= HEAVY_CLIENTS;
  const deadly = is_deadly
    ? { deadly_one_of: is_heavy ? random.integer(500, 1_000) : random.integer(20, 200) }
    : {};
  return { versions: { rules, deaths, ...deadly }, actions: [...actions, ...changes] };
}

/** Some versions behave identically, some always diverge, and some diverge only occasionally. */
function generateRules(random: Random): Rules[] {
  const rules: Rules[] = [{ salt: 0, one_of: 1 }];
  for (let version = random.integer(1, 3); version > 0; version--) {
    const one_of = random.chance(0.5) ? 1 : random.integer(2, 50);
    rules.push(random.chance(0.3) ? random.pick(rules) : { salt: version, one_of });
  }
  return rules;
}

function generateChange(random: Random, nodes: number, versions: number, at_ms: number): TimedAction[] {
  const version = random.below(versions);
  const how = random.pick(HOW);
  const down_ms = random.spread(10, 2_000);
  const change = { kind: 'version', version, how, down_ms } as const;
  const style = random.pick(['one', 'rolling', 'rolling', 'all'] as const);
  if (style === 'all') return [{ ...change, node: 'all', at_ms }];
  if (style === 'one') return [{ ...change, node: random.below(nodes), at_ms }];
  const gap_ms = random.spread(100, 4_000);
  // A partial rollout leaves the other nodes on the previous version.
  const order = random.shuffle(Array.from({ length: nodes }, (_, node) => node));
  const some = order.slice(0, random.chance(0.6) ? nodes : random.integer(1, nodes));
  return some.map((node, i) => ({ ...change, node, at_ms: at_ms + i * gap_ms }));
}
