/** Runs the tests that enable mutants on the instrumented copy (tools/mutants/README.md). */
import { fileURLToPath } from 'node:url';
import { IS_INSTRUMENTED } from '../../tools/mutants/switches.js';
import { urlOf } from './project.js';

/** This module is loaded once per copy, so the mark is a global symbol. */
const USES_MUTANTS = Symbol.for('paxosd.usesMutants');

/** The URL of a module in the instrumented copy, given the URL of its source or of its compiled file. */
export function instrumentedUrl(url: string): string {
  const path = url.slice(urlOf('.').href.length).replace(/^dist\//, '');
  return urlOf(`dist/instrumented/${path.replace(/\.ts$/, '.js')}`).href;
}

const placeholders: Mocha.Test[] = [];

/** Declares a test that may enable mutants. Its file must end with `await loadMutantTests(import.meta.url)`. */
export function itWithMutants(title: string, test: Mocha.Func | Mocha.AsyncFunc): void {
  const fail = (): never => {
    throw new Error('end this file with "await loadMutantTests(import.meta.url)"');
  };
  const declared = Object.assign(it(title, IS_INSTRUMENTED ? test : fail), { [USES_MUTANTS]: true });
  if (!IS_INSTRUMENTED) placeholders.push(declared);
}

function keepTests(suite: Mocha.Suite, uses_mutants: boolean): void {
  suite.tests = suite.tests.filter((test) => USES_MUTANTS in test === uses_mutants);
  for (const inner of suite.suites) keepTests(inner, uses_mutants);
}

/**
 * Loads the calling test file again from the instrumented copy. The tests of `itWithMutants` run only there,
 * and all others only on the clean code.
 */
export async function loadMutantTests(url: string): Promise<void> {
  if (IS_INSTRUMENTED) return;
  const file = fileURLToPath(url);
  let root = placeholders.find((test) => test.file === file)?.parent;
  if (root === undefined) throw new Error(`${file} does not call itWithMutants; remove loadMutantTests`);
  while (root.parent !== undefined) root = root.parent;
  const clean = root.suites.filter((suite) => suite.file === file);
  const count = root.suites.length;
  await import(instrumentedUrl(url));
  for (const suite of clean) keepTests(suite, false);
  for (const suite of root.suites.slice(count)) keepTests(suite, true);
}
