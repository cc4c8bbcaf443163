/** What a node does for the SQLite adapter. `test/project/clients/sqlite` tests the adapters themselves. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect } from 'chai';
import { joinWords } from '../../../src/process/shell-words.js';
import type { Problem } from '../../../src/server/monitoring/problem.js';
import type { Step } from '../../project/clients/sqlite/probe.js';
import { NODE_PROBE } from '../../project/clients/sqlite/probes.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';

const SCHEMA = 'create table t (id integer primary key)';
const APP = appWith();
const IDS = JSON.stringify({ sql: ['select id from t order by id'] });

function appWith(...appended: readonly string[]): string {
  return joinWords([...NODE_PROBE.command, JSON.stringify([SCHEMA, ...appended])]);
}

function insert(id: number, rest: Step = {}): string {
  return JSON.stringify({ sql: [`insert into t values (${id})`], ...rest });
}

async function failedAction(node: TestNode): Promise<Problem | undefined> {
  const { troubles = [] } = (await node.get('/cluster')).body as { troubles?: Problem[] };
  return troubles.find(({ code }) => code === 'app-handler-failed');
}

describe('a node with the SQLite adapter', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const options = { nodes: 1, default_times: true, app: APP, flags: ['--app-version', '1'] };

  it('logs and counts exceptions, and reports one that has no client', async () => {
    const all = await cluster(options);
    const node = await all.leader();
    const client = all.client();
    expect((await client.request(insert(1, { end: 'throw' }))).value).to.equal('error: the handler failed');
    await eventually('the stack in the log', () => all.output.includes('a bug in process') || undefined);
    expect(await failedAction(node)).to.equal(undefined);

    await client.request(insert(2, { later: { end: 'throw' } }));
    const { text } = await eventually('the problem', () => failedAction(node));
    expect(text).to.match(/failed on the alarm or call result at entry \d+\./);
    expect((await node.status())?.app).to.nested.include({ restarts: 0, 'handler_failures.count': 2 });
    expect((await client.read(IDS)).value).to.equal('[[2]]');
  });

  it('rebuilds a database that another process has changed', async () => {
    const all = await cluster(options);
    const node = await all.leader();
    const client = all.client();
    await client.request(insert(1));
    const path = join(node.directory, 'app-files/app.db');
    // The application holds the write lock until its next commit.
    using other = new DatabaseSync(path, { timeout: TEST_TIMEOUT_MS });
    other.exec('insert into t values (9)');
    await client.request(insert(2));
    expect((await client.read(IDS)).value).to.equal('[[1],[2]]');
    expect(existsSync(`${path}.damaged`)).to.equal(true);
  });

  it('serves no row of a database that was edited while the node was stopped, and keeps that file', async () => {
    const all = await cluster(options);
    const node = await all.leader();
    const client = all.client();
    const changed = join(node.directory, 'app-files.changed');
    await client.request(insert(1));
    await node.process.end('SIGTERM');
    await node.start();
    await client.request(insert(2));
    expect(existsSync(changed), 'after a restart without an edit').to.equal(false);

    await node.process.end('SIGTERM');
    // A start that fails must not end the detection.
    expect((await node.refusal('--app', './mistyped')).text).to.include('no such program');
    {
      using other = new DatabaseSync(join(node.directory, 'app-files/app.db'));
      other.exec('update t set id = 9 where id = 2');
    }
    await node.start();
    expect((await client.read(IDS)).value).to.equal('[[1],[2]]');
    expect(all.output).to.include(`moved to ${changed}`);
    using kept = new DatabaseSync(join(changed, 'app.db'));
    expect(kept.prepare('select max(id) as id from t').get()).to.deep.include({ id: 9 });

    await client.request(insert(3));
    await node.kill();
    await node.start();
    expect((await client.read(IDS)).value).to.equal('[[1],[2],[3]]');
    expect(all.output.split(`moved to ${changed}`), 'after a crash').to.have.length(2);
  });

  it('refuses a migration under the active version, and applies it once under a new one', async () => {
    const all = await cluster({ nodes: 1, default_times: true, starting: [] });
    const node = all.nodes[0]!;
    const client = all.client();
    const migrations = ['update t set id = id * 10', 'update t set id = id + 1'];
    const start = (version: string, count: number): Promise<void> =>
      node.start('--app', appWith(...migrations.slice(0, count)), '--app-version', version);
    const stop = (): Promise<unknown> => node.process.end('SIGTERM');

    async function expectRefusal(version: string, count: number): Promise<void> {
      // Without its database, the application must load a snapshot.
      rmSync(join(node.directory, 'app-files/app.db'));
      await start(version, count);
      await eventually('the refusal', async () => {
        const { body } = await node.get('/readyz');
        return JSON.stringify(body).includes('changed its migrations but not its version') || undefined;
      });
      await stop();
    }

    await start('1', 0);
    await client.request(insert(1));
    await stop();
    await expectRefusal('1', 1);
    await start('2', 1);
    expect((await client.read(IDS)).value).to.equal('[[10]]');
    // A crash leaves no snapshot of version 2, so the next start loads that of the cutover.
    await node.kill();
    await expectRefusal('2', 2);
    await start('2', 1);
    await client.request(insert(20));
    await stop();
    await start('3', 2);
    expect((await client.read(IDS)).value).to.equal('[[11],[21]]');
  });
});
