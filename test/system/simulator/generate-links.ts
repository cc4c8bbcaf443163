import { MAX_VALUE_COST } from '../../../src/core/types/limits.js';
import { WARM_UP_MS } from './checkers/links.js';
import { CALM_DISK, CALM_NETWORK, type LinksPlan, type Plan, type TimedAction } from './world/plan.js';
import { Random } from './world/random.js';

const LOAD_MS = 12_000;

/** The clients keep at most this much work waiting, which is well within the request timeout. */
const MOST_WAIT_MS = 2_500;

/** A faster cluster would only take longer to simulate. */
const MOST_BYTES_PER_MS = 1_000;
const MOST_REQUESTS_PER_MS = 0.3;

export interface Load {
  readonly writers: number;
  /** The range of the values' lengths. */
  readonly lengths: readonly [least: number, most: number];
  /** The character of which the values consist. */
  readonly filler?: string;
  /** Share of operations that are reads. */
  readonly reads?: number;
}

/** Links of this rate and round trip. TCP's window shrinks with the square root of the loss. */
export function linksOf(mbit: number, round_trip_ms: number, loss = 0): LinksPlan {
  const window_bytes = loss > 0 ? Math.round(1_700 / Math.sqrt(loss)) : 1_000_000;
  return { bytes_per_ms: 125 * mbit, queue_bytes: 64_000, round_trip_ms, window_bytes, loss, stall_ms: 200 };
}

/** A plan in which clients write without pause over these links. */
export function planOnLinks(
  seed: number,
  links: LinksPlan,
  { writers, lengths, filler, reads = 0 }: Load,
  actions: readonly TimedAction[] = [],
): Plan {
  const mean_bytes = (lengths[0] + lengths[1]) / 2;
  return {
    seed,
    nodes: 3,
    has_app: reads > 0,
    prehistory: 0,
    duration_ms: WARM_UP_MS + LOAD_MS,
    timers_first: 0,
    skew: 0,
    network: CALM_NETWORK,
    links,
    disk: CALM_DISK,
    actions,
    clients: {
      count: 1,
      depth: writers,
      think_ms: Math.max(mean_bytes / MOST_BYTES_PER_MS, 1 / MOST_REQUESTS_PER_MS),
      patience_ms: 8_000,
      ask_again: 0,
      query: 0,
      leave: 0,
      half_close: 0,
      long_values: false,
      lengths,
      reads,
      ...(filler !== undefined && { filler }),
    },
  };
}

/** Generates a plan with narrow, distant or lossy links. Every third one has other faults too. */
export function generateLinksPlan(seed: number): Plan {
  const random = new Random(seed, 'links');
  const nodes = random.pick([3, 3, 3, 5]);
  const round_trip_ms = random.pick([2, 20, 30, 70, 150, 250]);
  const links = {
    ...linksOf(random.pick([5, 5, 20, 100]), round_trip_ms, random.pick([0, 0, 0.001, 0.01, 0.015])),
    ...(random.chance(0.3) && {
      far: { node: random.below(nodes), round_trip_ms: random.between(round_trip_ms, 250) },
    }),
  };
  const most = random.pick([100, 1_000, 2_000, 4_000, 16_000, 60_000, 200_000]);
  const lengths = [random.pick([10, most]), most] as const;
  const bytes_per_ms = Math.min(
    links.bytes_per_ms / (nodes - 1),
    links.window_bytes / (1.5 * (links.far ?? links).round_trip_ms + 2_500 * links.loss),
  );
  const most_writers = Math.floor((MOST_WAIT_MS * bytes_per_ms) / (most + 500));
  // A single value would wait too long.
  if (most_writers === 0) return { ...generateLinksPlan(random.below(2 ** 31)), seed };
  const writers = Math.min(random.pick([1, 4, 20, 100]), most_writers);
  const load = { writers, lengths, reads: random.pick([0, 0, 0.5]), ...(most === 2_000 && { filler: 'é' }) };
  const actions = seed % 3 === 0 ? generateFaults(random, nodes) : [];
  const lacks_configuration = seed % 5 === 0 && most < MAX_VALUE_COST;
  return { ...planOnLinks(seed, { ...links, lacks_configuration }, load, actions), nodes };
}

function generateFaults(random: Random, nodes: number): TimedAction[] {
  return Array.from({ length: random.integer(1, 4) }, () => {
    const at_ms = WARM_UP_MS + random.between(0, LOAD_MS - 2_000);
    const node = random.chance(0.5) ? 'leader' : random.below(nodes);
    const for_ms = random.spread(100, 3_000);
    return random.pick<TimedAction>([
      { kind: 'break-streams', node, at_ms },
      { kind: 'pause', node, for_ms, at_ms },
      { kind: 'disk-hang', node, for_ms, at_ms },
      { kind: 'cut', cuts: [[node, random.below(nodes)]], for_ms, at_ms },
      { kind: 'crash', node, power: random.chance(0.5), effects: 0, down_ms: for_ms, at_ms },
    ]);
  });
}
