/** How much of the protocol is explored: within these bounds, every interleaving (docs/explanation/safety-proof.md). */
export interface Bounds {
  readonly agents: number;
  /** New values are proposed at entries below this. */
  readonly entries: number;
  /** Rounds from 0 up to, not including, this may be used; agent i uses those with round mod N = i. */
  readonly rounds: number;
  /** Crashes followed by a recovery, over all agents together. */
  readonly restarts: number;
  /** Whether Accepted, notices and catch-up are delivered, so that agents learn what is chosen. */
  readonly learners: boolean;
  /** Whether agents give up their log for a snapshot, and take over those of others. Needs learners. */
  readonly snapshots?: boolean;
  /** Reads off the log that one reign takes in. Needs learners. */
  readonly reads?: number;
  /** Whether agents that don't lead take in reads, too: each one as many in its life, and a reign has as many probes. */
  readonly reads_anywhere?: boolean;
  /**
   * Sets of voters, by agents' numbers: the cluster begins with the first, and a leader may have any later one logged. Undefined:
   * all agents vote, for ever. Needs learners, and goes with neither snapshots nor reads.
   */
  readonly voters?: readonly (readonly number[])[];
}

/**
 * What is left out because a smaller space reaches the same; how it is argued stands where it is done.
 * `disks`: records that change nothing at the agent by being durable are durable at once, or never (`Local`).
 * `full`: that, and replies which nobody waits for any more are forgotten (`ItemSets.prune`).
 * `none` keeps every interleaving: for small bounds, for mutants of what the reductions rely on, and to hold the
 * reductions against.
 */
export type Reduction = 'full' | 'disks' | 'none';

const ANYWHERE = { reads: 1, reads_anywhere: true } as const;

/* Who votes after each change. */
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

/** Configurations with a name, from the smallest to the largest. */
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
};
