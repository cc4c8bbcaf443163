import { expect } from 'chai';
import { mock } from 'node:test';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { connect, createServer, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { onFirstByte } from '../../src/net/common/first-byte.js';
import type { Keys } from './altered.js';
import { newKey, newKeyring } from './support.js';

/** Returns both ends of a new TCP connection. */
export type Pipe = () => Promise<[caller: Socket, called: Socket]>;

export const CALL = { from: 'a:1', to: 'b:2', purpose: 'keys' };
export const NAMES = {
  isPeer: (name: string): boolean => name === 'a:1',
  isSelf: (name: string): boolean => name === 'b:2',
};

/** Whether the handshake authenticated the other side as an agent. */
export async function isAuthenticated(proof: Promise<unknown>): Promise<boolean> {
  return proof.then(
    () => true,
    (error: unknown) => {
      if (error instanceof Error && error.name === 'HandshakeError') return false;
      throw error;
    },
  );
}

/** Consumes the byte with which an agent starts a connection. */
export async function afterFirstByte(called: Socket): Promise<Socket> {
  expect(await new Promise((resolve) => onFirstByte(called, resolve))).to.equal('agent');
  return called;
}

/** A TLS client with arbitrary options that does not verify the server. */
function rawTlsClient(socket: Socket, options: ConnectionOptions): TLSSocket {
  socket.write(Buffer.from([1]));
  const trusting = { rejectUnauthorized: false, checkServerIdentity: () => undefined };
  return connect({ minVersion: 'TLSv1.3', ...trusting, ...options, socket }).on('error', () => undefined);
}

/** A wrong key with a cipher suite that ignores pre-shared keys must not complete the handshake. */
export async function wrongKeyWithOtherSuite({ answerAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const [caller, called] = await pipe();
  const identity = `paxosd1 ${key.name} a:1 b:2 keys`;
  rawTlsClient(caller, {
    ciphers: 'TLS_AES_256_GCM_SHA384',
    pskCallback: () => ({ identity, psk: randomBytes(32) }),
  });
  expect(
    await isAuthenticated(answerAgent(await afterFirstByte(called), { keys: [key], ...NAMES })),
  ).to.equal(false);
}

/** A server without the key must be rejected, even with a certificate from a trusted authority. */
export async function certificateForKey({ callAgent, nodeCertificate }: Keys, pipe: Pipe): Promise<void> {
  const [caller, called] = await pipe();
  const impostor = createServer(nodeCertificate(TRUSTED, ['b'], Date.now()));
  impostor.on('tlsClientError', () => undefined);
  const proof = isAuthenticated(callAgent(caller, { ...CALL, key: newKey() }));
  impostor.emit('connection', await afterFirstByte(called));
  expect(await proof).to.equal(false);
}

/** Runs `act` with NODE_TLS_REJECT_UNAUTHORIZED=0, which some images set for intercepting proxies. */
export async function withoutTlsVerification<T>(act: () => T | Promise<T>): Promise<T> {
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

/** Like `certificateForKey`, with certificate verification disabled by the environment. */
export function certificateForEnvironment(keys: Keys, pipe: Pipe): Promise<void> {
  return withoutTlsVerification(() => certificateForKey(keys, pipe));
}

/** The authority that the `any_certificate` test makes the client trust. */
export const TRUSTED = newKey();

/** A session ticket from a former key must not authenticate a connection. */
export async function ticketForKey({ answerAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const [caller, called] = await pipe();
  const sessions: Buffer[] = [];
  const identity = `paxosd1 ${key.name} a:1 b:2 keys`;
  const before = rawTlsClient(caller, {
    ciphers: 'TLS_AES_128_GCM_SHA256',
    pskCallback: () => ({ identity, psk: key.peers.export() }),
  }).on('session', (session) => sessions.push(session));
  const { socket } = await answerAgent(await afterFirstByte(called), { keys: [key], ...NAMES });
  socket.end('bye');
  await once(before.resume(), 'end');
  for (const session of sessions) {
    const [again, calledAgain] = await pipe();
    rawTlsClient(again, { session, ciphers: 'TLS_AES_128_GCM_SHA256' });
    const accepted = answerAgent(await afterFirstByte(calledAgain), { keys: [newKey()], ...NAMES });
    expect(await isAuthenticated(accepted)).to.equal(false);
  }
}

/** A connection addressed to another agent must be rejected. */
export async function callForAnother({ answerAgent, callAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const [caller, called] = await pipe();
  const proofs = [
    callAgent(caller, { ...CALL, to: 'c:3', key }),
    answerAgent(await afterFirstByte(called), { keys: [key], ...NAMES }),
  ];
  expect(await Promise.all(proofs.map(isAuthenticated))).to.deep.equal([false, false]);
}

/** A datagram from a previous run must be rejected by a restarted agent, whose replay window is empty. */
export async function replayAfterRestart({ answerAgent, callAgent }: Keys, pipe: Pipe): Promise<void> {
  const key = newKey();
  const seals = async (): Promise<[InstanceType<Keys['Seal']>, InstanceType<Keys['Seal']>]> => {
    const [caller, called] = await pipe();
    const [remote, local] = await Promise.all([
      callAgent(caller, { ...CALL, key }),
      answerAgent(await afterFirstByte(called), { keys: [key], ...NAMES }),
    ]);
    return [remote.seal, local.seal];
  };
  const [before] = await seals();
  const repeated = Buffer.concat(before.seal(TEXT));
  const [remote, local] = await seals();
  expect(local.open(repeated)).to.equal('forged');
  expect(local.open(Buffer.concat(remote.seal(TEXT)))).to.deep.equal(TEXT);
}

/** Returns the seals of two agents, as a handshake creates them. */
export function sealPair({ Seal }: Keys): [InstanceType<Keys['Seal']>, InstanceType<Keys['Seal']>] {
  const material = randomBytes(67);
  return [new Seal(Buffer.from(material), true, 'k'), new Seal(material, false, 'k')];
}

const TEXT = Buffer.from('{"type":6}');

export function anyByteChanged(keys: Keys): void {
  const [remote, local] = sealPair(keys);
  const datagram = Buffer.concat(remote.seal(TEXT));
  for (const at of datagram.keys()) {
    const changed = Buffer.from(datagram);
    changed[at]! ^= 1 << (at % 8);
    const seals = new keys.PeerSeals();
    seals.add(local, 0);
    expect(seals.open(changed, 0), `byte ${at}`).to.be.a('string');
  }
  expect(local.open(datagram)).to.deep.equal(TEXT);
}

export function plainDatagram(keys: Keys): void {
  const seals = new keys.PeerSeals();
  seals.add(sealPair(keys)[1], 0);
  expect(seals.open(TEXT, 0)).to.equal('unsealed');
}

export function repeatedDatagram(keys: Keys): void {
  const [remote, local] = sealPair(keys);
  const datagrams = Array.from({ length: 1_025 }, () => Buffer.concat(remote.seal(TEXT)));
  const [first, second, ...others] = datagrams as [Buffer, Buffer, ...Buffer[]];
  expect(local.open(second)).to.deep.equal(TEXT);
  for (const datagram of others.reverse()) expect(local.open(datagram)).to.deep.equal(TEXT);
  for (const datagram of datagrams) expect(local.open(datagram)).to.equal('repeated');
  expect(local.open(first)).to.equal('repeated');
}

/** A counter must never be used twice with one key. */
export function everyCounterOnce(keys: Keys): void {
  const seen = new Set<string>();
  const [remote, local] = sealPair(keys);
  for (let i = 0; i < 5_000; i++) {
    for (const [side, seal] of [remote, local].entries()) {
      seen.add(`${side} ${seal.seal(TEXT)[0].toString('hex')}`);
    }
  }
  expect(seen.size).to.equal(10_000);
}

/** A change of any character must invalidate a token. */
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
