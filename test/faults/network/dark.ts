import { expect } from 'chai';
import { preloadEnvironment } from '../support/preload-environment.js';
import { expectConsistent, load, SHORT_TIMEOUTS, type Load } from '../support/load.js';
import { slowRows, deep } from '../support/mode.js';
import type { Rows } from '../support/rows.js';
import { indicesOf, others, STABLE_LEADER_FLAGS } from './support.js';

/** What many kernels have as `net.core.wmem_max`: the system then keeps twice as much for one socket. */
const SMALL_BUFFER_BYTES = 212_992;

/** Requests at a time, and what each carries beside its number. */
const CLIENTS = 16;
const PADDING_BYTES = 1_000;

/** How much is answered while the machines are off. */
const ANSWERS = deep(1_000, 60_000);

/** The longest time without an answer: an election may lie in it, but no neighbour that is looked for in vain. */
const MAX_PAUSE_MS = 1_500;

/** The longest time between two answers from this one on. */
function longestPause({ acknowledged }: Load, from: number): number {
  const times = acknowledged.slice(from).map((one) => one.return / 1e6);
  return Math.max(...times.slice(1).map((time_ms, i) => time_ms - times[i]!));
}

export const rows: Rows = slowRows({
  'row 25: two of five machines are off, and the system’s buffers small: the other three go on': async ({
    start,
  }) => {
    const { all, network } = await start({
      nodes: 5,
      app: 'kvapp',
      flags: STABLE_LEADER_FLAGS,
      env: preloadEnvironment({ FAULT_SEND_BUFFER: String(SMALL_BUFFER_BYTES) }),
    });
    const leader = await all.leader();
    const dark = others(all, leader).slice(0, 2);
    const lit = others(all, ...dark);
    const servers = lit.map(({ name }) => name);
    const work = load(all, {
      client: () => all.client({ ...SHORT_TIMEOUTS, servers }),
      clients: CLIENTS,
      padding_bytes: PADDING_BYTES,
      pace_ms: 0,
      put_share: 1,
    });
    await work.more(500);
    for (const host of indicesOf(all, dark)) await network.plug(host, 'down');
    await Promise.all(indicesOf(all, lit).map((host) => network.flushArpCache(host)));
    // They are forgotten long after they were heard last. Here that is over when nobody sends them much any more.
    const leading = await all.leader(lit);
    await leading.until('that they are silent', ({ refused }) => (refused['peer-silent'] ?? 0) > 0);
    await Promise.all(indicesOf(all, lit).map((host) => network.flushArpCache(host)));
    const before = work.acknowledged.length;
    await work.more(ANSWERS);
    expect(longestPause(work, before), 'ms without an answer').to.be.below(MAX_PAUSE_MS);
    for (const node of lit) expect(node.process.log('small-send-buffer'), node.name).to.have.length(1);
    for (const host of indicesOf(all, dark)) await network.plug(host, 'up');
    await expectConsistent(all, work);
  },
});
