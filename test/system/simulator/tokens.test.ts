import { expect } from 'chai';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { itSlow } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { generateDatabasePlan } from './generate-databases.js';
import { generateTokenPlan, steadyPlan, withTokens } from './generate-tokens.js';
import { CLUSTERS_WITH_IGNORANT_APP } from './node/app-process.js';
import { simulate } from './simulation.js';
import type { Plan, TimedAction, TokenPlan } from './world/plan.js';

const SEEDS = 200;

/** A mutant must be revealed by one of this many seeds of its plan. Most need the first. */
const MUTANT_SEEDS = 40;

const LEADER_IS_0: TimedAction = { kind: 'hand-over', node: 'leader', to: 0, at_ms: 1_000 };

/** Slow applications have responses outstanding at each checkpoint, and then all nodes lose power. */
function powerFailures(seed: number, tokens: TokenPlan = {}): Plan {
  const actions = [3_000, 7_000].flatMap((at_ms): TimedAction[] => [
    { kind: 'app-slow', node: 'leader', for_ms: 1_500, at_ms },
    { kind: 'app-crash', node: 'leader', at_ms: at_ms + 2_500 },
    { kind: 'restart-all', power: true, down_ms: 100, at_ms: at_ms + 3_000 },
  ]);
  return withTokens(steadyPlan(seed, actions), tokens);
}

/** The application commits by itself, so each crash needs a load, and many of those are interrupted. */
function interruptedLoads(seed: number): Plan {
  const crashes = [4_000, 5_500, 7_000, 8_500].map(
    (at_ms) => ({ kind: 'app-crash', node: 1, at_ms }) as const,
  );
  const snapshots = { log_bytes: 5_000, state_bytes: 100, failures: 0.5 };
  return withTokens({ ...steadyPlan(2 * seed, [LEADER_IS_0, ...crashes]), snapshots }, { own_commits: 0.3 });
}

/** The database of a follower is damaged. Its responses reveal that, or it exits with 117 and the node is killed. */
function corruption(seed: number, is_noticed: boolean): Plan {
  const at_ms = 4_000;
  const kill = {
    kind: 'version',
    node: 1,
    version: 0,
    how: 'kill',
    down_ms: 100,
    at_ms: at_ms + 50,
  } as const;
  const plan = steadyPlan(2 * seed, [LEADER_IS_0, ...(is_noticed ? [kill] : [])], true);
  const versions = { rules: [{ salt: 0, one_of: 1 }], deaths: 0, heals_all: true };
  return withTokens(
    { ...plan, duration_ms: 8_000, versions },
    { corruption: { node: 1, at_ms, is_noticed } },
  );
}

/** A member joins with the database of another cluster, and has no snapshot yet. */
function newMember(seed: number): Plan {
  const at_ms = 3_000;
  const plan = steadyPlan(2 * seed, [{ kind: 'add', node: 'leader', at_ms }], true);
  const snapshots = { log_bytes: 1e9, state_bytes: 200_000, failures: 0 };
  return withTokens({ ...plan, spares: 1, snapshots }, { replacements: 1 });
}

/** A version with tokens replaces one that cannot save, and all nodes restart while it replays the log. */
function interruptedReplay(seed: number, how: 'stop' | 'kill'): Plan {
  const restart = { kind: 'version', node: 'all', version: 1, down_ms: 100 } as const;
  // In these clusters the application has no read handler, which would make the cutover wait.
  const plan = steadyPlan(
    CLUSTERS_WITH_IGNORANT_APP * seed,
    [
      { ...restart, how: 'stop', at_ms: 4_000 },
      { ...restart, how, at_ms: 7_000 },
    ],
    true,
  );
  const rules = [
    { salt: 0, one_of: 1, lacks_save: true },
    { salt: 0, one_of: 1 },
  ];
  const slow = { entries: [10, 11, 12, 13, 14, 15, 16, 17], ms: 300 };
  return withTokens({ ...plan, versions: { rules, slow, deaths: 0, heals_all: true } }, {});
}

const PLANS = {
  'a stop during their first replay': (seed: number) => interruptedReplay(seed, 'stop'),
  'a crash during their first replay': (seed: number) => interruptedReplay(seed, 'kill'),
  'power failures': (seed: number) => powerFailures(seed),
  'lost commits': (seed: number) => powerFailures(seed, { lost_commits: 1 }),
  'interrupted loads': interruptedLoads,
  'a new member': newMember,
  'a divergence': (seed: number) => corruption(seed, false),
  'exit code 117': (seed: number) => corruption(seed, true),
  'upgrades and rollbacks': (seed: number) => withTokens(generateDatabasePlan(2 * seed), {}),
};

describe('simulated applications whose commits the node chooses', function () {
  this.timeout(1_200_000);

  async function expectSuccess(plan: Plan): Promise<number> {
    const { failure, counters } = await simulate(plan);
    expect(failure?.message, `seed ${plan.seed}`).to.equal(undefined);
    return counters.get('application resumed from a checkpoint');
  }

  for (const [title, planOf] of Object.entries(PLANS)) {
    it(`keep the state of the log through ${title}`, () => expectSuccess(planOf(1)));
  }

  it('resume on every node after every power failure', async () => {
    expect(await expectSuccess(powerFailures(2))).to.be.at.least(6);
  });

  it('retain the responses that arrive during a stop', async () => {
    const plan = generateTokenPlan(56);
    await expectSuccess({ ...plan, actions: plan.actions.slice(0, 2), duration_ms: 9_000 });
  });

  itSlow(`keep the state of the log, over ${SEEDS} seeds`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) await expectSuccess(generateTokenPlan(seed));
  });

  for (const [mutant, plan] of [
    ['checkpoint_before_responses', 'power failures'],
    ['checkpoint_omits_actions', 'power failures'],
    ['checkpoint_omits_time', 'power failures'],
    ['checkpoint_omits_responses', 'power failures'],
    ['entries_before_commit', 'power failures'],
    ['save_without_commit', 'interrupted loads'],
    ['newest_checkpoint_resumes', 'lost commits'],
    ['unknown_token_replays', 'a new member'],
    ['checkpoints_survive_load', 'interrupted loads'],
    ['checkpoints_survive_damage', 'a divergence'],
    ['checkpoints_survive_damage', 'exit code 117'],
    ['checkpoint_ignores_versions', 'upgrades and rollbacks'],
  ] as const) {
    itWithMutants(`reveal the mutant ${mutant} through ${plan}`, async () => {
      for (let seed = 1; seed <= MUTANT_SEEDS; seed++) {
        const { failure } = await withMutantAsync(mutant, () => simulate(PLANS[plan](seed)));
        if (failure === undefined) continue;
        expect(failure.kind).to.be.oneOf(['7 applied', '16 time', '17 due', '23 false alarm', 'app']);
        return;
      }
      expect.fail('no seed has revealed it');
    });
  }

  itWithMutants('reveal the mutant standby_commits_replay through an outage', async () => {
    const run = () => simulate(interruptedReplay(2, 'stop'));
    expect((await withMutantAsync('standby_commits_replay', run)).failure?.kind).to.equal('liveness');
  });
});

await loadMutantTests(import.meta.url);
