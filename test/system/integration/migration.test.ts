import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { codeBlocks, readText } from '../../project/docs/markdown.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { itWith } from '../../support/it-with.js';
import { substitute } from '../../support/patterns.js';
import { eventually, PROJECT } from '../../support/process.js';

/** Completes the guide's handler to a program whose database is rebuilt from a snapshot and the log at each start. */
function programWith(handler: string): string {
  return `
import sqlite3
from contextlib import closing
from paxosd_client import run_app

db = sqlite3.connect(":memory:", isolation_level=None)
db.execute("create table balances (name text primary key, amount integer)")

${handler}

def load(path):
    with closing(sqlite3.connect(path)) as saved:
        saved.backup(db)

run_app(handle, save=lambda path: db.execute("vacuum into ?", (path,)) and None, load=load)
`;
}

describe('integration: the upgrade without a cutover in docs/guides/app-deploy.md', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itWith('python3')('migrates the schema on every node, and copies no snapshot', async () => {
    const blocks = codeBlocks(readText('docs/guides/app-deploy.md'), 'python');
    const handler =
      blocks.find((text) => text.includes('alter table')) ?? expect.fail('the guide has no migration');
    const env = { PYTHONPATH: `${PROJECT}clients/python` };
    const all = await cluster({ nodes: 3, starting: [], flags: ['--app-on', 'all'], env });
    const versions = { v1: substitute(handler, [/^ {4}# added\n(?: {4}.*\n)+/gm, '']), v2: handler };
    for (const [name, text] of Object.entries(versions)) {
      await mkdir(join(all.directory, name));
      await writeFile(join(all.directory, name, 'jobs.py'), programWith(text));
    }
    const untilReady = (node: TestNode): Promise<unknown> => node.until('readiness', ({ ready }) => ready);
    await Promise.all(all.nodes.map((node) => node.start('--app', 'python3 -B v1/jobs.py')));
    const client = all.client();
    const request = async (value: string): Promise<string> => (await client.request(value)).value;
    expect(await request('ann 10')).to.equal('ann has 10');
    await Promise.all(all.nodes.map((node) => node.process.logged('snapshot')));
    const active = (await all.nodes[0]!.status())?.deciding ?? expect.fail('no version is active');

    const restart = async (node: TestNode): Promise<void> => {
      await node.process.end('SIGTERM');
      await node.start('--app', 'python3 -B v2/jobs.py', '--app-version', active);
      await untilReady(node);
    };
    for (const [i, node] of all.nodes.entries()) {
      await restart(node);
      expect(await request('ann 10')).to.equal(`ann has ${20 + 10 * i}`);
    }
    expect([await request('migrate-2'), await request('migrate-2')]).to.deep.equal(['schema 2', 'schema 2']);
    expect(await request('ann 10')).to.equal('ann has 50 (deposits: 1)');
    for (const node of all.nodes) {
      expect([...node.process.log('snapshot-coming'), ...node.process.log('rollout')]).to.deep.equal([]);
    }

    // Each node responds once as the leader, after it has rebuilt its state across the migration.
    for (const [i, node] of all.nodes.entries()) {
      await restart(node);
      // A transfer is cancelled if the machine is too busy to complete it within the leader timeout.
      await eventually('its leadership', async () => {
        await all.command('transfer-leader', node.name, '--ask', node.name);
        return (await node.status())?.role === 'leader' || undefined;
      });
      expect(await request('ann 10')).to.equal(`ann has ${60 + 10 * i} (deposits: ${2 + i})`);
    }
    await all.settled();
    const audit = await all.command('audit', '--ask', all.nodes[0]!.name);
    expect(audit.code, audit.stdout).to.equal(0);
  });
});
