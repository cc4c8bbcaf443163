import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { scrape } from '../monitoring/promtool.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { eventually, PROJECT } from '../../support/process.js';

const APP = `'${process.execPath}' '${PROJECT}dist/test/support/alarm-app.js'`;

const DAY_MS = 86_400_000;

function untilProblem(node: TestNode, text: string): Promise<true> {
  return eventually(text, async () =>
    JSON.stringify((await node.get('/cluster')).body).includes(text) ? true : undefined,
  );
}

describe('integration: limits of alarms and of the log time', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('refuses new writes at --max-pending-bytes, loses no alarm, and recovers with a higher limit', async () => {
    const all = await cluster({ nodes: 1, app: APP, starting: [] });
    const [node = expect.fail('no node')] = all.nodes;
    await node.start('--max-pending-bytes', '4096');
    const client = all.client();
    const value = `in ${DAY_MS} a 20`;
    const { id, no, value: response } = await client.request(value);
    // A `Client` retries until its timeout, and does not know the outcome if a retry is in flight then.
    const { raw } = await all.session();
    const refusal = await raw.request(1, 'in 1 b').next();
    expect(refusal.error).to.match(/^overloaded: .*--max-pending-bytes/);
    expect((await client.read('heard 0')).value).to.equal('[]');
    expect((await client.askAgain({ id, no, value })).value, 'a retry').to.equal(response);
    expect(await scrape(node)).to.match(/^paxosd_pending_bytes 5190$/m);
    expect(await scrape(node)).to.match(/^paxosd_pending_usage_ratio 1\.267\d*$/m);
    await node.process.logged('pending-limit');
    await untilProblem(node, 'writes are refused');

    await node.kill();
    await node.start('--max-pending-bytes', '8192');
    await client.request('off a.0');
    expect((await node.status())?.alarms).to.include({ open: 19 });
  });

  itSlow('reports a log time that is ahead of the clocks', async () => {
    const all = await cluster({ nodes: 1, app: APP, starting: [] });
    const [node = expect.fail('no node')] = all.nodes;
    const preload = join(node.directory, '..', 'clock.cjs');
    await writeFile(preload, `const now = Date.now; Date.now = () => now() + ${DAY_MS};`);
    await node.launchUnder(['env', `NODE_OPTIONS=--require ${preload}`]).logged('started');
    await all.client().request('off a');
    await node.kill();
    await node.start();
    await node.process.logged('time-ahead');
    await untilProblem(node, 'The log time is 24 h ahead of the clocks.');
    expect(await scrape(node)).to.match(/^paxosd_log_time_ahead_seconds 86[34]\d\d/m);
  });
});
