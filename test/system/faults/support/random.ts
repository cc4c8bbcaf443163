import type { Cluster } from '../../../support/cluster.js';
import { SeededRandom } from '../../../support/random.js';

/** Reproduces a run with the seed that a failed test has printed. */
const SEED_VARIABLE = process.env['FAULTS_SEED'];

/** The seed of all random choices in this process, unless a test sets its own. */
export const SEED = SEED_VARIABLE === undefined ? Math.floor(Math.random() * 2 ** 32) : Number(SEED_VARIABLE);
if (!Number.isSafeInteger(SEED) || SEED < 0) {
  throw new RangeError(`FAULTS_SEED is ${JSON.stringify(SEED_VARIABLE)}: use a non-negative integer`);
}

/** Adds the seed to the failure report of the cluster. */
export function reportSeed(all: Cluster): void {
  all.note(`repeat the random choices with FAULTS_SEED=${SEED}`);
}

/** Returns a generator whose seed appears in the failure report of the cluster. */
export function seededRandom(all: Cluster): SeededRandom {
  reportSeed(all);
  return new SeededRandom(SEED);
}
