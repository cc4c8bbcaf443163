import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { Charges } from '../../support/charges.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { scrape } from '../monitoring/promtool.js';
import { codeSpans, readText, section, tableRows } from '../../project/docs/markdown.js';
import { itSlow } from '../../support/depth.js';
import { eventually, paxosd, PROJECT, runToEnd } from '../../support/process.js';
import type { Client } from '../../../clients/typescript/index.js';

const APP = `'${process.execPath}' '${PROJECT}dist/test/support/orders-app.js'`;

/** Expects that the status shows one pending call without a handler, and that the metrics match the reference. */
async function expectCallReports(leader: TestNode): Promise<void> {
  const { stdout } = await runToEnd(paxosd('status', leader.http_port));
  expect(stdout).to.match(/^Calls: +1 call: bill, for which this node has no --call$/m);
  const metrics = (await scrape(leader)) ?? '';
  for (const [name, outcome] of [
    ['mail', 'refused'],
    ['ship', 'unknown'],
  ]) {
    expect(metrics).to.include(`paxosd_calls_total{name="${name}",outcome="${outcome}"} 1`);
  }
  const own = [...metrics.matchAll(/^# TYPE (paxosd_calls_\w+) (\w+)/gm)].map(([, name, type]) => [
    name,
    type,
  ]);
  const table = tableRows(section(readText('docs/appendix/metrics-and-log-codes.md'), '### Outbound calls'));
  expect(table.map(([name = '', type]) => [codeSpans(name)[0], type])).to.have.deep.members(own);
}

describe('integration: calls', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  let charges: Charges;

  beforeEach(async () => (charges = await Charges.open()));
  afterEach(() => charges.close());

  /** Waits until a read of the order returns `expected`. */
  const untilIs = (client: Client, order: string, expected: string): Promise<true> =>
    eventually(`${order}: ${expected}`, async () =>
      (await client.read(order)).value === expected ? true : undefined,
    );

  it('row 85: retries a call with the same key after a failover, and delivers each outcome to the application', async () => {
    const all = await cluster({
      nodes: 3,
      app: APP,
      flags: [
        ...['--call', `pay=${charges.url}`, '--call', `mail=sh -c 'cat; echo " to $PAXOS_CALL"; exit 65'`],
        ...['--call-once', `ship=sh -c 'cat; kill -9 $$'`],
      ],
    });
    const client = all.client();
    const leader = await all.leader();
    const killed = new Promise<void>((resolve, reject) => {
      // Kill the leader before the service responds.
      charges.onMoment = async (moment) => {
        if (moment === 'after') await leader.kill().then(() => resolve(), reject);
      };
    });
    expect((await client.request('17')).value).to.equal('being paid');
    await killed;
    charges.onMoment = () => undefined;
    await untilIs(client, '17', 'done charged 17');
    expect([...charges.charged.values()]).to.eql(['17']);
    expect([...charges.tries.values()]).to.eql([2]);

    await Promise.all(['mail:ann', 'ship:18', 'bill:19', 'bill+1:20'].map((order) => client.request(order)));
    for (const order of ['ship:18', 'bill+1:20']) await untilIs(client, order, 'unknown');
    await eventually('the refusal', async () => {
      const { value } = await client.read('mail:ann');
      return /^refused mail:ann to [0-9a-f]{32}\.\d+\.[0-9a-f]{16}$/.test(value) ? true : undefined;
    });
    await expectCallReports(await all.leader());
  });

  /** Orders through a service that responds only once `leader` has begun to wait for its calls. */
  async function orderDuring(
    leader: TestNode,
    client: Client,
    order: string,
    action: () => Promise<unknown>,
  ): Promise<void> {
    const waits = (): number => leader.output.split('call-drain').length;
    const before = waits();
    const acted = new Promise((resolve, reject) => {
      charges.onMoment = async (moment) => {
        if (moment !== 'before') return;
        action().then(resolve, reject);
        await eventually('the wait for calls', () => (waits() > before ? true : undefined));
      };
    });
    await client.request(order);
    await acted;
    charges.onMoment = () => undefined;
  }

  it('makes --call-once calls in round 0, and completes a running one before the node stops', async () => {
    const all = await cluster({ nodes: 1, app: APP, flags: ['--call-once', `pay=${charges.url}`] });
    const [node, client] = [await all.leader(), all.client()];
    expect(await node.status()).to.include({ promised_round: 0 });
    await client.request('17');
    await untilIs(client, '17', 'done charged 17');
    await orderDuring(node, client, '18', () => node.process.end('SIGTERM'));
    await node.start();
    await untilIs(client, '18', 'done charged 18');
    expect([...charges.tries.values()]).to.eql([1, 1]);
  });

  itSlow('completes a running --call-once call before a leadership transfer', async () => {
    const all = await cluster({ nodes: 3, app: APP, flags: ['--call-once', `pay=${charges.url}`] });
    const [{ leader, follower }, client] = [await all.roles(), all.client()];
    await orderDuring(leader, client, '17', async () => {
      const { code, stderr } = await all.command('transfer-leader', follower.name, '--ask', leader.name);
      expect(code, stderr).to.equal(0);
    });
    expect(await all.leader()).to.equal(follower);
    await untilIs(client, '17', 'done charged 17');
  });

  itSlow('completes a running --call-once call before a new application version takes over', async () => {
    const flags = ['--app-on', 'all', '--call-once', `pay=${charges.url}`];
    const all = await cluster({ nodes: 3, app: APP, flags, starting: [] });
    await Promise.all(all.nodes.map((node) => node.start('--app-version', '1')));
    const [{ leader, followers }, client] = [await all.roles(), all.client()];
    await client.request('16');
    await untilIs(client, '16', 'done charged 16');
    await orderDuring(leader, client, '17', async () => {
      for (const node of followers) {
        await node.process.end('SIGTERM');
        await node.start('--app-version', '2');
      }
    });
    await leader.process.logged('version', ({ msg }) => msg.includes('version 2'));
    await untilIs(client, '17', 'done charged 17');
  });

  itSlow('repeats no call under a new key after a different replay, even without the digests', async () => {
    const all = await cluster({ nodes: 1, app: `${APP} traced`, flags: ['--call', `pay=${charges.url}`] });
    const [node, client] = [await all.leader(), all.client()];
    // The service has the call, and its outcome is never logged.
    const killed = new Promise((resolve, reject) => {
      charges.onMoment = async (moment) => {
        if (moment === 'after') await node.kill().then(resolve, reject);
      };
    });
    await client.request('17');
    await killed;
    charges.onMoment = () => undefined;
    await rm(join(node.directory, 'answers'), { force: true });
    await node.start();
    await eventually('the outcome', () => (node.output.includes('call-unknown') ? true : undefined));
    await client.request('18');
    await eventually('the next order', () => (charges.charged.size > 1 ? true : undefined));
    expect([...charges.charged.values()].map((value) => value.split(' ')[0])).to.eql(['17', '18']);
  });
});
