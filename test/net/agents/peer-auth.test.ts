import { expect } from 'chai';
import { agentIndex } from '../../../src/core/types/ids.js';
import { newKeyLine } from '../../../src/keys/cluster-key.js';
import { parseKeyring, withNewKey } from '../../../src/keys/keyring.js';
import { buildMutant, expectInTable, type SourcePatch } from '../../support/build-mutant.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import { eventually } from '../../support/process.js';
import { PeerAuth, unknownKey } from '../../../src/net/agents/peer-auth.js';
import { waitForSeals, Member, type MemberOptions } from '../two-members.js';

const text = newKeyLine();
const old = parseKeyring(text, 'a key file');

/** Starts member 1 or 2. */
type Start = (number: 1 | 2, options?: Partial<MemberOptions>) => Promise<Member>;

/** Stops the members after each test. */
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

type Detector = (start: Start) => Promise<void>;

/** Restarts the second member, which thereby loses its seals. */
async function restartSecond(start: Start): Promise<[Member, Member]> {
  const [one, two] = [await start(1), await start(2)];
  await waitForSeals(one, two);
  await two.stop();
  return [one, await start(2)];
}

const reconnectsOnUnknownSeal: Detector = async (start) => {
  const [one, two] = await restartSecond(start);
  expect(two.unseal(one.seal('lost'))).to.equal('unknown-seal');
  expect(two.tries).to.equal(1);
  await waitForSeals(one, two);
};

const reconnectsOnTimeout: Detector = async (start) => {
  const [one, two] = await restartSecond(start);
  two.isCut = true;
  one.now_ms = 5_000;
  const { tries } = one;
  one.auth.renew([one.other], [one.other]);
  expect(one.tries).to.equal(tries + 1);
  await waitForSeals(one, two);
};

describe('authentication between agents', () => {
  const start = useMembers();

  it('establishes seals automatically, and sends no plain text before that', async () => {
    const [one, two] = [await start(1), await start(2)];
    expect(one.seal('early')).to.equal(undefined);
    await waitForSeals(one, two);
    expect(two.unseal(Buffer.from('plain'))).to.equal('unsealed');
  });

  it('reconnects when a restarted member receives a datagram with an unknown seal', () =>
    reconnectsOnUnknownSeal(start));

  it('reconnects to a restarted member that cannot connect, after it becomes unresponsive', () =>
    reconnectsOnTimeout(start));

  it('switches to a new key only when both members have it', async () => {
    const [one, two] = [await start(1), await start(2)];
    await waitForSeals(one, two);
    const both = parseKeyring(withNewKey(text), 'a key file');
    one.auth.take(both);
    one.auth.renew([one.other], []);
    await waitForSeals(one, two);
    expect(one.auth.keyOf(one.other)).to.equal(old.keys[0].name);
    two.auth.take(both);
    await eventually('the new key', () => {
      one.now_ms += 10_000;
      one.auth.renew([one.other], []);
      two.unseal(one.seal('a'));
      return [one, two].every(({ auth, other }) => auth.keyOf(other) === both.keys[0].name)
        ? true
        : undefined;
    });
    for (const member of [one, two]) member.auth.take({ ...both, keys: [both.keys[0]] });
    await waitForSeals(one, two);
  });

  it('reports on both members that the peer lacks the key', async () => {
    const foreign = parseKeyring(newKeyLine(), 'another key file');
    const [one, two] = [await start(1), await start(2, { keyring: foreign })];
    for (const [member, keyring] of [
      [one, old],
      [two, foreign],
    ] as const) {
      const [self, other] = [member.self + 1, member.other + 1];
      const refusal_text = await eventually('a refusal', () => {
        member.seal('a');
        return member.auth.refusalOf(member.other);
      });
      expect(refusal_text).to.equal(
        `member ${other} does not have the key ${keyring.keys[0].name} of this node (member ${self}): ` +
          'their key files differ, or they belong to different clusters',
      );
    }
  });

  it('reports no missing key for a member whose replacement has its address', async () => {
    const [one, two] = [await start(1), await start(2)];
    await waitForSeals(one, two);
    const address = { address: LOOPBACK, port: String(two.ports[1]) };
    const warnings: string[] = [];
    const auth = new PeerAuth({
      self: agentIndex(2),
      here: address,
      keyring: old,
      plain: false,
      now_ms: () => one.now_ms,
      log: (_level, _code, message) => void warnings.push(message),
    });
    let lookups = 0;
    // The listener rejects a handshake for member 1, like any other node that is not that member.
    auth.attach((agent) => {
      if (agent === one.self) lookups++;
      return address;
    });
    try {
      await eventually('several rejected handshakes', () => {
        one.now_ms += 1_000;
        auth.renew([one.self], []);
        return lookups > 4 ? true : undefined;
      });
    } finally {
      auth.stop();
    }
    expect(auth.refusalOf(one.self)).to.equal(undefined);
    expect(warnings).to.eql([]);
  });

  it('names the member with the wrong key file if other members reveal it', () => {
    const refusal = { self: agentIndex(0), peer: agentIndex(1), key_name: 'ab', with_key: [], lacking: [] };
    expect(unknownKey({ ...refusal, with_key: [agentIndex(2)] })).to.match(
      /which member 3 has: copy the key file of this node \(member 1\) to member 2\. .*restore/,
    );
    expect(unknownKey({ ...refusal, lacking: [agentIndex(2), agentIndex(3)] })).to.match(
      /and neither do member 3 and member 4: copy their key file to this node \(member 1\)\. .*restore/,
    );
  });

  it('allows plain text while peers may not have the key yet', async () => {
    const another = parseKeyring(newKeyLine(), 'another key file');
    const [one, two] = [await start(1, { plain: true }), await start(2, { plain: true, keyring: another })];
    expect(two.unseal(one.seal('plain'))).to.equal('plain');
  });

  describe('while plain text is allowed', () => {
    /** Returns two members with a seal that neither has used, and a datagram from before the handshake. */
    async function negotiated() {
      const [one, two] = [await start(1, { plain: true }), await start(2, { plain: true })];
      const delayed = one.seal('delayed');
      await eventually('a seal', () => one.auth.keyOf(one.other));
      return { one, two, delayed };
    }

    it('retains a new seal if plain text from before the handshake arrives', async () => {
      const { one, two, delayed } = await negotiated();
      expect(two.unseal(delayed)).to.equal('delayed');
      expect(two.unseal(one.seal('sealed'))).to.equal('sealed');
    });

    it('returns to plain text if the peer continues to send that', async () => {
      const { two, delayed } = await negotiated();
      two.now_ms += 4_000;
      expect(two.unseal(delayed)).to.equal('delayed');
      expect(two.auth.keyOf(two.other)).to.equal(undefined);
    });
  });
});

/** Each mutant removes one way to reconnect. tools/mutants/README.md lists them. */
const MUTANTS: Readonly<
  Record<string, { readonly guard: Detector; readonly changes: readonly SourcePatch[] }>
> = {
  never_reconnects: {
    guard: reconnectsOnUnknownSeal,
    changes: [['peer.unknown_seal_ms = now_ms;\n      this.#call(from);', 'peer.unknown_seal_ms = now_ms;']],
  },
  silence_ignored: { guard: reconnectsOnTimeout, changes: [[' || unreachable.includes(index)', '']] },
};

describe('authentication between agents, mutants', () => {
  const start = useMembers();

  for (const [name, { guard, changes }] of Object.entries(MUTANTS)) {
    it(`detects ${name}`, async () => {
      type Trusting = typeof import('../../../src/net/agents/peer-auth.js');
      const { PeerAuth } = await buildMutant<Trusting>(['net/agents/peer-auth'], changes);
      const mutated: Start = (number, options) => start(number, { ...options, kind: PeerAuth });
      const error: unknown = await guard(mutated).catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(Error).with.property('name', 'AssertionError');
    });
  }

  it('lists its mutants in tools/mutants/README.md', () => expectInTable(Object.keys(MUTANTS)));
});
