import { expect } from 'chai';
import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { needsPython } from '../../support/python.js';
import { query } from '../filter/support.js';
import { useSqlite } from '../support.js';
import { usePair } from './support.js';

describe('keep, directory: the wal-index', () => {
  needsPython();
  const newPair = usePair();
  const sqlite = useSqlite();

  for (const has_cut of [false, true]) {
    it(`hides no commit by restarting its counter, ${has_cut ? 'with' : 'without'} a cut after the crash`, async () => {
      const pair = newPair();
      const { program } = sqlite;
      const path = pair.primary.at('app.db');
      await program.runAll(path, 'pragma journal_mode=wal', 'create table jobs(n)', 'create table orders(n)');
      await program.close(path);
      await pair.promote();
      const worker = sqlite.another();
      await worker.run(path, 'insert into jobs values (1)');
      await pair.cut();
      // This opens the file, but not yet the wal-index.
      await program.run(path, 'pragma busy_timeout');
      await worker.kill();
      if (has_cut) {
        utimesSync(`${path}-wal`, 1, 1);
        await pair.cut();
      }
      await program.runAll(
        path,
        'insert into orders values (1)',
        'pragma wal_checkpoint(truncate)',
        'insert into jobs values (2)',
      );
      await pair.cut();
      const copy = join(await pair.exported(), 'app.db');
      expect(await query(program, pair, copy, 'select n from orders')).to.deep.equal([1]);
    });
  }
});
