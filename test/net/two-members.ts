import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { agentIndex, type AgentIndex } from '../../src/core/types/ids.js';
import { answerAgent } from '../../src/keys/handshake.js';
import type { Keyring } from '../../src/keys/keyring.js';
import { PeerAuth, type SealedDatagram } from '../../src/net/agents/peer-auth.js';
import { onFirstByte } from '../../src/net/common/first-byte.js';
import { LOOPBACK } from '../support/cluster-ports.js';
import { eventually } from '../support/process.js';

export interface MemberOptions {
  readonly keyring: Keyring;
  readonly plain?: boolean;
  /** The `PeerAuth` class to use: the real one or a mutant. */
  readonly kind?: typeof PeerAuth;
}

/** One of two members, with its `PeerAuth`, a listener for the peer and a manual clock. */
export class Member {
  now_ms = 0;
  /** If set, the member cannot connect to its peer. */
  isCut = false;
  /** The number of connection attempts. */
  tries = 0;
  readonly other: AgentIndex;
  readonly auth: PeerAuth;
  readonly #server: Server;
  readonly #open = new Set<Socket>();

  constructor(
    readonly self: AgentIndex,
    readonly ports: readonly number[],
    { keyring, plain = false, kind = PeerAuth }: MemberOptions,
  ) {
    this.other = agentIndex(1 - self);
    const here = { address: LOOPBACK, port: String(ports[self]) };
    const now_ms = (): number => this.now_ms;
    this.auth = new kind({ self, here, keyring, plain, now_ms, log: () => undefined });
    this.auth.attach((agent) => {
      this.tries++;
      return this.isCut ? undefined : { address: LOOPBACK, port: String(ports[agent]) };
    });
    this.#server = createServer({ allowHalfOpen: true }, (socket) => {
      this.#open.add(socket);
      socket.once('close', () => this.#open.delete(socket));
      onFirstByte(socket, () => void this.#answer(socket).catch(() => undefined));
    });
  }

  async #answer(socket: Socket): Promise<void> {
    const isPeer = (name: string): boolean => name === String(this.other + 1);
    const isSelf = (name: string): boolean => name === String(this.self + 1);
    this.auth.accept(await answerAgent(socket, { keys: this.auth.keyring.keys, isPeer, isSelf }));
  }

  async start(): Promise<this> {
    this.#server.listen(this.ports[this.self], LOOPBACK);
    await once(this.#server, 'listening');
    return this;
  }

  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    this.auth.stop();
    for (const socket of this.#open) socket.destroy();
    this.#server.close();
    await once(this.#server, 'close');
  }

  seal(text: string): SealedDatagram | undefined {
    return this.auth.cover(this.other, Buffer.from(text));
  }

  unseal(datagram: SealedDatagram | undefined): string {
    if (datagram === undefined) return 'nothing';
    const bytes = Buffer.isBuffer(datagram) ? datagram : Buffer.concat(datagram);
    return this.auth.open(this.other, bytes).toString();
  }
}

/** Resolves when each member can open the other's sealed datagrams. */
export async function waitForSeals(one: Member, two: Member): Promise<void> {
  await eventually('seals on both sides', () => {
    const received = [two.unseal(one.seal('a')), one.unseal(two.seal('b'))].join();
    return received === 'a,b' ? true : undefined;
  });
}
