import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { initialise } from '../../../src/index.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { checkedTitle } from './support/porcupine.js';
import { expectConsistent, load, SHORT_TIMEOUTS, type Load } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

/** The number of kills while the member lists differ. */
const DEATHS = deep(2, 60);

const SEGMENT_BYTES = 1024 * 1024;

/** Reinitializes a node's directory, before its first start, with `agents` as the member list. */
async function initializeWith(node: TestNode, agents: readonly TestNode[]): Promise<void> {
  await rm(node.directory, { recursive: true });
  const { address, port } = node;
  const places = agents.map((agent) => ({ address: agent.address, port: agent.port }));
  await initialise(node.directory, { self: { address, port }, agents: places, segment_bytes: SEGMENT_BYTES });
}

/** Starts a load that uses only these nodes. */
function loadOn(all: Cluster, nodes: readonly TestNode[]): Load {
  const servers = nodes.map(({ name }) => name);
  return load(all, { client: () => all.client({ ...SHORT_TIMEOUTS, servers }) });
}

describe(checkedTitle('faults: inconsistent member lists'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `row 55: a non-member that lists itself as a member is ignored while leaders are killed ${DEATHS} times`,
    async () => {
      const all = await cluster({ nodes: 4, app: 'kvapp', starting: [] });
      const members = all.nodes.slice(0, 3);
      const [one, two, third] = members as [TestNode, TestNode, TestNode];
      const non_member = all.nodes[3]!;
      for (const node of members) await initializeWith(node, members);
      await initializeWith(non_member, [one, two, non_member]);
      await all.start();
      await all.leader(members);
      const work = loadOn(all, members);
      await work.more(BETWEEN);
      // The non-member's list has it in place of the third node. It must not count towards a quorum.
      await third.kill();
      await non_member.process.logged('standing');
      for (const node of [one, two]) {
        await node.until(
          'a count of the rejected datagrams',
          ({ refused }) => (refused['datagram-stranger'] ?? 0) > 0,
        );
      }
      await work.more(BETWEEN);
      await third.start();
      for (let death = 0; death < DEATHS; death++) {
        const leader = await all.leader(members);
        await leader.kill();
        await work.more(BETWEEN);
        await leader.start();
      }
      await expectConsistent(all, work, members);
      const { role, entries } = await non_member.until('its status', () => true);
      expect(role).to.not.equal('leader');
      expect(entries.chosen).to.equal(0);
    },
  );

  itSlow(
    `row 55: a member whose list has two extra nodes does not participate and reports them, across ${DEATHS} restarts`,
    async () => {
      const all = await cluster({ nodes: 5, app: 'kvapp', starting: [] });
      const members = all.nodes.slice(0, 3);
      for (const node of members) await initializeWith(node, members);
      const misconfigured = members[2]!;
      await initializeWith(misconfigured, all.nodes);
      await all.start(members);
      const work = loadOn(all, members);
      for (let death = 0; death < DEATHS; death++) {
        await work.more(BETWEEN);
        await misconfigured.kill();
        await work.more(BETWEEN);
        await misconfigured.start();
      }
      await work.more(BETWEEN);
      await expectConsistent(all, work, members.slice(0, 2));
      const [fourth, fifth] = all.nodes.slice(3);
      const missing = `${fourth!.name} and ${fifth!.name} are missing at`;
      const { entries } = await misconfigured.until(
        'its reason',
        ({ reason }) => reason?.includes(missing) === true,
      );
      expect(entries.chosen).to.equal(0);
    },
  );
});
