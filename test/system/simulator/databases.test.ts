import { expect } from 'chai';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { itSlow } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { generateDatabasePlan } from './generate-databases.js';
import { simulate } from './simulation.js';
import {
  CALM_DISK,
  CALM_NETWORK,
  FIXED,
  type Plan,
  type TimedAction,
  type VersionsPlan,
} from './world/plan.js';

/** Seeds that have found a fault. */
const REGRESSIONS = {
  'a machine with a stray file leaves no upgrade unprotected': 12,
  'two slow requests do not rotate the leadership forever': 1,
  'a rollback before the second snapshot replaces the database': 2,
  'the last node of an upgrade replaces its database': 62,
  'a version that migrates and fails leaves no trusted database': 38,
  'an interrupted load is repeated': 248,
  'a member that joins after an upgrade does not replay the old entries': 148,
  'a cluster that has served without a name gets one': 4,
};

const SEEDS = 200;

/** A cluster whose next version responds differently. Odd seeds run the application only on the leader. */
function withSlowRequests(
  seed: number,
  slow: NonNullable<VersionsPlan['slow']>,
  actions: readonly TimedAction[],
): Plan {
  const opaque = { one_of: 1, is_opaque: true };
  return {
    seed,
    nodes: 3,
    has_app: true,
    prehistory: 0,
    duration_ms: Math.max(...actions.map(({ at_ms }) => at_ms)) + 35_000,
    timers_first: 0,
    skew: 0,
    network: CALM_NETWORK,
    disk: CALM_DISK,
    actions,
    clients: {
      count: 1,
      depth: 1,
      think_ms: 300,
      patience_ms: 6_000,
      ask_again: 0,
      query: 0,
      leave: 0,
      half_close: 0,
      long_values: false,
    },
    snapshots: { log_bytes: 1e9, state_bytes: 100, failures: 0 },
    versions: { rules: [0, 1].map((salt) => ({ ...opaque, salt })), deaths: 0, heals_all: true, slow },
  };
}

/** A request never ends. The operator presses Ctrl-C, and then corrects the application. */
function stopDuringHang(seed: number, at_ms: number): Plan {
  const restart = { kind: 'version', node: 'all', version: FIXED + 1, how: 'stop', down_ms: 3_000 } as const;
  return withSlowRequests(seed, { entries: [8] }, [{ ...restart, installs_afterwards: true, at_ms }]);
}

/** A replay would take 40 s. The leader is stopped first, the others 2 s later, and all return with another version. */
function leaderStopsFirst(leader: number): Plan {
  const entries = Array.from({ length: 10 }, (_, i) => 5 + i);
  const restart = {
    kind: 'version',
    version: 1,
    how: 'done',
    down_ms: 33_000,
    installs_afterwards: true,
  } as const;
  const stops = [0, 1, 2].map((node) => ({ ...restart, node, at_ms: node === leader ? 50_000 : 52_000 }));
  return withSlowRequests(1, { entries, ms: 4_000 }, [
    { kind: 'hand-over', node: 'leader', to: leader, at_ms: 1_000 },
    ...stops,
  ]);
}

describe('simulated applications with their own database, or with slow requests', function () {
  this.timeout(1_200_000);

  async function expectSuccess(plan: Plan): Promise<void> {
    expect((await simulate(plan)).failure?.message, `seed ${plan.seed}`).to.equal(undefined);
  }

  for (const [title, seed] of Object.entries(REGRESSIONS)) {
    it(title, () => expectSuccess(generateDatabasePlan(seed)));
  }

  for (const [placement, seed] of Object.entries({ 'on the leader': 1, 'on every node': 2 })) {
    for (const at_ms of [5_000, 14_000, 25_000]) {
      it(`a stop after ${at_ms} ms saves the state before an endless request, ${placement}`, () =>
        expectSuccess(stopDuringHang(seed, at_ms)));
    }
  }

  it('a leader that stops first spares its successor a long replay', () =>
    expectSuccess(leaderStopsFirst(0)));

  itSlow(`keep the state of the log, over ${SEEDS} seeds`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) await expectSuccess(generateDatabasePlan(seed));
  });

  for (const [mutant, plan, kind] of [
    ['responses_before_name', generateDatabasePlan(12), '15 unnamed'],
    ['name_needs_agreement', { ...generateDatabasePlan(12), actions: [] }, 'liveness'],
    ['start_unmarked', generateDatabasePlan(38), '7 applied'],
    ['standby_unmarked', generateDatabasePlan(62), '7 applied'],
    ['load_trusted_early', generateDatabasePlan(248), '7 applied'],
    ['foreign_files_resume', generateDatabasePlan(2), '7 applied'],
    ['every_hang_steps_down', generateDatabasePlan(1), 'liveness'],
    ['close_never_rewinds', stopDuringHang(2, 5_000), 'outage'],
    ['hang_needs_progress', stopDuringHang(1, 14_000), 'outage'],
    ['successor_replays', leaderStopsFirst(0), 'outage'],
  ] as const) {
    itWithMutants(`reveal the mutant ${mutant}`, async () => {
      const { failure } = await withMutantAsync(mutant, () => simulate(plan));
      expect(failure?.kind).to.equal(kind);
    });
  }
});

await loadMutantTests(import.meta.url);
