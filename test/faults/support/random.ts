import type { Cluster } from '../../support/cluster.js';
import { SeededRandom } from '../../support/random.js';

/** A seed to draw everything from again, as a failed test has told it. */
const SEED_VARIABLE = process.env['FAULTS_SEED'];

/** What all draws of this process come from, unless a test names a seed of its own. */
export const SEED = SEED_VARIABLE === undefined ? Math.floor(Math.random() * 2 ** 32) : Number(SEED_VARIABLE);
if (!Number.isSafeInteger(SEED) || SEED < 0) {
  throw new RangeError(`FAULTS_SEED is ${JSON.stringify(SEED_VARIABLE)}: give a whole number from 0 on`);
}

/** If the test of `all` fails, what its nodes wrote begins with the seed. */
export function reportSeed(all: Cluster): void {
  all.note(`what was drawn at random is drawn again with FAULTS_SEED=${SEED}`);
}

/** Chance for a test of `all`, which tells the seed if it fails. */
export function seededRandom(all: Cluster): SeededRandom {
  reportSeed(all);
  return new SeededRandom(SEED);
}
