import { LIVED_IN_NAMES } from '../test/keep/programs/lived-in/data-sets.js';
import type { BaselineScale } from './baseline.js';
import { GROUP_NAMES, type GroupName } from './interfaces/groups.js';

/** The durations and sizes of a run. */
export interface Scale {
  readonly name: 'tiny' | 'quick' | 'usual' | 'full';
  readonly baseline: BaselineScale;
  readonly rounds: number;
  /** Number of short rounds in which two systems take turns. */
  readonly paired_rounds: number;
  readonly warm_up_ms: number;
  readonly measure_ms: number;
  /** Duration of the unmeasured load that warms up the JIT compiler of new processes. */
  readonly compile_ms: number;
  /** Number of leaders to kill. */
  readonly failovers: number;
  /** Length of the log in the `failover` measurement, in entries. */
  readonly long_history: number;
  /** Entries that a node misses before it catches up. */
  readonly missed: number;
  /** Duration of the load in the `overload` measurement. */
  readonly burst_ms: number;
  /** Number of requests in the `core` measurement. */
  readonly core_requests: number;
  /** Size of the large SQLite transaction. */
  readonly transaction_mb: number;
  /** Durations of each idle period, of the wait for freed space, and of the writes with a backup. */
  readonly footprint: { readonly idle_ms: number; readonly reclaim_ms: number; readonly backup_ms: number };
  /** Sizes of the application's database in the `large-state` and `audits` measurements. */
  readonly state_mb: readonly number[];
  /** The groups of the `interfaces` measurement. */
  readonly interfaces: readonly GroupName[];
  /** The lived-in programs, and the sizes of their data. */
  readonly programs: { readonly names: readonly string[]; readonly mb: readonly number[] };
  /** Sizes of the replicated directory, in ascending order, and of the upload into it. */
  readonly directory: {
    readonly files: readonly number[];
    readonly mb: readonly number[];
    readonly upload_mb: number;
    /** The sizes in the `large-directory` measurement. */
    readonly large_gb: readonly number[];
  };
}

/** The smallest possible run, for tests. */
export const TINY: Scale = {
  name: 'tiny',
  baseline: { samples: 20, write_bytes: 2 ** 20 },
  rounds: 1,
  paired_rounds: 2,
  warm_up_ms: 50,
  measure_ms: 300,
  compile_ms: 100,
  failovers: 1,
  long_history: 600,
  missed: 200,
  burst_ms: 200,
  core_requests: 500,
  transaction_mb: 3,
  footprint: { idle_ms: 1_000, reclaim_ms: 1_000, backup_ms: 3_000 },
  state_mb: [8],
  interfaces: GROUP_NAMES,
  programs: { names: LIVED_IN_NAMES, mb: [1] },
  directory: { files: [10, 100], mb: [1, 3], upload_mb: 3, large_gb: [0.002] },
};

/** A few seconds per measurement. */
export const QUICK: Scale = {
  name: 'quick',
  baseline: { samples: 1000, write_bytes: 32 * 2 ** 20 },
  rounds: 1,
  paired_rounds: 10,
  warm_up_ms: 500,
  measure_ms: 1_500,
  compile_ms: 2_000,
  failovers: 2,
  long_history: 20_000,
  missed: 10_000,
  burst_ms: 5_000,
  core_requests: 50_000,
  transaction_mb: 50,
  footprint: { idle_ms: 5_000, reclaim_ms: 10_000, backup_ms: 10_000 },
  state_mb: [20],
  interfaces: GROUP_NAMES,
  programs: { names: LIVED_IN_NAMES, mb: [30] },
  directory: { files: [100, 10_000], mb: [10, 100], upload_mb: 50, large_gb: [0.1] },
};

export const USUAL: Scale = {
  name: 'usual',
  baseline: { samples: 5000, write_bytes: 256 * 2 ** 20 },
  rounds: 3,
  paired_rounds: 40,
  warm_up_ms: 2_000,
  measure_ms: 5_000,
  compile_ms: 8_000,
  failovers: 10,
  long_history: 1_000_000,
  missed: 200_000,
  burst_ms: 25_000,
  core_requests: 200_000,
  transaction_mb: 200,
  footprint: { idle_ms: 30_000, reclaim_ms: 90_000, backup_ms: 240_000 },
  state_mb: [100],
  interfaces: GROUP_NAMES,
  programs: { names: LIVED_IN_NAMES, mb: [30, 300] },
  directory: { files: [100, 100_000], mb: [100, 1_000], upload_mb: 200, large_gb: [0.1, 1] },
};

export const FULL: Scale = {
  name: 'full',
  baseline: { samples: 10_000, write_bytes: 512 * 2 ** 20 },
  rounds: 5,
  paired_rounds: 160,
  warm_up_ms: 3_000,
  measure_ms: 10_000,
  compile_ms: 10_000,
  failovers: 50,
  long_history: 1_000_000,
  missed: 1_000_000,
  burst_ms: 60_000,
  core_requests: 500_000,
  transaction_mb: 1_000,
  footprint: { idle_ms: 600_000, reclaim_ms: 300_000, backup_ms: 900_000 },
  state_mb: [100, 2_000],
  interfaces: GROUP_NAMES,
  programs: { names: LIVED_IN_NAMES, mb: [30, 300] },
  directory: { files: [100, 100_000], mb: [100, 10_000], upload_mb: 200, large_gb: [1, 10] },
};
