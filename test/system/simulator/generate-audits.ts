import { steadyPlan, withTokens } from './generate-tokens.js';
import type { AuditsPlan, Plan, StateEdit, TimedAction } from './world/plan.js';
import { Random } from './world/random.js';

/** By this time every node has passed its first audits. */
const FIRST_EDIT_MS = 14_000;

/** An edit is repaired within this time, also after a kill, so that a majority of the states is always right. */
const EDIT_INTERVAL_MS = 45_000;

/** The time between the restarts of a rolling deployment. */
const ROLLING_GAP_MS = 4_000;

/** A cluster with a database on every node, under a light load that lasts beyond the last edit. */
export function auditPlan(
  seed: number,
  nodes: number,
  audits: AuditsPlan,
  actions: readonly TimedAction[] = [],
): Plan {
  const times = [...audits.edits, ...actions].map(({ at_ms }) => at_ms);
  const duration_ms = Math.max(FIRST_EDIT_MS, ...times) + 12_000;
  const plan = steadyPlan(seed, actions, seed % 3 === 0);
  const clients = { ...plan.clients, think_ms: 400 };
  return withTokens({ ...plan, nodes, duration_ms, clients, audits }, {});
}

/** Restarts the nodes in this order with a version that responds as the first does, and is deterministic. */
export function withDeployment(
  plan: Plan,
  order: readonly number[],
  at_ms: number,
  gap_ms = ROLLING_GAP_MS,
): Plan {
  const versions = plan.versions!;
  const first = versions.rules[0]!;
  const restarts = order.map((node, i): TimedAction => {
    return { kind: 'version', node, version: 1, how: 'stop', down_ms: 300, at_ms: at_ms + i * gap_ms };
  });
  return {
    ...plan,
    duration_ms: Math.max(plan.duration_ms, at_ms + order.length * gap_ms + 12_000),
    actions: [...plan.actions, ...restarts],
    versions: { ...versions, rules: [first, { ...first, is_deterministic: true }] },
  };
}

/**
 * Generates a plan in which databases are edited or damaged, on leaders and followers, often with a kill during the
 * repair. Some applications are nondeterministic in their state only, and some are correct but save in a random order.
 * Some plans end with a new version.
 */
export function generateAuditPlan(seed: number): Plan {
  const random = new Random(seed, 'audits');
  const nodes = random.pick([2, 3, 3, 3, 5]);
  const style = random.pick(['edits', 'edits', 'edits', 'edits', 'random', 'unordered'] as const);
  const edits = Array.from({ length: style === 'edits' ? random.integer(1, 3) : 0 }, (_, i) =>
    generateEdit(random, nodes, FIRST_EDIT_MS + i * EDIT_INTERVAL_MS + random.between(0, 10_000)),
  );
  const audits: AuditsPlan = {
    edits: nodes === 5 && seed % 4 === 1 ? edits.flatMap(withTwin) : edits,
    ...(style === 'random' && { random_one_of: random.pick([1, 20]) }),
    ...(style === 'unordered' && { has_unordered_files: true }),
  };
  const crashes = Array.from({ length: style === 'edits' ? 0 : random.below(4) }, (): TimedAction => {
    const node = random.pick(['leader', random.below(nodes)] as const);
    const times = { down_ms: random.spread(10, 5_000), at_ms: random.between(3_000, 40_000) };
    return { kind: 'crash', node, effects: 0, power: random.chance(0.5), ...times };
  });
  const snapshots = { log_bytes: random.pick([1e9, 20_000, 5_000]), state_bytes: 100, failures: 0 };
  const actions = [...crashes, ...generateCrashesBeside(seed, nodes, edits)];
  return generateDeployment({ ...auditPlan(seed, nodes, audits, actions), snapshots });
}

/**
 * Crashes nodes around the edits of most seeds, so that members miss an audit or restart during a repair. Crashes
 * in quick succession may cost the leader its majority.
 */
function generateCrashesBeside(seed: number, nodes: number, edits: readonly StateEdit[]): TimedAction[] {
  const random = new Random(seed, 'crashes beside edits');
  if (seed % 5 >= 3) return [];
  return edits.flatMap((edit) => {
    const window_ms = random.pick([1_000, 12_000]);
    return Array.from({ length: random.integer(1, 3) }, (): TimedAction => {
      const at_ms = edit.at_ms + random.between(-500, window_ms);
      const times = { down_ms: random.spread(300, 8_000), at_ms };
      return { kind: 'crash', node: random.below(nodes), effects: 0, power: random.chance(0.5), ...times };
    });
  });
}

/** May append a new version, which follows the last repair or, with nondeterminism, a failover. */
function generateDeployment(plan: Plan): Plan {
  const random = new Random(plan.seed, 'audit deployment');
  const is_random = plan.audits?.random_one_of !== undefined;
  // Few seeds are nondeterministic, so more of them deploy.
  if (plan.seed % 4 < (is_random ? 1 : 3)) return plan;
  const failover = is_random ? generateFailover(random, plan) : [];
  const last_ms = Math.max(plan.duration_ms, ...failover.map(({ at_ms }) => at_ms + 8_000));
  const gap_ms = random.pick([ROLLING_GAP_MS, random.spread(1, ROLLING_GAP_MS)]);
  const at_ms = last_ms + random.between(1_000, 15_000);
  const actions = [...plan.actions, ...failover];
  return withDeployment({ ...plan, actions }, shuffledNodes(random, plan), at_ms, gap_ms);
}

/**
 * Once an audit has found nondeterminism, the cluster waits for a leader that crashes. Only an earlier crash or an
 * orderly stop makes the former leader adopt the state of its successor.
 */
function generateFailover(random: Random, plan: Plan): TimedAction[] {
  const style = random.pick(['early crash', 'late crash', 'restart', 'restart'] as const);
  const at_ms = style === 'early crash' ? random.between(1_000, 2_000) : plan.duration_ms;
  const down_ms = random.spread(500, 3_000);
  if (style !== 'restart') {
    return [{ kind: 'crash', node: 'leader', effects: 0, power: false, down_ms, at_ms }];
  }
  return shuffledNodes(random, plan).map((node, i) => {
    return { kind: 'version', node, version: 0, how: 'stop', down_ms, at_ms: at_ms + i * ROLLING_GAP_MS };
  });
}

function shuffledNodes(random: Random, { nodes }: Plan): number[] {
  return random.shuffle(Array.from({ length: nodes }, (_, node) => node));
}

function generateEdit(random: Random, nodes: number, at_ms: number): StateEdit {
  return {
    nodes: random.pick(['leader', 1, nodes === 5 ? 2 : 1] as const),
    kind: random.pick(['edited', 'edited', 'revealed', 'damaged'] as const),
    at_ms: Math.round(at_ms),
    ...(random.chance(0.5) && { kill_after_ms: random.spread(0.1, 1_500) }),
  };
}

/** An operator runs the same statement on the leader and on a follower, whose states then agree. */
function withTwin(edit: StateEdit): StateEdit[] {
  const { nodes, kind, at_ms } = edit;
  // A majority must remain correct.
  if (kind !== 'edited' || nodes === 2) return [edit];
  return [edit, { nodes: nodes === 'leader' ? 1 : 'leader', kind, at_ms }];
}
