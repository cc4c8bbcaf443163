import { isOnPath } from './process.js';

/** Skips the enclosing suite if Python is not installed. */
export function needsPython(): void {
  before(function () {
    if (!isOnPath('python3')) this.skip();
  });
}
