import { expect } from 'chai';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeKvRequest } from '../../../../clients/typescript/index.js';
import { readCredentials } from '../../../../src/keys/credentials.js';
import { Load } from '../../../../tools/load/load.js';
import type { TestNode } from '../../../support/cluster.js';
import { eventually } from '../../../support/process.js';
import { seededRandom } from '../support/random.js';
import { expectConsistent, load, sameLog } from '../support/load.js';
import { slowRows, deep } from '../../../support/depth.js';
import type { Rows } from '../support/rows.js';
import { indicesOf, others, STABLE_LEADER_FLAGS } from './support.js';

const FLAPPING_MS = deep(5_000, 120_000);

/** The range of the time for which the link stays up or down. */
const MIN_FLAP_MS = 150;
const MAX_FLAP_MS = 450;

/** Some outages exceed this leader timeout. */
const SHORT_LEADER_TIMEOUT = ['--heartbeat-ms', '50', '--leader-timeout-ms', '250'];

/** The minimum that every IPv4 host must accept. */
const SMALL_MTU_BYTES = 576;

/** 500 requests in flight, so that a batch spans several packets. */
const HEAVY_LOAD = { clients: 10, in_flight: 50, value_bytes: 64, warm_up_ms: 0, measure_ms: Infinity };

/** Twice the requests in flight, so that each stage requires new commits. */
const STAGE_RESPONSES = 1_000;
const STAGES_AFTER_KILL = deep(10, 500);

/** Close to the maximum value size. */
const LARGE_LENGTH = 60_000;

async function round(node: TestNode): Promise<number> {
  return (await node.until('its status', () => true)).promised_round;
}

/** Kills `leader` under load, and stops the load when the other nodes have served their stages. */
async function killDuring(heavy: Load, leader: TestNode): Promise<void> {
  const stage = async (): Promise<void> => {
    const goal = heavy.sample().answered + STAGE_RESPONSES;
    await eventually(`${goal} responses`, () => heavy.sample().answered >= goal || undefined);
  };
  try {
    await stage();
    await leader.kill();
    for (let i = 0; i < STAGES_AFTER_KILL; i++) await stage();
  } finally {
    heavy.stop();
  }
}

export const rows: Rows = slowRows<Rows>({
  'row 20: when the leader’s link flaps every 150 to 450 ms, there is at most one election per flap': async ({
    start,
  }) => {
    const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: SHORT_LEADER_TIMEOUT });
    const work = load(all);
    await work.more(50);
    const [host] = indicesOf(all, [await all.leader()]);
    const [watched] = others(all, all.nodes[host!]!);
    const before = await round(watched!);
    const end_ms = performance.now() + FLAPPING_MS;
    const random = seededRandom(all);
    let flaps = 0;
    for (; performance.now() < end_ms; flaps++) {
      await network.plug(host!, flaps % 2 === 0 ? 'down' : 'up');
      await pause(MIN_FLAP_MS + random.next() * (MAX_FLAP_MS - MIN_FLAP_MS));
    }
    await network.plug(host!, 'up');
    await all.leader();
    const grown = (await round(watched!)) - before;
    // An election raises the round by up to the number of nodes.
    expect(grown).to.be.within(0, flaps * all.nodes.length);
    await work.more(50);
    await expectConsistent(all, work);
  },

  'row 26: every request of a heavy load is answered when IP fragments are dropped and the leader is killed':
    async ({ start }) => {
      const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
      const leader = await all.leader();
      await network.loseFragments();
      const servers = all.nodes.map(({ address, port }) => ({ address, port }));
      const heavy = new Load({ ...HEAVY_LOAD, servers }, await readCredentials(undefined));
      const [{ totals }] = await Promise.all([heavy.run(), killDuring(heavy, leader)]);
      expect(totals.unanswered).to.equal(0);
      expect((await sameLog(all)).length).to.be.at.least(totals.answered);
    },
  'row 26: values of 60,000 bytes commit with an MTU of 576 bytes': async ({ start }) => {
    const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
    for (const host of all.nodes.keys()) await network.setMtu(host, SMALL_MTU_BYTES, { both: true });
    const work = load(all);
    await work.more(100);
    const client = all.client();
    const value = 'x'.repeat(LARGE_LENGTH);
    for (const key of ['a', 'b', 'c']) {
      const { entry } = await client.request(encodeKvRequest({ op: 'put', key: `large ${key}`, value }));
      expect((await client.query(entry)).value).to.contain(value);
    }
    await work.more(100);
    await expectConsistent(all, work);
  },

  'row 26: requests commit when packets above 576 bytes to the only remaining follower are dropped': async ({
    start,
  }) => {
    const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
    const work = load(all);
    await work.more(50);
    const { followers } = await all.roles();
    const [host] = indicesOf(all, [followers[0]!]);
    await network.setMtu(host!, SMALL_MTU_BYTES, { both: false });
    await followers[1]!.kill();
    // Coalesced messages are dropped; a retransmission is sent alone and passes.
    await work.more(300);
    await followers[1]!.start();
    const large = encodeKvRequest({ op: 'put', key: 'large', value: 'x'.repeat(LARGE_LENGTH) });
    await all.client().request(large);
    // The other two nodes commit the value, and the third fetches it.
    await expectConsistent(all, work);
  },
});
