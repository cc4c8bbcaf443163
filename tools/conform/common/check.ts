import type { Clause } from './clauses.js';

/**
 * The severity of a check.
 * - `must`: a violation breaks interoperability, or loses or duplicates data.
 * - `should`: the program works, but at a cost to others.
 * - `extension`: the original specification lacks the rule or differs, so a violation is reported without
 *   failing the program.
 */
export type Level = 'must' | 'should' | 'extension';

/** A check of one rule of spec.md. `Harness` simulates the program's counterpart. */
export interface Check<Harness> {
  /** The name used on the command line. */
  readonly name: string;
  readonly level: Level;
  /** The heading of spec.md that contains the rule. */
  readonly clause: Clause;
  /** The rule, as a sentence. */
  readonly rule: string;
  /** An earlier check that must pass for this one to be meaningful. */
  readonly needs?: string;
  /**
   * Rejects with `Violation` if the rule is violated, and with `Inconclusive` if that cannot be determined.
   */
  readonly run: (harness: Harness) => Promise<void>;
}

/**
 * A rule was violated. `clause` is set if the violation belongs to another clause than that of the running
 * check.
 */
export class Violation extends Error {
  override readonly name = 'Violation';
  readonly clause: Clause | undefined;

  constructor(message: string, clause?: Clause) {
    super(message);
    this.clause = clause;
  }
}

/**
 * The program does not declare the optional feature that the check tests. That counts as a missing extension,
 * whereas a declared feature must work, because its peers rely on it.
 */
export class Undeclared extends Error {
  override readonly name = 'Undeclared';
}

/** The check could not determine whether the rule holds. The message gives the reason. */
export class Inconclusive extends Error {
  override readonly name = 'Inconclusive';
}

/** Passed (`kept`), failed (`broken`) or inconclusive (`untold`). These values are public in `--json`. */
export type Outcome = 'kept' | 'broken' | 'untold';

/** The result of a check. */
export interface Finding {
  readonly name: string;
  readonly level: Level;
  readonly clause: Clause;
  readonly rule: string;
  readonly outcome: Outcome;
  /** The observed violation, or the reason why the check was inconclusive. */
  readonly why?: string;
  /** The messages exchanged during the check, one per line. */
  readonly transcript: readonly string[];
}
