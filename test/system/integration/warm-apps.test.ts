import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { itSlow } from '../../support/depth.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';

/** Waits until a node's application has executed all chosen entries, and returns its pid. */
async function readyApp(node: TestNode): Promise<number> {
  const { app } = await node.until(
    'an application that has caught up',
    ({ app, entries }) => 'done' in app && app.done === entries.chosen,
  );
  return 'pid' in app ? (app.pid ?? 0) : 0;
}

/** This is not the default when the nodes share a machine. */
const EVERYWHERE = ['--app-on', 'all'];

/** Counts a node's step-downs that its application has caused. */
function stepDowns(node: TestNode): number {
  return node.process.log('abdicated').filter(({ msg }) => msg.includes('application')).length;
}

describe('integration: applications on every node', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('in a shared cluster', () => {
    const shared = useSharedCluster(() => ({ nodes: 3, app: TEST_APP, flags: EVERYWHERE }));

    it('a new leader uses its already running application, and a retry gets the original response', async () => {
      const all = shared();
      const { raw, id, leader } = await all.session();
      for (const no of [1, 2, 3]) {
        raw.request(no, `value ${no}`);
        expect((await raw.next()).value).to.equal(`${no}:value ${no}`);
      }
      const followers = all.nodes.filter((node) => node !== leader);
      const pids = await Promise.all(followers.map(readyApp));
      await leader.kill();
      const { raw: again, leader: successor } = await all.session(id);
      again.request(2, 'value 2').request(4, 'value 4');
      const answers = await again.take(2);
      expect(answers.map(({ value }) => value).sort()).to.eql(['2:value 2', '4:value 4']);
      expect(await readyApp(successor)).to.equal(pids[followers.indexOf(successor)]);
      expect(successor.process.log('app-started')).to.have.length(1);
      await leader.start();
    });

    it('row 62: a leader whose application is killed transfers leadership to a node with a running one', async () => {
      const all = shared();
      const client = all.client();
      const place = Number((await client.request('first')).value.replace(':first', ''));
      const leader = await all.leader();
      await Promise.all(all.nodes.map(readyApp));
      const before = stepDowns(leader);
      process.kill(await readyApp(leader), 'SIGKILL');
      expect((await client.request('second')).value).to.equal(`${place + 1}:second`);
      await eventually('the step-down', () => stepDowns(leader) > before || undefined);
      expect(stepDowns(leader)).to.equal(before + 1);
      // The application is restarted and catches up.
      await readyApp(leader);
    });

    itSlow(
      'row 62: a value that crashes every application makes each node step down at most once',
      async () => {
        const all = shared();
        const before = all.nodes.map(stepDowns);
        const cure = join(all.directory, 'cured');
        const answer = all.client().request(`die ${cure}`);
        const named = all.nodes.map((node) =>
          node.until('a failing application', ({ app }) => app.state === 'failing'),
        );
        await Promise.all(named);
        await writeFile(cure, '');
        expect((await answer).value).to.equal('survived');
        for (const [i, node] of all.nodes.entries()) {
          expect(stepDowns(node) - before[i]!, node.name).to.be.at.most(1);
        }
      },
    );
  });

  const cluster = useClusters();

  it('by default, only the leader runs the application when the nodes share a machine', async () => {
    const all = await cluster({ nodes: 3, app: TEST_APP });
    expect((await all.client().request('first')).value).to.equal('1:first');
    const { leader, followers } = await all.roles();
    for (const node of followers) expect((await node.status())!.app.state).to.equal('stopped');
    await leader.kill();
    expect((await all.client().request('second')).value).to.equal('2:second');
  });
});
