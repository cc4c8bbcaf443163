import { expect } from 'chai';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { WAIT_TIMEOUT_MS } from '../../support/process.js';
import { RawUdp } from '../../support/process-wire.js';
import { expectSameTerm, STABLE_LEADER_FLAGS } from './network/support.js';
import { checkedTitle } from './support/porcupine.js';
import { expectConsistent, load } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { descriptors, residentBytes } from './support/watch.js';

/** Far more than a socket's receive buffer holds. */
const BURST = deep(5_000, 100_000);

const FLOOD = deep(20_000, 1_000_000);

/** Allows for late garbage collection. */
const MAX_GROWTH_BYTES = 96 * 1024 * 1024;

/** Allows for a status connection and a journal segment. */
const MAX_MORE_DESCRIPTORS = 8;

/** Valid peer messages without effect, because they are stale or unsolicited. */
function staleMessages(from: TestNode): object[] {
  const { address: fromaddress, port: fromport } = from;
  const sender = { fromaddress, fromport, request: {} };
  return [
    { type: 1, ...sender, entry: 0, round: 0 },
    { type: 2, ...sender, entry: 3, round: 0, roundvalue: { round: -1 } },
    { type: 3, ...sender, entry: 3, round: 0, roundvalue: { round: -1 } },
    { type: 4, ...sender, entry: 2, round: 0, value: 'x'.repeat(200) },
    { type: 5, ...sender, entry: 1, round: 0, value: 'x'.repeat(200) },
    { type: 6, fromaddress, fromport, leaderaddress: fromaddress, leaderport: fromport, round: 0 },
    {},
  ].map((message) => ({ ...message, fromaddress, fromport }));
}

describe(checkedTitle('faults: floods of datagrams'), function () {
  this.timeout(Math.max(FAULTS_TIMEOUT_MS, TEST_TIMEOUT_MS));
  const cluster = useClusters();

  itSlow(
    `row 24: a paused node that receives ${BURST} stale datagrams catches up without starting an election`,
    async () => {
      const all = await cluster({ nodes: 5, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
      const work = load(all);
      await work.more(50);
      // Force a round above 0, so that messages of round 0 are stale.
      const first = await all.leader();
      await first.kill();
      await work.more(10);
      await first.start();
      const { leader, followers } = await all.roles();
      const [peer, stopped] = followers;
      await peer!.kill();
      const peer_socket = await RawUdp.bind(peer!);
      const messages = staleMessages(peer!);
      await expectSameTerm(leader, async () => {
        stopped!.process.signal('SIGSTOP');
        for (let i = 0; i < BURST; i++) await peer_socket.send(stopped!, messages[i % messages.length]!);
        await work.more(100);
        const { entries } = await leader.until('its status', () => true);
        stopped!.process.signal('SIGCONT');
        await stopped!.until('its catch-up', (status) => status.entries.chosen >= entries.chosen);
        await stopped!.until('its leader', (status) => status.leader === leader.name);
      });
      await peer_socket.close();
      await peer!.start();
      await work.more(50);
      await expectConsistent(all, work);
    },
  );

  itSlow(
    `row 76: ${FLOOD} datagrams from an unknown sender, including valid Prepares, cause no election, reply or leak`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
      const work = load(all);
      await work.more(200);
      const { leader, followers } = await all.roles();
      const unknown_sender = await RawUdp.bind({ address: leader.address, port: '0' });
      const before = all.nodes.map((node) => ({ bytes: residentBytes(node), open: descriptors(node) }));
      const forged = followers.flatMap((node) => staleMessages(node));
      const prepares = followers.map(({ address, port }, i) => ({
        ...{ type: 1, fromaddress: address, fromport: port, request: {}, round: 1_000_000 + i },
      }));
      const flood = [...forged, ...prepares, '{', 'null', '', '\u0000'.repeat(1_000), 'x'.repeat(60_000)];
      await expectSameTerm(leader, async () => {
        for (let i = 0; i < FLOOD; i++) {
          await unknown_sender.send(all.nodes[i % 3]!, flood[i % flood.length]!);
        }
        await work.more(100);
      });
      for (const [i, node] of all.nodes.entries()) {
        expect(residentBytes(node) - before[i]!.bytes, 'growth in bytes').to.be.below(MAX_GROWTH_BYTES);
        expect(descriptors(node) - before[i]!.open, 'more descriptors').to.be.below(MAX_MORE_DESCRIPTORS);
        // With a cluster key, a datagram is rejected before its sender is parsed.
        const codes = ['datagram-stranger', 'datagram-unsealed'];
        await node.until(
          'a count of the rejected datagrams',
          ({ refused }) => codes.some((code) => code in refused),
          WAIT_TIMEOUT_MS,
        );
      }
      expect(unknown_sender.received, 'datagrams sent to the unknown sender').to.eql([]);
      await unknown_sender.close();
      await expectConsistent(all, work);
    },
  );
});
