import { isOnPath } from './process.js';

/** `it`, skipped unless all of the programs are installed. */
export function itWith(...programs: readonly string[]): Mocha.TestFunction | Mocha.PendingTestFunction {
  return programs.every(isOnPath) ? it : it.skip;
}
