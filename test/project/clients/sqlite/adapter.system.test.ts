/** The SQLite adapter of each SDK and driver, against a mock node. */
import * as fs from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect } from 'chai';
import { TEST_TIMEOUT_MS } from '../../../support/cluster-hooks.js';
import { describeUnless } from '../../../support/skipping.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { useRuns, type AppRun } from '../../examples/app-run.js';
import type { Step } from './probe.js';
import { PROBES, type Probe } from './probes.js';

const SCHEMA = 'create table t (id integer primary key); insert into t values (1)';
const IDS: Step = { sql: ['select id from t order by id'] };
const FAILED = 'error: the handler failed';
const DAMAGED_EXIT_CODE = 117;

function insert(id: number, rest: Step = {}): Step {
  return { sql: [`insert into t values (${id})`], ...rest };
}

interface Site {
  /** Starts the probe in the private directory with this name. */
  readonly start: (migrations?: readonly string[], name?: string) => Promise<AppRun>;
  readonly path: (name: string) => string;
}

function useSite({ command }: Probe): Site {
  const directory = useTempDirectory();
  const startApp = useRuns();
  const path = (name: string): string => join(directory(), name);
  const start = (migrations: readonly string[] = [SCHEMA], name = 'one'): Promise<AppRun> => {
    fs.mkdirSync(path(name), { recursive: true });
    return startApp('env', `PAXOSD_APP_DIR=${path(name)}`, ...command, JSON.stringify(migrations));
  };
  return { start, path };
}

/** Expects the process to exit instead of responding, and returns its output. */
async function expectExit(run: AppRun, response: Promise<unknown>, code: number): Promise<string> {
  expect(await response.catch(() => 'none'), 'the response').to.equal('none');
  const ended = await run.end();
  expect(ended.code, ended.stderr).to.equal(code);
  return ended.stderr;
}

function testFailures({ start }: Site): void {
  it('undoes the changes, alarms and calls of a failed request, and continues', async () => {
    const run = await start();
    await run.handle(insert(2));
    const actions = { later: insert(9), call: insert(8) };
    expect(await run.handle(insert(3, { ...actions, end: 'reject' }))).to.equal('error: rejected');
    for (const end of ['throw', 'number', 'huge'] as const) {
      expect(await run.handle(insert(3, { ...actions, end })), end).to.equal(FAILED);
    }
    await run.handle({ later: insert(4, { end: 'throw' }), call: insert(5, { end: 'throw' }) });
    await run.pass(1000);
    await run.called('done');
    expect(run.calls).to.eql([]);
    expect(await run.read({ end: 'throw' })).to.equal('error: the read handler failed');
    expect(await run.read(IDS)).to.equal('[[1],[2]]');
    const { code, stderr } = await run.end();
    expect(code).to.equal(0);
    expect(stderr).to.match(/the handler failed at entry 3: [^]*probe\.(js|py)/);
    expect(stderr).to.include('at entry 7, an alarm').and.include('the result "done" of the call "pay"');
  });

  it('exits for an error that depends on the machine, even if the handler catches it', async () => {
    const fills = ['create table big (b)', 'insert into big values (zeroblob(9000000))'];
    const cases: (readonly ['handle' | 'read', Step, RegExp])[] = [
      ['handle', { sql: fills, ignore: true, end: 'reject' }, /disk is full/],
      ['handle', { end: 'overflow' }, /call stack|Stack overflow/],
      ['read', { end: 'missing-file' }, /missing-file/],
    ];
    for (const [method, step, cause] of cases) {
      const run = await start();
      expect(await expectExit(run, run[method](step), 1)).to.match(cause);
    }
  });

  it('retains earlier requests if a statement rolls everything back or violates a deferred key', async () => {
    const run = await start();
    await run.handle(insert(2, { later: insert(4) }));
    await run.handle({ sql: ['insert into t values (last_insert_rowid() + 10)'] });
    const conflict = ['insert or rollback into t values (3), (1)', 'insert into t values (5)'];
    expect(await run.handle({ sql: conflict, ignore: true })).to.equal(FAILED);
    expect(await run.read({ sql: conflict })).to.equal('error: the read handler failed');
    await run.pass(1000);
    await run.handle({ sql: ['create table child (parent references t deferrable initially deferred)'] });
    expect(await run.handle({ sql: ['insert into child values (7)'] })).to.equal(FAILED);
    expect(await run.handle({ sql: ['insert into child values (6)', 'insert into t values (6)'] })).to.equal(
      '[]',
    );
    await run.commit();
    expect(await run.read(IDS)).to.equal('[[1],[2],[4],[6],[11]]');
    expect(await run.read({ sql: ['select * from child'] })).to.equal('[[6]]');
  });

  it('ends a statement whose rows the handler has not read', async () => {
    const run = await start();
    expect(await run.handle({ abandon: 'insert into t values (2), (3), (4) returning id' })).to.equal('[]');
    await run.commit();
    expect(await run.read(IDS)).to.equal('[[1],[2],[3],[4]]');
  });
}

function testMistakes({ start }: Site): void {
  it("fails only the request for invalid input to a library, and for a conflict with the handler's own query", async () => {
    const run = await start();
    await run.handle(insert(2));
    const steps: Step[] = [
      { end: 'time-zone' },
      { end: 'timestamp' },
      { end: 'gzip' },
      { abandon: 'select id from t', meanwhile: 'drop table t' },
      { abandon: 'insert into t values (3), (4) returning id', meanwhile: 'savepoint inner_block' },
    ];
    for (const step of steps) expect(await run.handle(step), JSON.stringify(step)).to.equal(FAILED);
    expect(await run.read(IDS)).to.equal('[[1],[2]]');
  });

  it('continues after a rowid beyond 2^53, and after a promise that was not awaited', async () => {
    const run = await start();
    expect(await run.handle({ sql: ['insert into t values (1234567890123456789)'], rejects: true })).to.equal(
      '[]',
    );
    await run.commit();
    expect(await run.read({ sql: ['select count(*) from t'] })).to.equal('[[2]]');
  });
}

function testSql({ start }: Site): void {
  it('refuses SQL that is not replicated, with a remedy', async () => {
    const refused = {
      commit: 'cannot begin, commit or roll back',
      '/* ; */ END': 'cannot begin, commit or roll back',
      rollback: 'cannot begin, commit or roll back',
      'release "paxosd"': 'reserved',
      'delete from Paxosd_Migrations': 'reserved',
      'select random()': 'use request.entry',
      'select sqlite_version()': 'differs between nodes',
      'select total_changes()': 'between nodes',
      "select date('2026-01-01', 'LocalTime')": 'time zone',
      "attach ':memory:' as other": 'not replicated',
      'pragma defer_foreign_keys = on': 'not replicated',
      'select * from pragma_page_count': 'not replicated',
      analyze: 'indexed by',
      'create temp table u (n)': 'ordinary table',
      'create table temp.u (n)': 'ordinary table',
    };
    const run = await start();
    for (const sql of Object.keys(refused)) {
      expect(await run.handle({ sql: ['insert into t values (2)', sql] }), sql).to.equal(FAILED);
    }
    for (const sql of ['insert into t values (2)', 'create table u (n)']) {
      expect(await run.read({ sql: [sql] }), sql).to.equal('error: the read handler failed');
    }
    const permitted = [
      'savepoint a',
      'insert into t values (3)',
      'rollback to a',
      "select 'commit; paxosd'",
      'pragma table_info(t)',
      'create table u (n)',
      'alter table u rename to v',
      'create trigger more after insert on v begin insert into t values (4); end',
      'insert into v values (0)',
      'create virtual table f using fts5 (n)',
      "insert into f values ('word')",
      "select n from f('word') union all select id from t",
    ];
    expect(await run.handle({ sql: permitted })).to.equal('[["word"],[1],[4]]');
    const reports = (await run.end()).stderr.split('the handler failed at entry').slice(1);
    for (const [i, remedy] of Object.values(refused).entries()) expect(reports[i]).to.include(remedy);
  });

  it("gives SQL's clock the time of the request", async () => {
    const run = await start([
      "create table t (a default current_timestamp, b default (unixepoch('subsec')))",
    ]);
    await run.pass(1250);
    const now =
      "date(), strftime('%Y'), datetime('NOW', '+1 day'), typeof(unixepoch()), date(0, 'unixepoch')";
    expect(await run.handle({ sql: [`insert into t default values returning a, b, ${now}`] })).to.equal(
      '[["2027-01-01 00:00:01",1798761601.25,"2027-01-01","2027","2027-01-02 00:00:01","integer","1970-01-01"]]',
    );
    // The entry for such a row could not be found again.
    await run.handle({ sql: ['create index days on t (date(a))'] });
    expect(await run.handle({ sql: ["insert into t (a) values ('now')"] })).to.equal(FAILED);
    expect(await run.handle({ sql: ['insert into t (b) values (1)'] })).to.equal('[]');
  });
}

function testMigrations({ start, path }: Site): void {
  const SECOND = 'update t set id = id * 10';

  it('resumes at its last commit, and saves that state while requests continue', async () => {
    const first = await start();
    expect(first.resume).to.equal('new');
    await first.handle(insert(2));
    expect(await first.save(path('saved'))).to.equal('');
    expect(fs.readFileSync(path('saved'))[18], 'the journal mode in the header').to.equal(1);
    await first.handle(insert(3));
    await first.commit('abc');
    await first.handle(insert(4));
    await first.end();
    const second = await start([SCHEMA.replaceAll(' ', '\n  ')]);
    expect(second.resume).to.equal('abc');
    expect(await second.handle(IDS)).to.equal('[[1],[2],[3]]');
    await second.end();
    const same_version = await start([SCHEMA, SECOND]);
    expect(await expectExit(same_version, same_version.commit(), 1)).to.include('a new --app-version');
  });

  it('migrates a snapshot once, also across a rollback', async () => {
    let run = await start();
    await run.handle(insert(2));
    for (const [i, migrations] of [[SCHEMA, SECOND], [SCHEMA], [SCHEMA, SECOND]].entries()) {
      await run.save(path(`saved-${i}`));
      await run.end();
      run = await start(migrations);
      expect(await run.load(path(`saved-${i}`))).to.equal('');
      expect(await run.read(IDS)).to.equal('[[10],[20]]');
    }
  });

  it('refuses an edited or failing migration, and retains its database', async () => {
    const first = await start([SCHEMA, 'create table c (id references t); insert into c values (1)']);
    await first.handle(insert(2));
    await first.save(path('saved'));
    await first.end();
    const applied = [SCHEMA, 'create table c (id references t); insert into c values (1)'];
    const cases = [
      [[`${SCHEMA}, (5)`], 'migration 1 differs'],
      [
        [...applied, 'delete from t; select current_date'],
        'migration 3 failed: a migration has no current time',
      ],
      [[...applied, 'delete from t'], 'a row of c violates a foreign key'],
    ] as const;
    for (const [migrations, reason] of cases) {
      const run = await start(migrations);
      expect(await run.load(path('saved'))).to.include(reason);
      await run.end();
    }
    expect(await (await start(applied)).read(IDS)).to.equal('[[1],[2]]');
  });

  it('adopts the snapshot of a program with its own tokens, without repeating its initial rows', async () => {
    using old = new DatabaseSync(path('saved'));
    old.exec(`${SCHEMA}, (2); create table paxosd (id integer primary key, token text)`);
    const run = await start([SCHEMA, SECOND]);
    expect(await run.load(path('saved'))).to.equal('');
    expect(await run.read(IDS)).to.equal('[[10],[20]]');
  });
}

function testVersions({ start, path }: Site): void {
  const SECOND = 'update t set id = id * 10';
  const THIRD = 'update t set id = id + 100';
  const REFUSAL = /changed its migrations but not its version.*a new --app-version/;

  /** Saves the snapshot `v1`, which has only the first migration. */
  async function saveFirstVersion(): Promise<void> {
    const run = await start();
    await run.handle(insert(2));
    await run.save(path('v1'));
    await run.end();
  }

  /** Returns the reason for a refusal, or else the rows. */
  async function load(
    migrations: string[],
    origin: string,
    activation: string,
    name?: string,
  ): Promise<string> {
    const run = await start(migrations, name);
    const result = (await run.load(path('v1'), { origin, activation })) || (await run.read(IDS));
    await run.end();
    return result;
  }

  it('does not migrate a snapshot of its own version, and retains its database', async () => {
    await saveFirstVersion();
    expect(await load([SCHEMA, SECOND], 'own', 'v1@0')).to.match(REFUSAL);
    expect(await load([SCHEMA, SECOND], 'own', 'v1@0', 'new-node')).to.match(REFUSAL);
    const resumed = await start();
    expect(await resumed.read(IDS)).to.equal('[[1],[2]]');
    await resumed.end();
    expect(await load([SCHEMA], 'own', 'v1@0')).to.equal('[[1],[2]]');
    expect(await load([SCHEMA, SECOND], 'cutover', 'v2@5')).to.equal('[[10],[20]]');
  });

  it('applies the same migrations whenever it loads the snapshot of the cutover', async () => {
    await saveFirstVersion();
    // A standby may still be corrected, and becomes active without another load.
    expect(await load([SCHEMA, THIRD], 'trial', 'v2@5')).to.equal('[[101],[102]]');
    expect(await load([SCHEMA, SECOND], 'trial', 'v2@5')).to.equal('[[10],[20]]');
    for (const changed of [[SCHEMA, SECOND, THIRD], [SCHEMA, THIRD], [SCHEMA]]) {
      expect(await load(changed, 'cutover', 'v2@5'), changed.join()).to.match(REFUSAL);
    }
    fs.rmSync(path('one/app.db'));
    expect(await load([SCHEMA, SECOND, THIRD], 'cutover', 'v2@5'), 'without a database').to.match(REFUSAL);
    expect(await load([SCHEMA, SECOND], 'cutover', 'v2@5')).to.equal('[[10],[20]]');
    expect(await load([SCHEMA, SECOND, THIRD], 'cutover', 'v3@5')).to.equal('[[110],[120]]');
  });

  it('remembers the migrations of the active version after the trial of another', async () => {
    await saveFirstVersion();
    expect(await load([SCHEMA, SECOND], 'cutover', 'v2@5')).to.equal('[[10],[20]]');
    expect(await load([SCHEMA, SECOND, THIRD], 'trial', 'v3@5')).to.equal('[[110],[120]]');
    const refusal = await load([SCHEMA, SECOND, THIRD], 'cutover', 'v2@5');
    expect(refusal).to.match(REFUSAL).and.include('app.db.migrations');
    expect(await load([SCHEMA, SECOND], 'cutover', 'v2@5')).to.equal('[[10],[20]]');
  });

  it('does not evade a refusal if the node falls back to the snapshot of the cutover', async () => {
    await saveFirstVersion();
    expect(await load([SCHEMA, SECOND], 'own', 'v1@3', 'new-node')).to.match(REFUSAL);
    expect(await load([SCHEMA, SECOND], 'cutover', 'v1@3', 'new-node')).to.match(REFUSAL);
  });
}

function testAdoption({ start, path }: Site): void {
  const TABLE = "create table t (id integer primary key, name text default 'a')";
  const INDEX = 'create index names on t (name)';

  async function adopt(existing: string, first: string, origin = 'cutover'): Promise<string> {
    fs.rmSync(path('saved'), { force: true });
    using old = new DatabaseSync(path('saved'));
    old.exec(`${existing}; create table paxosd_token (token text)`);
    const run = await start([first]);
    const refusal = await run.load(path('saved'), { origin, activation: 'v2@5' });
    await run.end();
    return refusal;
  }

  it('refuses to adopt a database with another schema, and names the difference', async () => {
    const cases = [
      [TABLE, `${TABLE}; ${INDEX}`, /lacks the index names/],
      [`${TABLE}; ${INDEX}`, TABLE, /not create the index names.*CREATE INDEX names on t \(name\)/],
      ['create table t (id integer primary key)', TABLE, /table t is .*primary key\).* but .*name text/],
      [TABLE.replace("'a'", "'A'"), TABLE, /table t is .*'A'.* but .*'a'/],
    ] as const;
    for (const [existing, first, difference] of cases) {
      expect(await adopt(existing, first))
        .to.match(difference)
        .and.include('Make migration 1 create the existing schema');
    }
  });

  it('refuses an adoption without a new version', async () => {
    expect(await adopt(TABLE, TABLE, 'own')).to.include('a new --app-version');
  });

  it("adopts a schema that differs only in its spelling, its history and SQLite's own tables", async () => {
    const rest =
      'create table u (id integer primary key autoincrement); create virtual table f using fts5 (n)';
    const existing = `CREATE TABLE IF NOT EXISTS old(
        [id] INTEGER PRIMARY KEY -- isn't reused
      );
      alter table old add column "name" /* new */ TEXT default 'a';
      alter table old rename to t; ${rest}; ${INDEX}; analyze`;
    expect(await adopt(existing, `${TABLE}; ${INDEX}; ${rest}`)).to.equal('');
  });
}

function testDamage({ start, path }: Site): void {
  it('has the node rebuild a database that another process has changed', async () => {
    const uses = [
      (run: AppRun) => run.handle(IDS),
      (run: AppRun) => run.read(IDS),
      (run: AppRun) => run.save(path('saved')),
      (run: AppRun) => run.exited().then(() => 'none'),
    ];
    for (const use of uses) {
      const run = await start();
      expect(run.resume).to.equal('new');
      await run.handle(insert(2));
      await run.commit('abc');
      using other = new DatabaseSync(path('one/app.db'));
      other.exec('select * from t');
      expect(await run.read(IDS), 'after another process has only read').to.equal('[[1],[2]]');
      other.exec('insert into t values (3)');
      expect(await expectExit(run, use(run), DAMAGED_EXIT_CODE)).to.include('another process has written');
      expect(fs.existsSync(path('one/app.db.damaged'))).to.equal(true);
    }
  });

  it('does not save an empty snapshot after its file has been deleted', async () => {
    const run = await start();
    await run.handle(insert(2));
    for (const suffix of ['', '-wal', '-shm']) fs.rmSync(path(`one/app.db${suffix}`), { force: true });
    expect(await expectExit(run, run.save(path('saved')), DAMAGED_EXIT_CODE)).to.include(
      'removed or replaced',
    );
  });

  it('has the node rebuild a database with a damaged page, even if the handler catches the error', async () => {
    const first = await start();
    await first.handle(insert(2));
    await first.commit('abc');
    await first.end();
    const other = new DatabaseSync(path('one/app.db'));
    const { rootpage } = other.prepare("select rootpage from sqlite_schema where name = 't'").get()!;
    other.close();
    const bytes = fs.readFileSync(path('one/app.db'));
    const offset = (Number(rootpage) - 1) * 4096;
    fs.writeFileSync(path('one/app.db'), bytes.fill(0xff, offset, offset + 4096));
    const second = await start();
    await expectExit(second, second.read({ ...IDS, ignore: true }), DAMAGED_EXIT_CODE);
    expect((await start()).resume).to.equal('new');
  });
}

for (const probe of PROBES) {
  describeUnless(probe.missing)(`the SQLite adapter with ${probe.name}`, function () {
    this.timeout(TEST_TIMEOUT_MS);
    const site = useSite(probe);
    const startApp = useRuns();

    testFailures(site);
    testMistakes(site);
    testSql(site);
    testMigrations(site);
    testVersions(site);
    testAdoption(site);
    testDamage(site);

    if (probe.name === 'Python') {
      it('fails only the request that exceeds the recursion limit, which is the same on every machine', async () => {
        const run = await site.start();
        expect(await run.handle(insert(2, { end: 'recurse' }))).to.equal(FAILED);
        expect(await run.read(IDS)).to.equal('[[1]]');
      });

      it('exits instead of responding on a machine without time zones', async () => {
        const [python, ...script] = probe.command;
        const variables = [`PAXOSD_APP_DIR=${site.path('')}`, 'PYTHONTZPATH='];
        // Without the site packages, the package tzdata is missing too.
        const run = await startApp('env', ...variables, python, '-S', ...script, '[]');
        expect(await expectExit(run, run.handle({ end: 'time-zone' }), 1)).to.include('No time zone found');
      });
    }

    it('names the remedy if the node gives it no directory', async () => {
      const failure = await startApp('env', '-u', 'PAXOSD_APP_DIR', ...probe.command, '[]').catch(String);
      expect(failure).to.include('PAXOSD_APP_DIR is not set').and.include('pass `path`');
    });
  });
}
