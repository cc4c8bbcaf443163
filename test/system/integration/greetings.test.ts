import { expect } from 'chai';
import { cp, rm } from 'node:fs/promises';
import { initialise } from '../../../src/index.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { testToken } from '../../support/keyed.js';
import type { Cluster, TestNode } from '../../support/cluster.js';

/** Waits until the node is not ready for a reason that matches `text`, and checks `/readyz`. */
async function reason(node: TestNode, text: RegExp): Promise<void> {
  await node.until(`the reason ${text}`, ({ ready, reason: why }) => !ready && text.test(why ?? ''));
  const { status, body } = await node.get('/readyz');
  expect(status).to.equal(503);
  // With a cluster key, `/readyz` does not include the reason.
  if (testToken() === undefined) expect(body['reason']).to.match(text);
}

/** Reinitializes a node's data directory, as if its disk had been replaced. */
async function replaceDisk(cluster: Cluster, node: TestNode, agents = cluster.nodes): Promise<void> {
  await rm(node.directory, { recursive: true });
  await initialise(node.directory, { self: node, agents, segment_bytes: 1024 * 1024 });
}

describe('integration: greetings between members (spec.md, "Greetings")', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const clusters = useClusters();

  itSlow(
    'a member with a replaced disk reports it and does not vote, and rejoins with its original disk',
    async () => {
      const cluster = await clusters({ nodes: 3 });
      await cluster.client().request('invoice 17');
      const { follower, leader, followers } = await cluster.roles();
      await cluster.settled();
      await follower.kill();
      await cp(follower.directory, `${follower.directory}.saved`, { recursive: true });
      await replaceDisk(cluster, follower);
      await follower.start();
      await reason(follower, /this node's disk was replaced/);
      const { peers } = (await leader.status())!;
      const refused = peers.find(({ address }) => address === follower.name)?.refused;
      expect(refused).to.contain(follower.name).and.contain('its disk was replaced');

      // With another member down there is no quorum, because the replaced disk does not count.
      const other = followers.find((node) => node !== follower)!;
      await other.kill();
      await reason(leader, /a majority is needed/);
      await follower.kill();
      await rm(follower.directory, { recursive: true });
      await cp(`${follower.directory}.saved`, follower.directory, { recursive: true });
      await follower.start();
      expect((await cluster.client().request('invoice 18')).value).to.equal('invoice 18');
      const [first] = await cluster.executed(follower, 2);
      expect(first?.value).to.equal('invoice 17');
    },
  );

  itSlow(
    'a member whose disk was restored from an older copy reports the rollback and is not ready',
    async () => {
      const cluster = await clusters({ nodes: 3 });
      await cluster.client().request('before the copy');
      const { follower, followers } = await cluster.roles();
      await cluster.settled();
      await follower.process.end('SIGTERM');
      await cp(follower.directory, `${follower.directory}.copy`, { recursive: true });
      await follower.start();
      await cluster.settled();
      const other = followers.find((node) => node !== follower)!;
      await other.kill();
      await cluster.client().request('paid 100');
      await follower.kill();
      await rm(follower.directory, { recursive: true });
      await cp(`${follower.directory}.copy`, follower.directory, { recursive: true });
      await cluster.start([follower, other]);
      await reason(follower, /disk was rolled back or truncated/);
      const values = await cluster.executed(other, 2);
      expect(values.map(({ value }) => value)).to.deep.equal(['before the copy', 'paid 100']);
    },
  );

  itSlow(
    'a node initialized without its peers does not serve, and both sides report the missing members',
    async () => {
      const cluster = await clusters({ nodes: 3, starting: [] });
      const [alone, ...others] = cluster.nodes;
      await replaceDisk(cluster, alone!, [alone!]);
      await cluster.start();
      await reason(alone!, new RegExp(`${others[0]!.name} and ${others[1]!.name} are missing here`));
      const leader = await cluster.leader(others);
      const client = cluster.client({ servers: leader.name });
      expect((await client.request('blue')).value).to.equal('blue');
      const raw = await cluster.connect(alone!);
      expect((await raw.hello()).error).to.match(/^no-leader: .* missing here/);
      // It sends no datagrams, so the peers must request its greeting.
      const missing = `${others[0]!.name} and ${others[1]!.name} are missing at ${alone!.name}`;
      await others[0]!.until('a report of the missing members', ({ peers }) =>
        peers.some(({ address, refused }) => address === alone!.name && refused?.includes(missing) === true),
      );
    },
  );

  it('a node without a quorum is not ready, and answers clients with no-leader', async () => {
    const cluster = await clusters({ nodes: 3 });
    const { leader, followers } = await cluster.roles();
    await Promise.all(followers.map((node) => node.kill()));
    await reason(leader, /only 1 of 3 members is reachable/);
    const raw = await cluster.connect(leader);
    expect((await raw.hello()).error).to.match(/^no-leader: only 1 of 3 members is reachable/);
    await cluster.start();
    expect((await cluster.client().request('again')).value).to.equal('again');
  });
});
