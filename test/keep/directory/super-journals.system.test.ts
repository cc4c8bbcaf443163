import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { runSliced } from '../../../src/keep/common/work.js';
import { writeFlat } from '../../../src/keep/checkout/extract.js';
import { ROOT } from '../../../src/keep/store/inode-table.js';
import { needsPython } from '../../support/python.js';
import { crashInCommit, useSqlite } from '../support.js';
import { usePair } from './support.js';

describe('keep, directory: a transaction across attached databases', () => {
  needsPython();
  const newPair = usePair();
  const sqlite = useSqlite();

  for (const place of ['inside', 'outside']) {
    it(`is rolled back at another path if its super-journal was ${place} the directory`, async () => {
      const pair = newPair();
      const { primary, replica } = pair;
      const main = place === 'inside' ? primary.at('main.db') : join(pair.top, 'main.db');
      for (const path of [main, primary.at('a.db')]) {
        await sqlite.program.run(path, 'create table t as select 1 as v');
        await sqlite.program.close(path);
      }
      await pair.promote();
      await crashInCommit(main, primary.at('a.db'));
      await pair.replicated();
      // These paths do not exist on another machine.
      for (const name of fs.readdirSync(join(main, '..'))) {
        if (name.includes('-mj')) fs.renameSync(join(main, '..', name), join(pair.top, 'super-journal'));
      }
      const flat = await runSliced(writeFlat(replica.replica.store, fs.mkdtempSync(join(pair.top, 'flat-'))));
      const copies = [...flat].filter(([, name]) => name.endsWith('.db')).map(([path]) => path);
      const tops = [await pair.exported(), replica.path];
      await pair.promote(replica);
      for (const path of [...copies, ...tops.map((top) => join(top, 'a.db'))]) {
        expect(await sqlite.program.run(path, 'select v from t'), path).to.deep.equal([[1]]);
        await sqlite.program.close(path);
      }
    });
  }

  it('does not change a file that resembles a journal but has no database', async () => {
    const pair = newPair();
    const { replica } = pair;
    const bytes = Buffer.from('/x.db-mj0123459AB--------\xd9\xd5\x05\xf9\x20\xa1\x63\xd7', 'latin1');
    await pair.promote();
    fs.writeFileSync(pair.primary.at('upload-journal'), bytes);
    await pair.replicated();
    await pair.promote(replica);
    expect(fs.readFileSync(replica.at('upload-journal'))).to.deep.equal(bytes);
  });

  it('does not change a read-only journal, which would fail the promotion', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    const bytes = Buffer.from('/x.db-mj0123459AB--------\xd9\xd5\x05\xf9\x20\xa1\x63\xd7', 'latin1');
    await pair.promote();
    fs.writeFileSync(primary.at('a.db'), '');
    fs.writeFileSync(primary.at('a.db-journal'), bytes, { mode: 0o444 });
    await pair.replicated();
    await pair.promote(replica);
    expect(fs.readFileSync(replica.at('a.db-journal'))).to.deep.equal(bytes);
  });

  it('requests a rebuild of the store if a promotion finds a journal damaged there', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    await pair.promote();
    // A directory of this size is not scrubbed before its promotion.
    fs.writeFileSync(primary.at('a.db'), '');
    fs.truncateSync(primary.at('a.db'), 33 * 2 ** 20);
    fs.writeFileSync(primary.at('a.db-journal'), 'x'.repeat(512));
    await pair.replicated();
    const { table, contents } = replica.replica.store;
    fs.truncateSync(contents.path(table.child(ROOT, 'a.db-journal')!));
    expect(await pair.promote(replica).catch(String)).to.include('it is truncated');
    expect(replica.damage.join()).to.include('it is truncated');
  });

  it('stays committed if its super-journal was deleted', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    for (const name of ['main.db', 'a.db']) {
      await sqlite.program.run(primary.at(name), 'create table t as select 1 as v');
      await sqlite.program.close(primary.at(name));
    }
    await pair.promote();
    await crashInCommit(primary.at('main.db'), primary.at('a.db'));
    for (const name of fs.readdirSync(primary.path)) if (name.includes('-mj')) fs.rmSync(primary.at(name));
    await pair.replicated();
    await pair.promote(replica);
    const journal = fs.readFileSync(replica.at('a.db-journal'));
    expect(journal.subarray(-8)).to.deep.equal(journal.subarray(0, 8));
  });
});
