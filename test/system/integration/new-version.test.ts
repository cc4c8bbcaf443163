import { expect } from 'chai';
import { samplesOf } from '../monitoring/promtool.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually, PROJECT } from '../../support/process.js';
import { itSlow } from '../../support/depth.js';
import { acceptDifferences, untilCutover } from '../../support/versions.js';

/** The command of `deposits-app.ts` with this account limit. */
const withLimit = (limit: number, states = ''): string =>
  `'${process.execPath}' '${PROJECT}dist/test/support/deposits-app.js' ${limit} ${states}`;

/** Waits until `/readyz` fails with a matching reason, or succeeds if `reason` is undefined. */
function readiness(node: TestNode, reason: RegExp | undefined): Promise<unknown> {
  let last: unknown;
  const poll = async (): Promise<true | undefined> => {
    const { status, body } = await node.get('/readyz');
    last = { status, body };
    const is_meant = reason === undefined ? status === 200 : reason.test(String(body['reason']));
    return is_meant && status === (reason === undefined ? 200 : 503) ? true : undefined;
  };
  return eventually(`${node.name} to be ${reason?.source ?? 'ready'}`, poll, { seen: () => last });
}

async function restart(node: TestNode, app: string): Promise<void> {
  await node.process.end('SIGTERM');
  await node.start('--app', app);
}

/** Waits until all running nodes report the same active version, other than `before`, and returns it. */
const active = (all: Cluster, before?: string): Promise<string> =>
  eventually('a new active version', async () => {
    const states = await Promise.all(all.running.map((node) => node.status()));
    const [first, ...others] = states.map((status) => status?.deciding ?? undefined);
    return first !== before && others.every((other) => other === first) ? first : undefined;
  });

/** Returns `paxosd_application_waits` of each node. */
async function waiting(all: Cluster): Promise<number[]> {
  const samples = await samplesOf(all);
  return [...samples].flatMap(([series, value]) =>
    series.startsWith('paxosd_application_waits{') ? [value] : [],
  );
}

describe('integration: a new application version', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  const deposits = async (all: Cluster, ...values: readonly string[]): Promise<string[]> => {
    const client = all.client();
    const answers: string[] = [];
    for (const value of values) answers.push((await client.request(value)).value);
    client.close();
    return answers;
  };

  itSlow(
    'is on standby on the first node, becomes active with the second, and can be rolled back the same way',
    async () => {
      const all = await cluster({ nodes: 3, app: withLimit(9999, 'saves'), flags: ['--app-on', 'all'] });
      expect(await deposits(all, 'ann 900', 'ann 600')).to.deep.equal(['ann has 900', 'ann has 1500']);
      const old = await active(all);
      const { leader, followers } = await all.roles();
      const [first, second] = followers as [TestNode, TestNode];
      // Otherwise the new version would execute the entries that the node had not yet learned.
      await all.settled();

      // The new version loads the old version's snapshot instead of executing these requests again.
      await readiness(first, undefined);
      await restart(first, withLimit(1000, 'cannot-load'));
      await readiness(first, /is blocked: the application cannot load its state/);
      await restart(first, withLimit(1000, 'saves'));
      await readiness(first, undefined);
      expect(await deposits(all, 'bob 2000')).to.deep.equal(['bob has 2000']);
      const members = await eventually('a reported difference', async () => {
        const { stdout } = await all.command('members', second.name);
        return /has 2000/.test(stdout) ? stdout : undefined;
      });
      expect(members).to.match(/version \w+ is on standby/);
      expect(members).to.match(
        /the first difference is at entry \d+: bob 2000\n +\w+ +bob has 2000\n +\w+ +too much/,
      );
      const status = await all.command('status', leader.http_port);
      expect(status.stdout, 'the same report as "paxosd members"').to.match(
        /^ +Version \w+ of the application is active\.$/m,
      );
      expect(status.stdout).to.match(/^ +\w+ +too much$/m);
      expect(await waiting(all)).to.have.members([1, 0, 0]);
      const near = all.client({ servers: [first.name, leader.name] });
      expect((await near.read('bob', { anywhere: true })).value).to.equal('bob has 2000');

      await readiness(first, /paxosd accept-version/);
      await acceptDifferences([first]);
      await restart(second, withLimit(1000, 'saves'));
      const next = await active(all, old);
      expect(await deposits(all, 'ann 0', 'cora 1001', 'cora 7')).to.deep.equal([
        'too much',
        'too much',
        'cora has 7',
      ]);
      expect((await all.client().read('ann')).value, 'an acknowledged balance').to.equal('ann has 1500');

      // Roll back. The node that still has the old version counts towards the majority.
      await restart(first, withLimit(9999, 'saves'));
      await untilCutover(all.nodes, next);
      expect(await active(all, next)).to.equal(old);
      expect(await deposits(all, 'ann 0', 'cora 1001')).to.deep.equal(['ann has 1500', 'cora has 1008']);
    },
  );

  itSlow('continues from the snapshots taken at shutdown when all nodes restart with it', async () => {
    const all = await cluster({ nodes: 3, app: withLimit(9999, 'saves'), flags: ['--app-on', 'all'] });
    expect(await deposits(all, 'ann 900', 'ann 600')).to.deep.equal(['ann has 900', 'ann has 1500']);
    await active(all);
    await Promise.all(all.nodes.map((node) => node.process.end('SIGTERM')));
    await Promise.all(all.nodes.map((node) => node.start('--app', withLimit(1000, 'saves'))));
    expect(await deposits(all, 'ann 0', 'bob 1000')).to.deep.equal(['too much', 'bob has 1000']);
    expect((await all.client().read('ann')).value).to.equal('ann has 1500');
  });

  itSlow(
    'that diverges without a snapshot serves no requests until the old version returns or paxosd rewrite is run',
    async () => {
      const all = await cluster({ nodes: 3, app: withLimit(9999), flags: ['--app-on', 'all'] });
      const restartAll = async (limit: number): Promise<void> => {
        await Promise.all(all.running.map((node) => node.process.end('SIGTERM')));
        await Promise.all(all.nodes.map((node) => node.start('--app', withLimit(limit))));
      };
      expect(await deposits(all, 'ann 900', 'ann 600')).to.deep.equal(['ann has 900', 'ann has 1500']);
      await active(all);

      await restartAll(1600);
      expect(await deposits(all, 'ann 0'), 'a version with identical responses').to.deep.equal([
        'ann has 1500',
      ]);
      await restartAll(1000);
      const why = /diverges at entry \d+\. .*Start one member with version \w+; .*: paxosd rewrite/;
      await Promise.all(all.nodes.map((node) => readiness(node, why)));
      expect(await waiting(all)).to.eql([1, 1, 1]);
      const leader = await all.leader();
      const { stdout: members } = await all.command('members', leader.name);
      expect(members).to.match(/No requests are served: .*paxosd rewrite/);
      await leader.process.logged('obstacle');
      await restart(all.nodes[0] as TestNode, withLimit(1600));
      expect(await deposits(all, 'ann 0')).to.deep.equal(['ann has 1500']);

      const rewrite = (entry: number): Promise<{ stdout: string; stderr: string }> =>
        all.command('rewrite', String(entry), '--ask', (all.nodes[1] as TestNode).name);
      expect((await rewrite(1)).stderr).to.match(
        /^paxosd: change-refused: the leader runs the active version/,
      );
      await restartAll(1000);
      await Promise.all(all.nodes.map((node) => readiness(node, why)));
      const { stderr } = await rewrite(0);
      expect(stderr).to.match(/^paxosd: change-refused: nothing was changed: .* begins at entry \d+\n$/);
      const { stdout } = await rewrite(Number(/entry (\d+)/.exec(stderr)?.[1]));
      expect(stdout).to.match(
        /^\d+ responses? .* no longer valid, starting at entry \d+\. Version \w+ is now active\.\n$/,
      );
      expect(await deposits(all, 'ann 0', 'ann 100')).to.deep.equal(['ann has 900', 'ann has 1000']);
    },
  );
});
