import { expect } from 'chai';
import { MAX_VALUE_COST } from '../../../../src/core/types/limits.js';
import type { Client } from '../../../../clients/typescript/index.js';
import { slowRows } from '../../../support/depth.js';
import { sameLog } from '../support/load.js';
import type { Rows } from '../support/rows.js';
import { others, STABLE_LEADER_FLAGS } from './support.js';

/** Lengths around the Ethernet MTU of 1,500 bytes, and up to the maximum value size. */
const LENGTHS = [
  1, 900, 1_000, 1_100, 1_250, 1_400, 1_472, 1_500, 3_000, 9_000, 16_384, 40_000, 60_000, 65_000,
];

/** Allows for one retransmission while the transport for large values is opened. */
const MAX_ANSWER_MS = 3_000;

async function requestAllLengths(client: Client, mark: string): Promise<void> {
  for (const length of [...LENGTHS, MAX_VALUE_COST]) {
    const value = mark.repeat(length);
    const { value: answer } = await client.request(value, { timeout_ms: MAX_ANSWER_MS });
    expect(answer === value, `the response to ${length} bytes`).to.equal(true);
  }
}

export const rows: Rows = {
  'row 26: values of every size commit before and after a failover when IP fragments are dropped': async ({
    start,
  }) => {
    const { all, network } = await start({ nodes: 3, flags: STABLE_LEADER_FLAGS });
    await network.loseFragments();
    const leader = await all.leader();
    const client = all.client();
    await requestAllLengths(client, 'a');
    // Kill the leader with requests in flight, so that its successor recovers large uncommitted values.
    const pending = LENGTHS.map((length) => client.request('b'.repeat(length)));
    await leader.kill();
    expect((await Promise.all(pending)).map(({ value }) => value.length)).to.eql(LENGTHS);
    await all.leader(others(all, leader));
    await requestAllLengths(client, 'c');
    await leader.start();
    await requestAllLengths(client, 'd');
    expect((await sameLog(all)).length).to.be.at.least(4 * LENGTHS.length);
  },
  ...slowRows<Rows>({
    'row 26: values of up to one datagram commit when TCP between all members is blocked': async ({
      start,
    }) => {
      const { all, network } = await start({ nodes: 3, starting: [], flags: STABLE_LEADER_FLAGS });
      for (const host of all.nodes.keys()) await network.firewall(host, 'incoming', 'tcp');
      await all.start();
      await all.leader();
      await requestAllLengths(all.client(), 'a');
    },
  }),
};
