import { expect } from 'chai';
import { formatAddress } from '../../../src/core/types/address.js';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import type { Greeting } from '../../../src/core/types/message.js';

import {
  ADDRESSES,
  DELAY_MS,
  fresh,
  Member,
  TIMEOUT_MS,
  threeOf,
  SimulatedNetwork,
} from './greetings-network.js';

describe('greetings (spec.md, "Greetings")', () => {
  it("members communicate as soon as each has recorded the others' journals", async () => {
    const network = new SimulatedNetwork();
    const [a, b, c] = await threeOf(network);
    expect(network.now_ms).to.be.below(TIMEOUT_MS);
    for (const member of [a!, b!, c!]) {
      expect(member.log).to.be.empty;
      for (const port of [7001, 7002, 7003]) {
        if (ADDRESSES[port - 7001] !== member.self) expect(member.communicatesWith(port)).to.equal(true);
      }
    }
    expect(a!.kept.get(agentIndex(1))).to.deep.equal({
      journal: 'bb'.padEnd(32, '0'),
      life: 'life2',
      reached: 1,
    });
  });

  it('a new member sends nothing until all peers have recorded it or the timeout has passed', async () => {
    const network = new SimulatedNetwork();
    const a = network.start(7001, fresh('aa'));
    network.start(7002, fresh('bb'));
    await network.pass(TIMEOUT_MS - 100);
    expect(a.communicatesWith(7002)).to.equal(false);
    await network.pass(200);
    expect(a.communicatesWith(7002)).to.equal(true);
  });

  it('a restarted member is accepted, and one with a replaced disk is refused', async () => {
    const network = new SimulatedNetwork();
    const [a, b, c] = await threeOf(network);
    network.start(7003, c!.kill());
    await network.pass(50);
    expect(a!.communicatesWith(7003) && b!.communicatesWith(7003)).to.equal(true);
    network.members.get('127.0.0.1:7003')!.kill();
    const replaced = network.start(7003, fresh('dd'));
    await network.pass(50);
    expect(a!.refusal(7003)).to.match(/^127\.0\.0\.1:7003 has a different journal .* replaced/);
    expect(a!.communicatesWith(7003)).to.equal(false);
    expect(a!.communicatesWith(7002)).to.equal(true);
    expect(replaced.greetings.rejection).to.match(/has recorded a different journal for this node/);
    expect(replaced.communicatesWith(7001)).to.equal(false);
    expect(replaced.log).to.include('own-disk-refused');
  });

  it('a member that has not confirmed a format is named, with the remedy', async () => {
    const network = new SimulatedNetwork();
    const a = network.start(7001, fresh('aa'));
    network.start(7002, fresh('bb'));
    await network.pass(50);
    expect(a.greetings.whyNotAll(2)).to.match(
      /^127\.0\.0\.1:7003 has not confirmed .*; otherwise start it, or upgrade it/,
    );
    const c = network.start(7003, fresh('cc'));
    await network.pass(300);
    expect(a.greetings.whyNotAll(2)).to.equal(undefined);
    network.deliver(c.self, a.self, {
      ...network.sent.findLast(({ from }) => from === c.self)!.greeting,
      format: 0,
    });
    await network.pass(DELAY_MS);
    expect(a.greetings.whyNotAll(2)).to.match(/^127\.0\.0\.1:7003 runs an older release/);
  });

  it('a member of a release before 1.1.0 is refused with the procedure, until it is upgraded', async () => {
    const [a, , c] = await threeOf(new SimulatedNetwork());
    const { greeting } = a!.network.sent.findLast(({ from, to }) => from === c!.self && to === a!.self)!;
    for (const release of ['0.1.0', '0.8.0', '1.0.0']) {
      a!.receive(c!.self, { ...greeting, release });
      expect(a!.refusal(7003)).to.include(`runs release ${release}`).and.include('or stop all of them');
      expect(a!.communicatesWith(7003)).to.equal(false);
    }
    for (const release of ['1.1.0', '1.10.0', '10.0.0', '']) {
      a!.receive(c!.self, { ...greeting, release });
      expect(a!.communicatesWith(7003), release).to.equal(true);
    }
  });

  it('a member that supports only format 4 is refused once the cluster has format 5', async () => {
    const network = new SimulatedNetwork();
    const [a, , c] = ['aa', 'bb', 'cc'].map((name, i) => network.start(7001 + i, fresh(name)));
    await network.pass(TIMEOUT_MS + 100);
    const { greeting } = network.sent.findLast(({ from, to }) => from === c!.self && to === a!.self)!;
    const outdated = { ...greeting, format: 4 };
    a!.receive(c!.self, outdated);
    expect(a!.communicatesWith(7003)).to.equal(true);
    a!.format = 5;
    a!.receive(c!.self, outdated);
    expect(a!.refusal(7003)).to.match(/cannot read format 5 of this cluster; upgrade it/);
    expect(a!.communicatesWith(7003)).to.equal(false);
  });

  it('a removed member that is unreachable does not block a new format', async () => {
    const [a, , c] = await threeOf(new SimulatedNetwork());
    const { network } = a!;
    network.gone.add(agentIndex(2));
    network.deliver(c!.self, a!.self, {
      ...network.sent.findLast(({ from }) => from === c!.self)!.greeting,
      format: 0,
    });
    c!.kill();
    await network.pass(DELAY_MS);
    expect(a!.greetings.whyNotAll(2), 'it may still serve').to.match(
      /^127\.0\.0\.1:7003 runs an older release/,
    );
    await network.pass(6_000);
    expect(a!.greetings.whyNotAll(2)).to.equal(undefined);
    const restarted = network.start(7001, a!.kill());
    await network.pass(300);
    expect(restarted.greetings.whyNotAll(2)).to.equal(undefined);
  });

  it('a member loses its confirmed format when it sends messages without greetings', async () => {
    const [a, , c] = await threeOf(new SimulatedNetwork());
    const knows = (within_ms?: number): boolean => a!.greetings.knows(2, agentIndex(2), within_ms);
    c!.kill();
    await a!.network.pass(600);
    a!.last_message_ms = a!.network.now_ms;
    expect([knows(), knows(5_000)]).to.deep.equal([false, true]);
  });

  it('a member is accepted again with its original disk, without a restart of the others', async () => {
    const network = new SimulatedNetwork();
    const [a, , c] = await threeOf(network);
    const disk = c!.kill();
    network.start(7003, fresh('dd'));
    await network.pass(50);
    expect(a!.communicatesWith(7003)).to.equal(false);
    network.members.get('127.0.0.1:7003')!.kill();
    const back = network.start(7003, disk);
    await network.pass(50);
    expect(a!.communicatesWith(7003)).to.equal(true);
    expect(back.communicatesWith(7001)).to.equal(true);
    expect(a!.log).to.deep.equal(['member-refused', 'member-accepted']);
  });

  it('a member whose journal grows before its new incarnation is recorded is not refused', async () => {
    const network = new SimulatedNetwork();
    const [a, , c] = await threeOf(network);
    network.disk_ms = 300;
    const back = network.start(7003, c!.kill());
    await network.pass(10);
    back.groups += 100;
    await network.pass(600);
    expect(a!.kept.get(agentIndex(2))).to.include({ life: 'life4' });
    expect(back.log).to.be.empty;
  });

  it('a disk restored from an older copy is refused, even after all members have restarted', async () => {
    const network = new SimulatedNetwork();
    const [a, b, c] = await threeOf(network);
    const copy = b!.kill();
    network.start(7002, copy);
    await network.pass(50);
    const [disk] = [a!.kill(), c!.kill(), network.members.get('127.0.0.1:7002')!.kill()];
    const again = network.start(7001, disk);
    const older = network.start(7002, copy);
    await network.pass(50);
    expect(again.refusal(7002)).to.match(/has a shorter journal than before \(1 batches instead of 2\)/);
    expect(older.greetings.rejection).to.match(/disk was rolled back or truncated/);
  });

  it('a returning member refuses a peer that voted with a replaced disk in its absence', async () => {
    const network = new SimulatedNetwork();
    const b = network.start(7002, fresh('bb'));
    const c = network.start(7003, fresh('cc'));
    await network.pass(TIMEOUT_MS + 100);
    expect(b.communicatesWith(7003)).to.equal(true);
    const disk = b.kill();
    c.kill();
    const a = network.start(7001, fresh('aa'));
    const replaced = network.start(7003, fresh('dd'));
    await network.pass(TIMEOUT_MS + 100);
    expect(a.communicatesWith(7003), 'neither node has a record of the original disk').to.equal(true);
    const back = network.start(7002, disk);
    await network.pass(TIMEOUT_MS + 100);
    expect(back.communicatesWith(7003) || back.communicatesWith(7001)).to.equal(false);
    expect(replaced.greetings.rejection).to.match(/replaced/);
    expect(a.refusal(7002)).to.match(/and this node have recorded different journals for 127\.0\.0\.1:7003/);
  });

  it('a member with a replaced disk learns of it from the one peer that is running', async () => {
    const network = new SimulatedNetwork();
    const [a, b, c] = await threeOf(network);
    c!.kill();
    b!.kill();
    const late = network.start(7002, fresh('ee'), ADDRESSES.slice(0, 3));
    await network.pass(50);
    expect(late.greetings.rejection).to.match(/replaced/);
    expect(a!.communicatesWith(7002)).to.equal(false);
  });

  it('replayed greetings of an earlier incarnation are ignored', async () => {
    const network = new SimulatedNetwork();
    const [a, b] = await threeOf(network);
    const old = network.sent.filter(({ from, to }) => from === b!.self && to === a!.self);
    network.start(7002, b!.kill());
    await network.pass(50);
    for (const { from, to, greeting } of old) network.deliver(from, to, greeting);
    await network.pass(250);
    expect(a!.refusal(7002)).to.equal(undefined);
    expect(a!.communicatesWith(7002)).to.equal(true);
    expect(a!.log).to.be.empty;
  });

  it('a peer that sends no greetings is accepted after the timeout', async () => {
    const network = new SimulatedNetwork();
    const a = network.start(7001, fresh('aa'));
    await network.pass(TIMEOUT_MS + 50);
    expect(a.communicatesWith(7002)).to.equal(true);
    expect(a.greetings.greets(agentIndex(1))).to.equal(false);
  });

  describe('with different member lists', () => {
    it('members refuse each other and name the missing address', async () => {
      const network = new SimulatedNetwork();
      const a = network.start(7001, fresh('aa'), ADDRESSES.slice(0, 4));
      const b = network.start(7002, fresh('bb'));
      const c = network.start(7003, fresh('cc'));
      await network.pass(TIMEOUT_MS + 50);
      expect(b.refusal(7001)).to.match(/different member list: 127\.0\.0\.1:7004 is missing here$/);
      expect(a.refusal(7002)).to.match(
        /different member list: 127\.0\.0\.1:7004 is missing at 127\.0\.0\.1:7002$/,
      );
      expect(b.communicatesWith(7003) && c.communicatesWith(7002), 'the majority keeps working').to.equal(
        true,
      );
      expect(a.greetings.rejection).to.match(/^127\.0\.0\.1:7002 and 127\.0\.0\.1:7003 treat this node/);
      expect(b.greetings.rejection).to.equal(undefined);
    });

    it('a single-node cluster stops serving while a majority of another list claims it', async () => {
      const network = new SimulatedNetwork();
      const alone = network.start(7001, fresh('aa'), ADDRESSES.slice(0, 1));
      await network.pass(100);
      expect(alone.greetings.rejection).to.equal(undefined);
      const others = [network.start(7002, fresh('bb')), network.start(7003, fresh('cc'))];
      await network.pass(TIMEOUT_MS + 50);
      expect(alone.greetings.rejection).to.match(/127\.0\.0\.1:7002 and 127\.0\.0\.1:7003 are missing here/);
      for (const other of others) other.kill();
      await network.pass(7_000);
      expect(alone.greetings.rejection, 'the other nodes have stopped').to.equal(undefined);
    });

    it('nodes that cannot form a quorum of their own do not stop the cluster', async () => {
      const network = new SimulatedNetwork();
      const [a, b, c] = await threeOf(network);
      c!.kill();
      for (const port of [7004, 7005]) network.start(port, fresh(`x${port}`), [...ADDRESSES]);
      await network.pass(3_000);
      expect(a!.log).to.include('other-list');
      expect(a!.greetings.rejection ?? b!.greetings.rejection).to.equal(undefined);
      expect(a!.communicatesWith(7002) && b!.communicatesWith(7001)).to.equal(true);
    });

    it('a different list is detected over TCP if no datagram arrives', async () => {
      const network = new SimulatedNetwork();
      const alone = network.start(7001, fresh('aa'), ADDRESSES.slice(0, 1));
      const b = network.start(7002, fresh('bb'));
      await network.pass(100);
      b.greetings.answered(agentIndex(0), alone.greetings.identify({ count: 0 }));
      expect(b.refusal(7001)).to.match(
        /127\.0\.0\.1:7002 and 127\.0\.0\.1:7003 are missing at 127\.0\.0\.1:7001$/,
      );
      const c = network.start(7003, fresh('cc'));
      b.greetings.answered(agentIndex(2), c.greetings.identify({ count: 0 }));
      expect(b.log).to.deep.equal(['member-refused', 'no-datagrams']);
    });

    it('a list that does not include this member is ignored', () => {
      const network = new SimulatedNetwork();
      const alone = network.start(7001, fresh('aa'), ADDRESSES.slice(0, 1));
      const greeting = { ...sample(alone), members: '127.0.0.1:7004,127.0.0.1:7005' };
      alone.receive(ADDRESSES[3]!, greeting);
      expect(alone.greetings.rejection).to.equal(undefined);
    });
  });

  it('removed members that restart do not stop the cluster', async () => {
    const network = new SimulatedNetwork();
    const last = network.start(7001, fresh('aa'));
    last.greetings.follow([]);
    for (const port of ['7002', '7003']) {
      last.greetings.meet({ address: '127.0.0.1', port }, { ...sample(last), journal: port });
    }
    await network.pass(100);
    expect(last.greetings.rejection).to.equal(undefined);
    expect(last.log).to.be.empty;
  });

  describe('between a rebuilt cluster and its origin', () => {
    const [x, y] = ['1', '2'].map((digit) => digit.repeat(32));

    it('members with the same ids and addresses refuse each other and report the cause', async () => {
      const network = new SimulatedNetwork();
      const [old, one, another] = [undefined, x, y].map((cluster, i) =>
        network.start(7001 + i, fresh(`${i}`), ADDRESSES.slice(0, 3), cluster),
      ) as [Member, Member, Member];
      await network.pass(TIMEOUT_MS + 50);
      expect(old.refusal(7002)).to.match(
        /^127\.0\.0\.1:7002 belongs to a cluster that was rebuilt from this/,
      );
      expect(one.refusal(7001)).to.match(/^127\.0\.0\.1:7001 belongs to the cluster from which this one was/);
      expect(one.refusal(7003)).to.match(/^127\.0\.0\.1:7003 belongs to another cluster that was rebuilt/);
      for (const member of [old, one, another]) {
        expect(member.greetings.rejection, 'each node keeps running').to.equal(undefined);
        for (const port of [7001, 7002, 7003]) {
          if (ADDRESSES[port - 7001] !== member.self) expect(member.communicatesWith(port)).to.equal(false);
        }
      }
    });

    it('a rebuilt member never accepts a peer that sends no greetings', async () => {
      const network = new SimulatedNetwork();
      const a = network.start(7001, fresh('aa'), ADDRESSES.slice(0, 3), x);
      const isAccepted = (port: number): boolean => a.greetings.mayAccept(agentIndex(port - 7001));
      expect(isAccepted(7002)).to.equal(false);
      await network.pass(2 * TIMEOUT_MS);
      expect(isAccepted(7002) || a.greetings.mayAddress(agentIndex(1))).to.equal(false);
      const b = network.start(7002, fresh('bb'), ADDRESSES.slice(0, 3), x);
      await network.pass(TIMEOUT_MS + 50);
      expect(a.communicatesWith(7002) && b.communicatesWith(7001)).to.equal(true);
      expect(a.log).to.be.empty;
    });

    it('both sides detect a rebuilt node at the address of a known member', async () => {
      const network = new SimulatedNetwork();
      const [, b] = await threeOf(network);
      network.cut = (from) => from.port === '7001';
      const restored = new SimulatedNetwork().start(7001, fresh('dd'), ADDRESSES.slice(0, 3), x);
      b!.greetings.answered(agentIndex(0), restored.greetings.identify({ count: 0 }));
      expect(b!.refusal(7001)).to.match(/^127\.0\.0\.1:7001 belongs to a cluster that .*"paxosd remove 1"$/);
      restored.greetings.meet(b!.self, sample(b!));
      expect(restored.greetings.foreign_nodes).to.eql([
        { address: '127.0.0.1:7002', belongs_to: 'the cluster from which this one was rebuilt' },
      ]);
    });

    it('a rebuilt node keeps running even if a majority of the origin claims it', async () => {
      const network = new SimulatedNetwork();
      const alone = network.start(7001, fresh('aa'), ADDRESSES.slice(0, 3), x);
      const others = [network.start(7002, fresh('bb')), network.start(7003, fresh('cc'))];
      for (const other of others) alone.greetings.meet(other.self, sample(other));
      await network.pass(TIMEOUT_MS + 50);
      expect(alone.greetings.rejection).to.equal(undefined);
      expect(alone.log).to.include('other-cluster');
      expect(others.every((other) => other.greetings.rejection === undefined)).to.equal(true);
    });
  });

  it("a member stores its peers' journal lengths when it stops", async () => {
    const network = new SimulatedNetwork();
    const [a, b] = await threeOf(network);
    b!.groups = 77;
    await network.pass(500);
    expect(a!.kept.get(agentIndex(1))?.reached).to.equal(1);
    const stopped = a!.greetings.stop();
    await network.pass(50);
    await stopped;
    expect(a!.kept.get(agentIndex(1))?.reached).to.equal(77);
  });
});

function sample(member: Member): Greeting {
  const { agents, disk } = member;
  return {
    members: agents.map(formatAddress).join(','),
    journal: disk.journal,
    life: 'elsewhere',
    began: 0,
    reached: 1,
    journals: '',
    known: '',
    noted: 0,
    count: 1,
    heard: 0,
    obstacle: '',
    format: 0,
    committed: entry(0),
    changes: 0,
    release: '',
    unfit: '',
    ...{ version: '', saved: entry(0), silent_from: 0, next_version: '', next_state: 0 },
  };
}
