import { expect } from 'chai';
import { once } from 'node:events';
import { answerAgent, callAgent, HandshakeError, type CallOptions } from '../../src/keys/handshake.js';
import { begun, CALL, NAMES } from './guards.js';
import { newKey, usePipes } from './support.js';

async function refusal(proof: Promise<unknown>): Promise<HandshakeError> {
  const error: unknown = await proof.then(
    () => new Error('it was taken for an agent'),
    (reason: unknown) => reason,
  );
  if (error instanceof HandshakeError) return error;
  throw error;
}

/* What gets past which guard is in guards.ts, and tried with each guard gone in mutants.test.ts. */
describe("keys, the agents' handshake", () => {
  const pipe = usePipes();
  const key = newKey();

  it('proves both, and gives them a seal and a connection to go on with', async () => {
    const [caller, called] = await pipe();
    const [there, here] = await Promise.all([
      callAgent(caller, { ...CALL, key }),
      answerAgent(await begun(called), { keys: [newKey(), key], ...NAMES }),
    ]);
    expect(here.call).to.deep.equal(CALL);
    expect([there.seal.isShared, here.seal.isShared]).to.deep.equal([false, true]);
    const vote = Buffer.from('vote');
    for (const [from, to] of [
      [here, there],
      [there, here],
    ] as const) {
      expect(to.seal.open(Buffer.concat(from.seal.seal(vote)))).to.deep.equal(vote);
      from.socket.write('{}\n');
      expect(String((await once(to.socket, 'data'))[0])).to.equal('{}\n');
    }
    there.socket.end();
    await once(here.socket, 'end');
  });

  const refused: Readonly<Record<string, { code: string; call: Partial<CallOptions> }>> = {
    'a key that the other side has not': { code: 'unknown', call: { key: newKey() } },
    'another key under the same name': { code: 'failed', call: { key: { ...newKey(), name: key.name } } },
    'a caller that is no peer': { code: 'unknown', call: { from: 'c:3' } },
    'a call for another agent': { code: 'unknown', call: { to: 'a:1' } },
  };
  for (const [what, { code, call }] of Object.entries(refused)) {
    it(`refuses ${what}`, async () => {
      const [caller, called] = await pipe();
      const [there, here] = await Promise.all([
        refusal(callAgent(caller, { ...CALL, key, ...call })),
        begun(called).then((socket) => refusal(answerAgent(socket, { keys: [key], ...NAMES }))),
      ]);
      expect(there.code).to.equal(code);
      expect(there.message).to.include('as an agent of this cluster (ERR_SSL');
      expect(here.message).to.include('cannot authenticate an incoming connection');
      expect([caller.destroyed, called.destroyed]).to.deep.equal([true, true]);
    });
  }

  it('gives up on those who are silent, leave, or say something else', async () => {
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

  it('ends when its own side gives up', async () => {
    for (const when of ['before', 'meanwhile']) {
      const [[caller], [, called]] = [await pipe(), await pipe()];
      const end = (): void => [caller, called].forEach((socket) => socket.destroy());
      if (when === 'before') end();
      const proofs = [callAgent(caller, { ...CALL, key }), answerAgent(called, { keys: [key], ...NAMES })];
      end();
      for (const error of await Promise.all(proofs.map(refusal))) expect(error.code).to.equal('failed');
    }
  });

  it('takes names as long as the system carries them, and none with spaces', async () => {
    const [caller, called] = await pipe();
    const from = 'a'.repeat(255 - 'paxosd1 01234567  b:2 keys'.length);
    const proof = callAgent(caller, { ...CALL, from, key });
    const answered = await answerAgent(await begun(called), { keys: [key], ...NAMES, isPeer: () => true });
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
