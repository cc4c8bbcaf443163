import { expect } from 'chai';
import { preloadEnvironment } from '../support/preload-environment.js';
import { expectConsistent, load, SHORT_TIMEOUTS, type Load } from '../support/load.js';
import { slowRows, deep } from '../../../support/depth.js';
import type { Rows } from '../support/rows.js';
import { indicesOf, others, STABLE_LEADER_FLAGS } from './support.js';

/** A common value of `net.core.wmem_max`. The kernel allows twice as much per socket. */
const SMALL_BUFFER_BYTES = 212_992;

/** The number of concurrent requests, and the padding of each. */
const CLIENTS = 16;
const PADDING_BYTES = 1_000;

/** The number of responses while the machines are off. */
const ANSWERS = deep(1_000, 60_000);

/** The maximum gap between responses. It allows for an election, but not for an ARP timeout. */
const MAX_PAUSE_MS = 1_500;

/** The longest gap between two responses from the index `from`. */
function longestPause({ acknowledged }: Load, from: number): number {
  const times = acknowledged.slice(from).map((one) => one.return / 1e6);
  return Math.max(...times.slice(1).map((time_ms, i) => time_ms - times[i]!));
}

export const rows: Rows = slowRows({
  'row 25: three of five nodes keep responding with small send buffers while two machines are off': async ({
    start,
  }) => {
    const { all, network } = await start({
      nodes: 5,
      app: 'kvapp',
      flags: STABLE_LEADER_FLAGS,
      env: preloadEnvironment({ FAULT_SEND_BUFFER: String(SMALL_BUFFER_BYTES) }),
    });
    const leader = await all.leader();
    const off = others(all, leader).slice(0, 2);
    const on = others(all, ...off);
    const servers = on.map(({ name }) => name);
    const work = load(all, {
      client: () => all.client({ ...SHORT_TIMEOUTS, servers }),
      clients: CLIENTS,
      padding_bytes: PADDING_BYTES,
      pace_ms: 0,
      put_share: 1,
    });
    await work.more(500);
    for (const host of indicesOf(all, off)) await network.plug(host, 'down');
    await Promise.all(indicesOf(all, on).map((host) => network.flushArpCache(host)));
    // ARP entries expire long after the last packet. Flush them again once the leader has reduced its traffic to those
    // peers.
    const leading = await all.leader(on);
    await leading.until(
      'the detection of the unreachable peers',
      ({ refused }) => (refused['peer-silent'] ?? 0) > 0,
    );
    await Promise.all(indicesOf(all, on).map((host) => network.flushArpCache(host)));
    const before = work.acknowledged.length;
    await work.more(ANSWERS);
    expect(longestPause(work, before), 'ms without a response').to.be.below(MAX_PAUSE_MS);
    for (const node of on) expect(node.process.log('small-send-buffer'), node.name).to.have.length(1);
    for (const host of indicesOf(all, off)) await network.plug(host, 'up');
    await expectConsistent(all, work);
  },
});
