import { expect } from 'chai';
import { ALARM_APP, FiredAlarms } from '../support/alarms.js';
import { useClusters, TEST_TIMEOUT_MS } from '../support/cluster-hooks.js';
import { eventually } from '../support/process.js';

describe('alarms of an application (spec.md, "Alarms")', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('ring once, and not early, also when the leader dies meanwhile', async () => {
    const all = await cluster({ nodes: 3, app: ALARM_APP, flags: ['--app-on', 'all'] });
    const client = all.client();
    const heard = new FiredAlarms(client);
    await client.request('in 9000000 moved');
    await client.request('in 9000000 given-up');
    await Promise.all(
      ['in 300 early 100', 'in 1500 late 100', 'in 700 moved'].map((one) => client.request(one)),
    );
    await client.request('off given-up');
    await client.request('in 9000000 far');
    await eventually('a leader that knows when the next one rings', async () => {
      const found = await Promise.all(all.nodes.map((node) => node.status()));
      return found.some((status) => (status?.alarms?.next_ms ?? null) !== null) ? true : undefined;
    });
    await heard.until(1);
    await (await all.leader()).kill();
    await heard.until(201);
    expect(heard.late_ms.has('moved')).to.equal(true);
    // Whoever answers otherwise than clients were told says so.
    for (const node of all.nodes) expect(node.output).not.to.contain('app-diverged');
  });
});
