import { generateDatabasePlan } from './generate-databases.js';
import { generateUpgradePlan } from './generate-upgrades.js';
import { CALM_DISK, CALM_NETWORK, type Plan, type TimedAction, type TokenPlan } from './world/plan.js';
import { Random } from './world/random.js';

const NODES = 3;

/** By this time a leader is elected, and every node has a snapshot. */
const FIRST_CRASH_MS = 3_000;
const CRASHES_MS = 25_000;

/**
 * Generates a plan whose application commits its database on request. A third of the seeds each repeat the
 * procedures of `--databases`, repeat the upgrades and skips of `--upgrades`, and crash a version with alarms.
 */
export function generateTokenPlan(seed: number): Plan {
  const random = new Random(seed, 'tokens');
  const generate = [generateCrashPlan, generateDatabasePlan, generateUpgradePlan][seed % 3];
  const plan = generate?.(seed) ?? generateCrashPlan(seed);
  // Tokens need snapshots, and a cluster without a version takes no first one.
  if (plan.snapshots === undefined || plan.versions === undefined || plan.versions.starts_unnamed === true) {
    return withTokens(generateCrashPlan(seed), generateFaults(random));
  }
  return withTokens(plan, generateFaults(random));
}

export function withTokens(plan: Plan, tokens: TokenPlan): Plan {
  return { ...plan, ...(plan.versions && { versions: { ...plan.versions, tokens } }) };
}

function generateFaults(random: Random): TokenPlan {
  return {
    own_commits: random.pick([0, 0, 0.05, 1]),
    lost_commits: random.pick([0, 0.3]),
    replacements: random.pick([0, 0, 0.2]),
  };
}

/** A cluster whose application sets alarms or makes calls, and responds only "ok". */
export function steadyPlan(seed: number, actions: readonly TimedAction[], makes_calls = false): Plan {
  return {
    seed,
    nodes: NODES,
    has_app: true,
    prehistory: 0,
    duration_ms: Math.max(...actions.map(({ at_ms }) => at_ms)) + 3_000,
    timers_first: 0,
    skew: 0,
    network: CALM_NETWORK,
    disk: CALM_DISK,
    actions,
    clients: {
      count: 2,
      depth: 3,
      think_ms: 100,
      patience_ms: 3_000,
      ask_again: 0.1,
      query: 0,
      leave: 0,
      half_close: 0,
      long_values: false,
      reads: 0.2,
    },
    snapshots: { log_bytes: 1e9, state_bytes: 100, failures: 0 },
    versions: { rules: [{ salt: 0, one_of: 1, is_opaque: true, makes_calls }], deaths: 0, heals_all: true },
    ...(!makes_calls && { time: { is_right: true, pending_actions: true } }),
  };
}

function generateCrashPlan(seed: number): Plan {
  const random = new Random(seed, 'crashes');
  const actions: TimedAction[] = [];
  for (let at_ms = FIRST_CRASH_MS; at_ms < CRASHES_MS; at_ms += random.spread(200, 4_000)) {
    actions.push(generateCrash(random, at_ms));
  }
  const log_bytes = random.pick([1e9, 20_000]);
  const snapshots = { log_bytes, state_bytes: 100, failures: log_bytes < 1e9 ? random.pick([0, 0.3]) : 0 };
  return { ...steadyPlan(seed, actions, random.chance(0.3)), snapshots };
}

function generateCrash(random: Random, at_ms: number): TimedAction {
  const node = random.chance(0.5) ? 'leader' : random.below(NODES);
  const common = { power: random.chance(0.5), down_ms: random.spread(10, 1_000), at_ms };
  return random.pick<TimedAction>([
    { kind: 'app-crash', node, at_ms },
    { kind: 'app-slow', node, for_ms: 1_500, at_ms },
    { kind: 'crash', node, effects: 0, ...common },
    { kind: 'die-at-disk', node, calls: random.below(30), ...common },
    { kind: 'restart-all', ...common },
  ]);
}
