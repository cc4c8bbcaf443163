/** The switches that the instrumented copy reads, one per row of the table. */
import { TABLE } from './table.js';

export type Mutant = keyof typeof TABLE;

/** `instrument` sets this to true in the instrumented copy. */
export const IS_INSTRUMENTED = false as boolean;

export function namesOf<Name extends Mutant>(rows: Readonly<Record<Name, unknown>>): Name[] {
  return Object.keys(rows) as Name[];
}

export const mutants = Object.fromEntries(namesOf(TABLE).map((name) => [name, false])) as Record<
  Mutant,
  boolean
>;

/** Enables mutants in addition to any that already are, and returns a function that disables them again. */
export function enableMutants(names: Iterable<Mutant>): () => void {
  const added = [...names].filter((name) => !mutants[name]);
  if (added.length > 0 && !IS_INSTRUMENTED) {
    throw new Error(
      `cannot enable the mutant ${added.join(', ')}: this code is not instrumented. ` +
        'Run the copy in dist/instrumented (see tools/mutants/README.md).',
    );
  }
  for (const name of added) mutants[name] = true;
  return () => {
    for (const name of added) mutants[name] = false;
  };
}

export function withMutants<T>(names: Iterable<Mutant>, act: () => T): T {
  const disable = enableMutants(names);
  try {
    return act();
  } finally {
    disable();
  }
}

export function withMutant<T>(name: Mutant, act: () => T): T {
  return withMutants([name], act);
}

/** Like `withMutant`, but the mutant stays enabled until the promise settles. */
export function withMutantAsync<T>(name: Mutant, act: () => Promise<T>): Promise<T> {
  const disable = enableMutants([name]);
  return Promise.resolve().then(act).finally(disable);
}
