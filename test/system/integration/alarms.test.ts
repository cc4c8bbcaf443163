import { expect } from 'chai';
import { ALARM_APP, FiredAlarms } from '../../support/alarms.js';
import { useClusters, TEST_TIMEOUT_MS } from '../../support/cluster-hooks.js';
import { itSlow } from '../../support/depth.js';
import { eventually } from '../../support/process.js';

describe('alarms of an application (spec.md, "Alarms")', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow('fire exactly once and never early, across a leader failover', async () => {
    const all = await cluster({ nodes: 3, app: ALARM_APP, flags: ['--app-on', 'all'] });
    const client = all.client();
    const fired = new FiredAlarms(client);
    await client.request('in 9000000 moved');
    await client.request('in 9000000 given-up');
    await Promise.all(
      ['in 300 early 100', 'in 1500 late 100', 'in 700 moved'].map((one) => client.request(one)),
    );
    await client.request('off given-up');
    await client.request('in 9000000 far');
    await eventually('a leader that reports the next alarm', async () => {
      const found = await Promise.all(all.nodes.map((node) => node.status()));
      return found.some((status) => (status?.alarms?.next_ms ?? null) !== null) ? true : undefined;
    });
    await fired.until(1);
    await (await all.leader()).kill();
    await fired.until(201);
    expect(fired.late_ms.has('moved')).to.equal(true);
    // A node logs this code if its application's responses differ from those that clients received.
    for (const node of all.nodes) expect(node.output).not.to.contain('app-diverged');
  });
});
