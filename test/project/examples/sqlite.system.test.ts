import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { codeBlocks, readText } from '../docs/markdown.js';
import { EVERY, itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { PROJECT } from '../../support/process.js';
import { describeUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { useRuns, type AppRun } from './app-run.js';
import { Example } from './readme.js';

/** An infinite recursive query. */
const COUNTING = 'with recursive n(i) as (select 1 union all select i + 1 from n)';

describeUnless(lacksPrograms('python3'))('examples: the store on SQLite', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const directory = useTempDirectory();
  const startApp = useRuns();
  const start = (name = 'store'): Promise<AppRun> => {
    const own = join(directory(), name);
    mkdirSync(own, { recursive: true });
    return startApp('env', `PAXOSD_APP_DIR=${own}`, 'python3', 'examples/sqlite/store.py');
  };

  it('rejects nondeterministic, forbidden and invalid statements without changing the database', async () => {
    const store = await start();
    await store.handle(
      'create table t (id integer primary key, at text default current_timestamp, n integer)',
    );
    const refused: (readonly [string | object, string])[] = [
      ['select random()', 'random() differs between nodes'],
      ["select date('2026-01-01', 'localtime')", "the node's time zone"],
      ["attach 'other.db' as other", 'not replicated'],
      ['begin', 'cannot begin, commit or roll back'],
      ['commit -- paxosd', 'cannot begin, commit or roll back'],
      ['pragma synchronous = off', 'not replicated'],
      ['analyze t', 'analyze can change the order of rows'],
      ['create virtual table temp.u using fts5 (n)', 'a temporary table is lost'],
      ['delete from paxosd', 'reserved'],
      ['select * from sqlite_stmt', 'differ between nodes'],
      ['select zeroblob(1000000000)', 'too big'],
      [
        [['create virtual table f using fts5 (n)'], ['delete from f_data'], ["select * from f('a')"]],
        'may not be modified',
      ],
      [`${COUNTING} select i from n`, 'it finds more than 1 MiB'],
      ...(EVERY ? ([[`${COUNTING} select count(*) from n`, 'it takes too long']] as const) : []),
      [
        [["insert into t values (1, 'a', 1)"], ["insert into t values (1, 'b', 2)"]],
        'UNIQUE constraint failed',
      ],
      [
        [["insert into t values (1, 'a', 1)"], ["insert or rollback into t values (1, 'b', 2)"]],
        'UNIQUE constraint failed',
      ],
      ["insert into t (at) values ('a'), (char(55356)), ('b') returning at", 'Could not decode to UTF-8'],
      ['select 1; select 2', 'You can only execute one statement at a time'],
      ['selekt', 'syntax error'],
      [['select ?'], 'bindings'],
      [['select ?', [1]], 'not supported'],
      [[], 'say SQL'],
      ['['.repeat(100_000), 'say SQL'],
      ['select 9e999', 'not JSON compliant'],
      [
        `select '${'x'.repeat(600_000)}' as a, '${'x'.repeat(400_000)}' as a1, zeroblob(300000) as b`,
        'more than 1 MiB',
      ],
    ];
    for (const [value, reason] of refused) {
      expect(await store.handle(value), JSON.stringify(value).slice(0, 100))
        .to.match(/^error: /)
        .and.include(reason);
    }
    expect(await store.handle("select date('2026-01-31', '+1 month') as d, count(*) as n from t")).to.equal(
      '[{"d": "2026-03-03", "n": 0}]',
    );
  });

  it('converts an argument to a number only if the conversion is lossless', () => {
    const program = 'import sql, sys; print([sql.number_or_text(word) for word in sys.argv[1:]])';
    const env = {
      ...process.env,
      PYTHONPATH: 'examples/sqlite:clients/python',
      PYTHONDONTWRITEBYTECODE: '1',
    };
    const args = ['5', '-5', '0', '01234', '1_000', '12345678901234567890'];
    const { stdout } = spawnSync('python3', ['-c', program, ...args], {
      cwd: PROJECT,
      env,
      encoding: 'utf8',
    });
    expect(stdout).to.equal("[5, -5, 0, '01234', '1_000', '12345678901234567890']\n");
  });

  it('resumes at its last commit after a restart', async () => {
    const first = await start();
    expect(first.resume).to.equal('new');
    await first.handle('create table t (id integer primary key, n integer)');
    const add = 'insert into t (n) select count(*) + 10 from t returning id, n';
    expect(await first.handle(add)).to.equal('[{"id": 1, "n": 10}]');
    await first.commit('abc');
    expect(await first.handle(add)).to.equal('[{"id": 2, "n": 11}]');
    await first.end();
    const second = await start();
    expect(second.resume).to.equal('abc');
    expect(await second.handle(['select last_insert_rowid() as id'])).to.equal('[{"id": 1}]');
    expect(await second.handle(add)).to.equal('[{"id": 2, "n": 11}]');
  });

  it('retains earlier values if a statement rolls the transaction back or violates a deferred key', async () => {
    const store = await start();
    await store.handle('create table t (id integer primary key)');
    await store.commit();
    await store.handle('insert into t values (1), (2)');
    if (EVERY) {
      const endless = `${COUNTING} insert into t select count(*) from n`;
      expect(await store.handle(endless)).to.equal('error: it takes too long');
    }
    await store.handle('insert into t values (last_insert_rowid() + 10)');
    const ids = '[{"id": 1}, {"id": 2}, {"id": 11}]';
    expect(await store.handle('insert or rollback into t values (3), (1)')).to.include('UNIQUE constraint');
    expect(await store.read('insert or rollback into t values (1)')).to.include('UNIQUE constraint');
    expect(await store.read('select * from t')).to.equal(ids);
    await store.handle('create table child (parent references t deferrable initially deferred)');
    expect(await store.handle('insert into child values (7)')).to.equal('error: the handler failed');
    await store.commit();
    expect(await store.read('select * from t')).to.equal(ids);
    expect(await store.read('select * from child')).to.equal('[]');
  });

  it('rejects a stale fencing token, and preserves rowids in a snapshot', async () => {
    const one = await start('one');
    // The fencing statement from examples/lock/README.md.
    await one.handle('create table files (name text, content text, token integer)');
    await one.handle("insert into files values ('a', '', 0)");
    const [write = ''] = codeBlocks(readText('examples/lock/README.md'), 'sql');
    expect(await one.handle([write, 'new', 8, 'a'])).to.equal('{"changes": 1}');
    expect(await one.handle([write, 'late', 7, 'a'])).to.equal('{"changes": 0}');
    await one.handle('create table t (n integer)');
    await one.handle('insert into t values (1), (2), (3)');
    await one.handle('delete from t where n < 3');
    expect(await one.save(join(directory(), 'saved'))).to.equal('');
    // With a WAL, a shell that stays open could change the snapshot without changing its checksum.
    expect(readFileSync(join(directory(), 'saved'))[18], 'the journal mode in the header').to.equal(1);
    const other = await start('other');
    expect(await other.load(join(directory(), 'saved'))).to.equal('');
    other.next = one.next;
    expect(await other.read('select missing')).to.equal('error: no such column: missing');
    expect(await other.read('select rowid as id, n from t')).to.equal('[{"id": 3, "n": 3}]');
    expect(await other.read('delete from t')).to.equal('error: the read handler failed');
    const add = [['insert into t values (?)', 4], ['select rowid as id, n from t']];
    expect(await other.handle(add)).to.equal('[{"changes": 1}, [{"id": 3, "n": 3}, {"id": 4, "n": 4}]]');
    expect(await one.handle(add)).to.equal('[{"changes": 1}, [{"id": 3, "n": 3}, {"id": 4, "n": 4}]]');
  });

  const cluster = useClusters();

  itSlow('applies each write exactly once across a leader failure', async () => {
    const example = await Example.start('sqlite', cluster);
    await example.type();
    const client = example.all.client();
    const add = (name: string): Promise<unknown> =>
      client.request(JSON.stringify(['insert into people (name) values (?)', name]));
    const names = Array.from({ length: 30 }, (_, i) => `name-${i}`);
    await Promise.all(names.slice(0, 10).map(add));
    const leader = await example.all.leader();
    const adding = names.slice(10).map(add);
    await leader.kill();
    await Promise.all(adding);
    const { value } = await client.read('select name from people order by id');
    const found = (JSON.parse(value) as { name: string }[]).map(({ name }) => name);
    expect(found.sort()).to.deep.equal(['ann', ...names].sort());
  });
});
