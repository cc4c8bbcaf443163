import { expect } from 'chai';
import { cp, rm } from 'node:fs/promises';
import { initialise } from '../../src/index.js';
import { itSlow } from '../faults/support/mode.js';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';
import { testToken } from '../support/keyed.js';
import type { Cluster, TestNode } from '../support/cluster.js';

/** What `status` says that is in the way; undefined while nothing is. */
async function reason(node: TestNode, text: RegExp): Promise<void> {
  await node.until(`the reason ${text}`, ({ ready, reason: why }) => !ready && text.test(why ?? ''));
  const { status, body } = await node.get('/readyz');
  expect(status).to.equal(503);
  // Where nodes have a key, everybody gets a yes or no only.
  if (testToken() === undefined) expect(body['reason']).to.match(text);
}

/** Makes a node's data directory anew, as if its disk had been replaced. */
async function replaceDisk(cluster: Cluster, node: TestNode, agents = cluster.nodes): Promise<void> {
  await rm(node.directory, { recursive: true });
  await initialise(node.directory, { self: node, agents, segment_bytes: 1024 * 1024 });
}

describe('integration: members who introduce themselves (spec.md, "Greetings")', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const clusters = useClusters();

  it('a member with a new disk under its old address does not vote, and says so; the old disk is welcome', async () => {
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

    // One of the two others is away: what is left is no majority, whoever pretends to be the third.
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
  });

  itSlow('a member whose disk was put back from an older copy does not vote', async () => {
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
  });

  itSlow('one that was made without the others steps aside, and names who is missing where', async () => {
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
    // It sends them no datagram, so they ask it.
    const missing = `${others[0]!.name} and ${others[1]!.name} are missing at ${alone!.name}`;
    await others[0]!.until('what the one alone lacks', ({ peers }) =>
      peers.some(({ address, refused }) => address === alone!.name && refused?.includes(missing) === true),
    );
  });

  it('a node without a majority is not ready, and tells clients so at once', async () => {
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
