import { expect } from 'chai';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { expectConsistent, load } from '../support/load.js';
import { slowRows, deep } from '../../../support/depth.js';
import type { Rows } from '../support/rows.js';
import { residentBytes } from '../support/watch.js';
import { expectStableLeader, indicesOf, others } from './support.js';

/** How long a node's sends fail. */
const FAILING_MS = deep(2_000, 20_000);

/** The allowed memory growth while a node's sends fail. */
const MAX_GROWTH_BYTES = 64 * 1024 * 1024;

const SENDING_CALLS = 'sendmsg,sendmmsg,sendto';

/** Makes a node's datagram sends fail with `error` for `FAILING_MS`. */
async function refuseSends(all: Cluster, node: TestNode, error: string): Promise<void> {
  const inject = ['-e', `trace=${SENDING_CALLS}`, '-e', `inject=${SENDING_CALLS}:error=${error}`];
  const command = ['strace', '-f', '-o', '/dev/null', ...inject, '-p', String(node.process.pid)];
  const strace = all.run('strace', command);
  await strace.until('the attachment to the node', () => /attached/.test(strace.stderr) || undefined);
  const before = residentBytes(node);
  await pause(FAILING_MS);
  expect(residentBytes(node) - before, 'growth in bytes').to.be.below(MAX_GROWTH_BYTES);
  await strace.end('SIGTERM');
}

/** Expects that the node has counted failed sends. */
async function expectUnsent(node: TestNode): Promise<void> {
  // The node may be unreachable for a moment.
  await node.until('a count of failed sends', ({ refused }) => {
    return (refused['send-error'] ?? 0) + (refused['send-queue-full'] ?? 0) > 0;
  });
}

export const rows: Rows = slowRows<Rows>({
  'row 25: nodes survive with bounded memory when the sends of a follower, then the leader, fail with ENOBUFS':
    async ({ start }) => {
      const { all } = await start({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      await work.more(50);
      const { leader, follower } = await all.roles();
      await refuseSends(all, follower, 'ENOBUFS');
      await work.more(50);
      await refuseSends(all, leader, 'ENOBUFS');
      // Queued datagrams are sent later, or dropped if the queue is full.
      await expectStableLeader(all.nodes, work);
      await expectConsistent(all, work);
      expect(all.running).to.have.length(3);
    },

  'row 25: the leader is replaced and rejoins when its interface goes down and up (ENETUNREACH)': async ({
    start,
  }) => {
    const { all, network } = await start({ nodes: 3, app: 'kvapp' });
    const work = load(all);
    await work.more(50);
    const leader = await all.leader();
    const [host] = indicesOf(all, [leader]);
    const before = residentBytes(leader);
    await network.setInterface(host!, 'down');
    await all.leader(others(all, leader));
    await work.more(50);
    await pause(FAILING_MS);
    expect(residentBytes(leader) - before, 'growth in bytes').to.be.below(MAX_GROWTH_BYTES);
    await network.setInterface(host!, 'up');
    await expectUnsent(leader);
    await expectStableLeader(all.nodes, work);
    await expectConsistent(all, work);
    expect(all.running).to.have.length(3);
  },

  'row 25: the cluster stays consistent when every second send of the leader fails with ECONNREFUSED':
    async ({ start }) => {
      const { all } = await start({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      await work.more(50);
      const leader = await all.leader();
      await refuseSends(all, leader, 'ECONNREFUSED:when=1+2');
      await expectUnsent(leader);
      await work.more(50);
      await expectStableLeader(all.nodes, work);
      await expectConsistent(all, work);
      expect(all.running).to.have.length(3);
    },
});
