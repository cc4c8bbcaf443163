import { expect } from 'chai';
import { TEST_TIMEOUT_MS, useSharedCluster } from '../../support/cluster-hooks.js';

/** Prevents spurious elections, so that only a paused leader causes one. */
const STABLE_LEADER_FLAGS = ['--heartbeat-ms', '100', '--leader-timeout-ms', '1000'];

/** The minimum duration of a pause, during which the other nodes serve requests. */
const PAUSE_MS = 2_000;

const put = (value: string): string => JSON.stringify({ op: 'put', key: 'k', value });
const GET = '{"op":"get","key":"k"}';

describe('integration: paused nodes', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useSharedCluster(() => ({ nodes: 3, app: 'kvapp', flags: STABLE_LEADER_FLAGS }));

  it('row 5: a leader that was paused during a failover steps down and returns no stale value', async () => {
    const all = cluster();
    const { raw, id, leader } = await all.session();
    raw.request(1, put('old'));
    expect((await raw.next()).value).to.equal('{"ok":true,"value":"old"}');
    const { promised_round } = (await leader.status())!;

    leader.process.signal('SIGSTOP');
    const others = all.nodes.filter((node) => node !== leader);
    const client = all.client({ servers: others.map(({ name }) => name), greeting_ms: 500 });
    const end_ms = performance.now() + PAUSE_MS;
    let newest = '';
    for (let i = 0; performance.now() < end_ms; i++) {
      newest = `{"ok":true,"value":"new ${i}"}`;
      expect((await client.request(put(`new ${i}`))).value).to.equal(newest);
    }
    // This request waits in the paused leader's socket, ahead of the messages that depose it.
    raw.request(2, GET);
    leader.process.signal('SIGCONT');
    const answer = await raw.next('a response of the deposed leader');
    expect(answer.value ?? '', 'the value, if any').to.be.oneOf(['', newest]);
    if (answer.type !== 9) expect(answer.error).to.match(/^(leadership-lost|no-leader|timeout): /);
    await leader.process.logged('abdicated');

    const successor = await all.leader();
    expect(successor.name).to.not.equal(leader.name);
    expect((await leader.status())!.promised_round).to.be.above(promised_round);
    const again = await all.session(id);
    again.raw.request(2, GET);
    expect((await again.raw.next()).value).to.equal(newest);
    const count = await all.settled();
    expect(await all.log(leader, count)).to.eql(await all.log(successor, count));
  });

  it('row 6: a paused follower catches up without starting an election', async () => {
    const all = cluster();
    const { leader, follower } = await all.roles();
    const client = all.client({ servers: leader.name });
    await client.request(put('before'));
    const { promised_round } = (await leader.status())!;
    // It may have been a candidate in the first election.
    const elections = follower.process.log('standing').length;

    follower.process.signal('SIGSTOP');
    const end_ms = performance.now() + PAUSE_MS;
    let last = 0;
    while (performance.now() < end_ms) last = (await client.request(put('meanwhile'))).entry;
    follower.process.signal('SIGCONT');
    await follower.until('its catch-up', ({ entries }) => entries.chosen > last);
    expect((await client.request(put('after'))).value).to.equal('{"ok":true,"value":"after"}');

    expect((await all.leader()).name).to.equal(leader.name);
    for (const node of all.nodes) expect((await node.status())!.promised_round).to.equal(promised_round);
    expect(follower.process.log('standing')).to.have.length(elections);
  });

  it('row 8: a pending write commits and the logs agree after all nodes are paused and resumed one by one', async () => {
    const all = cluster();
    const client = all.client({ silence_ms: 1_000 });
    const { entry } = await client.request(put('before'));
    for (const node of all.nodes) node.process.signal('SIGSTOP');
    const waiting = client.request(put('during the pause'));
    for (const node of all.nodes) {
      node.process.signal('SIGCONT');
      await node.until('its status', () => true);
    }
    expect((await waiting).value).to.equal('{"ok":true,"value":"during the pause"}');
    const count = await all.settled(all.nodes, entry + 2);
    const logs = await Promise.all(all.nodes.map((node) => all.log(node, count)));
    expect(logs[1]).to.eql(logs[0]);
    expect(logs[2]).to.eql(logs[0]);
  });
});
