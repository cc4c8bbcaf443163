import { expect } from 'chai';
import { Charges } from '../support/charges.js';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';
import type { TestNode } from '../support/cluster.js';
import { scrape } from '../monitoring/promtool.js';
import { codeSpans, readText, section, tableRows } from '../docs/markdown.js';
import { eventually, paxosd, PROJECT, runToEnd } from '../support/process.js';
import type { Client } from '../../clients/typescript/index.js';

const APP = `'${process.execPath}' '${PROJECT}dist/test/support/orders-app.js'`;

/** One call is left, of a name that no node knows. */
async function shows(leader: TestNode): Promise<void> {
  const { stdout } = await runToEnd(paxosd('status', leader.http_port));
  expect(stdout).to.match(/^1 call: bill, for which this node has no --call$/m);
  const metrics = (await scrape(leader)) ?? '';
  for (const [name, outcome] of [
    ['mail', 'refused'],
    ['ship', 'unknown'],
  ])
    expect(metrics).to.include(`paxosd_calls_total{name="${name}",outcome="${outcome}"} 1`);
  const own = [...metrics.matchAll(/^# TYPE (paxosd_calls_\w+) (\w+)/gm)].map(([, name, type]) => [
    name,
    type,
  ]);
  const table = tableRows(section(readText('docs/reference/metrics-and-log-codes.md'), '### Outbound calls'));
  expect(table.map(([name = '', type]) => [codeSpans(name)[0], type])).to.have.deep.members(own);
}

describe('integration: calls', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  let charges: Charges;

  before(async () => (charges = await Charges.open()));
  after(() => charges.close());

  /** Resolves when an order has come to this. */
  const untilIs = (client: Client, order: string, expected: string): Promise<true> =>
    eventually(`${order}: ${expected}`, async () =>
      (await client.read(order)).value === expected ? true : undefined,
    );

  it('row 85: are made under one key by one leader after the other, and the application hears what came of them', async () => {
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
      // The answer to a call waits until nobody is there to hear it.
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
    await shows(await all.leader());
  });
});
