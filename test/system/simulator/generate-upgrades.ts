import type { Rules } from './checkers/program.js';
import { CALM_DISK, CALM_NETWORK, type Exit, type Plan, type TimedAction } from './world/plan.js';
import { Random } from './world/random.js';

/** By this time a leader is elected, and the log names the first version. */
const FIRST_CHANGE_MS = 2_500;

/** A `save` that outlasts the leader timeout, and the time for which a peer counts as reachable. */
const SLOW_SAVE_MS = 1_500;

/**
 * Generates a plan in which an operator stops and upgrades a healthy cluster. The network and the disks work,
 * so most outages have no excuse. Some plans add a crash, a lost member or a poison request.
 */
export function generateUpgradePlan(seed: number): Plan {
  const random = new Random(seed, 'upgrades');
  const nodes = random.pick([1, 3, 3, 3, 3, 5]);
  const saves = random.chance(0.9);
  // A name stands for one set of files, so nothing may restart the application once they are replaced.
  // Even seeds run it on every node, where a change of leader restarts nothing.
  const is_named = saves && seed % 2 === 0 && random.chance(0.25);
  const rules = generateRules(random, saves && random.chance(0.5));
  const actions: TimedAction[] = [];
  if (nodes >= 3 && random.chance(0.3)) {
    actions.push({ kind: 'lose', node: random.below(nodes), at_ms: FIRST_CHANGE_MS - 500 });
  }
  let at_ms = FIRST_CHANGE_MS + (actions.length > 0 ? 2_500 : 0);
  for (let change = is_named ? 1 : random.integer(1, 3); change > 0; change--) {
    actions.push(
      ...generateChange(random, nodes, is_named ? 1 : random.below(rules.length), at_ms, !is_named),
    );
    at_ms = Math.max(...actions.map((action) => action.at_ms)) + random.spread(500, 8_000);
  }
  const save_ms = random.chance(0.3) ? SLOW_SAVE_MS : 0;
  const log_bytes = random.chance(0.7) ? 1e9 : 20_000;
  const is_deadly = saves && !is_named && random.chance(0.15);
  return {
    ...{ seed, nodes, has_app: true, prehistory: 0, duration_ms: at_ms, timers_first: 0, skew: 0 },
    ...{ network: CALM_NETWORK, disk: CALM_DISK, actions },
    clients: {
      ...{ count: 2, depth: random.integer(1, 3), think_ms: random.spread(20, 200), patience_ms: 3_000 },
      ...{ ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false, reads: 0.2 },
      readers: random.below(2),
      any_age: seed % 8 === 0,
    },
    ...(saves && { snapshots: { log_bytes, state_bytes: 100, failures: 0, save_ms } }),
    versions: {
      ...{
        rules,
        deaths: 0,
        is_named,
        heals_all: true,
        leaves_file_open: random.chance(is_named ? 0.8 : 0.2),
      },
      ...(is_deadly && { deadly_one_of: random.integer(50, 200) }),
    },
  };
}

/** A later version may behave identically, respond differently, or be the first that makes calls. */
function generateRules(random: Random, is_opaque: boolean): Rules[] {
  const rules: Rules[] = [{ salt: 0, one_of: 1, is_opaque, makes_calls: random.chance(0.1) }];
  for (let version = 1; version <= 2; version++) {
    const salt = random.chance(0.3) ? 0 : version;
    rules.push({ salt, one_of: random.pick([1, 4, 30]), is_opaque, makes_calls: random.chance(0.3) });
  }
  return rules;
}

/** Restarts every node, at once or one after the other. */
function generateChange(
  random: Random,
  nodes: number,
  version: number,
  at_ms: number,
  may_crash: boolean,
): TimedAction[] {
  const actions: TimedAction[] = random.chance(0.5) ? [{ kind: 'install', version, at_ms: at_ms - 200 }] : [];
  const how = random.pick<Exit>(['stop', 'stop', 'stop', 'done', may_crash ? 'kill' : 'stop']);
  const style = may_crash ? random.pick(['at once', 'in turn', 'rolling', 'rolling'] as const) : 'rolling';
  const order = random.shuffle(Array.from({ length: nodes }, (_, node) => node));
  const gap_ms = { 'at once': random.spread(0.1, 20), 'in turn': random.spread(20, 2_000), rolling: 4_000 }[
    style
  ];
  const down_ms = style === 'rolling' ? random.spread(10, 500) : nodes * gap_ms + 3_000;
  for (const [i, node] of order.entries()) {
    actions.push({ kind: 'version', node, version, how, down_ms, at_ms: at_ms + i * gap_ms });
  }
  if (may_crash && style === 'rolling' && nodes >= 3 && random.chance(0.4)) {
    // The leader crashes just as a majority has restarted, before the cutover.
    const crash_ms = at_ms + (nodes >> 1) * gap_ms + down_ms + random.between(0, 500);
    actions.push({
      kind: 'crash',
      node: 'leader',
      power: false,
      effects: 0,
      down_ms: 5_000,
      at_ms: crash_ms,
    });
  }
  return actions;
}
