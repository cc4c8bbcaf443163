import { expect } from 'chai';
import { formatAddress } from '../../../src/core/types/address.js';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import type { Greeting } from '../../../src/core/types/message.js';

import { ADDRESSES, DELAY_MS, fresh, Member, PATIENCE_MS, threeOf, World } from './greetings-world.js';

describe('greetings (spec.md, "Greetings")', () => {
  it('let members address each other as soon as each has noted the others', async () => {
    const world = new World();
    const [a, b, c] = await threeOf(world);
    expect(world.now_ms).to.be.below(PATIENCE_MS);
    for (const member of [a!, b!, c!]) {
      expect(member.log).to.be.empty;
      for (const port of [7001, 7002, 7003])
        if (ADDRESSES[port - 7001] !== member.self) expect(member.works(port)).to.equal(true);
    }
    expect(a!.kept.get(agentIndex(1))).to.deep.equal({
      journal: 'bb'.padEnd(32, '0'),
      life: 'life2',
      reached: 1,
    });
  });

  it('let no member that never voted speak before all others have seen it, or had their time', async () => {
    const world = new World();
    const a = world.start(7001, fresh('aa'));
    world.start(7002, fresh('bb'));
    await world.pass(PATIENCE_MS - 100);
    expect(a.works(7002)).to.equal(false);
    await world.pass(200);
    expect(a.works(7002)).to.equal(true);
  });

  it('tell a member that was away from one whose disk was replaced', async () => {
    const world = new World();
    const [a, b, c] = await threeOf(world);
    world.start(7003, c!.kill());
    await world.pass(50);
    expect(a!.works(7003) && b!.works(7003)).to.equal(true);
    world.members.get('127.0.0.1:7003')!.kill();
    const replaced = world.start(7003, fresh('dd'));
    await world.pass(50);
    expect(a!.refusal(7003)).to.match(/^127\.0\.0\.1:7003 has a different journal .* replaced/);
    expect(a!.works(7003)).to.equal(false);
    expect(a!.works(7002)).to.equal(true);
    expect(replaced.greetings.rejection).to.match(/has recorded a different journal for this node/);
    expect(replaced.works(7001)).to.equal(false);
    expect(replaced.log).to.include('own-disk-refused');
  });

  it('say which member does not know a format, and what to do', async () => {
    const world = new World();
    const a = world.start(7001, fresh('aa'));
    world.start(7002, fresh('bb'));
    await world.pass(50);
    expect(a.greetings.whyNotAll(2)).to.match(
      /^127\.0\.0\.1:7003 has not confirmed .*; start it, or upgrade it/,
    );
    const c = world.start(7003, fresh('cc'));
    await world.pass(300);
    expect(a.greetings.whyNotAll(2)).to.equal(undefined);
    world.deliver(c.self, a.self, {
      ...world.sent.findLast(({ from }) => from === c.self)!.greeting,
      format: 0,
    });
    await world.pass(DELAY_MS);
    expect(a.greetings.whyNotAll(2)).to.match(/^127\.0\.0\.1:7003 runs an older release/);
  });

  it('are not waited for from a member that was removed and switched off', async () => {
    const [a, , c] = await threeOf(new World());
    const { world } = a!;
    world.gone.add(agentIndex(2));
    world.deliver(c!.self, a!.self, {
      ...world.sent.findLast(({ from }) => from === c!.self)!.greeting,
      format: 0,
    });
    c!.kill();
    await world.pass(DELAY_MS);
    expect(a!.greetings.whyNotAll(2), 'it may still serve').to.match(
      /^127\.0\.0\.1:7003 runs an older release/,
    );
    await world.pass(6_000);
    expect(a!.greetings.whyNotAll(2)).to.equal(undefined);
    const restarted = world.start(7001, a!.kill());
    await world.pass(300);
    expect(restarted.greetings.whyNotAll(2)).to.equal(undefined);
  });

  it('end for a member that goes back to a release without them, which shows as soon as it speaks', async () => {
    const [a, , c] = await threeOf(new World());
    const knows = (within_ms?: number): boolean => a!.greetings.knows(2, agentIndex(2), within_ms);
    c!.kill();
    await a!.world.pass(600);
    a!.heard_ms = a!.world.now_ms;
    expect([knows(), knows(5_000)]).to.deep.equal([false, true]);
  });

  it('take the right disk back without a restart of the others', async () => {
    const world = new World();
    const [a, , c] = await threeOf(world);
    const disk = c!.kill();
    world.start(7003, fresh('dd'));
    await world.pass(50);
    expect(a!.works(7003)).to.equal(false);
    world.members.get('127.0.0.1:7003')!.kill();
    const back = world.start(7003, disk);
    await world.pass(50);
    expect(a!.works(7003)).to.equal(true);
    expect(back.works(7001)).to.equal(true);
    expect(a!.log).to.deep.equal(['member-refused', 'member-accepted']);
  });

  it('accuse nobody whose journal grows before its new life is noted', async () => {
    const world = new World();
    const [a, , c] = await threeOf(world);
    world.disk_ms = 300;
    const back = world.start(7003, c!.kill());
    await world.pass(10);
    back.groups += 100;
    await world.pass(600);
    expect(a!.kept.get(agentIndex(2))).to.include({ life: 'life4' });
    expect(back.log).to.be.empty;
  });

  it('refuse a disk that was put back from an older copy, also after all have started anew', async () => {
    const world = new World();
    const [a, b, c] = await threeOf(world);
    const copy = b!.kill();
    world.start(7002, copy);
    await world.pass(50);
    const [disk] = [a!.kill(), c!.kill(), world.members.get('127.0.0.1:7002')!.kill()];
    const again = world.start(7001, disk);
    const older = world.start(7002, copy);
    await world.pass(50);
    expect(again.refusal(7002)).to.match(/has a shorter journal than before \(1 batches instead of 2\)/);
    expect(older.greetings.rejection).to.match(/disk was rolled back or truncated/);
  });

  it('refuse who has voted with a disk that was replaced while this member was away', async () => {
    const world = new World();
    const b = world.start(7002, fresh('bb'));
    const c = world.start(7003, fresh('cc'));
    await world.pass(PATIENCE_MS + 100);
    expect(b.works(7003)).to.equal(true);
    const disk = b.kill();
    c.kill();
    const a = world.start(7001, fresh('aa'));
    const replaced = world.start(7003, fresh('dd'));
    await world.pass(PATIENCE_MS + 100);
    expect(a.works(7003), 'nobody there can know better').to.equal(true);
    const back = world.start(7002, disk);
    await world.pass(PATIENCE_MS + 100);
    expect(back.works(7003) || back.works(7001)).to.equal(false);
    expect(replaced.greetings.rejection).to.match(/replaced/);
    expect(a.refusal(7002)).to.match(/and this node have recorded different journals for 127\.0\.0\.1:7003/);
  });

  it('learn of a member’s disk from others who have met it', async () => {
    const world = new World();
    const [a, b, c] = await threeOf(world);
    c!.kill();
    b!.kill();
    const late = world.start(7002, fresh('ee'), ADDRESSES.slice(0, 3));
    await world.pass(50);
    expect(late.greetings.rejection).to.match(/replaced/);
    expect(a!.works(7002)).to.equal(false);
  });

  it('believe no greeting that is older than the question', async () => {
    const world = new World();
    const [a, b] = await threeOf(world);
    const old = world.sent.filter(({ from, to }) => from === b!.self && to === a!.self);
    world.start(7002, b!.kill());
    await world.pass(50);
    for (const { from, to, greeting } of old) world.deliver(from, to, greeting);
    await world.pass(250);
    expect(a!.refusal(7002)).to.equal(undefined);
    expect(a!.works(7002)).to.equal(true);
    expect(a!.log).to.be.empty;
  });

  it('count those as present that know nothing of greetings, once they had their time', async () => {
    const world = new World();
    const a = world.start(7001, fresh('aa'));
    await world.pass(PATIENCE_MS + 50);
    expect(a.works(7002)).to.equal(true);
    expect(a.greetings.greets(agentIndex(1))).to.equal(false);
  });

  describe('of members that were made with different lists', () => {
    it('name the address that is missing, and where, and count no votes of each other', async () => {
      const world = new World();
      const a = world.start(7001, fresh('aa'), ADDRESSES.slice(0, 4));
      const b = world.start(7002, fresh('bb'));
      const c = world.start(7003, fresh('cc'));
      await world.pass(PATIENCE_MS + 50);
      expect(b.refusal(7001)).to.match(/different member list: 127\.0\.0\.1:7004 is missing here$/);
      expect(a.refusal(7002)).to.match(
        /different member list: 127\.0\.0\.1:7004 is missing at 127\.0\.0\.1:7002$/,
      );
      expect(b.works(7003) && c.works(7002), 'the majority goes on').to.equal(true);
      expect(a.greetings.rejection).to.match(/^127\.0\.0\.1:7002 and 127\.0\.0\.1:7003 treat this node/);
      expect(b.greetings.rejection).to.equal(undefined);
    });

    it('let one step aside that takes itself for all there is', async () => {
      const world = new World();
      const alone = world.start(7001, fresh('aa'), ADDRESSES.slice(0, 1));
      await world.pass(100);
      expect(alone.greetings.rejection).to.equal(undefined);
      const others = [world.start(7002, fresh('bb')), world.start(7003, fresh('cc'))];
      await world.pass(PATIENCE_MS + 50);
      expect(alone.greetings.rejection).to.match(/127\.0\.0\.1:7002 and 127\.0\.0\.1:7003 are missing here/);
      for (const other of others) other.kill();
      await world.pass(7_000);
      expect(alone.greetings.rejection, 'nobody says so any more').to.equal(undefined);
    });

    it('stop nobody as long as they can lead no cluster of their own', async () => {
      const world = new World();
      const [a, b, c] = await threeOf(world);
      c!.kill();
      for (const port of [7004, 7005]) world.start(port, fresh(`x${port}`), [...ADDRESSES]);
      await world.pass(3_000);
      expect(a!.log).to.include('other-list');
      expect(a!.greetings.rejection ?? b!.greetings.rejection).to.equal(undefined);
      expect(a!.works(7002) && b!.works(7001)).to.equal(true);
    });

    it('are told apart by an answer over TCP, where no datagram comes', async () => {
      const world = new World();
      const alone = world.start(7001, fresh('aa'), ADDRESSES.slice(0, 1));
      const b = world.start(7002, fresh('bb'));
      await world.pass(100);
      b.greetings.answered(agentIndex(0), alone.greetings.identify({ count: 0 }));
      expect(b.refusal(7001)).to.match(
        /127\.0\.0\.1:7002 and 127\.0\.0\.1:7003 are missing at 127\.0\.0\.1:7001$/,
      );
      const c = world.start(7003, fresh('cc'));
      b.greetings.answered(agentIndex(2), c.greetings.identify({ count: 0 }));
      expect(b.log).to.deep.equal(['member-refused', 'no-datagrams']);
    });

    it('are not heeded where the list does not name this member', () => {
      const world = new World();
      const alone = world.start(7001, fresh('aa'), ADDRESSES.slice(0, 1));
      const greeting = { ...sample(alone), members: '127.0.0.1:7004,127.0.0.1:7005' };
      alone.hear(ADDRESSES[3]!, greeting);
      expect(alone.greetings.rejection).to.equal(undefined);
    });
  });

  it('stop nobody on account of members that were removed, and are started again', async () => {
    const world = new World();
    const last = world.start(7001, fresh('aa'));
    last.greetings.follow([]);
    for (const port of ['7002', '7003'])
      last.greetings.meet({ address: '127.0.0.1', port }, { ...sample(last), journal: port });
    await world.pass(100);
    expect(last.greetings.rejection).to.equal(undefined);
    expect(last.log).to.be.empty;
  });

  describe('of clusters of which one was rebuilt', () => {
    const [x, y] = ['1', '2'].map((digit) => digit.repeat(32));

    it('count no votes of each other, though ids and addresses are the same, and say why', async () => {
      const world = new World();
      const [old, one, another] = [undefined, x, y].map((cluster, i) =>
        world.start(7001 + i, fresh(`${i}`), ADDRESSES.slice(0, 3), cluster),
      ) as [Member, Member, Member];
      await world.pass(PATIENCE_MS + 50);
      expect(old.refusal(7002)).to.match(
        /^127\.0\.0\.1:7002 belongs to a cluster that was rebuilt from this/,
      );
      expect(one.refusal(7001)).to.match(/^127\.0\.0\.1:7001 belongs to the cluster from which this one was/);
      expect(one.refusal(7003)).to.match(/^127\.0\.0\.1:7003 belongs to another cluster that was rebuilt/);
      for (const member of [old, one, another]) {
        expect(member.greetings.rejection, 'each goes on').to.equal(undefined);
        for (const port of [7001, 7002, 7003])
          if (ADDRESSES[port - 7001] !== member.self) expect(member.works(port)).to.equal(false);
      }
    });

    it('have nothing to do with whoever does not greet, however long that takes', async () => {
      const world = new World();
      const a = world.start(7001, fresh('aa'), ADDRESSES.slice(0, 3), x);
      const isHeard = (port: number): boolean => a.greetings.mayHear(agentIndex(port - 7001));
      expect(isHeard(7002)).to.equal(false);
      await world.pass(2 * PATIENCE_MS);
      expect(isHeard(7002) || a.greetings.mayAddress(agentIndex(1))).to.equal(false);
      const b = world.start(7002, fresh('bb'), ADDRESSES.slice(0, 3), x);
      await world.pass(PATIENCE_MS + 50);
      expect(a.works(7002) && b.works(7001)).to.equal(true);
      expect(a.log).to.be.empty;
    });

    it('are seen where a member was heard before, and from the other side', async () => {
      const world = new World();
      const [, b] = await threeOf(world);
      world.cut = (from) => from.port === '7001';
      const restored = new World().start(7001, fresh('dd'), ADDRESSES.slice(0, 3), x);
      b!.greetings.answered(agentIndex(0), restored.greetings.identify({ count: 0 }));
      expect(b!.refusal(7001)).to.match(/^127\.0\.0\.1:7001 belongs to a cluster that .*"paxosd remove 1"$/);
      restored.greetings.meet(b!.self, sample(b!));
      expect(restored.greetings.neighbours).to.eql([
        { address: '127.0.0.1:7002', belongs_to: 'the cluster from which this one was rebuilt' },
      ]);
    });

    it('go on, however many members of the other one take a node for theirs', async () => {
      const world = new World();
      const alone = world.start(7001, fresh('aa'), ADDRESSES.slice(0, 3), x);
      const others = [world.start(7002, fresh('bb')), world.start(7003, fresh('cc'))];
      for (const other of others) alone.greetings.meet(other.self, sample(other));
      await world.pass(PATIENCE_MS + 50);
      expect(alone.greetings.rejection).to.equal(undefined);
      expect(alone.log).to.include('other-cluster');
      expect(others.every((other) => other.greetings.rejection === undefined)).to.equal(true);
    });
  });

  it('keep how far the others have come when they stop', async () => {
    const world = new World();
    const [a, b] = await threeOf(world);
    b!.groups = 77;
    await world.pass(500);
    expect(a!.kept.get(agentIndex(1))?.reached).to.equal(1);
    const stopped = a!.greetings.stop();
    await world.pass(50);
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
