import type { Rules } from './checkers/program.js';
import { CALM_DISK, CALM_NETWORK, type Exit, type Plan, type TimedAction } from './world/plan.js';
import { Random } from './world/random.js';

const NODES = 3;

/** By this time a leader is elected, and clients have written more entries than the margin of a database. */
const FIRST_PROCEDURE_MS = 3_000;

/** A restart and a cutover take less than this. */
const STEP_MS = 3_000;

/** A request that exceeds the request timeout, and the time that a cluster gets to serve after two of them. */
const SLOW_REQUEST_MS = 11_000;
const SLOW_RECOVERY_MS = 40_000;

/** The first three versions change the state in different ways. */
const VERSIONS = 3;
const WITH_STRAY_FILE = 3;
const BROKEN = 4;

/** The operator's actions so far, the time after them, and the version that they have deployed. */
interface Timeline {
  readonly actions: TimedAction[];
  at_ms: number;
  version: number;
}

/**
 * Generates a plan whose application has a database and responds only "ok", so that only its state reveals a
 * fault. An operator performs the documented procedures on machines that may differ from their first start.
 */
export function generateDatabasePlan(seed: number): Plan {
  const random = new Random(seed, 'databases');
  const start = random.pick(['equal', 'equal', 'unequal', 'unequal', 'unnamed', 'slow'] as const);
  const timeline: Timeline = { actions: [], at_ms: FIRST_PROCEDURE_MS, version: 0 };
  if (start === 'unnamed') restartEach(timeline, random);
  if (start === 'slow') timeline.at_ms += SLOW_RECOVERY_MS;
  const procedures = random.shuffle([upgrade, upgrade, rollBack, rollBack, failAtStart, failOver]);
  for (const procedure of procedures.slice(0, start === 'slow' ? 0 : random.integer(1, 3))) {
    procedure(timeline, random);
  }
  const has_spare = start !== 'slow' && random.chance(0.3);
  if (has_spare) addMember(timeline);
  const stray = random.below(NODES);
  const first_slow = random.integer(5, 15);
  return {
    seed,
    nodes: NODES,
    ...(has_spare && { spares: 1 }),
    has_app: true,
    prehistory: 0,
    duration_ms: timeline.at_ms,
    timers_first: 0,
    skew: 0,
    network: CALM_NETWORK,
    disk: CALM_DISK,
    actions: timeline.actions,
    clients: {
      count: 2,
      depth: 1,
      think_ms: random.spread(60, 200),
      patience_ms: 3_000,
      ask_again: 0,
      query: 0,
      leave: 0,
      half_close: 0,
      long_values: false,
      reads: 0.2,
      readers: random.below(2),
    },
    snapshots: {
      log_bytes: random.chance(0.7) ? 1e9 : 20_000,
      // A stopping follower saves only a small state, and a large one takes longer to fetch than a replay.
      state_bytes: has_spare ? 200_000 : 100,
      failures: 0,
      load_ms: random.pick([0, 0, 500]),
    },
    versions: {
      rules: generateRules(random),
      deaths: 0,
      heals_all: true,
      ...(start !== 'slow' && { database_margin: random.pick([0, 5, 20]) }),
      ...(start === 'unequal' && {
        initial: [0, 1, 2].map((node) => (node === stray ? WITH_STRAY_FILE : 0)),
      }),
      ...(start === 'unnamed' && { starts_unnamed: true }),
      ...(start === 'slow' && { slow: { entries: [first_slow, first_slow + 1], ms: SLOW_REQUEST_MS } }),
    },
  };
}

function generateRules(random: Random): Rules[] {
  const common = { one_of: 1, is_opaque: true };
  return [
    { ...common, salt: 0 },
    { ...common, salt: 1, migrates: random.chance(0.3) },
    { ...common, salt: 2, migrates: random.chance(0.3) },
    { ...common, salt: 0 },
    { ...common, salt: 4, migrates: true, fails_at_start: true },
  ];
}

function restart(timeline: Timeline, node: number, version: number, how: Exit, wait_ms = STEP_MS): void {
  timeline.actions.push({ kind: 'version', node, version, how, down_ms: 100, at_ms: timeline.at_ms });
  timeline.at_ms += wait_ms;
}

function restartEach(timeline: Timeline, random: Random): void {
  for (const node of random.shuffle([0, 1, 2])) restart(timeline, node, timeline.version, 'stop');
}

function otherVersion({ version }: Timeline, random: Random): number {
  return (version + random.integer(1, VERSIONS - 1)) % VERSIONS;
}

function upgrade(timeline: Timeline, random: Random): void {
  timeline.version = otherVersion(timeline, random);
  restartEach(timeline, random);
}

/** Tries another version on one node, and returns to the active one. That start may be interrupted. */
function rollBack(timeline: Timeline, random: Random): void {
  const node = random.below(NODES);
  const anyExit = (): Exit => random.pick(['stop', 'kill', 'power']);
  restart(timeline, node, otherVersion(timeline, random), random.pick(['stop', 'kill']));
  if (random.chance(0.5)) restart(timeline, node, timeline.version, anyExit(), random.between(150, 700));
  restart(timeline, node, timeline.version, anyExit());
}

/** A new version migrates the database of one node, fails, and is rolled back. */
function failAtStart(timeline: Timeline, random: Random): void {
  const node = random.below(NODES);
  restart(timeline, node, BROKEN, 'stop', random.between(500, STEP_MS));
  restart(timeline, node, timeline.version, 'stop');
}

function failOver(timeline: Timeline, random: Random): void {
  const crash = { kind: 'crash', node: 'leader', effects: 0, down_ms: 1_500 } as const;
  timeline.actions.push({ ...crash, power: random.chance(0.5), at_ms: timeline.at_ms });
  timeline.at_ms += STEP_MS;
}

function addMember(timeline: Timeline): void {
  const { version, at_ms } = timeline;
  timeline.actions.push(
    { kind: 'version', node: NODES, version, how: 'stop', down_ms: 0, at_ms },
    { kind: 'add', node: 'leader', at_ms },
  );
  timeline.at_ms += STEP_MS;
}
