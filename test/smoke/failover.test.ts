import { expect } from 'chai';
import { itSlow, some } from '../support/depth.js';
import type { Cluster, TestNode } from '../support/cluster.js';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';

/** Returns the first `count` executed values in the log of `node`. */
async function valuesAt(all: Cluster, node: TestNode, count: number): Promise<string[]> {
  return (await all.executed(node, count)).map(({ value }) => value);
}

describe('integration: failover and restarts', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('row 1: writes continue after the leader is killed, and it catches up when it restarts', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp', default_times: true });
    const leader = await all.leader();
    const client = all.client();
    await client.request('{"op":"put","key":"greeting","value":"hello world"}');

    await leader.kill();
    const killed_ms = performance.now();
    const kept = await client.request('{"op":"get","key":"greeting"}');
    expect(kept.value).to.equal('{"ok":true,"value":"hello world"}');
    expect(performance.now() - killed_ms).to.be.below(10_000);
    const successor = await all.leader();
    expect(successor.name).to.not.equal(leader.name);
    await client.request('{"op":"put","key":"greeting","value":"meanwhile"}');

    await leader.start();
    const count = await all.settled(all.nodes, kept.entry + 2);
    expect((await all.leader()).name).to.equal(successor.name);
    expect(await all.log(leader, count)).to.eql(await all.log(successor, count));
    const found = await all.client({ servers: leader.name }).request('{"op":"get","key":"greeting"}');
    expect(found.value).to.equal('{"ok":true,"value":"meanwhile"}');
  });

  it('a new cluster elects a leader without waiting for the leader timeout', async () => {
    const all = await cluster({ nodes: 3, flags: ['--leader-timeout-ms', '3600000'] });
    expect((await all.client().request('first')).value).to.equal('first');
  });

  it('a follower detects a killed leader by its refused connection, before the leader timeout', async () => {
    const flags = ['--heartbeat-ms', '500', '--leader-timeout-ms', '4000'];
    const all = await cluster({ nodes: 3, flags });
    const { leader, follower } = await all.roles();
    await all.client().request('before');
    await leader.kill();
    const successor = await all.leader();
    expect(successor.name).to.not.equal(leader.name);
    const noticed = all.running.filter((node) => node.process.log('leader-gone').length > 0);
    expect(noticed, follower.output).to.not.be.empty;
    expect(noticed[0]!.process.log('leader-gone')[0]!.msg).to.include(leader.name);
    expect((await all.client().request('after')).value).to.equal('after');
  });

  it('row 3: no write is lost when all nodes are killed and only two restart', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp' });
    const values: string[] = [];
    const client = all.client();
    // With FAULTS=every, each node starts first once, second once, and stays down once.
    for (const [i, first] of some(1, all.nodes).entries()) {
      const second = all.nodes[(i + 1) % all.nodes.length];
      const value = `{"op":"put","key":"order","value":"${i}"}`;
      await client.request(value);
      values.push(value);
      await Promise.all(all.running.map((node) => node.kill()));
      // The third stays down, and must catch up when it starts.
      await first.start();
      await second!.start();
      const got = await client.request('{"op":"get","key":"order"}');
      expect(got.value).to.equal(`{"ok":true,"value":"${i}"}`);
      values.push('{"op":"get","key":"order"}');
    }
    await all.start();
    await all.settled();
    for (const node of all.nodes) expect(await valuesAt(all, node, values.length)).to.eql(values);
  });

  itSlow(
    'Nappo: two of five nodes fail and rejoin, and no write is lost when two others fail next',
    async () => {
      const all = await cluster({ nodes: 5, app: 'kvapp' });
      const { leader, follower } = await all.roles();
      const client = all.client();
      await client.request('{"op":"put","key":"a","value":"1"}');

      await Promise.all([leader.kill(), follower.kill()]);
      expect((await client.request('{"op":"get","key":"a"}')).value).to.equal('{"ok":true,"value":"1"}');
      const { entry } = await client.request('{"op":"put","key":"b","value":"2"}');

      await all.start();
      const count = await all.settled(all.nodes, entry + 1);
      const logs = await Promise.all(all.nodes.map((node) => all.log(node, count)));
      for (const log of logs) expect(log).to.eql(logs[0]);

      // The rejoined nodes have all entries, so two of the others may now fail.
      const next = await all.leader();
      const third = all.nodes.find((node) => ![leader, follower, next].includes(node))!;
      await Promise.all([next.kill(), third.kill()]);
      expect((await client.request('{"op":"get","key":"b"}')).value).to.equal('{"ok":true,"value":"2"}');
    },
  );

  it('row 17: a leader without a quorum reports an unknown outcome, and a retry succeeds once the quorum returns', async () => {
    const all = await cluster({ nodes: 3, flags: ['--request-timeout-ms', '700'] });
    const { raw, id, leader } = await all.session();
    raw.request(1, 'with all');
    expect(await raw.next()).to.deep.include({ type: 8, value: 'with all' });
    const followers = all.nodes.filter((node) => node !== leader);
    await Promise.all(followers.map((node) => node.kill()));
    raw.request(2, 'alone');
    const refusal = await raw.next('an Error');
    expect(refusal.type).to.equal(16);
    expect(refusal.error).to.match(/^(leadership-lost|timeout): /);
    expect(refusal.request).to.deep.include({ id, no: 2 });

    await leader.process.logged('abdicated');
    const stranded = await all.connect(leader);
    const none = await stranded.hello();
    expect(none.error).to.match(/^no-leader: /);

    await all.start();
    const { raw: again } = await all.session(id);
    again.request(2, 'alone');
    expect(await again.next()).to.deep.include({ type: 8, value: 'alone' });
    const count = await all.settled();
    const log = await all.log(leader, count);
    const executed = log.filter(
      (entry, i) => log.findIndex(({ no }) => no === entry.no) === i && entry.id > 0,
    );
    expect(executed.map(({ value }) => value)).to.eql(['with all', 'alone']);
  });
});
