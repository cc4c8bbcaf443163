import { expect } from 'chai';
import { run } from '../../tools/conform/run.js';
import type { Harness, Suite } from '../../tools/conform/harness/suite.js';
import type { Check } from '../../tools/conform/common/check.js';
import type { Clause } from '../../tools/conform/common/clauses.js';
import { LANGUAGES } from '../clients/languages.js';
import { some } from '../faults/support/mode.js';
import { PROJECT } from '../support/project.js';

/** The languages whose clients and applications are examined by `npm test`; `npm run test:faults` takes all. */
export const EXAMINED = some(1, LANGUAGES);

/** Longer than anything takes on a busy machine. */
export const PATIENCE_MS = 20_000;

/** Who has made a mistake may be silent for ever. */
export const SHORT_MS = 2_000;

/** Checks that go on side by side; they wait most of the time. */
export const JOBS = 4;

/** A built program of this folder, by its name or its file. */
export function program(name: string, ...mistakes: readonly string[]): string[] {
  return [
    process.execPath,
    `${PROJECT}dist/test/conform/${name.includes('.') ? name : `${name}.js`}`,
    ...mistakes,
  ];
}

/** That every rule is kept; or those of `only`. `untold` names the checks that can't tell anything here. */
export async function expectKept<Of extends Harness, One extends Check<Of>>(
  suite: Suite<Of, One>,
  {
    only = [],
    untold = [],
    jobs = JOBS,
  }: { readonly only?: readonly string[]; readonly untold?: readonly string[]; readonly jobs?: number } = {},
): Promise<void> {
  const findings = await run(suite, { only, jobs });
  const others = findings.filter(
    ({ outcome, name }) => outcome !== (untold.includes(name) ? 'untold' : 'kept'),
  );
  expect(others).to.deep.equal([]);
}

/**
 * A mistake, the check that finds it, the clause that this names, and a part of what it says was found: a program that does
 * nothing at all breaks the same clauses.
 */
export type Mistake = readonly [mistake: string, check: string, clause: Clause, why: string];

/** That each mistake is found by its check, with the right clause, and for what it is. */
export async function expectCaught<Of extends Harness, One extends Check<Of>>(
  mistakes: readonly Mistake[],
  suiteOf: (mistake: string) => Suite<Of, One>,
): Promise<void> {
  const found: Mistake[] = [];
  const waiting = [...mistakes.entries()];
  const work = async (): Promise<void> => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const [index, [mistake, check, , part]] = next;
      const [finding] = await run(suiteOf(mistake), { only: [check], jobs: 1 });
      const { outcome, why = '', ...named } = finding!;
      const isCaught = outcome === 'broken' && why.includes(part);
      found[index] = [mistake, check, named.clause, isCaught ? part : `${outcome}: ${why}`];
    }
  };
  await Promise.all(Array.from({ length: JOBS }, work));
  expect(found).to.deep.equal(mistakes);
}
