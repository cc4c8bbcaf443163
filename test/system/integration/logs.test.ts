import { expect } from 'chai';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { LogLine } from '../../support/process.js';

describe('integration: logs', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('at level debug, the leader and a follower log each step of a request in order', async () => {
    const all = await cluster({ nodes: 3, app: TEST_APP, env: { LOG_LEVEL: 'debug' } });
    await all.client().request('before');
    const { id, no, entry, value } = await all.client().request('followed');
    expect(value).to.equal('2:followed');
    await all.settled(all.nodes, entry + 1);
    const { leader, follower } = await all.roles();

    /** Returns the index of the line for each step, searching after the previous one. */
    const findSteps = (
      lines: readonly LogLine[],
      steps: readonly ((line: LogLine) => boolean)[],
    ): number[] => {
      const places: number[] = [];
      for (const is of steps) {
        places.push(lines.findIndex((line, i) => i > (places.at(-1) ?? -1) && is(line)));
      }
      return places;
    };
    const of = (code: string, text: string) => (line: LogLine) =>
      line.code === code && line.msg.includes(text) && line['entry'] === entry;
    const ours = (test: (line: LogLine) => boolean) => (line: LogLine) =>
      test(line) && line['id'] === id && line['no'] === no;

    /** One vote may cover a batch of entries, and names the last one. */
    const vote = (code: string) => (line: LogLine) =>
      line.code === code && line.msg.includes('Accepted') && Number(line['entry']) >= entry;

    await leader.process.logged('reply', ours(of('reply', 'ClientResponse')));
    const at_leader = leader.process.log();
    const persisted = at_leader.find(of('persist-accepted', 'accepted'));
    const led = findSteps(at_leader, [
      (line) => line.code === 'request' && line['id'] === id && line['no'] === no,
      ours(of('send', 'AcceptRequest')),
      vote('receive'),
      (line) => line.code === 'committed' && Number(line['committed']) > entry,
      of('app-response', 'responded'),
      ours(of('reply', 'ClientResponse')),
    ]);
    expect(led, JSON.stringify(at_leader.slice(-30))).to.satisfy((places: number[]) =>
      places.every((place) => place >= 0),
    );
    expect(persisted?.['position']).to.be.a('number');

    // A quorum may commit the entry before this follower has flushed it, so these two lines come in either order.
    const { process } = follower;
    const accepted = await process.logged('persist-accepted', of('persist-accepted', 'accepted'));
    const isOnDisk = (line: LogLine): boolean => Number(line['position']) >= Number(accepted['position']);
    await process.logged('durable', isOnDisk);
    await process.logged('committed', (line) => Number(line['committed']) > entry);
    const at_follower = process.log();
    const sent = at_follower.find(vote('send'));
    expect(sent?.['after']).to.be.at.least(Number(accepted['position']));
    const followed = findSteps(at_follower, [
      ours(of('receive', 'AcceptRequest')),
      of('persist-accepted', 'accepted'),
      vote('send'),
      (line) => line.code === 'durable' && isOnDisk(line),
    ]);
    expect(followed).to.satisfy((places: number[]) => places.every((place) => place >= 0));
  });

  it('at level info, requests are not logged', async () => {
    const all = await cluster({ nodes: 1 });
    const node = await all.leader();
    const client = all.client();
    await client.request('first');
    const before = node.process.log().length;
    for (let i = 0; i < 20; i++) await client.request(`number ${i}`);
    expect(node.process.log().slice(before)).to.eql([]);
  });
});
