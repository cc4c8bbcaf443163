import { expect } from 'chai';
import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { newKeyLine } from '../../src/keys/cluster-key.js';
import { answerAgent, callAgent, HandshakeError, type AuthenticatedAgent } from '../../src/keys/handshake.js';
import { parseKeyring, withNewKey, type Keyring } from '../../src/keys/keyring.js';
import { PeerSeals } from '../../src/keys/peer-seals.js';
import { onFirstByte } from '../../src/net/common/first-byte.js';
import { freePorts, LOOPBACK } from '../support/cluster-ports.js';
import { Inbox } from '../net/support.js';

/** A minimal agent that combines all parts of `src/keys` over real sockets. */
class SmallAgent {
  readonly received = new Inbox<string>('datagrams');
  /** All received datagrams, for replay. */
  readonly raw: Buffer[] = [];
  readonly #seals = new PeerSeals();
  readonly #tcp: Server;
  readonly #udp: UdpSocket = createSocket('udp4');
  readonly #open = new Set<Socket>();

  constructor(
    readonly port: number,
    readonly peer: number,
    public keyring: Keyring,
  ) {
    this.#tcp = createServer({ allowHalfOpen: true }, (socket) => {
      this.#hold(socket);
      // A rejected caller tries its next key.
      onFirstByte(socket, () => void this.#answer(socket).catch(() => undefined));
    });
    this.#udp.on('message', (datagram) => {
      this.raw.push(datagram);
      this.received.push(String(this.#seals.open(datagram, performance.now())));
    });
  }

  async start(): Promise<void> {
    this.#tcp.listen(this.port, LOOPBACK);
    this.#udp.bind(this.port, LOOPBACK);
    await Promise.all([once(this.#tcp, 'listening'), once(this.#udp, 'listening')]);
  }

  async stop(): Promise<void> {
    for (const socket of this.#open) socket.destroy();
    const closed = [once(this.#tcp, 'close'), once(this.#udp, 'close')];
    this.#tcp.close();
    this.#udp.close();
    await Promise.all(closed);
  }

  take(keyring: Keyring): void {
    this.keyring = keyring;
    this.#seals.keepOnly(keyring.keys.map(({ name }) => name));
  }

  /** Negotiates a new seal, and resolves with the name of the shared key. */
  async call(): Promise<string> {
    const { seal, socket } = await this.#prove();
    this.#seals.add(seal, performance.now());
    socket.write('{}\n');
    await once(socket, 'data');
    seal.isShared = true;
    socket.end();
    return seal.key_name;
  }

  async #prove(): Promise<AuthenticatedAgent> {
    for (const key of this.keyring.keys) {
      const socket = connect(this.peer, LOOPBACK);
      this.#hold(socket);
      try {
        return await callAgent(socket, { key, from: `${this.port}`, to: `${this.peer}`, purpose: 'keys' });
      } catch (error) {
        if (!(error instanceof HandshakeError) || error.code !== 'unknown') throw error;
      }
    }
    throw new Error('the peer knows none of the keys');
  }

  async #answer(called: Socket): Promise<void> {
    const { seal, socket } = await answerAgent(called, {
      keys: this.keyring.keys,
      isPeer: (name) => name === `${this.peer}`,
      isSelf: (name) => name === `${this.port}`,
    });
    this.#seals.add(seal, performance.now());
    socket.once('data', () => socket.end('{}\n'));
  }

  #hold(socket: Socket): void {
    this.#open.add(socket);
    socket.once('close', () => this.#open.delete(socket));
  }

  send(text: string): void {
    this.#udp.send(this.#seals.seal(Buffer.from(text))!, this.peer, LOOPBACK);
  }

  repeat(datagrams: readonly Buffer[]): void {
    for (const datagram of datagrams) this.#udp.send(datagram, this.peer, LOOPBACK);
  }
}

describe('keys, two agents', () => {
  const text = newKeyLine();
  const old = parseKeyring(text, 'a key file');
  let one: SmallAgent;
  let two: SmallAgent;

  beforeEach(async () => {
    const [first = 0, second = 0] = await freePorts(2);
    [one, two] = [new SmallAgent(first, second, old), new SmallAgent(second, first, old)];
    await Promise.all([one.start(), two.start()]);
  });
  afterEach(() => Promise.all([one, two].map((agent) => agent.stop())));

  async function expectExchange(): Promise<void> {
    for (const [from, to] of [
      [one, two],
      [two, one],
    ] as const) {
      from.send('{"type":6}');
      expect(await to.received.next()).to.equal('{"type":6}');
    }
  }

  it('exchange datagrams after simultaneous handshakes', async () => {
    await Promise.all([one.call(), two.call()]);
    await expectExchange();
  });

  it('reconnect after one restarts, and reject datagrams from its previous run', async () => {
    await one.call();
    await expectExchange();
    const [earlier, { port, peer }] = [two.raw, two];
    await two.stop();
    two = new SmallAgent(port, peer, old);
    await two.start();
    one.send('lost');
    expect(await two.received.next()).to.equal('unknown-seal');
    one.repeat(earlier);
    expect(await two.received.next()).to.equal('unknown-seal');
    await two.call();
    one.repeat([...earlier, ...two.raw]);
    for (const refusal of await two.received.take(3)) expect(refusal).to.equal('unknown-seal');
    // This datagram makes the other agent switch to the new seal.
    two.send('here');
    expect(await one.received.next()).to.equal('here');
    await expectExchange();
  });

  it('keep exchanging datagrams while the key is rotated on one after the other', async () => {
    const both = parseKeyring(withNewKey(text), 'a key file');
    const [fresh] = both.keys;
    expect(await one.call()).to.equal(old.keys[0].name);
    one.take(both);
    await expectExchange();
    expect([await one.call(), await two.call()]).to.deep.equal([old.keys[0].name, old.keys[0].name]);
    two.take(both);
    await expectExchange();
    expect(await two.call()).to.equal(fresh.name);
    for (const agent of [one, two]) {
      agent.take({ ...both, keys: [fresh] });
      await expectExchange();
    }
  });
});
