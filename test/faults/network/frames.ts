import { expect } from 'chai';
import { MAX_VALUE_COST } from '../../../src/core/types/limits.js';
import type { Client } from '../../../clients/typescript/index.js';
import { sameLog } from '../support/load.js';
import type { Rows } from '../support/rows.js';
import { others, STABLE_LEADER_FLAGS } from './support.js';

/** Around a frame's length, which Ethernet has at 1,500 bytes, and from there on to the largest value there is. */
const LENGTHS = [
  1, 900, 1_000, 1_100, 1_250, 1_400, 1_472, 1_500, 3_000, 9_000, 16_384, 40_000, 60_000, 65_000,
];

/** Each length is asked for this soon: the first may have to be said again, once the way for it is there. */
const MAX_ANSWER_MS = 3_000;

async function askAll(client: Client, mark: string): Promise<void> {
  for (const length of [...LENGTHS, MAX_VALUE_COST]) {
    const value = mark.repeat(length);
    const { value: answer } = await client.request(value, { timeout_ms: MAX_ANSWER_MS });
    expect(answer === value, `the answer to ${length} bytes`).to.equal(true);
  }
}

export const rows: Rows = {
  'row 26: frames of 1,500 bytes, and no fragment arrives: values of every size are answered, through a failover':
    async ({ start }) => {
      const { all, network } = await start({ nodes: 3, flags: STABLE_LEADER_FLAGS });
      await network.loseFragments();
      const leader = await all.leader();
      const client = all.client();
      await askAll(client, 'a');
      // Half of them are asked for when it dies, so that a successor is told of large values that nobody knows chosen.
      const pending = LENGTHS.map((length) => client.request('b'.repeat(length)));
      await leader.kill();
      expect((await Promise.all(pending)).map(({ value }) => value.length)).to.eql(LENGTHS);
      await all.leader(others(all, leader));
      await askAll(client, 'c');
      await leader.start();
      await askAll(client, 'd');
      expect((await sameLog(all)).length).to.be.at.least(4 * LENGTHS.length);
    },
};
