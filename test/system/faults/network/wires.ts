import { expect } from 'chai';
import { expectConsistent, load } from '../support/load.js';
import { slowRows, deep } from '../../../support/depth.js';
import type { WireFaults } from '../support/namespaces.js';
import type { Rows, World } from '../support/rows.js';
import { expectStableLeader, expectSameTerm, STABLE_LEADER_FLAGS } from './support.js';

/** One heartbeat is dropped per interval. */
const LOSS_INTERVAL_MS = 1_000;

const LOST_HEARTBEATS = deep(6, 200);

/** The number of requests that must be answered under each fault. */
const REQUESTS = deep(60, 1_000);

/** Allows for several seconds per request. */
const PROGRESS_MS = deep(40_000, 1_800_000);

/** Client timeouts that tolerate delays of seconds. */
const LONG_TIMEOUTS = { silence_ms: 10_000, greeting_ms: 10_000 };

/** Expects progress under each of the faults, and consistency afterwards. */
async function answersOver({ start }: World, faults: readonly WireFaults[]): Promise<void> {
  const { all, network } = await start({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS });
  await all.leader();
  const work = load(all, { client: () => all.client(LONG_TIMEOUTS), clients: 30 });
  for (const kind of faults) {
    await network.useFaultyRelay(kind);
    await work.more(REQUESTS, PROGRESS_MS);
  }
  await network.useFaultyRelay({});
  await expectConsistent(all, work);
}

/** The number of terms whose datagrams are replayed in later terms. */
const TERMS = deep(2, 60);

export const rows: Rows = slowRows<Rows>({
  'row 15: requests commit with 25% and 60% packet loss between nodes': (world) =>
    answersOver(world, [{ loss: 0.25 }, { loss: 0.6 }]),

  // A leader that is starved of CPU would be replaced, so this row must run alone.
  'row 16: one lost heartbeat per second causes no election with the default timeouts': async ({ start }) => {
    const { all, network } = await start({ nodes: 3, app: 'kvapp', default_times: true });
    const wire = await network.useFaultyRelay({ lost_heartbeat_ms: LOSS_INTERVAL_MS });
    const leader = await all.leader();
    await expectSameTerm(leader, async () => {
      const lost = (): number => wire.stdout.split('heartbeat lost').length - 1;
      await wire.until(
        'lost heartbeats',
        () => (lost() >= LOST_HEARTBEATS ? true : undefined),
        2 * LOST_HEARTBEATS * LOSS_INTERVAL_MS,
      );
    });
    const work = load(all);
    await work.more(REQUESTS, PROGRESS_MS);
    const log = await expectConsistent(all, work);
    const writes = work.acknowledged.filter(({ read }) => read !== true);
    expect(writes).not.to.be.empty;
    expect(log.length).to.be.at.least(writes.length);
  },

  'rows 21 to 23: history stays consistent when datagrams of earlier terms are replayed': async ({
    start,
  }) => {
    const { all, network } = await start({ nodes: 3, app: 'kvapp' });
    await network.useFaultyRelay({ replaying: 0.5, delay_ms: 2 });
    const work = load(all);
    for (let term = 0; term < TERMS; term++) {
      const leader = await all.leader();
      await work.more(REQUESTS, PROGRESS_MS);
      await leader.kill();
      await work.more(1);
      await leader.start();
    }
    await expectStableLeader(all.nodes, work);
    await expectConsistent(all, work);
  },
  'row 15: requests commit when half of all packets are duplicated and reordered': (world) =>
    answersOver(world, [
      { doubling: 0.5, delay_ms: 50 },
      { doubling: 0.5, delay_ms: 200, loss: 0.1 },
    ]),

  'row 15: requests commit when packets are delayed by up to two seconds': (world) =>
    answersOver(world, [{ delay_ms: 2_000 }]),
});
