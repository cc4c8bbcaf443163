import { expect } from 'chai';
import { describe as describeComparison } from '../../../../src/app/runtime/divergence/standby.js';
import { standbyOf, whyUnready } from '../../../../src/cli/setup/remote/observation.js';
import { RollingRestart, type ManagedNode } from '../../../../src/cli/setup/remote/restart-executor.js';
import type { ClusterState } from '../../../../src/cli/setup/remote/rolling-plan.js';
import type { AgentStatus } from '../../../../src/index.js';
import { entry } from '../../../../src/core/types/ids.js';

const MATCHING = describeComparison({ compared: 1_970, different: 0 });
const DIFFERING = describeComparison(
  { compared: 1_970, different: 1, first: { entry: entry(7), answer: '1', digest: 1, told: '332' } },
  'v1',
  'v2',
);

interface Rollout {
  /** The version of each node. The first node leads, and v1 is active until a majority runs another. */
  readonly versions: string[];
  readonly installed: string;
  readonly comparison: string;
  readonly accepts: boolean;
}

/** Restarts the nodes of an application. Resolves to the output, the questions and the error, in their order. */
async function restart({ versions, installed, comparison, accepts }: Rollout): Promise<string> {
  let output = '';
  let now_ms = 0;
  let is_accepted = false;
  const nodes = versions.map((_, i): ManagedNode => ({
    host: `host${i + 1}`,
    unit: 'paxosd@jobs',
    record_path: '',
    read: () => Promise.resolve(undefined),
    restart: () => Promise.resolve(void versions.splice(i, 1, installed)),
    deleteRecord: () => Promise.resolve(),
    health: () => Promise.resolve({ obstacle: undefined, failure: undefined }),
    dependents: () => Promise.resolve({ starting: [], stopped: [] }),
    moveProgram: () => Promise.resolve(undefined),
    log: () => Promise.resolve(''),
  }));
  const observe = (): Promise<ClusterState> => {
    const active = versions.filter((one) => one === 'v2').length > versions.length / 2 ? 'v2' : 'v1';
    const states = versions.map((version, i) => ({
      host: `host${i + 1}`,
      is_running: true,
      obstacle: undefined,
      is_voter: true,
      is_witness: false,
      is_primary: false,
      is_leader: i === 0,
      standby: standbyOf(
        { presence: 'here', version, standby: comparison },
        active,
        comparison === DIFFERING && !is_accepted,
      ),
    }));
    return Promise.resolve({ nodes: states, has_program: false, may_fail: 1, hazard: undefined });
  };
  const print = (text: string): void => {
    output += text;
  };
  const pause = (ms: number): Promise<void> => {
    now_ms += ms;
    return Promise.resolve();
  };
  const acceptDifferences = (): Promise<boolean> => {
    print('QUESTION\n');
    is_accepted = accepts;
    return Promise.resolve(accepts);
  };
  const cluster = { nodes, redundancy: 'majority', observe, acceptDifferences } as const;
  await new RollingRestart(cluster, 60_000, { now_ms: () => now_ms, pause, print })
    .run(new Map(nodes.map((node) => [node, { files: [] }])))
    .catch((error: unknown) => print(String(error)));
  return output;
}

describe('a rolling restart with a new version of an application', () => {
  const upgrade = (voters: number, comparison: string, accepts: boolean): Rollout => ({
    versions: Array.from({ length: voters }, () => 'v1'),
    installed: 'v2',
    comparison,
    accepts,
  });

  it('shows the comparison before the deciding restart, and asks nothing if the responses match', async () => {
    const output = await restart(upgrade(3, MATCHING, false));
    expect(output).to.include('host2: version v2 matches 1,970 of 1,970 responses\nhost3: restarting');
    expect(output.match(/: ready|matches|QUESTION/g)).to.eql([': ready', 'matches', ': ready', ': ready']);
  });

  for (const voters of [2, 3, 4, 5]) {
    it(`leaves a minority of ${voters} voters with it, unless its differences are accepted`, async () => {
      const rollout = upgrade(voters, DIFFERING, false);
      expect(await restart(rollout))
        .to.include('paxosd accept-version v2')
        .and.include('matches 1,969 of 1,970 responses')
        .and.include('v1  332')
        .and.include('has stopped before the cutover');
      expect(rollout.versions.filter((one) => one === 'v2')).to.have.length(Math.floor(voters / 2));
    });
  }

  it('asks once, and completes the upgrade if the differences are accepted', async () => {
    const rollout = upgrade(5, DIFFERING, true);
    expect((await restart(rollout)).match(/QUESTION/g)).to.have.length(1);
    expect(rollout.versions).not.to.include('v1');
  });

  it('returns to the active version without a question', async () => {
    const versions = ['v1', 'v1', 'v2'];
    const output = await restart({ versions, installed: 'v1', comparison: DIFFERING, accepts: false });
    expect(output).not.to.include('QUESTION');
    expect(versions).to.eql(['v1', 'v1', 'v1']);
  });
});

describe('the reason for which a rolling restart waits', () => {
  function reasonWith(snapshots: object, app: object): string | undefined {
    const entries = { chosen: 9, known_chosen_elsewhere: 9 };
    const status = { reason: 'its version is being compared', snapshots, entries, app };
    return whyUnready({ unit: {}, is_ready: false, status: status as unknown as AgentStatus });
  }

  it('includes the progress of a transfer', () => {
    const coming = { entry: 7, bytes: 2 ** 29, total_bytes: 2 ** 31, remaining_ms: 12_000 };
    expect(reasonWith({ coming }, {})).to.contain(
      'compared. It is receiving a snapshot: 512 MiB of 2 GiB, 12 s left.',
    );
  });

  it('includes the progress of a load', () => {
    const app = { command: 'jobs', busy: 'loading', state_bytes: 2 ** 31 };
    expect(reasonWith({ coming: null, load_io_bytes: 2 ** 30 }, app)).to.contain(
      'It is loading the application snapshot: 2 GiB, with 1 GiB read and written so far.',
    );
  });
});
