import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import { itSlow } from '../../support/depth.js';
import { gone, isAlive } from '../../support/process.js';
import { RawUdp } from '../../support/process-wire.js';

const DONE = { type: 15 };

describe('integration: Done', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('in a shared cluster', () => {
    const shared = useSharedCluster(() => ({ nodes: 3, app: TEST_APP }));
    /** Executes a value, and returns its position among all executed values. */
    const entryOfValue = async (value: string): Promise<number> =>
      Number((await shared().client().request(value)).value.replace(`:${value}`, ''));

    itSlow(
      'Visher: Done stops a follower cleanly without affecting the cluster, and is not replayed at its restart',
      async () => {
        const all = shared();
        const { leader, follower } = await all.roles();
        const before = await entryOfValue('before');
        (await all.connect(follower)).send(DONE);
        expect(await follower.process.ended).to.eql({ code: 0, signal: null });
        expect(follower.process.log('done')).to.have.length(1);
        expect(await entryOfValue('without it')).to.equal(before + 1);
        expect((await all.leader()).name).to.equal(leader.name);

        await follower.start();
        await all.settled(all.nodes, 2);
        expect(follower.process.log('done')).to.eql([]);
        expect(await entryOfValue('with it again')).to.equal(before + 2);
      },
    );

    it('Visher: Done stops the leader and its application, and another node takes over', async () => {
      const all = shared();
      const leader = await all.leader();
      const before = await entryOfValue('before');
      const { app } = await leader.until('an application', (status) => status.app.state === 'connected');
      const pid = 'pid' in app ? app.pid : undefined;
      expect(pid !== undefined && isAlive(pid)).to.equal(true);

      (await all.connect(leader)).send(DONE);
      expect(await leader.process.ended).to.eql({ code: 0, signal: null });
      await gone(pid!);
      expect(await entryOfValue('after')).to.equal(before + 1);
      expect((await all.leader()).name).to.not.equal(leader.name);
      await leader.start();
    });

    it('a client with a pending request gets a stopping error, and can resume its session at another node', async () => {
      const all = shared();
      const { raw, id, leader } = await all.session();
      const release = join(all.directory, 'release');
      raw.request(1, `wait ${release}`);
      await leader.until('the request in the log', ({ app }) => 'unanswered' in app && app.unanswered > 0);
      (await all.connect(leader)).send(DONE);
      const response = await raw.next('the stopping error');
      expect(response.error).to.match(/^stopping: /);
      await raw.ended();
      await leader.process.ended;
      expect((await all.session(id)).id).to.equal(id);
      await writeFile(release, '');
      await leader.start();
    });
  });

  const cluster = useClusters();

  it("row 63: a peer's Done over UDP stops the node, but one from an unknown or forged sender is dropped", async () => {
    const all = await cluster({ nodes: 3 });
    const { leader, followers } = await all.roles();
    const [peer, target] = followers;
    await peer!.kill();
    const unknown_sender = await RawUdp.bind({ address: leader.address, port: '0' });
    const asPeer = { ...DONE, fromaddress: peer!.address, fromport: peer!.port };
    await unknown_sender.send(target!, DONE);
    await unknown_sender.send(target!, asPeer);
    await unknown_sender.close();
    await target!.until('both dropped', ({ refused }) => (refused['datagram-stranger'] ?? 0) >= 2);
    expect(target!.running).to.equal(true);

    const peer_socket = await RawUdp.bind(peer!);
    await peer_socket.send(target!, asPeer);
    expect(await target!.process.ended).to.eql({ code: 0, signal: null });
    await peer_socket.close();
  });

  it('a single node retains its log across a stop by Done or SIGTERM', async () => {
    const all = await cluster({ nodes: 1, app: TEST_APP });
    const node = all.nodes[0]!;
    await all.client().request('first');
    (await all.connect(node)).send(DONE);
    expect((await node.process.ended).code).to.equal(0);
    await node.start();
    expect((await all.client().request('second')).value).to.equal('2:second');
    expect(await node.process.end('SIGTERM')).to.eql({ code: 0, signal: null });
    await node.start();
    expect((await all.client().request('third')).value).to.equal('3:third');
  });
});
