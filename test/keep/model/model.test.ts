import { expect } from 'chai';
import { namesOf, withMutant } from '../../../tools/mutants/switches.js';
import { Counters } from '../../system/simulator/report/counters.js';
import { ENOUGH_SEEDS, run, unseen, type Options } from './run.js';
import { EVERY } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { REPLICATION_MUTANTS } from '../../../tools/mutants/replication.js';
import { FIREWALLS, NO_FIREWALL } from '../../system/simulator/world/link-checks.js';

type Mutant = keyof typeof REPLICATION_MUTANTS;

/** Each mutant must be detected within this many seeds. */
const CANDIDATES = 400;

/** The rule that each mutant violates first (docs/design/replication.md). */
const BREAKS: Readonly<Record<Mutant, string>> = {
  epoch_begins_twice: 'R1',
  earlier_epoch_counts: 'R2',
  any_session_counts: 'R2',
  order_unchecked: 'R2',
  unfinished_parts_stay: 'R3',
  copy_not_awaited: 'R3',
  earlier_life_holds: 'R3',
  answer_not_awaited: 'R4',
  earlier_question_counts: 'R4',
  commits_not_awaited: 'R4',
  later_words_unchecked: 'R4',
  early_check_covers_later_output: 'R4',
  check_precedes_input: 'R4',
  late_answer_counts: 'R4',
  blocked_poll_releases: 'R4',
  staged_data_releases: 'R4',
  error_counts: 'R4',
  other_change_repeated: 'R4',
  own_files_read: 'R3',
  end_ignored: 'R6',
  earlier_program_stays: 'R7',
};

/** Mutants whose effect on clients needs too rare a combination of faults. */
const HARDLY_SEEN: readonly Mutant[] = [
  'epoch_begins_twice',
  'earlier_life_holds',
  'later_words_unchecked',
  'early_check_covers_later_output',
  'check_precedes_input',
  'late_answer_counts',
  'earlier_program_stays',
];

/** Mutants that a node detects by itself, with the assertions of its state machine. */
const ASSERTED: readonly Mutant[] = [
  'answer_not_awaited',
  'earlier_question_counts',
  'late_answer_counts',
  'staged_data_releases',
  'error_counts',
];

/** Returns the first seed that violates `rule`, if any. */
function findSeed(rule: string, options?: Options): number | undefined {
  for (let seed = 1; seed <= CANDIDATES; seed++) if (run(seed, options).violation?.kind === rule) return seed;
  return undefined;
}

describe('keep, model', function () {
  this.timeout(60_000);

  it(`satisfies every rule under all faults in ${ENOUGH_SEEDS} runs`, () => {
    const counters = new Counters();
    for (let seed = 1; seed <= ENOUGH_SEEDS; seed++) {
      const { violation, counters: seen } = run(seed);
      if (violation !== undefined) {
        expect.fail(`npm run seeded -- replication --seed ${seed} shows how it fails: ${violation.message}`);
      }
      counters.merge(seen);
    }
    expect(unseen(counters, ENOUGH_SEEDS), 'situations that no run reached').to.deep.equal([]);
  });

  for (const [packets, firewallOn] of Object.entries(FIREWALLS)) {
    it(`replaces a primary that drops ${packets}`, () => {
      let replaced = 0;
      for (let seed = 1; seed <= (EVERY ? 50 : 4); seed++) {
        const { violation, counters } = run(seed, { firewallOn });
        expect(violation?.message, `seed ${seed}`).to.equal(undefined);
        replaced += counters.get('primaries behind a firewall');
      }
      expect(replaced).to.be.above(0);
    });
  }

  it('detects the outage if the link checks miss the firewall', () => {
    expect(findSeed('liveness', { firewallOn: () => NO_FIREWALL })).to.be.below(5);
  });

  it('is deterministic for a given seed', () => {
    const traceOf = (seed: number): string[] => {
      const lines: string[] = [];
      run(seed, { trace: (line) => lines.push(line) });
      return lines;
    };
    expect(traceOf(7)).to.deep.equal(traceOf(7));
    expect(traceOf(7)).to.not.deep.equal(traceOf(8));
  });

  for (const [mutant, rule] of Object.entries(BREAKS) as [Mutant, string][]) {
    itWithMutants(`detects ${mutant}`, () => {
      const seed = withMutant(mutant, () => findSeed(rule));
      if (seed === undefined) expect.fail(`${mutant} breaks ${rule} in none of ${CANDIDATES} runs`);
      if (ASSERTED.includes(mutant)) {
        expect(withMutant(mutant, () => run(seed)).has_false_assertion).to.equal(true);
      }
      expect(run(seed).violation?.message).to.equal(undefined);
    });
  }

  if (EVERY) {
    itWithMutants('detects most mutants from the observations of clients alone', () => {
      const easy = namesOf(REPLICATION_MUTANTS).filter((mutant) => !HARDLY_SEEN.includes(mutant));
      const unnoticed = easy.filter(
        (mutant) => withMutant(mutant, () => findSeed('seen', { only_clients: true })) === undefined,
      );
      expect(unnoticed).to.deep.equal([]);
    });
  }
});

await loadMutantTests(import.meta.url);
