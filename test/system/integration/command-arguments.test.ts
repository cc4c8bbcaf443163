import { join } from 'node:path';
import { expect } from 'chai';
import { split } from 'shlex';
import { freePorts } from '../../support/cluster-ports.js';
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

describe('integration: without a key, the arguments of a command', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('are in the start command of a new member, but not in the status', async () => {
    const app = `${TEST_APP} --password 'a "secret"'`;
    const all = await cluster({ nodes: 1, app });
    const node = all.nodes[0]!;
    await node.process.logged('leading');

    const [port] = await freePorts(1);
    const { stdout } = await all.command('add', `127.0.0.1:${port}`, '--ask', `${node.address}:${node.port}`);
    expect(split(firstGroup(/ (start --join .*)/, stdout))).to.include(app);

    const headers = { connection: 'close' };
    const status = await fetch(`http://${node.address}:${node.http_port}/status`, { headers });
    expect(await status.text()).to.not.include('secret');
  });
});
