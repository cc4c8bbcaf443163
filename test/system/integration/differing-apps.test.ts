import { expect } from 'chai';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';

describe('integration: nondeterministic applications', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('are reported by each follower with the first entry whose response differs from the leader’s', async () => {
    const all = await cluster({ nodes: 3, app: TEST_APP, flags: ['--app-on', 'all'] });
    const client = all.client();
    await client.request('alike');
    const { entry } = await client.request('pid');
    await client.request('alike again');
    const { leader, followers } = await all.roles();
    for (const follower of followers) {
      await follower.process.logged('app-diverged');
      const status = await follower.status();
      expect(status?.app).to.include({ differs_at: entry });
    }
    expect((await leader.status())?.app).not.to.have.property('differs_at');
  });
});
