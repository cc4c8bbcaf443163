import { expect } from 'chai';
import { withMutantAsync, type Mutant } from '../../../tools/mutants/switches.js';
import { itSlow } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { WARM_UP_MS } from './checkers/links.js';
import { generateLinksPlan, linksOf, planOnLinks, type Load } from './generate-links.js';
import { simulate } from './simulation.js';
import type { Plan, TimedAction } from './world/plan.js';

const SEEDS = 500;

/** The number of seeds tried per mutant, because any change to the code alters the random choices of a run. */
const CANDIDATES = 10;

function load(writers: number, length: number): Load {
  return { writers, lengths: [length, length] };
}

/** Every vote of the remaining follower is needed. */
const LOST_MEMBER: TimedAction = { kind: 'lose', node: 2, at_ms: 1_500 };

const BROKEN_CONNECTIONS = [1_000, 4_000, 7_000].map((after_ms): TimedAction => ({
  kind: 'break-streams',
  node: 'leader',
  at_ms: WARM_UP_MS + after_ms,
}));

const STALLED_DISKS = [0, 1, 2].map((node): TimedAction => ({
  kind: 'disk-hang',
  node,
  for_ms: 700,
  at_ms: WARM_UP_MS,
}));

/** The near quorum commits five times as fast as the far machine receives. */
function withLaggingMember(kills: 'leader' | 'follower', seed: number): Plan {
  const links = { ...linksOf(100, 2, 0.01), stall_ms: 10, far: { node: 2, round_trip_ms: 200 }, kills };
  const plan = planOnLinks(seed, links, load(4, 16_000));
  return { ...plan, clients: { ...plan.clients, think_ms: 30 } };
}

const PLANS = {
  'twenty writers of 16 kB on 5 Mbit/s': planOnLinks(1, linksOf(5, 20), load(20, 16_000)),
  'values of 60 kB at 150 ms with 1% loss': planOnLinks(1, linksOf(100, 150, 0.01), load(1, 60_000)),
  'values that take 3 s to send': planOnLinks(1, linksOf(5, 20), load(1, 900_000)),
  'small values that fill 5 Mbit/s': planOnLinks(1, linksOf(5, 20), load(100, 2_000)),
  'a follower that lags behind the quorum': planOnLinks(
    1,
    { ...linksOf(100, 20), window_bytes: 60_000, far: { node: 2, round_trip_ms: 100 } },
    load(1, 60_000),
  ),
  'the loss of the leader while a member lags': withLaggingMember('leader', 1),
  'the loss of the near follower while the other lags': withLaggingMember('follower', 1),
  'lost votes of the only follower': planOnLinks(1, linksOf(20, 30, 0.015), load(1, 4_000), [LOST_MEMBER]),
  'lost datagrams beside a busy connection': planOnLinks(1, linksOf(20, 30, 0.015), {
    writers: 10,
    lengths: [10, 3_000],
  }),
  'a voter that has missed a few proposals on a full link': generateLinksPlan(83),
  'connections that break under load': planOnLinks(1, linksOf(5, 20), load(10, 16_000), BROKEN_CONNECTIONS),
  'a leader that receives no votes': planOnLinks(
    1,
    { ...linksOf(5, 20), drops_votes: true },
    load(20, 16_000),
  ),
  'values with more bytes than characters': planOnLinks(1, linksOf(20, 20), {
    ...load(2, 2_000),
    filler: 'é',
  }),
  'disks that stall on a fast network': planOnLinks(1, linksOf(100, 1), load(1, 100), STALLED_DISKS),
  'reads at 150 ms with 1% loss': planOnLinks(1, linksOf(20, 150, 0.01), { ...load(20, 100), reads: 0.7 }),
} satisfies Record<string, Plan>;

const MUTANTS: readonly [Mutant, keyof typeof PLANS, failure: string][] = [
  ['repeated_in_transit', 'twenty writers of 16 kB on 5 Mbit/s', '21 repeated'],
  ['arrival_unnoticed', 'lost votes of the only follower', '21 standstill'],
  ['closed_connection_holds', 'connections that break under load', 'liveness'],
  ['count_outlives_connection', 'connections that break under load', '21 repeated'],
  ['fetches_in_transit', 'a follower that lags behind the quorum', '21 bytes'],
  ['hole_never_fetched', 'lost datagrams beside a busy connection', '21 standstill'],
  ['outdated_fetch_continues', 'a voter that has missed a few proposals on a full link', '21 standstill'],
  ['transit_is_a_stall', 'values that take 3 s to send', '21 election'],
  ['repeats_are_progress', 'a leader that receives no votes', '21 no votes'],
  ['lagging_leader_stays', 'the loss of the leader while a member lags', '21 outage'],
  ['chosen_backlog_retained', 'the loss of the near follower while the other lags', '21 outage'],
  ['vote_omits_by_bytes', 'values with more bytes than characters', '3 durable'],
  ['interval_without_back_off', 'disks that stall on a fast network', '21 back-off'],
  ['interval_short_when_idle', 'values with more bytes than characters', '21 idle'],
];

async function firstFailure(plan: Plan): Promise<string | undefined> {
  for (let seed = plan.seed; seed < plan.seed + CANDIDATES; seed++) {
    const { failure } = await simulate({ ...plan, seed });
    if (failure !== undefined) return failure.kind;
  }
  return undefined;
}

describe('simulator: narrow, distant and lossy links', function () {
  this.timeout(120_000);

  for (const [name, plan] of Object.entries(PLANS)) {
    it(`sends no needless bytes and holds no needless election with ${name}`, async () => {
      expect((await simulate(plan)).failure?.message).to.equal(undefined);
    });
  }

  for (const [mutant, name, kind] of MUTANTS) {
    itWithMutants(`detects ${mutant}`, async () => {
      expect(await withMutantAsync(mutant, () => firstFailure(PLANS[name]))).to.equal(kind);
    });
  }

  itSlow(`passes ${SEEDS} random plans`, async function () {
    this.timeout(3_600_000);
    for (let seed = 1; seed <= SEEDS; seed++) {
      expect((await simulate(generateLinksPlan(seed))).failure?.message, `seed ${seed}`).to.equal(undefined);
    }
  });
});

await loadMutantTests(import.meta.url);
