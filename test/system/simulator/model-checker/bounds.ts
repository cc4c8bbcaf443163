/** The model checker explores every interleaving within these bounds (docs/design/safety-proof.md). */
export interface Bounds {
  readonly agents: number;
  /** New values are proposed at entries below this. */
  readonly entries: number;
  /** Rounds below this may be used. Agent i uses those with round mod N = i. */
  readonly rounds: number;
  /** Total number of crashes with recovery, over all agents. */
  readonly restarts: number;
  /**
   * Whether Accepted, commit notifications and catch-up are delivered, so that agents learn what is chosen.
   */
  readonly learners: boolean;
  /** Whether agents compact their logs and install snapshots. Requires `learners`. */
  readonly snapshots?: boolean;
  /** Reads admitted per term. Requires `learners`. */
  readonly reads?: number;
  /**
   * Whether followers admit reads too. `reads` then limits the reads per incarnation and the leadership
   * checks per term.
   */
  readonly reads_anywhere?: boolean;
  /**
   * Sets of voters, by agent index. The cluster starts with the first, and a leader may log any later one. If
   * undefined, all agents always vote. Requires `learners`, and excludes `snapshots` and `reads`.
   */
  readonly voters?: readonly (readonly number[])[];
  /**
   * Enables the tiebreaker: the agent that may win the claim of each generation, at any time. A claim has one
   * winner (test/cluster/tiebreaker/claim.system.test.ts), so these assignments cover every behaviour of the store. A
   * leader may arm, and may log any set of `voters`.
   */
  readonly winners?: readonly number[];
  /** Whether the first generation starts armed. */
  readonly armed?: boolean;
}

/**
 * State space reductions. Each is justified where it is implemented.
 * - `disks`: records whose durability does not affect the agent become durable immediately or never
 *   (`Local`).
 * - `full`: also drops replies that no agent waits for any more (`ItemSets.prune`).
 * - `none`: keeps every interleaving. For small bounds, for mutants of what the reductions rely on, and for
 *   validating the reductions.
 */
export type Reduction = 'full' | 'disks' | 'none';

const ANYWHERE = { reads: 1, reads_anywhere: true } as const;

/* The voters after each change. */
const ADDED = [
  [0, 1],
  [0, 1, 2],
];
const REMOVED = [
  [0, 1, 2],
  [0, 1],
];
const REPLACED = [[0], [0, 1], [1]];
const BOTH_ADDED = [[0], [0, 1], [0, 1, 2]];

const PAIR = { agents: 2, restarts: 0, learners: true, voters: [[0, 1], [0], [1]], armed: true };
const REJOINING = { ...PAIR, voters: [[0], [0, 1], [1]], armed: false };

/** Named bounds, from smallest to largest. */
export const PRESETS: Readonly<Record<string, Bounds>> = {
  'alone-3-1-2': { agents: 3, entries: 1, rounds: 2, restarts: 0, learners: false },
  'alone-3-1-2-1': { agents: 3, entries: 1, rounds: 2, restarts: 1, learners: false },
  'alone-3-1-3': { agents: 3, entries: 1, rounds: 3, restarts: 0, learners: false },
  'alone-3-1-3-1': { agents: 3, entries: 1, rounds: 3, restarts: 1, learners: false },
  'alone-3-2-2': { agents: 3, entries: 2, rounds: 2, restarts: 0, learners: false },
  'alone-3-2-2-1': { agents: 3, entries: 2, rounds: 2, restarts: 1, learners: false },
  'alone-5-1-2': { agents: 5, entries: 1, rounds: 2, restarts: 0, learners: false },
  'learners-3-1-2': { agents: 3, entries: 1, rounds: 2, restarts: 0, learners: true },
  'learners-3-1-2-1': { agents: 3, entries: 1, rounds: 2, restarts: 1, learners: true },
  'learners-3-1-3': { agents: 3, entries: 1, rounds: 3, restarts: 0, learners: true },
  'learners-3-2-2': { agents: 3, entries: 2, rounds: 2, restarts: 0, learners: true },
  'learners-3-2-2-1': { agents: 3, entries: 2, rounds: 2, restarts: 1, learners: true },
  'snapshots-2-1-2-1': { agents: 2, entries: 1, rounds: 2, restarts: 1, learners: true, snapshots: true },
  'snapshots-2-2-2': { agents: 2, entries: 2, rounds: 2, restarts: 0, learners: true, snapshots: true },
  'snapshots-3-1-2': { agents: 3, entries: 1, rounds: 2, restarts: 0, learners: true, snapshots: true },
  'snapshots-3-1-2-1': { agents: 3, entries: 1, rounds: 2, restarts: 1, learners: true, snapshots: true },
  'reads-2-1-2': { agents: 2, entries: 1, rounds: 2, restarts: 0, learners: true, reads: 2 },
  'reads-3-1-2': { agents: 3, entries: 1, rounds: 2, restarts: 0, learners: true, reads: 2 },
  'reads-3-1-2-1': { agents: 3, entries: 1, rounds: 2, restarts: 1, learners: true, reads: 1 },
  'anywhere-2-1-1': { agents: 2, entries: 1, rounds: 1, restarts: 0, learners: true, ...ANYWHERE, reads: 2 },
  'anywhere-2-1-2': { agents: 2, entries: 1, rounds: 2, restarts: 0, learners: true, ...ANYWHERE },
  'anywhere-2-1-2-1': { agents: 2, entries: 1, rounds: 2, restarts: 1, learners: true, ...ANYWHERE },
  'anywhere-3-1-1': { agents: 3, entries: 1, rounds: 1, restarts: 0, learners: true, ...ANYWHERE },
  'add-2-2-3-1': { agents: 2, entries: 2, rounds: 3, restarts: 1, learners: true, voters: [[0], [0, 1]] },
  'add-3-1-3': { agents: 3, entries: 1, rounds: 3, restarts: 0, learners: true, voters: ADDED },
  'add-3-1-3-1': { agents: 3, entries: 1, rounds: 3, restarts: 1, learners: true, voters: ADDED },
  'remove-2-1-3-1': { agents: 2, entries: 1, rounds: 3, restarts: 1, learners: true, voters: [[0, 1], [0]] },
  'remove-2-2-3': { agents: 2, entries: 2, rounds: 3, restarts: 0, learners: true, voters: [[0, 1], [0]] },
  'remove-3-1-2': { agents: 3, entries: 1, rounds: 2, restarts: 0, learners: true, voters: REMOVED },
  'remove-3-1-2-1': { agents: 3, entries: 1, rounds: 2, restarts: 1, learners: true, voters: REMOVED },
  'replace-2-2-3-1': { agents: 2, entries: 2, rounds: 3, restarts: 1, learners: true, voters: REPLACED },
  'replace-2-2-4': { agents: 2, entries: 2, rounds: 4, restarts: 0, learners: true, voters: REPLACED },
  'add-two-3-2-3': { agents: 3, entries: 2, rounds: 3, restarts: 0, learners: true, voters: BOTH_ADDED },
  'add-two-3-2-3-1': { agents: 3, entries: 2, rounds: 3, restarts: 1, learners: true, voters: BOTH_ADDED },
  'pair-1-1-2-1': { ...PAIR, entries: 1, rounds: 2, restarts: 1, winners: [1] },
  'pair-0-1-3': { ...PAIR, entries: 1, rounds: 3, winners: [0] },
  'pair-1-2-2': { ...PAIR, entries: 2, rounds: 2, winners: [1] },
  'rejoin-1-2-4': { ...REJOINING, entries: 2, rounds: 4, winners: [0, 1] },
  'pair-0-1-4-1': { ...PAIR, entries: 1, rounds: 4, restarts: 1, winners: [0] },
  'pair-1-1-4-1': { ...PAIR, entries: 1, rounds: 4, restarts: 1, winners: [1] },
  'pair-0-2-3': { ...PAIR, entries: 2, rounds: 3, winners: [0] },
  'pair-1-2-3': { ...PAIR, entries: 2, rounds: 3, winners: [1] },
  'rejoin-0-3-3': { ...REJOINING, entries: 3, rounds: 3, winners: [0, 0] },
  'rejoin-1-3-4': { ...REJOINING, entries: 3, rounds: 4, winners: [0, 1] },
  'pair-grows-1-2-4': { ...PAIR, agents: 3, voters: ADDED, entries: 2, rounds: 4, winners: [1] },
  'pair-remains-1-2-4': {
    ...PAIR,
    agents: 3,
    voters: REMOVED,
    armed: false,
    entries: 2,
    rounds: 4,
    winners: [0, 1],
  },
};
