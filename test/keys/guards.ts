import { expect } from 'chai';
import { mock } from 'node:test';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { connect, createServer, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { onFirstByte } from '../../src/net/common/first-byte.js';
import type { Keys } from './altered.js';
import { newKey, newKeyring } from './support.js';

/** Both ends of a new TCP connection. */
export type Pipe = () => Promise<[caller: Socket, called: Socket]>;

export const CALL = { from: 'a:1', to: 'b:2', purpose: 'keys' };
export const NAMES = {
  isPeer: (name: string): boolean => name === 'a:1',
  isSelf: (name: string): boolean => name === 'b:2',
};

/** Whether somebody was taken for an agent. */
export async function isTaken(proof: Promise<unknown>): Promise<boolean> {
  return proof.then(
    () => true,
    (error: unknown) => {
      if (error instanceof Error && error.name === 'HandshakeError') return false;
      throw error;
    },
  );
}

/** Takes the byte by which agents begin. */
export async function begun(called: Socket): Promise<Socket> {
  expect(await new Promise((resolve) => onFirstByte(called, resolve))).to.equal('agent');
  return called;
}

/** Somebody who speaks TLS as he likes. */
function stranger(socket: Socket, options: ConnectionOptions): TLSSocket {
  socket.write(Buffer.from([1]));
  const trusting = { rejectUnauthorized: false, checkServerIdentity: () => undefined };
  return connect({ minVersion: 'TLSv1.3', ...trusting, ...options, socket }).on('error', () => undefined);
}

/** A wrong key, and a suite for which keys are passed over: the handshake must not go on without one. */
export async function wrongKeyWithOtherSuite({ answerAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const [caller, called] = await pipe();
  const identity = `paxosd1 ${key.name} a:1 b:2 keys`;
  stranger(caller, {
    ciphers: 'TLS_AES_256_GCM_SHA384',
    pskCallback: () => ({ identity, psk: randomBytes(32) }),
  });
  expect(await isTaken(answerAgent(await begun(called), { keys: [key], ...NAMES }))).to.equal(false);
}

/** An impostor who has no key, but a certificate from somebody who is trusted. */
export async function certificateForKey({ callAgent, nodeCertificate }: Keys, pipe: Pipe): Promise<void> {
  const [caller, called] = await pipe();
  const impostor = createServer(nodeCertificate(TRUSTED, ['b'], Date.now()));
  impostor.on('tlsClientError', () => undefined);
  const proof = isTaken(callAgent(caller, { ...CALL, key: newKey() }));
  impostor.emit('connection', await begun(called));
  expect(await proof).to.equal(false);
}

/** Companies set this in images, for proxies that show certificates of their own. */
export async function trustingAnybody<T>(act: () => T | Promise<T>): Promise<T> {
  const before = process.env.NODE_TLS_REJECT_UNAUTHORIZED;
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0';
  // Node.js warns about the variable at the first connection.
  const warnings = mock.method(process, 'emitWarning', () => undefined);
  try {
    return await act();
  } finally {
    warnings.mock.restore();
    if (before === undefined) delete process.env.NODE_TLS_REJECT_UNAUTHORIZED;
    else process.env.NODE_TLS_REJECT_UNAUTHORIZED = before;
  }
}

/** The same where the environment tells the platform to trust anybody. */
export function certificateForEnvironment(keys: Keys, pipe: Pipe): Promise<void> {
  return trustingAnybody(() => certificateForKey(keys, pipe));
}

/** Who trusts nobody by himself is made to trust this authority. */
export const TRUSTED = newKey();

/** Somebody who has had the key, and keeps what he was given with it. */
export async function ticketForKey({ answerAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const [caller, called] = await pipe();
  const sessions: Buffer[] = [];
  const identity = `paxosd1 ${key.name} a:1 b:2 keys`;
  const before = stranger(caller, {
    ciphers: 'TLS_AES_128_GCM_SHA256',
    pskCallback: () => ({ identity, psk: key.peers.export() }),
  }).on('session', (session) => sessions.push(session));
  const { socket } = await answerAgent(await begun(called), { keys: [key], ...NAMES });
  socket.end('bye');
  await once(before.resume(), 'end');
  for (const session of sessions) {
    const [again, calledAgain] = await pipe();
    stranger(again, { session, ciphers: 'TLS_AES_128_GCM_SHA256' });
    const answered = answerAgent(await begun(calledAgain), { keys: [newKey()], ...NAMES });
    expect(await isTaken(answered)).to.equal(false);
  }
}

/** A call that was meant for another agent, and is sent on to this one. */
export async function callForAnother({ answerAgent, callAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const [caller, called] = await pipe();
  const proofs = [
    callAgent(caller, { ...CALL, to: 'c:3', key }),
    answerAgent(await begun(called), { keys: [key], ...NAMES }),
  ];
  expect(await Promise.all(proofs.map(isTaken))).to.deep.equal([false, false]);
}

/** What was said in an earlier life is sent again to an agent that has begun anew, and has forgotten what came. */
export async function earlierLife({ answerAgent, callAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const seals = async (): Promise<[InstanceType<Keys['Seal']>, InstanceType<Keys['Seal']>]> => {
    const [caller, called] = await pipe();
    const [there, here] = await Promise.all([
      callAgent(caller, { ...CALL, key }),
      answerAgent(await begun(called), { keys: [key], ...NAMES }),
    ]);
    return [there.seal, here.seal];
  };
  const [before] = await seals();
  const repeated = Buffer.concat(before.seal(TEXT));
  const [there, here] = await seals();
  expect(here.open(repeated)).to.equal('forged');
  expect(here.open(Buffer.concat(there.seal(TEXT)))).to.deep.equal(TEXT);
}

/** The seals of two agents, as a handshake gives them. */
export function sealPair({ Seal }: Keys): [InstanceType<Keys['Seal']>, InstanceType<Keys['Seal']>] {
  const material = randomBytes(67);
  return [new Seal(Buffer.from(material), true, 'k'), new Seal(material, false, 'k')];
}

const TEXT = Buffer.from('{"type":6}');

export function anyByteChanged(keys: Keys): void {
  const [there, here] = sealPair(keys);
  const datagram = Buffer.concat(there.seal(TEXT));
  for (const at of datagram.keys()) {
    const changed = Buffer.from(datagram);
    changed[at]! ^= 1 << (at % 8);
    const seals = new keys.PeerSeals();
    seals.add(here, 0);
    expect(seals.open(changed, 0), `byte ${at}`).to.be.a('string');
  }
  expect(here.open(datagram)).to.deep.equal(TEXT);
}

export function plainDatagram(keys: Keys): void {
  const seals = new keys.PeerSeals();
  seals.add(sealPair(keys)[1], 0);
  expect(seals.open(TEXT, 0)).to.equal('unsealed');
}

export function repeatedDatagram(keys: Keys): void {
  const [there, here] = sealPair(keys);
  const datagrams = Array.from({ length: 1_025 }, () => Buffer.concat(there.seal(TEXT)));
  const [first, second, ...others] = datagrams as [Buffer, Buffer, ...Buffer[]];
  expect(here.open(second)).to.deep.equal(TEXT);
  for (const datagram of others.reverse()) expect(here.open(datagram)).to.deep.equal(TEXT);
  for (const datagram of datagrams) expect(here.open(datagram)).to.equal('repeated');
  expect(here.open(first)).to.equal('repeated');
}

/** No key may ever see a counter twice. */
export function everyCounterOnce(keys: Keys): void {
  const seen = new Set<string>();
  const [there, here] = sealPair(keys);
  for (let i = 0; i < 5_000; i++) {
    for (const [side, seal] of [there, here].entries())
      seen.add(`${side} ${seal.seal(TEXT)[0].toString('hex')}`);
  }
  expect(seen.size).to.equal(10_000);
}

/** Each character of a token counts. */
export function anyCharacterChanged({ makeToken, readToken }: Keys): void {
  const keyring = newKeyring();
  const token = makeToken(keyring, { name: 'billing', role: 'write', ends_s: 0 });
  expect(readToken(keyring, token, 0).ok).to.equal(true);
  for (const at of Array.from(token).keys()) {
    for (const other of ['A', 'B', '.', '1', '']) {
      const changed = token.slice(0, at) + other + token.slice(at + 1);
      if (changed !== token) expect(readToken(keyring, changed, 0).ok, changed).to.equal(false);
    }
  }
}

export function oldCertificate({ nodeCertificate, isDue }: Keys): void {
  const days = (count: number): number => Date.UTC(2027, 0) + count * 24 * 3_600_000;
  const certificate = nodeCertificate(newKey(), [], days(0));
  const due = [-1, 0, 25, 30, 395].map((day) => isDue(certificate, days(day)));
  expect(due).to.deep.equal([true, false, false, true, true]);
}
