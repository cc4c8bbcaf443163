import { expect } from 'chai';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeKvRequest } from '../../../../clients/typescript/index.js';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { errorCode, type Raw } from '../../../support/process-wire.js';
import { executedIn, expectConsistent, load } from '../support/load.js';
import { slowRows, deep } from '../../../support/depth.js';
import type { Network } from '../support/namespaces.js';
import type { Rows, World } from '../support/rows.js';
import { expectStableLeader, expectSameTerm, indicesOf, others, STABLE_LEADER_FLAGS } from './support.js';

/** How long a partition continues after the majority has resumed. */
const CUT_MS = deep(1_000, 60_000);

/** Under this load, a peer that sends nothing for this long is partitioned. */
const UNREACHABLE_MS = 500;

/** The number of times that the link between the clients and the leader is cut. */
const LOST_ANSWERS = deep(2, 30);

/** The duration of that cut, and the time for packets in flight to arrive on a busy machine. */
const LOST_MS = 1_500;
const ARRIVED_MS = 500;

/** Expects only errors from a partitioned minority. */
function expectNoAnswers(answers: readonly Raw[]): void {
  for (const answer of answers) expect(errorCode(answer), JSON.stringify(answer)).to.not.equal(undefined);
}

/** Partitions the leader with `companions` followers, sends it a request, and later heals the partition. */
async function cutLeaderOff({ start }: World, companions: number): Promise<void> {
  const { all, network } = await start({ nodes: 5, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
  const work = load(all);
  await work.more(100);
  const { raw, id, leader } = await all.session();
  const minority = [leader, ...others(all, leader).slice(0, companions)];
  const majority = others(all, ...minority);
  const request = encodeKvRequest({ op: 'put', key: 'asked of the minority', value: 'once' });
  raw.request(1, encodeKvRequest({ op: 'put', key: 'before the cut', value: 'once' }));
  expect((await raw.next()).type).to.equal(8);

  await network.partition(indicesOf(all, minority), indicesOf(all, majority));
  // Sent after the partition, unlike requests whose responses may still be in flight.
  raw.request(2, request);
  const successor = await all.leader(majority);
  expect(successor).to.not.equal(leader);
  await work.more(100);
  await pause(CUT_MS);
  expectNoAnswers(raw.all.slice(2));

  await network.heal();
  expect((await all.leader()).name).to.be.oneOf(all.nodes.map(({ name }) => name));
  const again = await all.session(id);
  again.raw.request(2, request);
  expect((await again.raw.next()).type).to.equal(8);
  await work.more(100);
  const log = await expectConsistent(all, work);
  expect([...executedIn(log).values()].filter(({ value }) => value === request)).to.have.length(1);
}

/** Cuts one direction of a follower's links, and expects the leader and its round to stay the same. */
async function cutFollower({ start }: World, can: 'receive' | 'send'): Promise<void> {
  const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
  const work = load(all);
  await work.more(50);
  const { leader, follower } = await all.roles();
  const [half, rest] = [indicesOf(all, [follower]), indicesOf(all, others(all, follower))];
  await expectSameTerm(leader, async () => {
    if (can === 'receive') {
      await network.cut(half, rest);
      await leader.until('the follower to become unreachable', ({ peers }) =>
        peers.some(
          ({ address, last_heard_ms_ago }) =>
            address === follower.name && last_heard_ms_ago! > UNREACHABLE_MS,
        ),
      );
      const { chosen } = (await leader.until('its status', () => true)).entries;
      await follower.until('new entries', ({ entries }) => entries.chosen > chosen);
    } else {
      await network.cut(rest, half);
      // It receives no heartbeats, so it starts an election, which must fail.
      await follower.process.logged('standing');
    }
    await work.more(200);
    await pause(CUT_MS);
    await network.heal();
    await follower.until('its leader again', (status) => status.leader === leader.name && status.ready);
    await work.more(50);
  });
  await expectConsistent(all, work);
}

/** Cuts one direction of the leader's links, and expects a stable successor. */
async function cutLeader({ start }: World, can: 'receive' | 'send'): Promise<void> {
  const { all, network } = await start({ nodes: 3, app: 'kvapp' });
  const work = load(all);
  await work.more(50);
  const leader = await all.leader();
  const rest = others(all, leader);
  const [half, healthy] = [indicesOf(all, [leader]), indicesOf(all, rest)];
  await (can === 'receive' ? network.cut(half, healthy) : network.cut(healthy, half));
  await all.leader(rest);
  await work.more(100);
  await expectStableLeader(rest, work);
  if (can === 'receive') {
    await leader.until('its successor', (status) => status.role === 'follower' && status.leader !== null);
  }
  await network.heal();
  await all.leader();
  await expectStableLeader(all.nodes, work);
  await expectConsistent(all, work);
}

/** Cuts all links between nodes except these. */
async function leaveLinks(
  all: Cluster,
  network: Network,
  links: readonly (readonly [TestNode, TestNode])[],
): Promise<void> {
  const joined = (a: TestNode, b: TestNode): boolean =>
    links.some(([one, two]) => (one === a && two === b) || (one === b && two === a));
  for (const from of all.nodes) {
    const cut = all.nodes.filter((to) => to !== from && !joined(from, to));
    await network.cut(indicesOf(all, [from]), indicesOf(all, cut));
  }
}

/** Applies a partial partition to five nodes. Expects a stable leader, and consistency after the partition heals. */
async function cutPartly(
  { start }: World,
  cut: (all: Cluster, network: Network, leader: TestNode) => Promise<void>,
): Promise<void> {
  const { all, network } = await start({ nodes: 5, app: 'kvapp' });
  const work = load(all);
  await work.more(50);
  await cut(all, network, await all.leader());
  await work.more(100);
  await pause(CUT_MS);
  await expectStableLeader(all.nodes, work);
  await network.heal();
  await all.leader();
  await work.more(50);
  await expectConsistent(all, work);
}

/** Cuts one direction between the clients and the leader, and expects no acknowledgement in the meantime. */
async function cutClientsOff({ start }: World, lost: 'answers' | 'requests'): Promise<void> {
  const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
  const work = load(all);
  for (let i = 0; i < LOST_ANSWERS; i++) {
    await work.more(50);
    const host = indicesOf(all, [await all.leader()]);
    await (lost === 'answers' ? network.cut(host, ['outside']) : network.cut(['outside'], host));
    await pause(ARRIVED_MS);
    const before = work.acknowledged.length;
    await pause(LOST_MS);
    expect(work.acknowledged.length, 'acknowledgements during the cut').to.equal(before);
    await network.heal();
  }
  await work.more(50);
  await expectConsistent(all, work);
}

export const rows: Rows = {
  'row 17: an isolated leader acknowledges nothing, the other four fail over, and the logs converge after healing':
    (world) => cutLeaderOff(world, 0),
  ...slowRows({
    'row 18: a leader that can receive but not send is replaced by a stable leader': (world) =>
      cutLeader(world, 'receive'),
    'rows 56 and 60: requests are executed once when the leader’s responses are lost and clients retry': (
      world,
    ) => cutClientsOff(world, 'answers'),
    'row 19: a stable leader is elected when only a lagging node can reach a quorum (constrained election)': (
      world,
    ) =>
      cutPartly(world, async (all, network, leader) => {
        const [hub] = others(all, leader);
        await network.partition(indicesOf(all, [hub!]), indicesOf(all, others(all, hub!)));
        const before = (await leader.until('its status', () => true)).entries.chosen;
        await leader.until('entries that the hub misses', ({ entries }) => entries.chosen > before + 100);
        await network.heal();
        const rest = others(all, hub!, leader);
        await leaveLinks(
          all,
          network,
          rest.map((node) => [hub!, node] as const),
        );
      }),
    'row 18: a follower that can send but not receive does not depose the leader': (world) =>
      cutFollower(world, 'send'),
    'row 60: requests are executed once when they are lost before reaching the leader and clients retry': (
      world,
    ) => cutClientsOff(world, 'requests'),
    'row 17: a leader partitioned with one of four followers acknowledges nothing, and the majority fails over':
      (world) => cutLeaderOff(world, 1),
    'row 18: a follower that can receive but not send does not depose the leader': (world) =>
      cutFollower(world, 'receive'),
    'row 18: a leader that can send but not receive is replaced by a stable leader': (world) =>
      cutLeader(world, 'send'),
    'row 19: a stable leader is elected when the nodes are connected only through one follower (quorum loss)':
      (world) =>
        cutPartly(world, async (all, network, leader) => {
          const [hub] = others(all, leader);
          await leaveLinks(
            all,
            network,
            others(all, hub!).map((node) => [hub!, node] as const),
          );
        }),
    'row 19: a stable leader is elected when the nodes are connected in a chain': (world) =>
      cutPartly(world, async (all, network, leader) => {
        // The leader is at one end of the chain, where it has no quorum.
        const chain = [leader, ...others(all, leader)];
        await leaveLinks(
          all,
          network,
          chain.slice(1).map((node, i) => [chain[i]!, node] as const),
        );
      }),
  }),
};
