import { MAX_SESSIONS } from '../../../src/core/types/limits.js';
import { generateTime } from './generate-time.js';
import { generateVersions } from './generate-versions.js';
import type { Damage } from './world/damage.js';
import type { DiskFault } from './world/disk-session.js';
import type {
  Action,
  ClientPlan,
  Cut,
  DiskPlan,
  NetworkPlan,
  Plan,
  Target,
  TimedAction,
} from './world/plan.js';
import { Random } from './world/random.js';

/**
 * With up to this skew, the slowest leader's heartbeat still arrives before the fastest follower's timeout.
 */
const MAX_SKEW = 0.25;

/** Default maximum duration of the safety phase. */
const LONGEST_MS = 60_000;

/** The same for expensive runs. */
const SHORT_MS = 8_000;

/** Machines that may be added to a cluster. */
const MOST_SPARES = 3;

/** Small relative to what a run writes, so that segments switch. */
const LARGEST_SEGMENT_BYTES = 128 * 1024;

/**
 * Generates the plan for a seed, swarm-style: the kinds of faults, the number of nodes and the load. Optional
 * features use separate random streams, so that adding one does not change the rest of a seed's plan.
 */
export function generatePlan(seed: number, longest_ms = LONGEST_MS, fixed_nodes?: number): Plan {
  const random = new Random(seed, 'plan');
  const nodes = fixed_nodes ?? random.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]);
  const duration_ms = random.spread(5_000, LONGEST_MS) * (longest_ms / LONGEST_MS);
  const has_app = random.chance(0.5);
  // Long enough to fill the session table and to be mostly evicted from memory.
  const prehistory = random.chance(0.04) ? random.integer(MAX_SESSIONS, MAX_SESSIONS + 1000) : 0;
  const is_heavy = random.chance(0.05);
  const clients = generateClients(random, is_heavy);
  const snapshots = has_app ? generateSnapshots(new Random(seed, 'snapshots')) : undefined;
  const least_bytes = clients.long_values ? 32 * 1024 : 2 * 1024;
  const plan: Plan = {
    seed,
    nodes,
    has_app,
    prehistory,
    segment_bytes: Math.round(random.spread(least_bytes, LARGEST_SEGMENT_BYTES)),
    duration_ms: prehistory > 0 || is_heavy ? Math.min(duration_ms, SHORT_MS) : duration_ms,
    network: generateNetwork(random, nodes),
    disk: generateDisk(random),
    probes: random.chance(0.2) ? 0.2 : 0,
    clients: {
      ...clients,
      ...generateForgetting(new Random(seed, 'forgetting')),
      ...generateReading(new Random(seed, 'reading')),
      ...(has_app && generateWatching(new Random(seed, 'watching'))),
      ...generateLargeValues(new Random(seed, 'large values')),
    },
    timers_first: random.chance(0.3) ? random.next() : 0,
    skew: random.chance(0.5) ? random.between(0, MAX_SKEW) : 0,
    actions: [
      ...generateActions(random, nodes, has_app, duration_ms),
      ...generateTransfers(new Random(seed, 'handing over'), nodes, duration_ms),
      ...(snapshots
        ? generateDamagedSnapshots(new Random(seed, 'damaged snapshots'), nodes, duration_ms)
        : []),
      ...(snapshots ? generateSnapshotDeaths(new Random(seed, 'snapshot deaths'), nodes, duration_ms) : []),
    ],
    ...(random.chance(0.5) ? { past_sessions: random.integer(MAX_SESSIONS - 50, MAX_SESSIONS) } : {}),
    ...(nodes >= 3 && random.chance(0.05) ? { strange_lists: generateMismatchedLists(random, nodes) } : {}),
    ...generateMisbehaviour(random),
    ...(snapshots && { snapshots }),
  };
  // Membership changes have no guarantees if the peer lists differ.
  if (plan.strange_lists !== undefined) return plan;
  const changed = { ...plan, ...generateChanges(plan, duration_ms) };
  const updated = { ...changed, ...generateUpgrades(new Random(seed, 'updates'), changed) };
  const versioned = { ...updated, ...generateVersions(new Random(seed, 'versions'), updated) };
  return { ...versioned, ...generateTime(new Random(seed, 'time'), versioned) };
}

/** Unexpected input, and a small limit on waiting requests. */
function generateMisbehaviour(
  random: Random,
): Pick<Plan, 'intruder_ms' | 'odd_answers' | 'max_waiting_bytes' | 'hostile_ms'> {
  return {
    intruder_ms: random.chance(0.3) ? random.spread(100, 5_000) : 0,
    odd_answers: random.chance(0.3) ? random.spread(0.001, 0.1) : 0,
    ...(random.chance(0.1) ? { max_waiting_bytes: Math.round(random.spread(200, 64 * 1024)) } : {}),
    hostile_ms: random.chance(0.4) ? random.spread(20, 2_000) : 0,
  };
}

/** Generates changes of voters, changes of members, or a permanent downgrade. */
function generateChanges(plan: Plan, longest_ms: number): Partial<Plan> {
  const { seed, nodes, clients, duration_ms, snapshots } = plan;
  const voters = generateVoters(new Random(seed, 'voters'), nodes, longest_ms);
  if (voters.length > 0) {
    const actions = [...plan.actions, ...voters];
    if (snapshots === undefined || clients.readers !== undefined) return { actions };
    // Follower reads are hardest when voters change and logs are compacted.
    return { actions, clients: { ...clients, readers: new Random(seed, 'readers').integer(1, 4) } };
  }
  const members = generateMembers(new Random(seed, 'members'), nodes, duration_ms);
  if (members !== undefined && plan.prehistory === 0) {
    return { ...members, actions: [...plan.actions, ...members.actions] };
  }
  // A node that stays a basic member cannot follow a log with large values.
  if (clients.large_values !== undefined || snapshots === undefined) return {};
  return {
    actions: [...plan.actions, ...generateDowngrades(new Random(seed, 'going back'), nodes, duration_ms)],
  };
}

/**
 * Generates upgrades and downgrades between a basic and a full member, concurrent with other
 * faults.
 */
function generateUpgrades(random: Random, { nodes, duration_ms, actions, clients }: Plan): Partial<Plan> {
  const mean_ms = random.spread(500, 10_000);
  const updates: TimedAction[] = [];
  if (nodes < 3 || random.chance(0.85) || actions.some(({ kind }) => kind === 'go-back')) return {};
  for (let at_ms = random.interval(mean_ms); at_ms < duration_ms; at_ms += random.interval(mean_ms)) {
    const down_ms = random.spread(10, 2_000);
    const node = random.below(nodes);
    updates.push(
      random.chance(0.5) ? { kind: 'update', down_ms, at_ms } : { kind: 'go-back', node, down_ms, at_ms },
    );
  }
  // Exercise a feature that a basic member lacks.
  const large_values = clients.large_values ?? random.spread(0.01, 0.1);
  return {
    older: random.below(nodes),
    actions: [...actions, ...updates],
    clients: random.chance(0.5) ? { ...clients, large_values } : clients,
  };
}

/** Generates the downgrade of one node to a basic member. */
function generateDowngrades(random: Random, nodes: number, duration_ms: number): TimedAction[] {
  if (nodes < 3 || random.chance(0.8)) return [];
  // A node that is down or has compacted its log cannot be downgraded, so there are several attempts.
  return Array.from({ length: 20 }, () => ({
    kind: 'go-back',
    node: random.below(nodes),
    down_ms: random.spread(100, 20_000),
    at_ms: random.next() ** 2 * duration_ms,
  }));
}

/** The thresholds are small enough to produce many snapshots within seconds. */
function generateSnapshots(random: Random): Plan['snapshots'] {
  if (random.chance(0.5)) return undefined;
  const failures = random.chance(0.3) ? random.spread(0.01, 0.5) : 0;
  const state_bytes = Math.round(random.spread(10, 4_000));
  const log_bytes = Math.round(random.spread(500, 16 * 1024));
  const refusals = random.chance(0.3) ? random.spread(0.001, 0.1) : 0;
  return { log_bytes, state_bytes, failures, refusals };
}

function generateDamagedSnapshots(random: Random, nodes: number, duration_ms: number): TimedAction[] {
  return Array.from({ length: random.below(4) }, () => ({
    kind: 'damage',
    node: random.below(nodes),
    how: 'snapshot',
    down_ms: random.spread(1, 500),
    at_ms: random.between(0.3, 1) * duration_ms,
  }));
}

/** A snapshot is unfinished for only a few file operations, so a crash at a random one almost never interrupts it. */
function generateSnapshotDeaths(random: Random, nodes: number, duration_ms: number): TimedAction[] {
  return Array.from({ length: random.below(4) }, () => ({
    kind: 'die-at-disk',
    node: generateTarget(random, nodes),
    power: random.chance(0.6),
    calls: random.below(8),
    in_snapshot: true,
    down_ms: random.spread(1, 2_000),
    at_ms: random.next() * duration_ms,
  }));
}

/** Generates leadership transfers. Some leaders stop afterwards. */
function generateTransfers(random: Random, nodes: number, duration_ms: number): TimedAction[] {
  const mean_ms = random.spread(300, 15_000);
  const actions: TimedAction[] = [];
  if (random.chance(0.5)) return actions;
  for (let at_ms = random.interval(mean_ms); at_ms < duration_ms; at_ms += random.interval(mean_ms)) {
    const away = random.chance(0.5) ? { down_ms: random.spread(10, 5_000) } : {};
    actions.push({ kind: 'hand-over', node: 'leader', to: random.below(nodes), ...away, at_ms });
  }
  return actions;
}

/** Generates frequent changes of voters. */
function generateVoters(random: Random, nodes: number, duration_ms: number): TimedAction[] {
  const mean_ms = random.spread(200, 5_000);
  const actions: TimedAction[] = [];
  if (nodes === 1 || random.chance(0.7)) return actions;
  for (let at_ms = random.interval(mean_ms); at_ms < duration_ms; at_ms += random.interval(mean_ms)) {
    actions.push({ kind: 'voters', node: 'leader', voter: random.below(nodes), at_ms });
  }
  return actions;
}

/** Generates additions and permanent removals of members. */
function generateMembers(
  random: Random,
  nodes: number,
  duration_ms: number,
): (Pick<Plan, 'actions'> & { readonly spares: number }) | undefined {
  if (random.chance(0.8)) return undefined;
  const spares = random.integer(1, MOST_SPARES);
  const mean_ms = random.spread(500, 5_000);
  const actions: TimedAction[] = [];
  for (let at_ms = random.interval(mean_ms); at_ms < duration_ms; at_ms += random.interval(mean_ms)) {
    const member = random.integer(1, nodes + spares);
    const leaves = random.chance(0.4);
    const replaces = random.chance(0.3) ? { replaces: member } : {};
    actions.push(
      leaves
        ? { kind: 'remove', node: 'leader', member, at_ms }
        : { kind: 'add', node: 'leader', ...replaces, at_ms },
    );
  }
  return { spares, actions };
}

/** Gives some nodes extra, nonexistent peers. The real nodes still form a quorum of those lists. */
function generateMismatchedLists(random: Random, nodes: number): Record<number, number> {
  const strange = random
    .shuffle(Array.from({ length: nodes }, (_, i) => i))
    .slice(0, random.integer(1, nodes - 1));
  return Object.fromEntries(strange.map((node) => [node, random.integer(1, 2)]));
}

function generateNetwork(random: Random, nodes: number): NetworkPlan {
  const sometimes = (probability: number, least: number, most: number): number =>
    random.chance(probability) ? random.spread(least, most) : 0;
  const least_ms = random.spread(0.05, 20);
  return {
    loss: sometimes(0.5, 0.005, 0.5),
    duplicate: sometimes(0.5, 0.005, 0.3),
    replay: sometimes(0.4, 0.002, 0.1),
    spike: sometimes(0.3, 0.001, 0.05),
    least_ms,
    most_ms: least_ms * random.spread(1.1, 20),
    spike_ms: random.spread(50, 2000),
    late_links: generateLateLinks(random, nodes),
  };
}

function generateLateLinks(random: Random, nodes: number): Record<number, number> {
  const late: Record<number, number> = {};
  if (random.chance(0.7)) return late;
  const share = random.between(0.1, 0.5);
  for (let link = 0; link < nodes * nodes; link++) {
    if (random.chance(share)) late[link] = random.spread(20, 3_000);
  }
  return late;
}

function generateDisk(random: Random): DiskPlan {
  const least_ms = random.spread(0.05, 5);
  return { least_ms, most_ms: least_ms * random.spread(1.1, 20) };
}

function generateClients(random: Random, is_heavy: boolean): ClientPlan {
  const sometimes = (probability: number, most: number): number =>
    random.chance(probability) ? random.next() * most : 0;
  return {
    count: is_heavy ? random.integer(8, 20) : random.integer(1, 6),
    // A heavy load exceeds both the leader's in-flight limit and the per-connection limit.
    depth: is_heavy ? random.pick([64, 140, 160]) : random.pick([1, 2, 4, 16, 64, 64]),
    think_ms: is_heavy ? random.spread(0.5, 10) : random.spread(2, 1000),
    patience_ms: random.spread(500, 8000),
    ask_again: sometimes(0.5, 0.3),
    query: sometimes(0.4, 0.3),
    leave: sometimes(0.4, 0.1),
    half_close: sometimes(0.3, 0.05),
    long_values: random.chance(0.15),
  };
}

function generateForgetting(random: Random): Pick<ClientPlan, 'forget' | 'careless'> {
  return random.chance(0.3) ? { forget: random.next(), careless: random.next() / 2 } : {};
}

function generateReading(random: Random): Pick<ClientPlan, 'reads' | 'readers'> {
  const reads = random.chance(0.6) ? { reads: random.next() } : {};
  return random.chance(0.4) ? { ...reads, readers: random.integer(1, 4) } : reads;
}

function generateWatching(random: Random): Pick<ClientPlan, 'watchers'> {
  return random.chance(0.3) ? { watchers: random.integer(1, 6) } : {};
}

function generateLargeValues(random: Random): Pick<ClientPlan, 'large_values'> {
  return random.chance(0.1) ? { large_values: random.spread(0.01, 0.2) } : {};
}

type ActionGenerator = (random: Random, nodes: number) => Action;

const GENERATORS: readonly ActionGenerator[] = [
  generateCrash,
  generateCrash,
  generateCut,
  generateCut,
  (random, nodes) => ({
    kind: 'pause',
    node: generateTarget(random, nodes),
    for_ms: random.spread(50, 30_000),
  }),
  (random, nodes) => ({
    kind: 'disk-hang',
    node: generateTarget(random, nodes),
    for_ms: random.spread(100, 10_000),
  }),
  (random, nodes) => ({
    kind: 'disk-slow',
    node: generateTarget(random, nodes),
    for_ms: random.spread(500, 10_000),
  }),
  (random, nodes) => ({
    kind: 'disk-fail',
    node: generateTarget(random, nodes),
    down_ms: random.spread(10, 5_000),
    fault: random.pick<DiskFault>(['flush', 'flush', 'write', 'short write']),
  }),
  (random, nodes) => ({
    kind: 'die-at-disk',
    node: generateTarget(random, nodes),
    power: random.chance(0.6),
    calls: random.below(random.pick([2, 8, 32])),
    down_ms: random.spread(1, 2_000),
  }),
  (random, nodes) => ({
    kind: 'damage',
    node: generateTarget(random, nodes),
    how: random.pick<Damage>(['flip', 'flip', 'zero']),
    down_ms: random.spread(1, 2_000),
  }),
  (random, nodes) => ({ kind: 'break-streams', node: generateTarget(random, nodes) }),
  (random) => ({ kind: 'restart-all', power: random.chance(0.5), down_ms: random.spread(10, 2_000) }),
];

const APP_GENERATORS: readonly ActionGenerator[] = [
  () => ({ kind: 'app-crash', node: 'leader' }),
  (random) => ({ kind: 'app-hang', node: 'leader', for_ms: random.spread(100, 10_000) }),
  (random) => ({ kind: 'app-slow', node: 'leader', for_ms: random.spread(100, 10_000) }),
];

function generateTarget(random: Random, nodes: number): Target {
  return random.chance(0.5) ? 'leader' : random.below(nodes);
}

function generateCrash(random: Random, nodes: number): Action {
  return {
    kind: 'crash',
    node: generateTarget(random, nodes),
    power: random.chance(0.6),
    effects: random.below(random.pick([1, 4, 16, 64])),
    down_ms: random.chance(0.5) ? random.spread(1, 100) : random.spread(100, 20_000),
  };
}

/** Each kind of action is enabled or not, and has its own mean interval. */
function generateActions(
  random: Random,
  nodes: number,
  has_app: boolean,
  duration_ms: number,
): TimedAction[] {
  const actions: TimedAction[] = [];
  for (const generate of has_app ? [...GENERATORS, ...APP_GENERATORS] : GENERATORS) {
    const mean_ms = random.spread(300, 15_000);
    if (random.chance(0.55)) continue;
    for (let at_ms = random.interval(mean_ms); at_ms < duration_ms; at_ms += random.interval(mean_ms)) {
      actions.push({ ...generate(random, nodes), at_ms });
    }
  }
  return actions.sort((a, b) => a.at_ms - b.at_ms);
}

function generateCut(random: Random, nodes: number): Action {
  const all = Array.from({ length: nodes }, (_, i) => i);
  const for_ms = random.chance(0.3) ? random.between(150, 450) : random.spread(100, 30_000);
  const cuts: Cut[] = [];
  const style = random.pick(['split', 'leader', 'one-way', 'partial', 'bridge'] as const);
  const target = generateTarget(random, nodes);
  switch (style) {
    case 'split': {
      const side = new Set(all.filter(() => random.chance(0.5)));
      for (const a of all) for (const b of all) if (side.has(a) !== side.has(b)) cuts.push([a, b]);
      break;
    }
    case 'leader':
      for (const a of all) if (random.chance(0.8)) cuts.push([a, target], [target, a]);
      break;
    case 'one-way': {
      const is_deaf = random.chance(0.5);
      for (const a of all) cuts.push(is_deaf ? [a, target] : [target, a]);
      break;
    }
    case 'partial':
      for (const a of all) for (const b of all) if (a !== b && random.chance(0.3)) cuts.push([a, b]);
      break;
    case 'bridge': {
      // Two partitions that only one node connects.
      const [bridge = 0, ...others] = random.shuffle(all);
      const camp = new Set(others.slice(0, others.length >> 1));
      for (const a of all) {
        for (const b of all) {
          if (a !== bridge && b !== bridge && camp.has(a) !== camp.has(b)) cuts.push([a, b]);
        }
      }
    }
  }
  return { kind: 'cut', cuts, for_ms };
}
