import { expect } from 'chai';
import { agentIndex } from '../../src/core/types/ids.js';
import { newKeyLine } from '../../src/keys/cluster-key.js';
import { parseKeyring, withNewKey } from '../../src/keys/keyring.js';
import { altered, expectInTable, type Change } from '../support/altered.js';
import { freePorts } from '../support/cluster-ports.js';
import { eventually } from '../support/process.js';
import { unknownKey } from '../../src/net/agents/peer-auth.js';
import { agreed, Member, type MemberOptions } from './two-members.js';

const text = newKeyLine();
const old = parseKeyring(text, 'a key file');

/** Starts the first member, or the second. */
type Start = (number: 1 | 2, options?: Partial<MemberOptions>) => Promise<Member>;

/** They belong to one test, which ends them. */
function useMembers(): Start {
  let ports: number[];
  const members: Member[] = [];
  beforeEach(async () => {
    ports = await freePorts(2);
  });
  afterEach(() => Promise.all(members.splice(0).map((member) => member.stop())));
  return async (number, options) => {
    const member = new Member(agentIndex(number - 1), ports, { keyring: old, ...options });
    members.push(member);
    return member.start();
  };
}

type Guard = (start: Start) => Promise<void>;

/** The second member has begun anew, and knows nothing of the seals of its earlier life. */
async function begunAnew(start: Start): Promise<[Member, Member]> {
  const [one, two] = [await start(1), await start(2)];
  await agreed(one, two);
  await two.stop();
  return [one, await start(2)];
}

const heardInVain: Guard = async (start) => {
  const [one, two] = await begunAnew(start);
  expect(two.hear(one.say('lost'))).to.equal('unknown-seal');
  expect(two.tries).to.equal(1);
  await agreed(one, two);
};

const silentAndCut: Guard = async (start) => {
  const [one, two] = await begunAnew(start);
  two.isCut = true;
  one.now_ms = 5_000;
  const { tries } = one;
  one.trust.renew([one.other], [one.other]);
  expect(one.tries).to.equal(tries + 1);
  await agreed(one, two);
};

describe('trust between agents', () => {
  const start = useMembers();

  it('begins by itself, and nothing leaves before in plain text', async () => {
    const [one, two] = [await start(1), await start(2)];
    expect(one.say('early')).to.equal(undefined);
    await agreed(one, two);
    expect(two.hear(Buffer.from('plain'))).to.equal('unsealed');
  });

  it('comes back to one that has begun anew, as that hears what it can’t open', () => heardInVain(start));

  it('comes back to one that has begun anew and can’t connect, as it is silent', () => silentAndCut(start));

  it('goes over to another key as soon as both have it, and not before', async () => {
    const [one, two] = [await start(1), await start(2)];
    await agreed(one, two);
    const both = parseKeyring(withNewKey(text), 'a key file');
    one.trust.take(both);
    one.trust.renew([one.other], []);
    await agreed(one, two);
    expect(one.trust.keyOf(one.other)).to.equal(old.keys[0].name);
    two.trust.take(both);
    await eventually('the new key', () => {
      one.now_ms += 10_000;
      one.trust.renew([one.other], []);
      two.hear(one.say('a'));
      return [one, two].every(({ trust, other }) => trust.keyOf(other) === both.keys[0].name)
        ? true
        : undefined;
    });
    for (const member of [one, two]) member.trust.take({ ...both, keys: [both.keys[0]] });
    await agreed(one, two);
  });

  it('says on both sides whose key the other one doesn’t know', async () => {
    const strange = parseKeyring(newKeyLine(), 'another key file');
    const [one, two] = [await start(1), await start(2, { keyring: strange })];
    for (const [member, keyring] of [
      [one, old],
      [two, strange],
    ] as const) {
      const [self, other] = [member.self + 1, member.other + 1];
      const told = await eventually('a refusal', () => {
        member.say('a');
        return member.trust.refusalOf(member.other);
      });
      expect(told).to.equal(
        `member ${other} does not have the key ${keyring.keys[0].name} of this node (member ${self}): ` +
          'their key files differ, or they belong to different clusters',
      );
    }
  });

  it('says which of the two has the wrong file as soon as others show it', () => {
    const refusal = { self: agentIndex(0), peer: agentIndex(1), key_name: 'ab', knowing: [], lacking: [] };
    expect(unknownKey({ ...refusal, knowing: [agentIndex(2)] })).to.match(
      /which member 3 has: copy the key file of this node \(member 1\) to member 2$/,
    );
    expect(unknownKey({ ...refusal, lacking: [agentIndex(2), agentIndex(3)] })).to.match(
      /and neither do member 3 and member 4: copy their key file to this node \(member 1\)$/,
    );
  });

  it('lets plain text pass where peers may have no key yet', async () => {
    const another = parseKeyring(newKeyLine(), 'another key file');
    const [one, two] = [await start(1, { plain: true }), await start(2, { plain: true, keyring: another })];
    expect(two.hear(one.say('plain'))).to.equal('plain');
  });
});

/** Each way back to a peer is gone once, and is missed (docs/reference/mutants.md has the table). */
const MISTAKES: Readonly<Record<string, { readonly guard: Guard; readonly changes: readonly Change[] }>> = {
  never_reconnects: {
    guard: heardInVain,
    changes: [['peer.knocked_ms = now_ms;\n      this.#call(from);', 'peer.knocked_ms = now_ms;']],
  },
  silence_ignored: { guard: silentAndCut, changes: [[' || silent.includes(index)', '']] },
};

describe('trust between agents, deliberate mistakes', () => {
  const start = useMembers();

  for (const [name, { guard, changes }] of Object.entries(MISTAKES)) {
    it(`${name} is seen`, async () => {
      type Trusting = typeof import('../../src/net/agents/peer-auth.js');
      const { PeerAuth } = await altered<Trusting>(['net/agents/peer-auth'], changes);
      const mistaken: Start = (number, options) => start(number, { ...options, kind: PeerAuth });
      const error: unknown = await guard(mistaken).catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(Error).with.property('name', 'AssertionError');
    });
  }

  it('stand in the table of docs/reference/mutants.md', () => expectInTable(Object.keys(MISTAKES)));
});
