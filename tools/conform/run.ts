import type { Harness, Suite } from './harness/suite.js';
import { Violation, Inconclusive, Undeclared, type Check, type Finding } from './common/check.js';

export interface RunOptions {
  /** Names or name prefixes of the checks to run. If empty, all checks run. */
  readonly only: readonly string[];
  /** Maximum number of concurrent checks. */
  readonly jobs: number;
  /** Called in the order of the checks. */
  readonly onFinding?: (finding: Finding) => void;
}

/** Returns the checks that `only` selects. */
export function chosen<One extends { readonly name: string }>(
  checks: readonly One[],
  only: readonly string[],
): readonly One[] {
  if (only.length === 0) return checks;
  return checks.filter(({ name }) => only.some((wanted) => name.startsWith(wanted)));
}

/** Runs the checks concurrently, each against a separate process. */
export async function run<Of extends Harness, One extends Check<Of>>(
  suite: Suite<Of, One>,
  options: RunOptions,
): Promise<Finding[]> {
  const checks = chosen(suite.checks, options.only);
  const findings: Promise<Finding>[] = [];
  const byName = new Map<string, Promise<Finding>>();
  const semaphore = new Semaphore(options.jobs);
  for (const check of checks) {
    const before = check.needs === undefined ? undefined : byName.get(check.needs);
    const finding = semaphore.use(before, (needed) =>
      needed?.outcome === 'kept' || needed === undefined
        ? runCheck(suite, check)
        : Promise.resolve(skipped(check, needed)),
    );
    findings.push(finding);
    byName.set(check.name, finding);
  }
  try {
    for (const finding of findings) options.onFinding?.(await finding);
    return await Promise.all(findings);
  } finally {
    await suite.end?.();
  }
}

/** Limits concurrency, in FIFO order. */
class Semaphore {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(count: number) {
    this.#free = count;
  }

  /** Waits for `before` without holding a slot, then runs `act` in one. */
  async use<Before, Result>(
    before: Promise<Before> | undefined,
    act: (before: Before | undefined) => Promise<Result>,
  ): Promise<Result> {
    const done = await before;
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await act(done);
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
}

function skipped<Of>({ name, level, clause, rule }: Check<Of>, needed: Finding): Finding {
  return {
    name,
    level,
    clause,
    rule,
    outcome: 'untold',
    why: `requires the check "${needed.name}" to pass`,
    transcript: [],
  };
}

async function runCheck<Of extends Harness, One extends Check<Of>>(
  suite: Suite<Of, One>,
  check: One,
): Promise<Finding> {
  const harness = await suite.open(check);
  const found = await verdictOf(harness, check);
  const { name, level, clause, rule } = check;
  const finding = { name, level, clause, rule, ...found, transcript: harness.transcript.lines };
  await harness.close(finding.outcome !== 'kept');
  return finding;
}

/** The outcome of a check. `clause` and `level` are overridden if the failure belongs to another rule. */
type Verdict = Pick<Finding, 'outcome' | 'why'> & Partial<Pick<Finding, 'clause' | 'level'>>;

async function verdictOf<Of extends Harness>(harness: Of, check: Check<Of>): Promise<Verdict> {
  try {
    await Promise.race([check.run(harness), harness.violations.raised]);
    if (harness.violations.first !== undefined) throw harness.violations.first;
    return { outcome: 'kept' };
  } catch (error) {
    if (error instanceof Violation) {
      const other = error.clause === undefined ? {} : ({ clause: error.clause, level: 'must' } as const);
      return { outcome: 'broken', why: error.message, ...other };
    }
    if (error instanceof Undeclared) return { outcome: 'broken', why: error.message, level: 'extension' };
    if (error instanceof Inconclusive) return { outcome: 'untold', why: error.message };
    await harness.close(true);
    throw error;
  }
}
