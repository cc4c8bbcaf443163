import { expect } from 'chai';
import { describeError } from '../../../src/common/errors.js';
import { needsPython } from '../../support/python.js';
import { useSqlite } from '../support.js';
import { usePair } from './support.js';

describe('keep, a replicated directory that another process has open', function () {
  needsPython();
  this.timeout(60_000);
  const [sqlite, newPair] = [useSqlite(), usePair()];

  it('is not promoted while a connection uses the shared memory of a database', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    await sqlite.program.runAll(primary.at('app.db'), 'pragma journal_mode=wal', 'create table t (v)');
    await sqlite.program.close(primary.at('app.db'));
    await pair.promote();
    await pair.replicated();
    await sqlite.another().run(replica.at('app.db'), 'select * from t');
    expect(await pair.promote(replica).then(() => 'promoted', describeError)).to.match(/is open in process/);
  });
});
