import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { EVERY, itSlow, some } from '../../support/depth.js';
import { generatePlan } from './generate-plan.js';
import { Counters, ENOUGH_SEEDS, SOMETIMES, unseen } from './report/counters.js';
import { shrink } from './shrink.js';
import { simulate, type RunResult } from './simulation.js';
import { CALM_NETWORK, type Plan, type TimedAction } from './world/plan.js';
import { urlOf } from '../../support/project.js';

/** Short enough for many runs within seconds. `npm run seeded -- simulator` uses longer ones. */
const LONGEST_MS = 8_000;

/** Coverage is checked from ENOUGH_SEEDS runs on, so only with FAULTS=every. */
const SEEDS = EVERY ? 120 : 3;

const REGRESSIONS = urlOf('test/system/simulator/regressions/');

const LIGHT_LOAD = urlOf('test/system/simulator/loads/light.json');

/** Limits the shrinking of a failing run, so that the test still finishes. */
const SHRINKING_TRIES = 60;

/**
 * On a failure, prints the end of the trace and the shrunk plan, and stores the plan for `npm run seeded -- simulator
 * --plan`.
 */
async function expectClean(result: RunResult): Promise<void> {
  const { plan, failure, trace } = result;
  if (failure === undefined) return;
  const small = await shrink(result, simulate, SHRINKING_TRIES);
  const file = join(tmpdir(), `paxosd-seed-${plan.seed}.json`);
  const text = JSON.stringify(small.plan, undefined, 2);
  writeFileSync(file, `${text}\n`);
  const end = trace.slice(-40).join('\n');
  expect.fail(`seed ${plan.seed}: ${failure.message}\n${end}\nthe shrunk plan is in ${file}:\n${text}`);
}

/** A plan without scheduled faults, to which a test adds its own. */
function calmPlan(seed: number): Plan {
  const { segment_bytes = 4096, clients, ...plan } = generatePlan(seed, LONGEST_MS);
  const { seed: same, nodes, has_app, duration_ms, network } = plan;
  const calm = { prehistory: 0, disk: { least_ms: 0.1, most_ms: 1 }, timers_first: 0, skew: 0, actions: [] };
  return { seed: same, nodes, has_app, duration_ms, network, segment_bytes, clients, ...calm };
}

/** Leaders crash with many proposals in flight, at 30% packet loss. This leaves holes in the log. */
function holesPlan(seed: number): Plan {
  const plan = calmPlan(seed);
  const network = { ...plan.network, loss: 0.3, least_ms: 0.5, most_ms: 20 };
  const clients = { ...plan.clients, count: 4, depth: 64, think_ms: 5 };
  const actions = Array.from({ length: 5 }, (_, i) => ({
    kind: 'crash' as const,
    node: 'leader' as const,
    power: true,
    effects: 1 + i,
    down_ms: 50,
    at_ms: 1500 * (i + 1),
  }));
  return { ...plan, nodes: 3, duration_ms: LONGEST_MS, network, clients, actions };
}

/** One client writes without a pause on fast links and disks, so the leader defers proposals. */
function oneWriterPlan(seed: number, nodes: number): Plan {
  const { clients } = JSON.parse(readFileSync(LIGHT_LOAD, 'utf8')) as Plan;
  const network = { ...CALM_NETWORK, least_ms: 0.2, most_ms: 0.2 };
  const one = { ...clients, count: 1, think_ms: 0.5 };
  return { ...calmPlan(seed), nodes, has_app: true, duration_ms: 2_500, network, clients: one };
}

/** The disk of a busy leader stalls. */
function stalledDiskPlan(seed: number): Plan {
  const action = { kind: 'disk-hang', node: 'leader', for_ms: 4_000, at_ms: 2_500 } as const;
  return { ...holesPlan(seed), actions: [action] };
}

/** Nodes stay down until the others have compacted the entries that they lack. Snapshots are frequent. */
function awayPlan(seed: number): Plan {
  const plan = calmPlan(seed);
  const clients = { ...plan.clients, count: 3, depth: 4, think_ms: 20, long_values: false };
  const actions = Array.from({ length: 4 }, (_, i) => ({
    kind: 'crash' as const,
    node: i % 3,
    power: true,
    effects: i,
    down_ms: 1_000,
    at_ms: 1_500 * (i + 1),
  }));
  const damage = { kind: 'damage', node: 1, how: 'snapshot', down_ms: 50, at_ms: 7_900 } as const;
  const snapshots = { log_bytes: 1_500, state_bytes: 2_000, failures: 0.1, refusals: 0.1 };
  const rest = { duration_ms: LONGEST_MS, clients, snapshots, actions: [...actions, damage] };
  return { ...plan, nodes: 3, has_app: true, ...rest };
}

/** Frequent snapshots, and nodes that crash at successive file operations, including those of a snapshot. */
function dyingPlan(seed: number): Plan {
  const actions = Array.from({ length: 24 }, (_, i) => ({
    kind: 'die-at-disk' as const,
    node: i % 3,
    power: i % 2 === 0,
    calls: 4 + i,
    down_ms: 20,
    at_ms: 300 * (i + 1),
  }));
  return { ...awayPlan(seed), actions };
}

/** Members are added and removed, during log compaction and follower reads. */
function membersPlan(seed: number): Plan {
  const plan = awayPlan(seed);
  const actions = [
    { kind: 'add', node: 'leader', at_ms: 1_200 },
    { kind: 'add', node: 'leader', replaces: 1, at_ms: 2_400 },
    { kind: 'remove', node: 'leader', member: 2, at_ms: 4_500 },
  ] as const;
  return { ...plan, spares: 2, network: CALM_NETWORK, clients: { ...plan.clients, readers: 2 }, actions };
}

/**
 * A rolling application upgrade and its rollback. Then the power fails everywhere, and all nodes restart with
 * a version whose responses differ.
 */
function versionsPlan(seed: number): Plan {
  const plan = awayPlan(seed);
  const at = (node: number | 'all', version: number, at_ms: number): TimedAction => {
    const how = node === 'all' ? 'power' : 'stop';
    return { kind: 'version', node, version, how, down_ms: 100, at_ms };
  };
  const rolling = [0, 1, 2].flatMap((node) => [
    at(node, 1, 1_500 + 700 * node),
    at(node, 0, 4_500 + 700 * node),
  ]);
  const rules = [
    { salt: 0, one_of: 1 },
    { salt: 1, one_of: 3 },
    { salt: 2, one_of: 1 },
  ];
  return {
    ...plan,
    network: CALM_NETWORK,
    clients: { ...plan.clients, readers: 2, watchers: 1 },
    versions: { rules, deaths: 0 },
    actions: [...rolling, at('all', 2, 7_900)],
  };
}

/** The same, but one value in a hundred crashes every version until the operator skips its entry. */
function deadlyPlan(seed: number): Plan {
  const { versions, ...plan } = versionsPlan(seed);
  return { ...plan, ...(versions && { versions: { ...versions, deadly_one_of: 100 } }) };
}

describe('simulated clusters', function () {
  this.timeout(400_000);

  it(`satisfy every invariant and recover after the faults, over ${SEEDS} seeds`, async () => {
    const counters = new Counters();
    const plans = Array.from({ length: SEEDS }, (_, i) => generatePlan(i + 1, LONGEST_MS));
    const others = [
      ...some(1, [1, 2, 3]).map(holesPlan),
      stalledDiskPlan(1),
      ...some(1, [4, 5]).map(awayPlan),
      ...some(1, [4, 6]).map(dyingPlan),
      membersPlan(1),
      ...some(1, [1, 2]).map(versionsPlan),
      deadlyPlan(3),
    ];
    for (const plan of [...plans, ...others]) {
      const result = await simulate(plan);
      await expectClean(result);
      counters.merge(result.counters);
    }
    expect(unseen(counters, plans.length)).to.deep.equal([]);
  });

  it('report a coverage event that never occurred, once there are enough runs', () => {
    const counters = new Counters();
    for (const name of SOMETIMES.slice(1)) counters.add(name);
    expect(unseen(counters, ENOUGH_SEEDS - 1)).to.deep.equal([]);
    expect(unseen(counters, ENOUGH_SEEDS)).to.deep.equal([SOMETIMES[0]]);
  });

  it('produce the same trace for the same seed, and a different one for another', async () => {
    const runs: RunResult[] = [];
    // The first has snapshots.
    for (const seed of [8, 8, 7]) runs.push(await simulate(generatePlan(seed, LONGEST_MS)));
    expect(runs[1]!.hash).to.equal(runs[0]!.hash);
    expect(runs[1]!.events).to.equal(runs[0]!.events);
    expect(runs[2]!.hash).not.to.equal(runs[0]!.hash);
  });

  it('read old entries from the journal and catch up on thousands of entries', async () => {
    const plan = generatePlan(4, LONGEST_MS);
    const clients = { ...plan.clients, query: 1, think_ms: 20 };
    const result = await simulate({ ...plan, nodes: 3, prehistory: 5_000, clients });
    await expectClean(result);
    expect(result.counters.get('entries loaded')).to.be.greaterThan(0);
  });

  it('keep their first leader when there are no faults', async () => {
    const calm = calmPlan(5);
    const network = {
      ...calm.network,
      loss: 0,
      duplicate: 0,
      replay: 0,
      spike: 0,
      least_ms: 0.1,
      most_ms: 1,
    };
    const clients = { ...calm.clients, count: 3, think_ms: 50, reads: 0 };
    const result = await simulate({ ...calm, nodes: 5, clients, network });
    await expectClean(result);
    expect(result.counters.get('terms')).to.be.at.most(2); // The second term follows the shutdown of a minority.
    expect(result.counters.get('operations completed')).to.be.greaterThan(10);
  });

  for (const nodes of [3, 5]) {
    it(`defer most proposals of one writer among ${nodes} voters, and no follower misses an entry`, async () => {
      const result = await simulate(oneWriterPlan(1, nodes));
      await expectClean(result);
      const { counters } = result;
      expect(counters.get('operations completed')).to.be.greaterThan(200);
      expect(counters.get('proposals sent after they were chosen')).to.be.greaterThan(
        counters.get('operations completed') / 2,
      );
      expect(counters.get('steps with missing entries')).to.equal(0);
    });
  }

  it('lose no write if machines fail while proposals are deferred', async () => {
    for (let seed = 1; seed <= (EVERY ? 60 : 3); seed++) {
      const actions: TimedAction[] = [
        { kind: 'disk-hang', node: seed % 3, for_ms: 100, at_ms: 1_200 },
        { kind: 'crash', node: (seed + 1) % 3, power: true, effects: seed, down_ms: 100, at_ms: 1_500 },
        { kind: 'crash', node: 'leader', power: true, effects: seed, down_ms: 100, at_ms: 2_400 },
      ];
      const result = await simulate({ ...oneWriterPlan(seed, 3), actions });
      await expectClean(result);
      expect(result.counters.get('proposals sent after they were chosen')).to.be.greaterThan(50);
    }
  });

  it('serve a light load', async () => {
    const plan = JSON.parse(readFileSync(LIGHT_LOAD, 'utf8')) as Plan;
    const result = await simulate({ ...plan, duration_ms: 400_000 });
    await expectClean(result);
    expect(result.counters.get('terms')).to.be.greaterThan(1);
    expect(result.counters.get('operations completed')).to.be.greaterThan(600);
  });

  it('keep serving without a node whose journal is corrupt', async () => {
    for (let seed = 1; seed <= 2; seed++) {
      const how = seed % 2 === 0 ? 'zero' : 'flip';
      const action = { kind: 'damage', node: 1, how, down_ms: 100, at_ms: 5_000 } as const;
      const plan = { ...holesPlan(seed), segment_bytes: 4096, probes: 1, actions: [action] };
      const result = await simulate(plan);
      await expectClean(result);
      expect(result.counters.get('damaged journal refused')).to.equal(1);
      expect(result.counters.get('operations completed')).to.be.greaterThan(0);
    }
  });

  itSlow(
    'keep serving despite a client that uses other sessions and an application that sends invalid responses',
    async () => {
      const counters = new Counters();
      for (let seed = 1; seed <= 6; seed++) {
        const clients = { ...generatePlan(seed, LONGEST_MS).clients, count: 4, depth: 16, think_ms: 20 };
        const odd = { has_app: true, intruder_ms: 50, odd_answers: 0.1 };
        const result = await simulate({
          ...calmPlan(seed),
          nodes: 3,
          duration_ms: 6_000,
          clients,
          ...odd,
        });
        await expectClean(result);
        counters.merge(result.counters);
      }
      for (const name of [
        'intruder',
        ...['twice', 'never-sent', 'out-of-order'].map((oddity) => `invalid application response, ${oddity}`),
      ]) {
        expect(counters.get(`fault: ${name}`), name).to.be.greaterThan(10);
      }
      for (const code of ['no-such-session', 'not-connected', 'foreign-id', 'session-taken-over']) {
        expect(counters.get(`reply: ${code}`), code).to.be.greaterThan(0);
      }
    },
  );

  it('recover from a damaged snapshot of a cutover with the member that has the other copy', async () => {
    const result = await simulate(generatePlan(875));
    await expectClean(result);
    expect(result.counters.get('version cutovers')).to.be.at.least(1);
    expect(result.counters.get('snapshots: snapshot-damaged')).to.equal(2);
  });

  for (const name of readdirSync(REGRESSIONS).filter((each) => each.endsWith('.json'))) {
    it(`pass the regression plan ${name}`, async () => {
      const plan = JSON.parse(readFileSync(new URL(name, REGRESSIONS), 'utf8')) as Plan;
      await expectClean(await simulate(plan));
    });
  }
});
