import { expect } from 'chai';
import { runChain } from '../keep/chain.js';
import { useSqlite } from '../keep/support.js';
import { isOnPath } from '../support/process.js';
import { rows } from './keep/kills.js';
import { deep, FAULTS_TIMEOUT_MS } from './support/mode.js';
import { describeRows } from './support/rows.js';
import { needsPython } from '../support/python.js';

const COMMITS = deep(1_000, 100_000);

/** Each seed is another sequence of kills. With `--deep` they take hours. */
const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const SEEDS = Array.from({ length: deep(1, 12) }, (_, i) => FIRST_SEED + i);

describe('faults: WAL capture', function () {
  needsPython();
  this.timeout(FAULTS_TIMEOUT_MS);
  const sqlite = useSqlite();

  for (const seed of SEEDS) {
    it(`leaves every acknowledged commit in the replica when processes are killed, seed ${seed}`, async () => {
      const chain = await runChain(sqlite.program, sqlite.path(), { commits: COMMITS, seed });
      expect(chain.kills).to.be.at.least(1);
      expect(chain.equal).to.be.at.least(1);
    });
  }
});

describeRows(
  'faults: a replicated program keeps a linearizable history',
  import.meta.resolve('./keep/kills.js'),
  rows,
  isOnPath('python3') ? undefined : 'no python3',
);
