import { expect } from 'chai';
import { readdirSync, readFileSync } from 'node:fs';
import {
  mutants,
  namesOf,
  withMutant,
  withMutantAsync,
  type Mutant,
} from '../../../tools/mutants/switches.js';
import { EVERY } from '../../support/depth.js';
import type { Plan } from '../../system/simulator/world/plan.js';
import { simulate } from '../../system/simulator/simulation.js';
import { RandomNetwork, DEFAULT_ODDS } from '../../support/random-network.js';
import { SeededRandom } from '../../support/random.js';
import { Scenario } from '../../../tools/lab/scenario.js';
import { urlOf } from '../../support/project.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { PROTOCOL_MUTANTS } from '../../../tools/mutants/table.js';

/**
 * Checks that each mutant of the core (tools/mutants/table.ts) is detected, and that the same run passes without it.
 * The files in `plans` are simulator plans, named after their mutants.
 */

const PLANS = urlOf('test/tools/mutants/plans/');
const SCENARIOS = urlOf('test/tools/scenarios/');

/** The number of seeds tried per plan, because any change to the core alters the random choices of a run. */
const CANDIDATES = 100;

/**
 * The kind of failure that the simulator reports for each mutant. Two need a specific plan:
 *
 * `taken_taken_for_above` requires colliding rounds. Its plan gives one node a member list with an extra address
 * (`strange_lists`).
 *
 * `accept_over_chosen` affects the journal, not the votes: a peer is streamed the latest acceptance of an entry. Its
 * plan delivers a deposed leader's request late to an agent that has learned another value without a higher promise,
 * and then makes that agent the source for catch-up.
 */
const SIMULATED: Readonly<Partial<Record<Mutant, string>>> = {
  promise_not_durable: '3 durable',
  acceptance_not_durable: '3 durable',
  accept_without_raising: '4 monotonic',
  held_taken_for_below: 'core: nothing is accepted below a promise',
  taken_taken_for_above: '3 durable',
  most_votes_for_highest_round: '5 safe',
  promise_for_one_entry: '5 safe',
  round_reused_after_restart: '10 recovery',
  vote_over_a_hole: '3 durable',
  vote_over_a_round: '3 durable',
  duplicates_counted: '6 chosen',
  commit_at_acceptor: '6 chosen',
  stale_promise_counted: '5 safe',
  query_from_accepted: '6 chosen',
  quorum_one_short: '6 chosen',
  leader_at_round_zero: '5 safe',
  sessions_keyed_by_node: '8 once',
  reply_before_fsync: '6 chosen',
  omitted_read_as_none: '5 safe',
  length_read_as_empty: '5 safe',
  base_of_now: '10 recovery',
  installed_before_base: '3 durable',
  snapshot_not_durable: '3 durable',
  table_of_later: '8 once',
  commit_index_not_durable: '3 durable',
  response_before_earlier: '8 once',
  no_op_without_noset: '3 durable',
  notice_of_any_round: '6 chosen',
  accept_over_chosen: '6 chosen',
  duplicate_executed: '8 once',
  other_value_answered: '8 once',
  numbers_begin_anew: '8 once',
  probe_votes_per_message: '9 linearizable',
  inherited_not_awaited: '9 linearizable',
  read_before_applied: '9 linearizable',
  proposed_redirected: '9 definite',
  releases_taken_for_one: 'liveness',
  members_of_later: '13 voters',
  releases_unasked: '14 releases',
  watch_unconfirmed: '9 linearizable',
  own_clock_believed: '16 time',
  time_not_saved: '16 time',
  own_entry_counts_twice: '17 due',
  rings_early: '17 due',
  due_before_answers: '17 due',
  wishes_not_saved: '17 due',
  any_version_decides: '7 applied',
  unknown_is_alike: '15 versions',
};

interface ScenarioCase {
  readonly scenario: string;
  /** The scenario runs up to this command, and continues with `then`. */
  readonly upto: string;
  readonly then: readonly string[];
  readonly breaks: RegExp;
}

/** Mutants whose failure is too unlikely in a random run. */
const IN_SCENARIOS: Readonly<Partial<Record<Mutant, ScenarioCase>>> = {
  leader_installs: {
    scenario: 'a-snapshot-for-a-deposed-leader.txt',
    upto: '> stream 0',
    then: ['client ann request no=2 value=y', 'deliver all'],
    breaks: /an agent considers an unchosen value chosen/,
  },
  notice_after_foreign_learn: {
    scenario: 'trace-12-commit-notifications-of-a-deposed-leader.txt',
    upto: '> stream 0',
    // The deposed leader's next message claims that entry 0 is chosen.
    then: ['client ann request no=2 value=y', 'deliver all'],
    breaks: /an agent considers an unchosen value chosen/,
  },
  proposes_while_handing_over: {
    scenario: 'leadership-transfer.txt',
    upto: '> client ann request no=1 value=x',
    then: ['handover 0 2'],
    breaks: /a successor is named while entries are in flight/,
  },
  probe_number_reused: {
    scenario: 'reads-of-a-deposed-leader.txt',
    upto: '> deliver late',
    then: [],
    breaks: /a read misses an acknowledged write/,
  },
  unconfirmed_read_answered: {
    scenario: 'reads-of-a-deposed-leader.txt',
    upto: '> app 0 answers read=2 value=old',
    then: [],
    breaks: /a read misses an acknowledged write/,
  },
  question_number_reused: {
    scenario: 'reads-at-a-follower.txt',
    upto: '> deliver late',
    then: ['app 1 answers read=2 value=1'],
    breaks: /a read misses an acknowledged write/,
  },
  question_unprobed: {
    scenario: 'reads-at-a-follower-of-a-deposed-leader.txt',
    upto: '> client cat 1 read no=1 value=get-k',
    then: ['deliver all', 'app 1 answers read=1 value=old'],
    breaks: /a read misses an acknowledged write/,
  },
  unfenced: {
    scenario: 'the-fence.txt',
    upto: '> client bob request no=1 value=y',
    then: ['deliver all'],
    breaks: /two values are chosen/,
  },
  fence_not_durable: {
    scenario: 'the-fence.txt',
    upto: '> client bob request no=1 value=y',
    then: ['deliver all'],
    breaks: /two values are chosen/,
  },
  two_voters_at_once: {
    scenario: 'one-voter-at-a-time.txt',
    upto: '> members 0 voters=0,1,3',
    then: ['deliver all'],
    breaks: /an agent leads with a voter set that was never chosen/,
  },
  said_in_earlier_reign: {
    scenario: 'reads-across-two-terms.txt',
    upto: '> heal',
    then: ['timer 0 prepare', 'deliver all'],
    breaks: /a read misses an acknowledged write/,
  },
  nack_confirms_probe: {
    scenario: 'reads-of-a-deposed-leader.txt',
    upto: '> deliver 2->0 Nack',
    then: [],
    breaks: /a read misses an acknowledged write/,
  },
};

/** Membership mutants, which a random network detects quickly (test/core/random-network.test.ts). */
const IN_RANDOM_NETWORK: Readonly<Partial<Record<Mutant, RegExp>>> = {
  two_changes_in_reign: /two values are chosen|a voter set that was never chosen/,
  new_voters_in_old_reign: /considers an unchosen value chosen/,
  promised_unread: /the fence never exceeds the applied generation of voters/,
};

/** Mutants that other test files enable. */
const ELSEWHERE: Readonly<Partial<Record<Mutant, string>>> = {
  claims_unarmed: 'test/system/simulator/model-checker/tiebreaker.test.ts',
  armed_survives_change: 'test/system/simulator/model-checker/tiebreaker.test.ts',
  armed_by_old_leader: 'test/system/simulator/model-checker/tiebreaker.test.ts',
  claim_outlives_generation: 'test/system/simulator/model-checker/tiebreaker.test.ts',
  claim_ignores_pending_change: 'test/system/simulator/model-checker/tiebreaker.test.ts',
  claim_drops_accepted: 'test/system/simulator/model-checker/tiebreaker.test.ts',
  claim_term_adds_voter: 'test/system/simulator/model-checker/tiebreaker.test.ts',
  claim_timeout_is_success: 'test/cluster/tiebreaker/claim.system.test.ts',
  claim_without_flags: 'test/cluster/tiebreaker/claim.system.test.ts',
  flag_read_first: 'test/cluster/tiebreaker/claim.system.test.ts',
  claim_unconditional: 'test/cluster/tiebreaker/claim.system.test.ts',
  claim_deleted: 'test/system/simulator/pair.test.ts',
  spent_claim_stays: 'test/system/simulator/pair.test.ts',
  sole_voter_must_be_armed: 'test/system/simulator/pair.test.ts',
  probe_confirms_later: 'test/system/simulator/model-checker/snapshots-and-reads.test.ts',
  vote_omits_by_bytes: 'test/system/simulator/links.test.ts',
  repeated_in_transit: 'test/system/simulator/links.test.ts',
  arrival_unnoticed: 'test/system/simulator/links.test.ts',
  closed_connection_holds: 'test/system/simulator/links.test.ts',
  count_outlives_connection: 'test/system/simulator/links.test.ts',
  fetches_in_transit: 'test/system/simulator/links.test.ts',
  hole_never_fetched: 'test/system/simulator/links.test.ts',
  transit_is_a_stall: 'test/system/simulator/links.test.ts',
  repeats_are_progress: 'test/system/simulator/links.test.ts',
  lagging_leader_stays: 'test/system/simulator/links.test.ts',
  outdated_fetch_continues: 'test/system/simulator/links.test.ts',
  chosen_backlog_retained: 'test/system/simulator/links.test.ts',
  interval_without_back_off: 'test/system/simulator/links.test.ts',
  interval_short_when_idle: 'test/system/simulator/links.test.ts',
  holes_unreported: 'test/core/long-campaign.system.test.ts',
  skip_past_executed: 'test/core/skips.test.ts',
  last_change_counts: 'test/system/simulator/model-checker/members.test.ts',
  time_goes_back: 'test/app/stream/app-stream.test.ts',
  silent_entries_unanswered: 'test/app/stream/app-stream.test.ts',
  floors_not_saved: 'test/snapshots/sessions.test.ts',
  sessions_saved_by_id: 'test/snapshots/sessions.test.ts',
  keys_not_saved: 'test/system/simulator/keys.test.ts',
  compacted_key_matches_any_value: 'test/system/simulator/keys.test.ts',
  keys_before_format: 'test/system/simulator/keys.test.ts',
  older_state_answers: 'test/core/state/versions.test.ts',
  version_unread: 'test/core/state/versions.test.ts',
  version_taken_in_between: 'test/core/state/versions.test.ts',
  snapshot_names_no_version: 'test/core/state/versions.test.ts',
  members_forget_version: 'test/core/state/versions.test.ts',
  waiting_saves: 'test/app/runtime/application.test.ts',
  absent_report_counts: 'test/app/common/evidence.test.ts',
  earlier_report_counts: 'test/app/common/evidence.test.ts',
  replay_confirms_reads: 'test/app/common/evidence.test.ts',
  follower_exits_early: 'test/app/upgrade/state-machine.test.ts',
  admits_after_close: 'test/app/upgrade/state-machine.test.ts',
  final_snapshot_on_one_disk: 'test/app/upgrade/state-machine.test.ts',
  step_down_ends_save: 'test/app/upgrade/state-machine.test.ts',
  stop_without_limit: 'test/app/upgrade/state-machine.test.ts',
  stop_never_ends: 'test/app/upgrade/state-machine.test.ts',
  successor_unscanned: 'test/app/upgrade/state-machine.test.ts',
  stop_unconfirmed: 'test/app/upgrade/state-machine.test.ts',
  closes_despite_successor: 'test/app/upgrade/state-machine.test.ts',
  activation_stays_hidden: 'test/system/simulator/upgrades.test.ts',
  claim_ignores_activation: 'test/system/simulator/upgrades.test.ts',
  stale_reads_unguarded: 'test/system/simulator/upgrades.test.ts',
  candidate_index_adopted: 'test/system/simulator/upgrades.test.ts',
  index_unrequested: 'test/system/simulator/upgrades.test.ts',
  learners_unconsulted: 'test/system/simulator/upgrades.test.ts',
  admits_before_start: 'test/system/simulator/upgrades.test.ts',
  done_saves_nothing: 'test/system/simulator/upgrades.test.ts',
  named_files_unscanned: 'test/system/simulator/upgrades.test.ts',
  responses_before_name: 'test/system/simulator/databases.test.ts',
  name_needs_agreement: 'test/system/simulator/databases.test.ts',
  start_unmarked: 'test/system/simulator/databases.test.ts',
  standby_unmarked: 'test/system/simulator/databases.test.ts',
  load_trusted_early: 'test/system/simulator/databases.test.ts',
  foreign_files_resume: 'test/system/simulator/databases.test.ts',
  checkpoint_before_responses: 'test/system/simulator/tokens.test.ts',
  checkpoint_omits_actions: 'test/system/simulator/tokens.test.ts',
  checkpoint_omits_time: 'test/system/simulator/tokens.test.ts',
  checkpoint_omits_responses: 'test/system/simulator/tokens.test.ts',
  entries_before_commit: 'test/system/simulator/tokens.test.ts',
  save_without_commit: 'test/system/simulator/tokens.test.ts',
  newest_checkpoint_resumes: 'test/system/simulator/tokens.test.ts',
  unknown_token_replays: 'test/system/simulator/tokens.test.ts',
  standby_commits_replay: 'test/system/simulator/tokens.test.ts',
  checkpoints_survive_load: 'test/system/simulator/tokens.test.ts',
  checkpoints_survive_damage: 'test/system/simulator/tokens.test.ts',
  checkpoint_ignores_versions: 'test/system/simulator/tokens.test.ts',
  idle_audits_only: 'test/system/simulator/audits.test.ts',
  unequal_bytes_differ: 'test/system/simulator/audits.test.ts',
  leader_is_always_right: 'test/system/simulator/audits.test.ts',
  majority_is_always_right: 'test/system/simulator/audits.test.ts',
  challenge_is_ignored: 'test/system/simulator/audits.test.ts',
  repair_destroys_state: 'test/system/simulator/audits.test.ts',
  doubted_state_serves: 'test/system/simulator/audits.test.ts',
  different_draft_is_retained: 'test/system/simulator/audits.test.ts',
  challenged_response_is_cached: 'test/system/simulator/audits.test.ts',
  standby_loads_adopted_state: 'test/system/simulator/audits.test.ts',
  checkpoint_ignores_skips: 'test/app/runtime/resume.test.ts',
  empty_token_replays: 'test/app/runtime/resume.test.ts',
  every_hang_steps_down: 'test/system/simulator/databases.test.ts',
  close_never_rewinds: 'test/system/simulator/databases.test.ts',
  hang_needs_progress: 'test/system/simulator/databases.test.ts',
  successor_replays: 'test/system/simulator/databases.test.ts',
  name_is_final_at_once: 'test/app/upgrade/first-version.test.ts',
  calls_in_doubt_omitted: 'test/app/time/timekeeper.test.ts',
  calls_in_doubt_made: 'test/app/time/timekeeper.test.ts',
  state_on_one_disk: 'test/app/upgrade/cutover.test.ts',
};

function storedPlan(mutant: Mutant): Plan {
  return JSON.parse(readFileSync(new URL(`${mutant}.json`, PLANS), 'utf8')) as Plan;
}

/** Returns a plan with which the simulator reports the expected failure, or undefined if no candidate seed does. */
async function detectingPlan(mutant: Mutant, breaks: string): Promise<Plan | undefined> {
  const plan = storedPlan(mutant);
  for (let i = 0; i < CANDIDATES; i++) {
    const candidate = { ...plan, seed: plan.seed + i };
    if ((await withMutantAsync(mutant, () => simulate(candidate))).failure?.kind === breaks) return candidate;
  }
  return undefined;
}

/** Runs a random network with membership changes. */
function runRandomNetwork(seed: number): void {
  const odds = { ...DEFAULT_ODDS, members: 0.02, crash: 0.003, fresh: 0.7, compact: 0.02 };
  new RandomNetwork(new SeededRandom(seed), 1 + (seed % 5), odds).run(4_000);
}

/** Returns the first candidate seed with which the random network detects the mutant. */
function detectingSeed(mutant: Mutant, breaks: RegExp): number {
  for (let seed = 1; seed <= CANDIDATES; seed++) {
    try {
      withMutant(mutant, () => runRandomNetwork(seed));
    } catch (error) {
      expect(String(error)).to.match(breaks);
      return seed;
    }
  }
  return expect.fail(`survives ${CANDIDATES} random networks`);
}

function runScenario({ scenario, upto, then }: ScenarioCase): void {
  const lines = readFileSync(new URL(scenario, SCENARIOS), 'utf8').split('\n');
  const last = lines.indexOf(upto);
  expect(last, upto).to.be.above(0);
  const cluster = new Scenario();
  const commands = lines.slice(0, last + 1).filter((line) => line.startsWith('> '));
  for (const command of [...commands.map((line) => line.slice(2)), ...then]) cluster.run(command);
}

describe('mutants', function () {
  this.timeout(180_000);

  itWithMutants('each have a detecting test, and are disabled again after a test throws', () => {
    const found = [SIMULATED, IN_SCENARIOS, IN_RANDOM_NETWORK, ELSEWHERE].flatMap((some) =>
      Object.keys(some),
    );
    expect(found).to.have.members(namesOf(PROTOCOL_MUTANTS));
    for (const [mutant, test] of Object.entries(ELSEWHERE)) {
      expect(readFileSync(urlOf(test), 'utf8'), test).to.include(`'${mutant}'`);
    }
    expect(readdirSync(PLANS)).to.have.members(Object.keys(SIMULATED).map((mutant) => `${mutant}.json`));
    const fails = (): never => withMutant('quorum_one_short', () => expect.fail('on purpose'));
    expect(fails).to.throw('on purpose');
    expect(Object.values(mutants)).to.not.include(true);
  });

  for (const [mutant, breaks] of Object.entries(SIMULATED) as [Mutant, string][]) {
    itWithMutants(`${mutant} is detected by the simulator`, async () => {
      const plan = await detectingPlan(mutant, breaks);
      if (plan === undefined) expect.fail(`survives ${CANDIDATES} seeds of its plan`);
      // The control run takes longer than the run that fails, and test/system/simulator covers the clean code.
      if (EVERY) expect((await simulate(plan)).failure?.message).to.equal(undefined);
    });
  }

  for (const [mutant, example] of Object.entries(IN_SCENARIOS) as [Mutant, ScenarioCase][]) {
    itWithMutants(`${mutant} is detected by a scenario`, () => {
      expect(() => withMutant(mutant, () => runScenario(example))).to.throw(example.breaks);
      runScenario(example);
    });
  }

  for (const [mutant, breaks] of Object.entries(IN_RANDOM_NETWORK) as [Mutant, RegExp][]) {
    itWithMutants(`${mutant} is detected by a random network`, () => {
      // The same seed passes without the mutant.
      runRandomNetwork(detectingSeed(mutant, breaks));
    });
  }
});

await loadMutantTests(import.meta.url);
