/**
 * The only ways to skip a test. Each appends the reason to the title, so that every reporter shows what the machine
 * lacks. Mocha binds `it` and `describe` to the file that it is loading, and a worker loads this module only once, so
 * they are read at each call.
 */
import { EVERY, itSlow } from './depth.js';
import { isOnPath } from './process.js';

/** Why a test cannot run on this machine, such as "needs strace", or undefined if it can. */
export type SkipReason = string | undefined;

export type DeclareTest = (title: string, body: (this: Mocha.Context) => unknown) => void;
export type DeclareSuite = (title: string, body: (this: Mocha.Suite) => void) => void;

/** Names a prerequisite unless it is present. */
export function lacks(prerequisite: string, is_present: boolean): SkipReason {
  return is_present ? undefined : `needs ${prerequisite}`;
}

/** Names those of the programs that are not on PATH. */
export function lacksPrograms(...programs: readonly string[]): SkipReason {
  const missing = programs.filter((program) => !isOnPath(program));
  return lacks(missing.join(' and '), missing.length === 0);
}

export function lacksRoot(): SkipReason {
  return lacks('root', process.getuid?.() === 0);
}

/** `it`, skipped if there is a reason. */
export function itUnless(reason: SkipReason): DeclareTest {
  return (title, body) => {
    if (reason === undefined) it(title, body);
    else it.skip(withReason(title, reason), body);
  };
}

/** `itSlow`, skipped if there is a reason. */
export function itSlowUnless(reason: SkipReason): DeclareTest {
  return EVERY ? itUnless(reason) : itSlow;
}

/** `describe`, skipped if there is a reason. */
export function describeUnless(reason: SkipReason): DeclareSuite {
  return (title, body) => {
    if (reason === undefined) describe(title, body);
    else describe.skip(withReason(title, reason), body);
  };
}

/** Ends and skips the running test if there is a reason. In a `before` hook, it skips all tests of the suite. */
export function skipIf(context: Mocha.Context, reason: SkipReason): void {
  if (reason === undefined) return;
  const mark = (test: Mocha.Runnable): void => {
    test.title = withReason(test.title, reason);
  };
  const running = context.runnable();
  if (running.title.startsWith('"before all"')) running.parent?.eachTest(mark);
  else mark(running.title.startsWith('"before each"') ? context.currentTest! : running);
  context.skip();
}

/** The reason in the full title of a skipped test. */
export function reasonIn(full_title: string): SkipReason {
  return / \(skipped: ((?:[^()]|\([^()]*\))+)\)/.exec(full_title)?.[1];
}

function withReason(title: string, reason: string): string {
  return `${title} (skipped: ${reason})`;
}
