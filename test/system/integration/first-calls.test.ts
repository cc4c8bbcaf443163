import { expect } from 'chai';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Charges } from '../../support/charges.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually, PROJECT } from '../../support/process.js';
import { succeed } from '../../support/restoring.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** The old version does not use `later`, and crashes at "pending". The new one makes a call for each request. */
const APP = `import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
const is_new = process.argv[2] === 'new';
function handle(order, request) {
  if (is_new) request.call('pay', order);
  else if (order === 'pending') process.exit(1);
  return 'accepted';
}
await runApp(handle, is_new ? { later() {} } : {});`;

describe('integration: the first version that makes calls', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const directory = useTempDirectory('suite');
  let charges: Charges;

  before(() => {
    mkdirSync(join(directory(), 'app'));
    writeFileSync(join(directory(), 'app/app.mjs'), APP);
  });
  beforeEach(async () => (charges = await Charges.open()));
  afterEach(() => charges.close());

  const app = (version: 'old' | 'new'): string =>
    `'${process.execPath}' '${directory()}/app/app.mjs' ${version}`;

  /** Waits for the calls of these orders, and expects no others. */
  async function expectCharged(...orders: string[]): Promise<void> {
    const charged = (): string[] => [...charges.charged.values()];
    await eventually(`calls for ${orders.join(', ')}`, () => charged().length >= orders.length || undefined);
    expect(charged()).to.have.members(orders);
  }

  it('makes the calls of a request in flight, although a member was removed earlier', async () => {
    const all = await cluster({ nodes: 3, app: app('old'), flags: ['--call', `pay=${charges.url}`] });
    const client = all.client();
    await client.request('before the removal');
    const { leader, follower } = await all.roles();
    await leader.until('a version', ({ deciding }) => Boolean(deciding));
    await succeed(leader, 'remove', follower.name, '--ask', leader.name);
    await follower.kill();
    await client.request('after the removal');
    const pending = client.request('pending', { timeout_ms: TEST_TIMEOUT_MS });
    await leader.process.logged('app-exited');

    const { running } = all;
    await Promise.all(running.map((node) => node.process.end('SIGTERM')));
    await Promise.all(running.map((node) => node.start('--app', app('new'))));
    expect((await pending).value).to.equal('accepted');
    await client.request('after the upgrade');
    await expectCharged('pending', 'after the upgrade');
  });

  it('makes the calls of a request that waited for the removal of a member that never started', async () => {
    const flags = ['--call', `pay=${charges.url}`];
    const all = await cluster({ nodes: 3, app: app('new'), flags, starting: [0, 1] });
    const leader = await all.leader();
    const pending = all.client().request('pending', { timeout_ms: TEST_TIMEOUT_MS });
    await all.settled(all.running, 1);
    await succeed(leader, 'remove', all.nodes[2]!.name, '--ask', leader.name);
    expect((await pending).value).to.equal('accepted');
    await expectCharged('pending');
  });
});
