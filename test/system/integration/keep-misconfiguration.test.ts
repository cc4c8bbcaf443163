import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { eventually, paxosd, runToEnd } from '../../support/process.js';
import { byRole, installMachine, startAll, type Machines } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { SqlMachine as Machine } from '../../support/sql-machine.js';
import { itSlow, some } from '../../support/depth.js';

/** Several times the size at which SQLite checkpoints. */
const LARGE_WAL_BYTES = 32 * 2 ** 20;

const HAS_IPV6 = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ address }) => address === '::1'),
);

function editByHand(path: string, statement: string): void {
  const code =
    'import sqlite3, sys\ndb = sqlite3.connect(sys.argv[1])\ndb.executescript(sys.argv[2])\ndb.close()';
  execFileSync('python3', ['-c', code, path, statement], { stdio: 'pipe' });
}

describe('integration: --keep with configuration errors', function () {
  needsPython();
  this.timeout(120_000);
  const cluster = useClusters();

  async function machines(nodes: number): Promise<{ all: Cluster; list: Machines<Machine> }> {
    const all = await cluster({ nodes, starting: [] });
    return { all, list: await Machine.on(all) };
  }

  const singleMachine = async (): Promise<Machine> => (await machines(1)).list[0];

  it('survives a long first migration, cp over the database, and edits while it is stopped', async () => {
    const {
      all,
      list: [one],
    } = await machines(1);
    one.onStartup(`
import pathlib, time
pathlib.Path(options['path']).touch()
options['host'] = '${HAS_IPV6 ? '::1' : '127.0.0.1'}'
db = connect()
if not db.execute('select 1 from sqlite_master').fetchall():
    db.executescript('create table migrations (v); begin immediate; create table t (v)')
    time.sleep(1)
    db.execute('commit')
db.close()`);
    await one.start();
    await one.sql("insert into t values ('monday')");
    expect(one.node.process.log('keep-restarts')).to.have.length(1);
    const backup = join(all.directory, 'monday.db');
    expect(await all.command('copy', one.path, backup)).to.include({ code: 0, stderr: '' });
    await one.sql("insert into t values ('tuesday')");

    copyFileSync(backup, one.path);
    expect(await one.rows()).to.deep.equal(['monday', 'tuesday']);
    expect(one.node.process.log('keep-lost')[0]?.msg).to.include('overwritten directly');
    expect(readFileSync(`${one.path}.before-1`).equals(readFileSync(backup))).to.equal(true);

    await one.node.process.end('SIGTERM');
    expect((await one.node.refusal()).text).to.include('Start it with --run, --keep and --front');
    expect((await one.node.refusal(...one.flags(`${one.path}2`))).text).to.include('--keep-renamed');
    editByHand(one.path, "insert into t values ('offline')");
    writeFileSync(`${one.path}.edited-1-wal`, 'from an earlier import');
    const { text } = await one.node.refusal(...one.flags());
    expect(text).to.include('was modified while the node was stopped');
    const source = /\.restore (file:[^'"]+)/.exec(text)?.[1] ?? expect.fail(text);
    const script =
      'import sqlite3, sys\nsqlite3.connect(sys.argv[1], uri=True).backup(sqlite3.connect(sys.argv[2]))';
    const restore = (): unknown =>
      execFileSync('python3', ['-c', script, source, one.path], { stdio: 'pipe' });
    // SQLite would otherwise create the missing file, and restore an empty database.
    expect(restore).to.throw('unable to open database file');
    execFileSync('mv', [one.path, `${one.path}.edited-2`]);
    await one.start();
    expect(await one.rows()).to.deep.equal(['monday', 'tuesday']);
    restore();
    expect(await one.rows()).to.deep.equal(['monday', 'tuesday', 'offline']);
  });

  for (const kept of some(1, ['directory', 'database'])) {
    it(`stops without waiting for a program whose port is in use, with a ${kept}`, async () => {
      const one = await singleMachine();
      editByHand(one.path, 'create table t (v)');
      const other = createServer((socket) => socket.destroy()).listen(one.port, one.node.address);
      try {
        await once(other, 'listening');
        const flags = one.flags(kept === 'database' ? one.path : `${one.directory}/`);
        await one.node.start(...flags, '--stop-timeout-ms', '600000');
        await eventually(
          'the reason',
          () => one.node.process.stderr.includes('listens on port') || undefined,
        );
        expect(await one.node.process.end('SIGTERM')).to.include({ code: 0 });
        other.close();
        await one.node.start(...flags);
        expect(await one.rows()).to.deep.equal([]);
      } finally {
        other.close();
      }
    });
  }

  it('fails at the first start, with advice, if the program cannot work in WAL mode', async () => {
    const one = await singleMachine();
    one.onStartup(
      "db = connect(); db.execute('pragma busy_timeout=0'); db.execute('pragma journal_mode=delete')",
    );
    await one.start();
    expect((await one.node.process.logged('keep-ended')).msg).to.include('journal_mode=DELETE');
    expect(one.node.process.log('keep-runs')).to.deep.equal([]);
    await one.notReady(/the program is not running/);
  });

  it('withholds the responses of a program that writes to another file than --keep names', async () => {
    const one = await singleMachine();
    await one.node.start(...one.flags(join(one.directory, 'date.db')));
    const write = one.sql("insert into t values ('x')").then(
      () => 'acknowledged',
      () => 'reset',
    );
    await one.notReady(/writes to .*data\.db, which is not replicated/);
    await eventually('the commit', () => readFileSync(one.path).includes('\x0fx') || undefined);
    await one.node.process.end('SIGTERM');
    expect(await write).to.equal('reset');
  });

  /** A command that writes to `path`, and then backs it up under another name. */
  function migration(machine: Machine, path: string): string[] {
    editByHand(path, 'pragma journal_mode=wal; create table t (v)');
    const script = join(machine.directory, 'migrate.py');
    const statements = `insert into t values ('migrated'); vacuum into '${machine.directory}/backup-' || hex(randomblob(4))`;
    writeFileSync(script, `import sqlite3\nsqlite3.connect("${path}").executescript("${statements}")`);
    return ['python3', script];
  }

  async function exec({ node }: Machine, words: readonly string[]): Promise<void> {
    await node.process.logged('keep-runs');
    const ended = await runToEnd(paxosd('exec', '--data-dir', node.directory, '--', ...words));
    expect(ended, ended.stderr).to.include({ code: 0 });
  }

  it('detects a wrong --keep path even if the pre-start command uses the right one', async () => {
    const one = await singleMachine();
    const kept = join(one.directory, 'kept.db');
    await one.node.start(...one.flags(kept), '--pre-start', migration(one, kept).join(' '));
    const { msg } = await eventually(
      'the program to be refused or to serve',
      () => one.node.process.log('keep-lost')[0] ?? one.node.process.log('keep-runs')[0],
    );
    expect(msg).to.match(/writes to .*data\.db, which is not replicated/);
  });

  itSlow('does not mistake the backup of a pre-start command for a wrong path', async () => {
    const one = await singleMachine();
    await one.start('--pre-start', migration(one, one.path).join(' '));
    expect(await one.rows()).to.deep.equal(['migrated']);
    expect(one.node.process.log('keep-lost')).to.deep.equal([]);
  });

  itSlow(
    'does not mistake a copy for a wrong path while the program only reads after a command',
    async () => {
      const one = await singleMachine();
      const command = migration(one, one.path);
      one.onStartup(`connect().execute("vacuum into '${one.directory}/startup.db'").connection.close()`);
      await one.start('--pre-start', command.join(' '));
      await one.node.process.logged('keep-runs');
      expect(await runToEnd(paxosd('copy', one.path, join(one.directory, 'monday.db')))).to.include({
        code: 0,
      });
      expect(await one.sql('select v from t')).to.deep.equal(['migrated']);
      expect(one.node.process.log('keep-lost')).to.deep.equal([]);
    },
  );

  it('still withholds a write to a wrong path after the pre-start command has run again', async () => {
    const one = await singleMachine();
    one.onStartup('open(sys.argv[2] + ".pid", "w").write(str(os.getpid()))');
    await one.node.start(...one.flags(join(one.directory, 'date.db')), '--pre-start', 'true');
    await one.node.process.logged('keep-runs');
    const write = one.sql("insert into t values ('x')").catch(() => 'reset');
    await one.notReady(/writes to .*data\.db, which is not replicated/);
    process.kill(Number(readFileSync(`${one.path}.pid`, 'utf8')), 'SIGKILL');
    await eventually('the restart', () => one.node.process.log('keep-runs')[1]);
    await one.notReady(/writes to .*data\.db, which is not replicated/);
    await one.node.process.end('SIGTERM');
    expect(await write).to.equal('reset');
  });

  itSlow('detects a wrong --keep path even after paxosd exec has used the right one', async () => {
    const one = await singleMachine();
    const kept = join(one.directory, 'kept.db');
    const command = migration(one, kept);
    editByHand(one.path, 'create table t (v)');
    await one.node.start(...one.flags(kept));
    await exec(one, command);
    expect(await one.sql("insert into t values ('x')").catch(() => 'reset')).to.equal('reset');
    expect((await one.node.process.logged('keep-lost')).msg).to.match(/writes to .*data\.db, which is not/);
  });

  itSlow('does not mistake the backup of paxosd exec for a wrong path', async () => {
    const one = await singleMachine();
    const command = migration(one, one.path);
    one.onStartup('ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()');
    await one.start();
    await exec(one, ['sh', '-c', `cp ${one.path} ${one.directory}/monday.db && head -c 1000000 /dev/zero`]);
    await exec(one, command);
    expect(await one.sql('select v from t')).to.deep.equal(['migrated']);
    expect(one.node.process.log('keep-lost')).to.deep.equal([]);
  });

  itSlow('starts the program on a primary without the key under a leader that has it', async () => {
    const { all, list } = await machines(3);
    const go = join(all.directory, 'go');
    const key = join(all.directory, 'cluster.key');
    const flagsOf = (one: Machine): string[] => [...one.flags(), ...STABLE_PRIMARY_FLAGS];
    await Promise.all(list.map((one) => one.node.start(...flagsOf(one))));
    await list[0].rows();
    const [primary, keyed, keyless] = await byRole(list);
    await all.command('key', 'new', key);
    await keyed.node.process.end('SIGTERM');
    await keyed.node.start(...flagsOf(keyed), '--key', key, '--plain', 'all', '--anonymous', 'write');
    keyless.onStartup(`import time\nwhile not os.path.exists("${go}"): time.sleep(0.05)`);
    const moved = all.command('move-program', keyless.node.name);
    await keyless.node.process.logged('keep-starts');
    await eventually('the transfer', async () => {
      await all.command('transfer-leader', keyed.node.name, '--ask', primary.node.name);
      return keyed.node.process.log('leading')[0];
    });
    writeFileSync(go, '');
    await keyless.node.process.logged('keep-runs');
    expect(await keyless.rows()).to.deep.equal([]);
    await moved;
  });

  it('serves a program with a cache, and withholds writes to a misspelled second database', async () => {
    const one = await singleMachine();
    const [cache, second] = [join(one.directory, 'cache.db'), join(one.directory, 'two.db')];
    one.onStartup(`
for path in ['${cache}', '${second}']: sqlite3.connect(path).execute('create table if not exists c (v)')
plain = connect
def connect():
    db = plain()
    db.executescript("attach '${cache}' as cache; attach '${second}' as two")
    return db`);
    await one.start('--keep', join(one.directory, 'tow.db'), '--keep-ignore', cache);
    await one.sql("insert into t values ('replicated')");
    await one.sql("insert into cache.c values ('ignored')");
    const write = one.sql("insert into two.c values ('x')").then(
      () => 'acknowledged',
      () => 'reset',
    );
    await one.notReady(/writes to .*two\.db, .* has not opened .*tow\.db.*--keep-ignore \S*two\.db/);
    await one.node.process.end('SIGTERM');
    expect(await write).to.equal('reset');
  });

  it('acknowledges no write to the working file of an earlier --keep path', async () => {
    const one = await singleMachine();
    await one.start();
    await one.sql("insert into t values ('replicated')");
    await one.node.process.end('SIGTERM');
    await one.node.start(...one.flags(join(one.directory, 'date.db')), '--keep-renamed');
    const write = one.sql("insert into t values ('unprotected')").then(
      () => 'acknowledged',
      () => 'reset',
    );
    const { msg } = await one.node.process.logged('keep-lost');
    expect(msg).to.match(/writes to .*data\.db, .* has not opened .*date\.db/);
    await one.node.process.end('SIGTERM');
    expect(await write).to.equal('reset');
  });

  it('keeps the working file if the data directory is put back from an older copy', async () => {
    const {
      all,
      list: [one],
    } = await machines(1);
    const older = join(all.directory, 'older');
    await one.start();
    await one.rows();
    await one.node.process.end('SIGTERM');
    cpSync(one.node.directory, older, { recursive: true });
    await one.start();
    for (let i = 0; i < 20; i++) await one.sql("insert into t values ('newer')");
    await one.node.process.end('SIGTERM');
    rmSync(one.node.directory, { recursive: true });
    cpSync(older, one.node.directory, { recursive: true });
    await one.start();
    expect(await one.rows()).to.deep.equal([]);
    expect(readFileSync(`${one.path}.before-1`).includes('newer')).to.equal(true);
  });

  itSlow('finishes a large migration while a second database is not attached yet', async () => {
    const one = await singleMachine();
    const second = join(one.directory, 'two.db');
    editByHand(one.path, 'create table t (v)');
    one.onStartup(`
import time
if not os.path.exists('${second}'):
    sqlite3.connect('${second}').execute('create table c (v)')
    for size in [${LARGE_WAL_BYTES}, 1, 1]:
        connect().execute('insert into t values (zeroblob(?))', [size])
        time.sleep(0.2)`);
    await one.start('--keep', second);
    expect(await one.sql('select count(*) from t')).to.deep.equal([3]);
  });

  itSlow('bounds the WAL of a program that writes continuously without responding', async () => {
    const one = await singleMachine();
    one.onStartup(`
import threading, time
connect().executescript('pragma journal_mode=wal; create table if not exists cache as select 0 n, null b; create table if not exists t (v)')
def work():
    db = connect()
    while not db.execute('select 1 from t').fetchall(): time.sleep(0.02)
    for i in range(1, 121):
        db.execute('update cache set n = ?, b = ?', [i, bytes([i]) * (2000000 + i)])
        time.sleep(0.02)
    print('finished')
threading.Thread(target=work, daemon=True).start()`);
    await one.start();
    await one.sql("insert into t values ('start')");
    await eventually('the job to finish', () => one.node.output.includes('finished') || undefined, {
      timeout_ms: 100_000,
    });
    expect(await one.sql('select n from cache')).to.deep.equal([120]);
    expect(statSync(`${one.path}-wal`).size, 'of 240 MB written').to.be.below(4 * LARGE_WAL_BYTES);
  });

  itSlow('fails over between nodes that share the path of the database', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const directory = join(all.directory, 'shared');
    const list = await Promise.all(all.nodes.map((node) => installMachine(Machine, node, directory)));
    await startAll(list);
    const rows: number[] = [];
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      await list[0]!.rows();
      for (const one of list) await one.untilReady();
      const [primary, other] = await byRole(list);
      await other.sql(`insert into t values (${rows.push(rows.length) - 1})`);
      await primary.node.process.end(signal);
      expect(await other.rows()).to.deep.equal(rows);
      await primary.start();
    }
    expect(readdirSync(directory).join()).to.not.include('before');
  });

  itSlow('avoids members that cannot serve, and counts only the others as spares', async () => {
    const { all, list } = await machines(3);
    await startAll(list);
    const [first, hanging, misplaced] = await byRole(list);
    await first.sql("insert into t values ('acknowledged')");
    const mayFail = async (count: number): Promise<void> => {
      await eventually(
        `may_fail to be ${count}`,
        async () => (await first.node.get('/cluster')).body['may_fail'] === count || undefined,
      );
    };
    await mayFail(1);

    hanging.onStartup('import time; time.sleep(600)');
    await hanging.node.process.end('SIGTERM');
    await hanging.start('--start-timeout-ms', '500');
    misplaced.onStartup("options['path'] += '-elsewhere'");
    for (const target of [hanging, misplaced]) {
      await target.untilReady();
      const moved = await all.command('move-program', target.node.name);
      expect(moved, moved.stdout).to.include({ code: 1 });
      expect(target.node.process.log('keep-runs')).to.deep.equal([]);
      expect(await first.rows()).to.deep.equal(['acknowledged']);
    }
    expect((await byRole(list))[0]).to.equal(first);
    await mayFail(0);

    rmSync(`${misplaced.path}.startup`);
    await misplaced.node.process.end('SIGTERM');
    await misplaced.start();
    await mayFail(1);
    const { pid } = (await misplaced.node.process.logged('app-started')) as unknown as { pid: number };
    process.kill(pid, 'SIGSTOP');
    await first.sql("insert into t values ('later')");
    await mayFail(0);
    expect((await all.command('move-program', misplaced.node.name)).stderr).to.include('replica process');
    process.kill(pid, 'SIGCONT');
    await mayFail(1);

    expect(await all.command('move-program', misplaced.node.name)).to.include({ code: 0 });
    expect(await first.rows()).to.deep.equal(['acknowledged', 'later']);
    await first.untilReady();
    editByHand(first.path, 'delete from t');
    await first.node.process.logged('keep-aside');
    expect(await first.rows()).to.deep.equal(['acknowledged', 'later']);
    const copied = await all.command('copy', first.path, join(all.directory, 'stale.db'));
    expect([copied.code, copied.stderr.includes('is a replica')]).to.deep.equal([1, true]);
  });
});
