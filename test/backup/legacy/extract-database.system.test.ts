import { expect } from 'chai';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { extractDatabase } from '../../../src/backup/legacy/extract-database.js';
import { runSliced } from '../../../src/keep/common/work.js';
import { query } from '../../keep/directory/databases.js';
import { usePair, type Pair } from '../../keep/directory/support.js';
import { useSqlite } from '../../keep/support.js';
import { needsPython } from '../../support/python.js';

describe('the extraction of a database of --keep FILE', function () {
  needsPython();
  this.timeout(60_000);
  const [sqlite, newPair] = [useSqlite(), usePair()];
  const values = (pair: Pair, path: string): Promise<unknown[]> =>
    query(sqlite.program, pair, path, "select iif(typeof(v) = 'blob', 'blob', v) from t");

  /** The store has the database under its number, with the row `a` in the main file and `b` in the WAL. */
  async function started(): Promise<{ pair: Pair; path: string }> {
    const pair = newPair();
    const path = pair.primary.at('0');
    await sqlite.program.runAll(path, 'create table t (v)', "insert into t values ('a')");
    await pair.promote();
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', "insert into t values ('b')");
    await pair.cut();
    return { pair, path };
  }

  it('extracts a database with its committed WAL, and without staged data', async () => {
    const { pair, path } = await started();
    await sqlite.program.run(path, 'insert into t values (randomblob(6000000))');
    while ((await pair.step()).chunks.length === 0);
    const target = join(pair.top, 'extracted.db');
    await runSliced(extractDatabase(pair.replica.replica.store, 0, target, pair.top, {}));
    expect(await values(pair, target)).to.deep.equal(['a', 'b']);
  });

  it('gives an extracted database its name only when it is complete', async () => {
    const { pair } = await started();
    const target = join(pair.top, 'extracted.db');
    const work = extractDatabase(pair.replica.replica.store, 0, target, pair.top, {});
    while (work.next().done !== true) expect(existsSync(target)).to.equal(false);
    expect(await values(pair, target)).to.deep.equal(['a', 'b']);
  });

  it('extracts a database into a directory that is writable but not readable', async () => {
    const { pair } = await started();
    const drop = join(pair.top, 'drop');
    mkdirSync(drop);
    chmodSync(pair.top, 0o755);
    chmodSync(drop, 0o333);
    const is_root = process.geteuid?.() === 0;
    if (is_root) process.seteuid?.(65_534);
    try {
      Array.from(extractDatabase(pair.replica.replica.store, 0, join(drop, 'data.db'), drop, {}));
    } finally {
      if (is_root) process.seteuid?.(0);
      chmodSync(drop, 0o700);
    }
    expect(await values(pair, join(drop, 'data.db'))).to.deep.equal(['a', 'b']);
  });

  it('does not replace a file that has appeared during an extraction', async () => {
    const { pair } = await started();
    const [target, before] = [join(pair.top, 'extracted.db'), readdirSync(pair.top)];
    const work = extractDatabase(pair.replica.replica.store, 0, target, pair.top, {});
    work.next();
    writeFileSync(target, 'other');
    expect(() => [...work]).to.throw('exists');
    expect(readFileSync(target, 'utf8')).to.equal('other');
    expect(readdirSync(pair.top)).to.have.members([...before, 'extracted.db']);
  });
});
