import { lacksPrograms, skipIf } from './skipping.js';

/** Skips the enclosing suite if Python is not installed. */
export function needsPython(): void {
  before(function () {
    skipIf(this, lacksPrograms('python3'));
  });
}
