import { join } from 'node:path';
import { expect } from 'chai';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { firstGroup } from '../../support/patterns.js';

describe('integration: with a key, the arguments of a command', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('are in the status only for the role operate', async () => {
    const app = `${TEST_APP} --password 'a "secret"'`;
    const all = await cluster({ nodes: 1, app, starting: [] });
    const key = join(all.directory, 'roles.key');
    await all.command('key', 'new', key);
    const node = all.nodes[0]!;
    await node.start('--key', key);
    await node.process.logged('app-started');

    async function fetchAs(role: string, path: string): Promise<string> {
      const { stdout } = await all.command('key', 'client', role, '--role', role, '--key', key);
      const headers = { authorization: `Bearer ${firstGroup(/^token (\S+)/m, stdout)}`, connection: 'close' };
      const response = await fetch(`http://${node.address}:${node.http_port}${path}`, { headers });
      expect(response.status).to.equal(200);
      return response.text();
    }

    const commandIn = (status: string): unknown =>
      (JSON.parse(status) as { app: { command: string } }).app.command;
    expect(commandIn(await fetchAs('operate', '/status'))).to.equal(app);
    expect(commandIn(await fetchAs('read', '/status'))).to.equal(`${process.execPath} …`);
    expect(await fetchAs('write', '/status')).to.not.include('secret');
  });
});
