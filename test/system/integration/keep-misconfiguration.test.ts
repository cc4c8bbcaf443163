import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import { byRole, startAll, type Machines } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { SqlMachine as Machine } from '../../support/sql-machine.js';
import { itSlow } from '../../support/depth.js';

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

  it('survives a long first migration, and refuses to start with other --keep flags', async () => {
    const one = await singleMachine();
    one.onStartup(`
import time
options['host'] = '${HAS_IPV6 ? '::1' : '127.0.0.1'}'
db = connect()
if not db.execute('select 1 from sqlite_master').fetchall():
    db.executescript('create table migrations (v); begin immediate; create table t (v)')
    time.sleep(1)
    db.execute('commit')
db.close()`);
    await one.start();
    await one.sql("insert into t values ('monday')");
    await one.node.process.end('SIGTERM');
    expect((await one.node.refusal()).text).to.include('Start it with --run, --keep and --front');
    expect((await one.node.refusal(...one.flags(`${one.path}2`))).text).to.include('--keep-renamed');
    await one.start();
    expect(await one.rows()).to.deep.equal(['monday']);
  });

  it('stops without waiting for a program whose port is in use', async () => {
    const one = await singleMachine();
    editByHand(one.database, 'create table t (v)');
    const other = createServer((socket) => socket.destroy()).listen(one.port, one.node.address);
    try {
      await once(other, 'listening');
      const flags = one.flags();
      await one.node.start(...flags, '--stop-timeout-ms', '600000');
      await eventually('the reason', () => one.node.process.stderr.includes('listens on port') || undefined);
      expect(await one.node.process.end('SIGTERM')).to.include({ code: 0 });
      other.close();
      await one.node.start(...flags);
      expect(await one.rows()).to.deep.equal([]);
    } finally {
      other.close();
    }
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
    expect(readFileSync(`${one.path}.paxosd/before-1/data.db`).includes('newer')).to.equal(true);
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
    expect(statSync(`${one.database}-wal`).size, 'of 240 MB written').to.be.below(4 * LARGE_WAL_BYTES);
  });

  itSlow('avoids members that cannot serve, and counts only the others as spares', async () => {
    const { all, list } = await machines(3);
    await startAll(list);
    const [first, hanging, crashing] = await byRole(list);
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
    crashing.onStartup('sys.exit(1)');
    for (const target of [hanging, crashing]) {
      await target.untilReady();
      const moved = await all.command('move-program', target.node.name);
      expect(moved, moved.stdout).to.include({ code: 1 });
      expect(target.node.process.log('keep-runs')).to.deep.equal([]);
      expect(await first.rows()).to.deep.equal(['acknowledged']);
    }
    expect((await byRole(list))[0]).to.equal(first);
    await mayFail(0);

    crashing.onStartup('');
    await crashing.node.process.end('SIGTERM');
    await crashing.start();
    await mayFail(1);
    const { pid } = (await crashing.node.process.logged('app-started')) as unknown as { pid: number };
    process.kill(pid, 'SIGSTOP');
    await first.sql("insert into t values ('later')");
    await mayFail(0);
    expect((await all.command('move-program', crashing.node.name)).stderr).to.include('replica process');
    process.kill(pid, 'SIGCONT');
    await mayFail(1);

    expect(await all.command('move-program', crashing.node.name)).to.include({ code: 0 });
    expect(await first.rows()).to.deep.equal(['acknowledged', 'later']);
    await first.untilReady();
    editByHand(first.database, 'delete from t');
    await first.node.process.logged('keep-aside');
    expect(await first.rows()).to.deep.equal(['acknowledged', 'later']);
    const copied = await all.command('copy', first.database, join(all.directory, 'stale.db'));
    expect([copied.code, copied.stderr.includes('is a replica')]).to.deep.equal([1, true]);
  });
});
