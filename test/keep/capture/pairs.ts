/** Scenarios for every pair of a state in which a cut begins, and a step of the program during that cut. */
import type { Scenario } from './stage.js';

/** `f` and `g` are closed files that the store has. */
const FILE_STATES = {
  opened: 'fd_of(f)',
  reopened: 'fd_of(f); close(f)',
  written: 'write(f, 0, 16); write(g, 0, 16)',
  written_and_closed: 'write(f, 0, 16); write(g, 0, 16); close(f); close(g)',
  mapped: 'map(f); write(g, 0, 16)',
  stored: 'store(f, 0); write(g, 0, 16)',
  protected: 'store(f, 0); protect(f, linux.READ); write(g, 0, 16)',
  renamed: 'move(f, root, new_name()); move(g, d, new_name())',
  created: 'remove(f); f = create(8192)',
};

const STORE = 'map(f); protect(f, linux.READ_WRITE); store(f, 0)';

/** A step that changes both files reveals a store that mixes two instants. */
const FILE_STEPS = {
  write: 'write(f, 0, 16); write(g, 0, 16); release(f)',
  store: `${STORE}; write(g, 0, 16)`,
  short_mapping: `${STORE}; release(f)`,
  two_mappings: `store(g, 0); unmap(g); ${STORE}; unmap(f); store(g, 0); unmap(g)`,
  mprotect: `${STORE}; protect(f, linux.READ)`,
  rewrite: 'truncate(f, 0, f.path); write(f, 0, 8192); close(f)',
  rename: 'move(f, d, new_name()); write(f, 0, 16); move(d, root, new_name())',
  replace: 'h = create(8192); move(h, f.parent, f.name); release(f); f = h; close(f)',
  recreate: 'remove(f); h = create(8192); move(h, f.parent, f.name); f = h; close(f)',
  outside_link:
    'link(f.path, f"{outside}/f"); fd = open(f"{outside}/f"); unlink(f"{outside}/f"); write(f, 0, 16, fd); close_fd(fd)',
};

/** Each is used as a state and as a step. */
const SQLITE_STEPS = {
  commit: 'transact(2, 6000)',
  checkpoint: 'transact(2, 6000); checkpoint("passive")',
  reset: 'transact(1); checkpoint("restart"); transact(1)',
  two_resets: 'transact(2, 6000); checkpoint("restart"); transact(2); checkpoint("restart"); transact(1)',
  truncate: 'transact(1); checkpoint("truncate")',
  reconnect: 'transact(1); close_all(); transact(1)',
  rollback: 'do_rollback(); transact(1)',
};

function filePair(state: string, step: string, tick_ms: number): Scenario {
  return {
    actor: 'files',
    tick_ms,
    async play(stage) {
      stage.run('d = mkdir(); f = create(8192); g = create(8192)');
      await stage.sweep(
        async () => {
          stage.run('release(f); release(g)');
          await stage.respond();
          stage.run(state);
        },
        () => stage.run(step),
      );
    },
  };
}

function sqlitePair(state: string, step: string): Scenario {
  return {
    actor: 'sqlite',
    play: (stage) =>
      stage.sweep(
        async () => {
          // This bounds the size of the files, and so the number of system calls in a cut.
          stage.run('shrink(); checkpoint("restart"); transact(1)');
          await stage.respond();
          stage.run(state);
        },
        () => stage.run(step),
      ),
  };
}

function* pairs(): Generator<[string, Scenario]> {
  for (const [a, state] of Object.entries(FILE_STATES)) {
    for (const [b, step] of Object.entries(FILE_STEPS)) {
      yield [`${a}+${b}`, filePair(state, step, 0)];
      yield [`${a}+${b}+coarse`, filePair(state, step, 10)];
    }
  }
  for (const [a, state] of Object.entries(SQLITE_STEPS)) {
    for (const [b, step] of Object.entries(SQLITE_STEPS)) yield [`${a}+${b}`, sqlitePair(state, step)];
  }
}

export const PAIRS: Readonly<Record<string, Scenario>> = Object.fromEntries(pairs());
