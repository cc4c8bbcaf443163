import { existsSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { expect } from 'chai';
import { makeKeyFile } from '../../../src/keys/key-file.js';
import { caughtUp } from '../../backup/continuous/support.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { itSlow } from '../../support/depth.js';
import { PROJECT } from '../../support/process.js';

const APP = `'${process.execPath}' '${PROJECT}dist/test/support/database-app.js' private alarms`;
const VERSION = ['--app-version', 'v1'];

/** A loaded machine may need longer than the commands' defaults. */
const PATIENT = ['--timeout-ms', '60000'];

function accountsIn(file: string): unknown[] {
  const database = new DatabaseSync(file, { readOnly: true });
  const rows = database.prepare('select name from accounts order by id').all();
  database.close();
  return rows.map(({ name }) => name);
}

describe('integration: inspecting the entries and the state of an application', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('prints an entry, and exports the state from the cluster and from a backup', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const node = all.nodes[0]!;
    await node.start('--app', APP, ...VERSION);
    const client = all.client();
    // The first request may precede the first time entry.
    await client.request('count');
    const before_ms = Date.now();
    const { entry } = await client.request('open ann');
    await client.request('open bob');
    expect(statSync(join(node.directory, 'app-files')).mode & 0o777).to.equal(0o700);
    expect(existsSync(join(node.directory, 'app-files', 'accounts.db'))).to.equal(true);
    const ask = ['--ask', all.servers, ...PATIENT];

    const { stdout } = await all.command('journal', '--entry', String(entry), '--json', ...ask);
    const shown = JSON.parse(stdout) as { time_ms: number };
    expect(shown).to.include({ entry, kind: 'request', value: 'open ann' });
    expect(shown.time_ms).to.be.within(before_ms - 60_000, Date.now());
    const beyond = await all.command('journal', '--entry', '1,000,000', ...ask);
    expect(beyond.stderr).to.include('it knows only the entries below');

    const live = join(all.directory, 'live.db');
    expect(
      (await all.command('backup', '--state', live, '--app', APP, ...VERSION, ...ask)).stdout,
    ).to.include('after entry');
    expect(accountsIn(live)).to.deep.equal(['ann', 'bob']);

    const backup = join(all.directory, 'backup');
    const earlier = join(all.directory, 'earlier.db');
    await all.command('backup', backup, ...ask);
    const restore = ['restore', backup, '--state', earlier, '--entry', String(entry), '--app', APP];
    expect((await all.command(...restore)).stderr).to.include('but the active one is');
    expect((await all.command(...restore, ...VERSION)).stdout).to.include(`the state after entry ${entry}.`);
    expect(accountsIn(earlier)).to.deep.equal(['ann']);
  });

  it('exports the latest and an earlier state from a continuous backup', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const node = all.nodes[0]!;
    const url = pathToFileURL(join(all.directory, 'store')).href;
    await node.start('--app', APP, ...VERSION, '--backup-to', url, '--backup-unencrypted');
    const client = all.client();
    await client.request('count');
    // A later first snapshot would hide the earlier state.
    await node.process.logged('snapshot');
    const { entry } = await client.request('open ann');
    await client.request('open bob');
    await caughtUp(node);
    await node.kill();

    const exported = async (name: string, ...flags: readonly string[]): Promise<unknown[]> => {
      const file = join(all.directory, name);
      const restore = ['restore', url, '--state', file, '--app', APP, ...VERSION, ...flags];
      const { code, stderr } = await all.command(...restore);
      expect(code, stderr).to.equal(0);
      return accountsIn(file);
    };
    expect(await exported('latest.db')).to.deep.equal(['ann', 'bob']);
    expect(await exported('earlier.db', '--entry', String(entry))).to.deep.equal(['ann']);
  });

  itSlow('needs the role app, and names the start of a compacted log', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const node = all.nodes[0]!;
    const key = join(all.directory, 'cluster.key');
    await makeKeyFile(key);
    const open = ['--key', key, '--anonymous', 'write'];
    await node.start(...open, '--snapshot-log-bytes', '1024', '--app', APP, ...VERSION);
    const client = all.client();
    while (node.process.log('journal-compacted').length === 0) {
      await client.request(`close ${'x'.repeat(20_000)}`);
    }
    const { entry } = await client.request('open ann');
    const ask = ['--ask', all.servers, ...PATIENT];
    const file = join(all.directory, 'state.db');
    const commands = [
      ['journal', '--entry', String(entry)],
      ['backup', '--state', file, '--app', APP, ...VERSION],
    ];
    for (const words of commands) {
      expect((await all.command(...words, ...ask)).stderr).to.include('not-allowed');
    }

    const credentials = join(all.directory, 'job.client');
    const { stdout } = await all.command('key', 'client', 'job', '--key', key, '--role', 'app');
    writeFileSync(credentials, stdout, { mode: 0o600 });
    const as = [...ask, '--as', credentials];
    for (const words of commands) expect((await all.command(...words, ...as)).code).to.equal(0);
    expect(accountsIn(file)).to.deep.equal(['ann']);
    expect((await all.command('journal', '--entry', '0', ...as)).stderr).to.include(
      'a snapshot has replaced',
    );
  });
});
