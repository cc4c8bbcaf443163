import { expect } from 'chai';
import { run } from '../../../tools/conform/run.js';
import type { Harness, Suite } from '../../../tools/conform/harness/suite.js';
import type { Check } from '../../../tools/conform/common/check.js';
import type { Clause } from '../../../tools/conform/common/clauses.js';
import { LANGUAGES } from '../../project/clients/languages.js';
import { some } from '../../support/depth.js';
import { PROJECT } from '../../support/project.js';

/** The languages that CI checks. `npm run test:faults` checks all. */
export const CHECKED_LANGUAGES = some(1, LANGUAGES);

/** A generous timeout for busy machines. */
export const LONG_TIMEOUT_MS = 20_000;

/** A short timeout for mutants, which may never respond. */
export const SHORT_TIMEOUT_MS = 2_000;

/** The number of concurrent checks, which mostly wait. */
export const JOBS = 4;

/** Returns the command of a built program in this directory, given its name or file. */
export function program(name: string, ...mutants: readonly string[]): string[] {
  return [
    process.execPath,
    `${PROJECT}dist/test/tools/conform/${name.includes('.') ? name : `${name}.js`}`,
    ...mutants,
  ];
}

/** Asserts that all checks, or those in `only`, pass. The checks in `inconclusive` must be inconclusive instead. */
export async function expectPasses<Of extends Harness, One extends Check<Of>>(
  suite: Suite<Of, One>,
  {
    only = [],
    inconclusive = [],
    jobs = JOBS,
  }: {
    readonly only?: readonly string[];
    readonly inconclusive?: readonly string[];
    readonly jobs?: number;
  } = {},
): Promise<void> {
  const findings = await run(suite, { only, jobs });
  const others = findings.filter(
    ({ outcome, name }) => outcome !== (inconclusive.includes(name) ? 'untold' : 'kept'),
  );
  expect(others).to.deep.equal([]);
}

/**
 * A mutant, the check that detects it, the violated clause and part of the reported reason. The reason is
 * needed because a program that does nothing violates the same clauses.
 */
export type MutantCase = readonly [mutant: string, check: string, clause: Clause, why: string];

/** Asserts that each mutant is detected by its check, with the expected clause and reason. */
export async function expectDetected<Of extends Harness, One extends Check<Of>>(
  mutants: readonly MutantCase[],
  suiteOf: (mutant: string) => Suite<Of, One>,
): Promise<void> {
  const found: MutantCase[] = [];
  const waiting = [...mutants.entries()];
  const work = async (): Promise<void> => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const [index, [mutant, check, , part]] = next;
      const [finding] = await run(suiteOf(mutant), { only: [check], jobs: 1 });
      const { outcome, why = '', ...named } = finding!;
      const is_caught = outcome === 'broken' && why.includes(part);
      found[index] = [mutant, check, named.clause, is_caught ? part : `${outcome}: ${why}`];
    }
  };
  await Promise.all(Array.from({ length: JOBS }, work));
  expect(found).to.deep.equal(mutants);
}
