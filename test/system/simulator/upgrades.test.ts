import { expect } from 'chai';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { EVERY } from '../../support/depth.js';
import { generateUpgradePlan } from './generate-upgrades.js';
import { simulate } from './simulation.js';
import { CALM_DISK, CALM_NETWORK, type Plan, type TimedAction } from './world/plan.js';

/** Seeds that have found a fault. */
const REGRESSIONS = {
  'a replay after a crash changes no value that was read': 103,
  'a slow save survives a stop with leader-only placement': 47,
  'a leader whose application is still starting cuts over by a snapshot': 73,
  'Done saves a final snapshot': 33,
  'two of three nodes stop without leaving a request in doubt': 49,
  'the remedies for a crashing request work without one member': 150,
  'the snapshot test starts no new files under the old name': 252,
  'a snapshot that a killed process has received is flushed before the journal is compacted': 209,
  'a second crashing request, logged before the skip of the first, has a remedy': 1682,
  'an idle single node logs the first time entry for a new version': 3935,
  'a leader that stops at the start of its term leaves no request in doubt': 2052,
  'a standby that is transferring leadership activates no version': 5413,
  'a crashing request has a remedy if a member recovers from a crash after it': 3780,
  'a crashing request has a remedy if it precedes the read index of a member that has crashed': 266,
};

const SEEDS = EVERY ? 200 : 4;

/**
 * All nodes stop during a call that is longer than a follower waits for a close to begin. They return with a
 * version that responds differently. The seed selects leader-only placement.
 */
const STOP_DURING_CALL: Plan = {
  ...{ seed: 1, nodes: 3, has_app: true, prehistory: 0, duration_ms: 40_000, timers_first: 0, skew: 0 },
  ...{ network: CALM_NETWORK, disk: CALM_DISK },
  actions: [0, 1, 2].map((node) => ({
    kind: 'version',
    node,
    version: 1,
    how: 'stop',
    at_ms: 4_000,
    down_ms: 18_000,
  })),
  clients: {
    ...{ count: 2, depth: 1, think_ms: 200, patience_ms: 3_000, reads: 0.2, readers: 0 },
    ...{ ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false },
  },
  snapshots: { log_bytes: 1e9, state_bytes: 100, failures: 0 },
  versions: {
    rules: [0, 1].map((salt) => ({ salt, one_of: 1, makes_calls: true })),
    ...{ deaths: 0, heals_all: true, call_ms: 6_000 },
  },
};

/**
 * The first version hangs at the first requests, so a second one may decide them. Its leader fails while only
 * its own disk has the activation, and the operator returns to the first version, to which the clients retry.
 */
function hiddenActivation(seed: number, nodes: 2 | 3): Plan {
  return {
    ...{ seed, nodes, has_app: true, prehistory: 0, duration_ms: 30_000, timers_first: 0, skew: 0 },
    ...{ network: CALM_NETWORK, disk: { least_ms: 20, most_ms: 50 } },
    ...(nodes === 2 && { spares: 0, bucket: { faults: 0 } }),
    actions: [
      { kind: 'hide-activation', version: 0, for_ms: 15_000, at_ms: 3_000 },
      { kind: 'version', node: 'all', version: 1, how: 'stop', down_ms: 6_000, at_ms: 3_000 },
    ],
    clients: {
      ...{ count: 2, depth: 1, think_ms: 500, patience_ms: 3_000, reads: 0, readers: 0 },
      ...{ ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false },
    },
    versions: { rules: [0, 1].map((salt) => ({ salt, one_of: 1 })), deaths: 0, heals_all: true },
    step_fault: { step: 'write', effect: 'hung', on: 'all nodes', at_ms: 0, for_ms: 4_000 },
  };
}

/** The same, while readers accept any state. Even seeds run the application on every node. */
function withStaleReads(seed: number): Plan {
  const plan = hiddenActivation(seed, 3);
  return { ...plan, clients: { ...plan.clients, readers: 6, any_age: true } };
}

/** A node stops and misses writes. It is already campaigning when the others return from a power failure. */
const LAGGING_CANDIDATE: Plan = {
  ...{ seed: 10, nodes: 3, has_app: true, prehistory: 0, duration_ms: 12_000, timers_first: 0, skew: 0 },
  ...{ network: CALM_NETWORK, disk: { least_ms: 20, most_ms: 50 } },
  actions: [
    { kind: 'version', node: 2, version: 0, how: 'stop', down_ms: 3_000, at_ms: 3_000 },
    { kind: 'version', node: 0, version: 0, how: 'power', down_ms: 3_000, at_ms: 5_500 },
    { kind: 'version', node: 1, version: 0, how: 'power', down_ms: 3_000, at_ms: 5_500 },
  ],
  clients: {
    ...{ count: 2, depth: 1, think_ms: 200, patience_ms: 3_000, reads: 0 },
    ...{ ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false },
  },
  versions: { rules: [{ salt: 0, one_of: 1 }], deaths: 0, heals_all: true },
};

/** All nodes are killed. They return, and serve clients for seconds before a request crashes the application. */
const LATE_POISON: Plan = {
  ...{ seed: 1, nodes: 3, has_app: true, prehistory: 0, duration_ms: 12_000, timers_first: 0, skew: 0 },
  ...{ network: CALM_NETWORK, disk: CALM_DISK },
  actions: [{ kind: 'version', node: 'all', version: 0, how: 'kill', down_ms: 500, at_ms: 2_500 }],
  clients: {
    ...{ count: 2, depth: 1, think_ms: 200, patience_ms: 3_000, reads: 0 },
    ...{ ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false },
  },
  snapshots: { log_bytes: 1e9, state_bytes: 100, failures: 0 },
  versions: { rules: [{ salt: 0, one_of: 1 }], deaths: 0, heals_all: true, deadly_one_of: 100 },
};

/** Turns the last of four nodes into a learner. */
const DEMOTION: TimedAction = { kind: 'voters', node: 'leader', voter: 3, at_ms: 1_500 };

/**
 * The first version hangs at the first requests, but then executes them on a learner, which serves reads. The
 * voters restart with a second version, and one of them later returns to the first. With this seed, the first
 * request follows the demotion, which would otherwise mark it as answered.
 */
function readAtLearner(): Plan {
  const plan = withStaleReads(8);
  const restart = { kind: 'version', how: 'stop' } as const;
  return {
    ...plan,
    nodes: 4,
    clients: { ...plan.clients, think_ms: 2_000 },
    actions: [
      DEMOTION,
      ...[0, 1, 2].map((node) => ({ ...restart, node, version: 1, down_ms: 6_000, at_ms: 3_500 })),
      { kind: 'app-crash', node: 3, at_ms: 4_500 },
      { ...restart, node: 0, version: 0, down_ms: 100, at_ms: 20_000 },
    ],
  };
}

/** With this seed, the version is given, and the application saves slowly and leaves the file open. */
function replacedDuringFirstSave(): Plan {
  const plan = generateUpgradePlan(252);
  const actions = plan.actions.map((action) =>
    action.kind === 'install' ? { ...action, at_ms: 700 } : action,
  );
  return { ...plan, actions };
}

/**
 * One voter is lost. The others restart, and the files are replaced `delay_ms` later, while the new leader starts
 * its application. The seed selects leader-only placement.
 */
function replacedDuringStart(delay_ms: number): Plan {
  const restart = { kind: 'version', version: 0, how: 'stop', at_ms: 5_000, down_ms: 3_000 } as const;
  return {
    ...{ seed: 1, nodes: 3, has_app: true, prehistory: 0, duration_ms: 10_000, timers_first: 0, skew: 0 },
    ...{ network: CALM_NETWORK, disk: CALM_DISK },
    actions: [
      { kind: 'lose', node: 2, at_ms: 2_000 },
      ...[0, 1].map((node) => ({ ...restart, node })),
      { kind: 'install', version: 1, at_ms: 8_000 + delay_ms },
    ],
    clients: {
      ...{ count: 4, depth: 1, think_ms: 50, patience_ms: 3_000, reads: 0, readers: 0 },
      ...{ ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false },
    },
    snapshots: { log_bytes: 1e9, state_bytes: 100, failures: 0 },
    versions: { rules: [0, 1].map((salt) => ({ salt, one_of: 1 })), deaths: 0, heals_all: true },
  };
}

/** Adds readers and a learner to a plan of three nodes. The learner restarts together with one of the voters. */
function withLearner(plan: Plan): Plan {
  const voter = (plan.seed >> 1) % 3;
  const restarts = plan.actions.flatMap((action) =>
    action.kind === 'version' && action.node === voter ? { ...action, node: 3 } : [],
  );
  const actions = [DEMOTION, ...plan.actions, ...restarts];
  return { ...plan, nodes: 4, clients: { ...plan.clients, readers: 2 }, actions };
}

describe('simulated stops and application upgrades', function () {
  this.timeout(1_200_000);

  for (const [title, seed] of Object.entries(REGRESSIONS)) {
    it(title, async () => {
      expect((await simulate(generateUpgradePlan(seed))).failure?.message).to.equal(undefined);
    });
  }

  it('stopping followers keep voting while the leader waits for a slow call', async () => {
    expect((await simulate(STOP_DURING_CALL)).failure?.message).to.equal(undefined);
  });

  for (const [cluster, plan, mutant] of [
    ['three voters', hiddenActivation(2, 3), 'activation_stays_hidden'],
    ['a pair', hiddenActivation(2, 2), 'claim_ignores_activation'],
    ['three voters with stale reads', withStaleReads(6), 'stale_reads_unguarded'],
  ] as const) {
    it(`an activation on one disk of ${cluster} cannot change a later response`, async () => {
      const { failure, counters } = await simulate(plan);
      expect(failure?.message).to.equal(undefined);
      expect(counters.get('activations hidden')).to.equal(1);
    });

    itWithMutants(`reveal the mutant ${mutant}`, async () => {
      const { failure } = await withMutantAsync(mutant, () => simulate(plan));
      expect(failure?.kind).to.equal('15 open activation');
    });
  }

  it('a node that has crashed does not take its unanswered index from a lagging candidate', async () => {
    expect((await simulate(LAGGING_CANDIDATE)).failure?.message).to.equal(undefined);
  });

  itWithMutants('reveal the mutant candidate_index_adopted', async () => {
    const { failure } = await withMutantAsync('candidate_index_adopted', () => simulate(LAGGING_CANDIDATE));
    expect(failure?.kind).to.equal('15 unanswered');
  });

  it('a crashing request can be skipped once the members that have crashed have a read index', async () => {
    const { failure, counters } = await simulate(LATE_POISON);
    expect(failure?.message).to.equal(undefined);
    expect(counters.get('entries skipped')).to.be.at.least(1);
  });

  itWithMutants('reveal the mutant index_unrequested', async () => {
    const { failure } = await withMutantAsync('index_unrequested', () => simulate(LATE_POISON));
    expect(failure?.kind).to.equal('outage');
  });

  it('a new version changes no result that a learner has shown', async () => {
    expect((await simulate(readAtLearner())).failure?.message).to.equal(undefined);
  });

  itWithMutants('reveal the mutant learners_unconsulted', async () => {
    const { failure } = await withMutantAsync('learners_unconsulted', () => simulate(readAtLearner()));
    expect(failure?.kind).to.equal('15 versions');
  });

  it(`need no operator except in the exempt waits, over ${SEEDS} seeds`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      expect((await simulate(generateUpgradePlan(seed))).failure?.message, `seed ${seed}`).to.equal(
        undefined,
      );
    }
  });

  it('need no operator except in the exempt waits, with a learner', async () => {
    const plans = Array.from({ length: SEEDS / 2 }, (_, i) => generateUpgradePlan(i + 1));
    const of_three = plans.filter(({ nodes }) => nodes === 3);
    expect(of_three).not.to.be.empty;
    for (const plan of of_three) {
      expect((await simulate(withLearner(plan))).failure?.message, `seed ${plan.seed}`).to.equal(undefined);
    }
  });

  itWithMutants('reveal the mutant done_saves_nothing', async () => {
    const { failure } = await withMutantAsync('done_saves_nothing', () => simulate(generateUpgradePlan(33)));
    expect(failure?.kind).to.equal('outage');
  });

  it('files that are replaced while the application starts cause no outage beside a lost voter', async () => {
    for (let delay_ms = 400; delay_ms <= 700; delay_ms += 50) {
      expect((await simulate(replacedDuringStart(delay_ms))).failure?.message, `${delay_ms} ms`).to.equal(
        undefined,
      );
    }
  });

  itWithMutants('reveal the mutant admits_before_start', async () => {
    for (let delay_ms = 400; delay_ms <= 700; delay_ms += 50) {
      const run = () => simulate(replacedDuringStart(delay_ms));
      if ((await withMutantAsync('admits_before_start', run)).failure?.kind === 'outage') return;
    }
    expect.fail('no delay has revealed it');
  });

  it('files that are replaced during the first snapshot do not run under the given version', async () => {
    expect((await simulate(replacedDuringFirstSave())).failure?.message).to.equal(undefined);
  });

  itWithMutants('reveal the mutant named_files_unscanned', async () => {
    const { failure } = await withMutantAsync('named_files_unscanned', () =>
      simulate(replacedDuringFirstSave()),
    );
    expect(failure?.kind).to.equal('7 applied');
  });
});

await loadMutantTests(import.meta.url);
