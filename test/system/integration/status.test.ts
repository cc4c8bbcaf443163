import { expect } from 'chai';
import { testToken } from '../../support/keyed.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';

describe('integration: status over HTTP', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('/healthz, /readyz and /status distinguish a healthy cluster from a node without a leader', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp' });
    const { leader, followers } = await all.roles();
    await all.client().request('{"op":"put","key":"k","value":"v"}');
    const chosen = await all.settled(all.nodes, 1);
    // A leader is not ready while it saves, and one or two snapshots follow the first request.
    await leader.until('the first snapshot', ({ snapshots }) => (snapshots?.kept.length ?? 0) > 0);
    const body = await eventually('status 200 from /readyz', async () => {
      const response = await leader.get('/readyz');
      return response.status === 200 ? response.body : undefined;
    });
    // With a cluster key, `/readyz` reports only readiness.
    const details = testToken() === undefined ? { leader: leader.name } : {};
    expect(body).to.include({ ready: true, ...details });

    // The entry with the application version follows the first request.
    const at_leader = await leader.until(
      'an application that has caught up',
      ({ app, ready, entries: { accepted, applied } }) =>
        ready && app.state === 'connected' && accepted === applied,
    );
    expect(at_leader).to.deep.include({
      address: leader.name,
      role: 'leader',
      leader: leader.name,
      ready: true,
    });
    expect(at_leader.entries.chosen).to.equal(at_leader.entries.applied).and.to.be.at.least(chosen);
    expect(at_leader.pid).to.equal(leader.process.pid);
    expect(at_leader.journal.bytes).to.be.above(0);
    expect(at_leader.peers.map(({ address }) => address)).to.eql(followers.map(({ name }) => name));
    for (const peer of at_leader.peers) {
      expect(peer.last_message).to.be.a('string');
      expect(peer.last_heard_ms_ago).to.be.a('number');
    }
    // The follower learns from the next heartbeat that the leader's application is connected.
    const at_follower = await followers[0]!.until('a ready leader', ({ ready }) => ready);
    expect(at_follower).to.deep.include({ role: 'follower', leader: leader.name, ready: true });
    expect(at_follower.promised_round).to.equal(at_leader.promised_round);
    expect(at_follower.app.state).to.equal('stopped');

    await Promise.all([leader.kill(), followers[1]!.kill()]);
    const alone = followers[0]!;
    await alone.until('no leader', (now) => now.leader === null);
    expect(await alone.get('/healthz')).to.eql({ status: 200, body: { alive: true } });
    expect((await alone.get('/readyz')).status).to.equal(503);
    expect((await alone.status())?.ready).to.equal(false);

    await leader.start();
    await alone.until('a leader again', (now) => now.ready);
    expect((await alone.get('/readyz')).status).to.equal(200);
    expect((await alone.get('/nothing')).status).to.equal(404);
  });
});
