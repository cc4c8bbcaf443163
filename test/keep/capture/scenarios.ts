/** Interleavings that random timing produces too rarely for a test that must fail reliably. */
import { LARGE_BYTES } from './plan.js';
import type { Scenario } from './stage.js';

/** Settles a file that `setup` creates as `f`, and then sends a response after each command. */
function sequence(setup: string, ...commands: readonly string[]): Scenario {
  return {
    actor: 'files',
    async play(stage) {
      stage.run(setup);
      await stage.settle();
      for (const command of commands) {
        stage.run(command);
        await stage.settle();
      }
    },
  };
}

const OPEN_FILE = 'f = create(8192)';
const CLOSED_FILE = `${OPEN_FILE}; close(f)`;
const SHORT_MAPPING = 'store(f, 0); unmap(f)';
const STORES_AROUND_MPROTECT = [
  'store(f, 0); protect(f, linux.READ)',
  'protect(f, linux.READ_WRITE); store(f, 0)',
];

/** The two directories take the first watches, and an idle file takes the next one if the limit allows. */
function directWriteWithoutWatch(max_watches: number): Scenario {
  return {
    actor: 'files',
    max_watches,
    async play(stage) {
      stage.run('idle = create(10); close(idle)');
      await stage.settle();
      stage.run(CLOSED_FILE);
      await stage.settle();
      await stage.runAndAge('write(f, 0, 4096)');
      await stage.withFrozenTimes(async () => {
        await stage.respond();
        stage.run('write(f, 4096, 4096); close(f)');
        await stage.respond();
      });
    },
  };
}

/** No response to `command` may wait for the pool. With `has_snapshot`, the store must first copy the file. */
function onZfs(setup: string, command: string, { has_snapshot = false } = {}): Scenario {
  return {
    actor: 'files',
    is_zfs: true,
    async play(stage) {
      stage.run(setup);
      await stage.settle();
      if (has_snapshot) await stage.snapshot();
      stage.run(command);
      await stage.withoutPoolWaits(() => stage.settle());
    },
  };
}

export const SCENARIOS = {
  zfs_overwrite: onZfs(OPEN_FILE, 'write(f, 0, 100)'),
  zfs_sparse_file: onZfs(OPEN_FILE, `write(f, ${2 * LARGE_BYTES}, 100)`),
  zfs_overwrite_after_snapshot: onZfs(`f = create(${LARGE_BYTES})`, 'write(f, 0, 100)', {
    has_snapshot: true,
  }),
  direct_write_without_watch: directWriteWithoutWatch(1),
  direct_write_takes_watch: directWriteWithoutWatch(3),
  short_mapping: sequence(CLOSED_FILE, SHORT_MAPPING),
  long_mapping: sequence(CLOSED_FILE, 'store(f, 0)', 'store(f, 0)', 'store(f, 0)'),
  read_then_store: sequence(OPEN_FILE, `map(f); load(f); ${SHORT_MAPPING}`),
  /** Repeated, because any writeback between the two commands makes the second store visible. */
  mprotect: sequence(CLOSED_FILE, ...Array.from({ length: 10 }, () => STORES_AROUND_MPROTECT).flat()),
  link_and_unlink: sequence(
    CLOSED_FILE,
    'fd_of(f); link(f.path, f"{home}/new"); unlink(f.path); f.name = "new"',
    'extend(f, 100)',
  ),
  outside_link: sequence(CLOSED_FILE, 'link(f.path, f"{outside}/f"); write(f, 0, 9, open(f"{outside}/f"))'),
  overwrite_while_growing: sequence(
    `f = create(); extend(f, ${LARGE_BYTES + 200_000})`,
    'extend(f, 8192)',
    'write(f, 0, 16); extend(f, 8192)',
  ),
  without_statx: {
    ...sequence(CLOSED_FILE, 'write(f, 0, 16); close(f)', 'remove(f); g = create(100)'),
    lacks_statx: true,
  },
  upload: sequence(OPEN_FILE, `extend(f, ${5 * LARGE_BYTES})`),

  /** The tick is long, so that several stores share one on a loaded machine too. */
  stores_within_one_tick: {
    actor: 'files',
    tick_ms: 1000,
    async play(stage) {
      stage.run(OPEN_FILE);
      for (let count = 0; count < 10; count++) {
        await stage.respond();
        stage.run(SHORT_MAPPING);
      }
    },
  },

  /** The first store is in the same tick as the write, and the second causes no page fault. Neither changes ctime. */
  large_file_mapped_before_tick: {
    actor: 'files',
    tick_ms: 4,
    async play(stage) {
      stage.run('f = create(); truncate(f, 8 * 2 ** 20, f.path); close(f)');
      await stage.settle();
      await stage.runAndAge('write(f, 0, 16)');
      await stage.runAndAge('close(f)');
      await stage.withFrozenTimes(async () => {
        await stage.respondAcrossTick('store(f, 0)');
        stage.run('store(f, 0)');
        await stage.respond();
      });
    },
  },

  mapping_ends_during_cut: {
    actor: 'files',
    async play(stage) {
      stage.run(OPEN_FILE);
      await stage.sweep(
        () => stage.runAndAge('store(f, 0)'),
        () => stage.run(SHORT_MAPPING),
      );
    },
  },

  file_closed_during_cut: {
    actor: 'files',
    async play(stage) {
      stage.run(OPEN_FILE);
      await stage.sweep(
        () => stage.runAndAge('write(f, 0, 16)'),
        () => stage.run(`${SHORT_MAPPING}; close(f)`),
      );
    },
  },

  /** An open without a write makes the capture probe a file that has not changed. */
  mapping_during_probe: {
    actor: 'files',
    async play(stage) {
      stage.run(CLOSED_FILE);
      await stage.sweep(
        async () => {
          await stage.runAndAge('write(f, 0, 16); close(f)');
          await stage.respond();
          stage.run('fd_of(f); close(f)');
        },
        () => stage.run(SHORT_MAPPING),
      );
    },
  },

  /** On overlayfs, a lease succeeds although the file has a mapping. */
  mapping_ends_during_probe: {
    actor: 'files',
    async play(stage) {
      stage.run(CLOSED_FILE);
      await stage.sweep(
        async () => {
          await stage.runAndAge('write(f, 0, 16); close(f)');
          await stage.respond();
          stage.run('map(f)');
        },
        () => stage.run(SHORT_MAPPING),
      );
    },
  },

  ancestor_renamed_during_cut: {
    actor: 'files',
    async play(stage) {
      stage.run('a = mkdir(); b = mkdir(a); f = create(0, b)');
      await stage.settle();
      await stage.sweep(
        () => stage.run('move(f, b, new_name())'),
        () => stage.run('move(a, root, "away")'),
        () => stage.run('move(a, root, "n1")'),
      );
    },
  },

  /** The cut begins when a frame has its header but not its page. */
  frame_completed_during_cut: {
    actor: 'sqlite',
    async play(stage) {
      await stage.settle();
      await stage.sweep(
        () => stage.start('transact(1)', 2),
        () => stage.finish(),
      );
    },
  },

  wal_reset_during_cut: {
    actor: 'sqlite',
    async play(stage) {
      await stage.settle();
      await stage.sweep(
        () => stage.run('transact(2); checkpoint("passive")'),
        () => stage.run('transact(1); checkpoint("restart"); transact(1)'),
      );
    },
  },
} satisfies Record<string, Scenario>;

export type ScenarioName = keyof typeof SCENARIOS;
