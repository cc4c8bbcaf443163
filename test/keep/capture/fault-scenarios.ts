/** Scenarios that fail each system call of a cut in turn, for every pair of a change and a kind of fault. */
import { FAULT_KINDS } from '../../support/system-faults.js';
import { LARGE_BYTES } from './plan.js';
import type { Scenario, Stage } from './stage.js';

interface Change {
  readonly actor: Scenario['actor'];
  readonly setup: string;
  /** Leaves a change for the next cut. It must not add to the system calls of later cuts. */
  readonly prepare: (stage: Stage) => Promise<void> | void;
}

/** Makes `command` follow a cut that has seen a short WAL. */
function inWal(command: string): Change {
  return {
    actor: 'sqlite',
    setup: 'transact(5)',
    async prepare(stage) {
      stage.run('shrink(); checkpoint("restart"); transact(1)');
      await stage.respond();
      stage.run(command);
    },
  };
}

const CHANGES: Readonly<Record<string, Change>> = {
  contents: {
    actor: 'files',
    setup: 'f = create(20000); g = create(8192)',
    prepare: (stage) => stage.run('write(f, 0, 16); extend(f, 10); write(g, 5000, 16); close(g)'),
  },
  names: {
    actor: 'files',
    setup: 'd = mkdir(); f = create(100); g = create(100, d)',
    prepare: (stage) =>
      stage.run('remove(f); f = create(100); close(f); move(g, d, new_name()); move(d, root, new_name())'),
  },
  mapping: {
    actor: 'files',
    setup: 'f = create(8192)',
    async prepare(stage) {
      stage.run('store(f, 0)');
      await stage.respond();
      stage.run('store(f, 0)');
    },
  },
  after_snapshot: {
    actor: 'files',
    setup: `f = create(); extend(f, ${LARGE_BYTES})`,
    async prepare(stage) {
      await stage.snapshot();
      stage.run('write(f, 0, 16)');
      await stage.respond();
      stage.run(`write(f, ${LARGE_BYTES / 2}, 200000)`);
    },
  },
  commit: inWal('transact(1)'),
  reset: inWal('transact(2); checkpoint("restart"); transact(1)'),
  reconnect: inWal('transact(1); close_all(); transact(1)'),
};

function* scenarios(): Generator<[string, Scenario]> {
  for (const [name, { actor, setup, prepare }] of Object.entries(CHANGES)) {
    for (const kind of FAULT_KINDS) {
      const play = async (stage: Stage): Promise<void> => {
        stage.run(setup);
        await stage.settle();
        await stage.failEachCall(kind, () => prepare(stage));
      };
      yield [`${name}+${kind}`, { actor, play }];
    }
  }
}

export const FAULT_SCENARIOS: Readonly<Record<string, Scenario>> = Object.fromEntries(scenarios());
