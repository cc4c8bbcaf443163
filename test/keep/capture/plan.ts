import { SeededRandom } from '../../support/random.js';
import type { Kernel } from './interceptor.js';

/** The `do_` methods of program/file_actor.py. */
export const FILE_KINDS = [
  'pwrite',
  'write',
  'writev',
  'append',
  'append_and_rewrite',
  'truncate_and_regrow',
  'overwrite_while_growing',
  'upload',
  'sparse',
  'punch_hole',
  'zero_range',
  'collapse_range',
  'copy_file_range',
  'sendfile',
  'splice',
  'reflink',
  'direct',
  'aio',
  'io_uring',
  'short_mapping',
  'long_mapping',
  'read_then_store',
  'mprotect',
  'mremap',
  'forked_mapping',
  'create_and_delete',
  'rename',
  'replace',
  'exchange',
  'tmpfile',
  'ancestor_renamed',
  'moved_out_and_back',
  'directory_recreated',
  'link_and_unlink',
  'transient_link',
  'outside_link',
  'symlink',
  'chmod',
  'utimes',
  'overflow',
] as const;

/** The `do_` methods of program/sqlite_actor.py. */
export const SQLITE_KINDS = [
  'commit',
  'burst',
  'spill',
  'rollback',
  'vacuum',
  'checkpoint',
  'long_reader',
  'connections',
  'reconnect',
  'checkpointer',
  'switch_mode',
  'crash',
  'exclusive',
] as const;

export const KINDS: readonly string[] = [...FILE_KINDS, ...SQLITE_KINDS];

/** Half of the databases use WAL mode, to which both trackers apply. */
const JOURNAL_MODES = [
  'wal',
  'wal',
  'wal',
  'wal',
  'wal',
  'delete',
  'truncate',
  'persist',
  'memory',
  'off',
] as const;

/** The capture has fast paths for files from this size on. */
export const LARGE_BYTES = 2 ** 20;

interface CommonPlan {
  readonly seed: number;
  /**
   * `fast` and `slow` actors run concurrently with the capture. A `stepped` actor runs only while the capture is
   * delayed, so that single system calls interleave even on one core. A `scripted` actor executes commands.
   */
  readonly pace: 'fast' | 'slow' | 'stepped' | 'scripted';
  readonly is_process: boolean;
  readonly kinds: readonly string[];
  /** The probability that the actor sends a response after an operation, and waits for its release. */
  readonly response_rate: number;
}

export type ActorPlan = CommonPlan &
  (
    | {
        readonly type: 'files';
        readonly sizes: readonly number[];
        readonly close_rate: number;
        readonly read_rate: number;
      }
    | {
        readonly type: 'sqlite';
        readonly journal_mode: (typeof JOURNAL_MODES)[number];
        readonly pragmas: readonly string[];
        readonly page_size: number;
        readonly auto_vacuum: string;
        readonly rows: number;
        /** Whether the database exceeds `LARGE_BYTES` from the start. */
        readonly has_ballast?: boolean;
        /** Selects program/journal_actor.py. */
        readonly has_journal_commands?: boolean;
      }
  );

export interface Plan {
  readonly actors: readonly ActorPlan[];
  readonly kernel: Kernel;
  /** Whether the program's first files are restored from the store before it continues. */
  readonly has_failover: boolean;
  /** The probability of a delay before each system call of the capture. */
  readonly delay_rate: number;
  /** The probability that system calls fail during a cut. */
  readonly fault_rate: number;
}

/** An actor uses only a few kinds, because one that makes the capture compare everything masks the others. */
export function planOf(seed: number, kinds?: readonly string[]): Plan {
  const random = new SeededRandom(seed);
  const is_stepped = random.chance(0.5);
  const actors = Array.from({ length: random.pick([1, 1, 2, 2, 3]) }, (): ActorPlan => {
    const common = {
      seed: random.below(2 ** 32),
      pace: is_stepped ? 'stepped' : random.pick(['fast', 'fast', 'slow', 'stepped'] as const),
      response_rate: random.pick([0.05, 0.3, 1]),
    };
    const [for_files, for_sqlite] = [FILE_KINDS, SQLITE_KINDS].map((all) =>
      all.filter((kind) => kinds?.includes(kind) ?? true),
    ) as [string[], string[]];
    const is_sqlite = for_files.length === 0 || (for_sqlite.length > 0 && random.chance(0.35));
    return is_sqlite
      ? {
          ...common,
          ...sqlitePlan(random),
          has_ballast: common.seed % 2 === 0,
          kinds: ['commit', ...subset(random, for_sqlite, 4)],
        }
      : { ...common, ...filesPlan(random), kinds: subset(random, for_files, 3) };
  });
  const kernel = {
    tick_ms: random.pick([0, 0, 10, 10, 100]),
    lacks_leases: random.chance(0.1),
    lacks_statx: seed % 10 === 0,
    is_zfs: seed % 10 === 5,
    max_watches: random.chance(0.15) ? 1 + random.below(12) : undefined,
  };
  return {
    actors,
    kernel,
    has_failover: random.chance(0.3),
    delay_rate: random.pick([0.02, 0.1, 0.4]),
    fault_rate: random.pick([0, 0, 0.2]),
  };
}

function subset(random: SeededRandom, all: readonly string[], max: number): string[] {
  return [...new Set(Array.from({ length: 1 + random.below(max) }, () => random.pick(all)))];
}

function filesPlan(random: SeededRandom) {
  const small = (): number => random.below(40_000);
  return {
    type: 'files',
    is_process: random.chance(0.3),
    sizes: [
      random.chance(0.4) ? LARGE_BYTES + small() : small(),
      small(),
      ...(random.chance(0.5) ? [0] : []),
    ],
    close_rate: random.pick([0, 0.1, 0.9]),
    read_rate: random.pick([0, 0, 0.7]),
  } as const;
}

function sqlitePlan(random: SeededRandom) {
  const pragmas = [
    `synchronous=${random.pick(['off', 'off', 'off', 'normal'])}`,
    `wal_autocheckpoint=${random.pick([0, 5, 50, 1000])}`,
    `journal_size_limit=${random.pick([-1, -1, 0, 30_000])}`,
    `mmap_size=${random.pick([0, 0, 0, 2 ** 24])}`,
  ];
  return {
    type: 'sqlite',
    is_process: true,
    journal_mode: random.pick(JOURNAL_MODES),
    pragmas,
    page_size: random.pick([512, 4096, 4096, 4096, 65_536]),
    auto_vacuum: random.pick(['none', 'none', 'full', 'incremental']),
    rows: random.pick([1, 30, 300]),
  } as const;
}

export function describePlan({ actors, kernel, has_failover, fault_rate }: Plan): string {
  const parts = actors.map(
    (actor) =>
      `${actor.pace} ${actor.type === 'sqlite' ? `${actor.journal_mode} ` : ''}${actor.kinds.join(',')}`,
  );
  if (kernel.tick_ms > 0) parts.push(`${kernel.tick_ms} ms timestamps`);
  if (kernel.lacks_leases === true) parts.push('no leases');
  if (kernel.lacks_statx === true) parts.push('no statx');
  if (kernel.is_zfs === true) parts.push('ZFS');
  if (kernel.max_watches !== undefined) parts.push(`${kernel.max_watches} watches`);
  if (has_failover) parts.push('failover');
  if (fault_rate > 0) parts.push('failing calls');
  return parts.join('; ');
}
