import { expect } from 'chai';
import { once } from 'node:events';
import { answerAgent, callAgent, HandshakeError, type CallOptions } from '../../src/keys/handshake.js';
import { afterFirstByte, CALL, NAMES } from './guards.js';
import { newKey, usePipes } from './support.js';

async function refusal(proof: Promise<unknown>): Promise<HandshakeError> {
  const error: unknown = await proof.then(
    () => new Error('the handshake succeeded'),
    (reason: unknown) => reason,
  );
  if (error instanceof HandshakeError) return error;
  throw error;
}

/* guards.ts has the security checks, and mutants.test.ts runs them against mutants. */
describe('keys, agent handshake', () => {
  const pipe = usePipes();
  const key = newKey();

  it('authenticates both sides and returns a seal and an open connection', async () => {
    const [caller, called] = await pipe();
    const [remote, local] = await Promise.all([
      callAgent(caller, { ...CALL, key }),
      answerAgent(await afterFirstByte(called), { keys: [newKey(), key], ...NAMES }),
    ]);
    expect(local.call).to.deep.equal(CALL);
    expect([remote.seal.isShared, local.seal.isShared]).to.deep.equal([false, true]);
    const vote = Buffer.from('vote');
    for (const [from, to] of [
      [local, remote],
      [remote, local],
    ] as const) {
      expect(to.seal.open(Buffer.concat(from.seal.seal(vote)))).to.deep.equal(vote);
      from.socket.write('{}\n');
      expect(String((await once(to.socket, 'data'))[0])).to.equal('{}\n');
    }
    remote.socket.end();
    await once(local.socket, 'end');
  });

  const refused: Readonly<Record<string, { code: string; call: Partial<CallOptions> }>> = {
    'a key that the other side lacks': { code: 'unknown', call: { key: newKey() } },
    'another key under the same name': { code: 'failed', call: { key: { ...newKey(), name: key.name } } },
    'a caller that is not a peer': { code: 'unknown', call: { from: 'c:3' } },
    'a call for another agent': { code: 'unknown', call: { to: 'a:1' } },
  };
  for (const [description, { code, call }] of Object.entries(refused)) {
    it(`rejects ${description}`, async () => {
      const [caller, called] = await pipe();
      const [remote, local] = await Promise.all([
        refusal(callAgent(caller, { ...CALL, key, ...call })),
        afterFirstByte(called).then((socket) => refusal(answerAgent(socket, { keys: [key], ...NAMES }))),
      ]);
      expect(remote.code).to.equal(code);
      expect(remote.message).to.include('as an agent of this cluster (ERR_SSL');
      expect(local.message).to.include('cannot authenticate an incoming connection');
      expect([caller.destroyed, called.destroyed]).to.deep.equal([true, true]);
    });
  }

  it('fails if the other side times out, disconnects or uses another protocol', async () => {
    for (const act of ['wait', 'leave', 'talk'] as const) {
      const [caller, called] = await pipe();
      const [other, answering] = await pipe();
      const timeout_ms = act === 'wait' ? 20 : undefined;
      const proofs = [
        callAgent(caller, { ...CALL, key, timeout_ms }),
        answerAgent(answering, { keys: [key], ...NAMES, timeout_ms }),
      ];
      for (const socket of [called, other]) {
        if (act === 'leave') socket.destroy();
        if (act === 'talk') socket.write('GET / HTTP/1.1\r\n\r\n');
      }
      for (const error of await Promise.all(proofs.map(refusal))) expect(error.code).to.equal('failed');
    }
  });

  it('fails if its own socket is closed before or during the handshake', async () => {
    for (const when of ['before', 'meanwhile']) {
      const [[caller], [, called]] = [await pipe(), await pipe()];
      const end = (): void => [caller, called].forEach((socket) => socket.destroy());
      if (when === 'before') end();
      const proofs = [callAgent(caller, { ...CALL, key }), answerAgent(called, { keys: [key], ...NAMES })];
      end();
      for (const error of await Promise.all(proofs.map(refusal))) expect(error.code).to.equal('failed');
    }
  });

  it('accepts names up to the 255-byte identity limit, and rejects longer, empty or spaced names', async () => {
    const [caller, called] = await pipe();
    const from = 'a'.repeat(255 - 'paxosd1 01234567  b:2 keys'.length);
    const proof = callAgent(caller, { ...CALL, from, key });
    const answered = await answerAgent(await afterFirstByte(called), {
      keys: [key],
      ...NAMES,
      isPeer: () => true,
    });
    expect(answered.call.from).to.equal(from);
    await proof;
    for (const name of [`${from}a`, 'a b', '']) {
      const error: unknown = await callAgent(caller, { ...CALL, from: name, key }).catch(
        (reason: unknown) => reason,
      );
      expect(error).to.be.instanceOf(RangeError);
    }
  });
});
