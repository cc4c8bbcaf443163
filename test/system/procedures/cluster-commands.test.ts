/**
 * Every command for the whole cluster, under the conditions of procedures.test.ts and with an unreachable machine
 * (test/testing.md, "Procedures that choose a source").
 *
 * The commands need systemd and sshd. A cell therefore names a test on real machines, or runs on the model, which
 * injects its fault after every request of the command in turn.
 */
import { expect } from 'chai';
import { compiledPath } from '../../runner/parts.js';
import { declaredTests } from '../../support/declared-tests.js';
import { CONDITIONS as COMMON_CONDITIONS } from './harness/trial.js';
import { CONFIG, ENVIRONMENT, ModelCluster, writing, type Command, type Machine } from './model/cluster.js';

const CONDITIONS = { ...COMMON_CONDITIONS, unreachable: 'with an unreachable machine' } as const;

type Condition = keyof typeof CONDITIONS;

/** The titles are those of test/system/package/cluster-commands.test.ts. */
const ON_MACHINES: Readonly<Record<string, Readonly<Record<Condition, string>>>> = {
  'the set-up': {
    load: 'are set up again from that service, while clients write and the first node is killed',
    lagging: 'are set up again from that service, while clients write and the first node is killed',
    election: 'are set up again from that service, while clients write and the first node is killed',
    killed: 'are set up by one command, which continues after an interruption',
    repeated: 'are set up again from that service, while clients write and the first node is killed',
    unreachable: 'are all checked before the first is changed',
  },
  'a replacement': {
    load: 'replace a lost machine with one that has the backup key',
    lagging: 'ignore the replaced machine if it returns with its outdated disk',
    election: 'replace a lost machine with one that has the backup key',
    killed: 'replace a lost machine with one that has the backup key',
    repeated: 'replace a lost machine with one that has the backup key',
    unreachable: 'replace no machine while another is unreachable',
  },
  'the removal': {
    load: 'returns to the service while clients write',
    lagging: 'leave a second time, from a machine whose node lags',
    election: 'refuse to leave with the files of a primary that has lost its role meanwhile',
    killed: 'return to the service on the primary, after an interruption and a reboot',
    repeated: 'leave a second time, from a machine whose node lags',
    unreachable: 'do not leave while a machine is unreachable',
  },
};

interface ModelRow {
  /** `version` distinguishes the two changes of the condition `repeated`. */
  readonly command: (version: number) => Command;
  /** Whether the node runs with the change. */
  readonly isApplied: (machine: Machine, version: number) => boolean;
  /** The test that runs it on real machines under write load. */
  readonly load: string;
}

const ON_MODEL: Readonly<Record<string, ModelRow>> = {
  'a change of a setting': {
    command: (version) => writing({ [CONFIG]: `idle-ms: ${version}` }),
    isApplied: ({ loaded }, version) => loaded?.get(CONFIG) === `idle-ms: ${version}`,
    load: 'change a setting with the primary last',
  },
  'a new backup': {
    command: (version) => writing({ [ENVIRONMENT]: `key ${version}`, [CONFIG]: 'backup-to: s3://b/p' }),
    isApplied: ({ loaded }, version) =>
      loaded?.get(ENVIRONMENT) === `key ${version}` && loaded.get(CONFIG) === 'backup-to: s3://b/p',
    load: 'get a verified backup',
  },
  'an upgrade': {
    command: (version) => (machine) =>
      machine.installed === `install ${version}` && machine.loaded !== undefined
        ? undefined
        : { files: [], while_stopped: `install ${version}` },
    isApplied: ({ installed }, version) => installed === `install ${version}`,
    load: 'install a rebuilt package',
  },
  'a restart': {
    command: () => () => ({ files: [] }),
    isApplied: ({ restarts }, version) => restarts >= version,
    load: 'restart with sudo',
  },
};

/** Longer than a restart of the other nodes, and shorter than the timeout. */
const CATCH_UP_MS = 60_000;

/** The faults of each condition. Each is injected once. */
const FAULTS: Readonly<Record<Exclude<Condition, 'load'>, readonly ((cluster: ModelCluster) => void)[]>> = {
  lagging: [(cluster) => cluster.others(cluster.primary!).at(-1)?.start(CATCH_UP_MS)],
  election: [({ primary }) => primary?.start()],
  killed: [
    () => {
      throw new Error('killed');
    },
    ({ nodes }) => {
      for (const machine of nodes) machine.start();
      throw new Error('killed');
    },
  ],
  repeated: [
    () => {
      throw new Error('killed');
    },
  ],
  unreachable: [0, 1].map((index) => (cluster) => {
    cluster.unreachable = cluster.nodes[index];
  }),
};

/** Runs the command with a fault after its `position`th request. Resolves to whether it made that many. */
async function tryFault(
  voters: number,
  { command, isApplied }: ModelRow,
  condition: keyof typeof FAULTS,
  fault: (cluster: ModelCluster) => void,
  position: number,
): Promise<boolean> {
  const cluster = new ModelCluster(voters);
  const where = `after request ${position}`;
  const pending = new Set([fault]);
  cluster.afterRequest = (_, kind) => {
    // No command can foresee a crash between its last observation and the stop of a node.
    const is_crash = condition === 'lagging' || condition === 'election';
    if (cluster.requests < position || (is_crash && kind === 'read')) return;
    if (pending.delete(fault)) fault(cluster);
  };
  const error = await cluster.run(command(1));
  if (pending.size > 0) return false;
  if (error !== undefined) {
    // A crash during the switchover looks like a change that breaks the program, so the command reverts that.
    const expected =
      condition === 'election' ? /^cannot move the program/ : /^killed$|^cannot run commands on/;
    expect(error, where).to.match(expected);
    cluster.unreachable = undefined;
    expect(await cluster.run(command(1)), where).to.equal(undefined);
  }
  const version = condition === 'repeated' ? 2 : 1;
  if (version === 2) expect(await cluster.run(command(2)), where).to.equal(undefined);
  for (const machine of cluster.nodes) {
    expect(isApplied(machine, version), `${machine.host} has the change ${where}`).to.equal(true);
    expect(machine.files.has(machine.record_path), `${machine.host} has a record ${where}`).to.equal(false);
  }
  return true;
}

describe('the commands for a whole cluster, as procedures', function () {
  this.timeout(60_000);

  for (const [name, row] of Object.entries(ON_MODEL)) {
    for (const [size, voters] of Object.entries({ 'three voters': 3, 'a pair': 2 })) {
      for (const condition of Object.keys(FAULTS) as (keyof typeof FAULTS)[]) {
        it(`${name} of ${size}, ${CONDITIONS[condition]}`, async () => {
          for (const fault of FAULTS[condition]) {
            let position = 1;
            while (await tryFault(voters, row, condition, fault, position)) position++;
            expect(position, 'the requests of the command').to.be.above(10 * voters);
          }
        });
      }
    }
  }

  it('name only tests that exist for the cells on real machines', async () => {
    const named = [
      ...Object.values(ON_MACHINES).flatMap((cells) => Object.values(cells)),
      ...Object.values(ON_MODEL).map(({ load }) => load),
    ];
    const tests = await declaredTests([compiledPath('system/package/cluster-commands')]);
    expect(named.filter((title) => !tests.some((test) => test.title.includes(title)))).to.eql([]);
  });
});
