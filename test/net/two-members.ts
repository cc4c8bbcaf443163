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
  /** The class by which it trusts: the right one, or one with a mistake. */
  readonly kind?: typeof PeerAuth;
}

/** One of two members: its trust in the other one, and the port where that calls. The clock is set by hand. */
export class Member {
  now_ms = 0;
  /** Whether it can connect to the other one. */
  isCut = false;
  /** How often it wanted to connect. */
  tries = 0;
  readonly other: AgentIndex;
  readonly trust: PeerAuth;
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
    this.trust = new kind({ self, here, keyring, plain, now_ms, log: () => undefined });
    this.trust.attach((agent) => {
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
    this.trust.accept(await answerAgent(socket, { keys: this.trust.keyring.keys, isPeer, isSelf }));
  }

  async start(): Promise<this> {
    this.#server.listen(this.ports[this.self], LOOPBACK);
    await once(this.#server, 'listening');
    return this;
  }

  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    this.trust.stop();
    for (const socket of this.#open) socket.destroy();
    this.#server.close();
    await once(this.#server, 'close');
  }

  say(text: string): SealedDatagram | undefined {
    return this.trust.cover(this.other, Buffer.from(text));
  }

  hear(datagram: SealedDatagram | undefined): string {
    if (datagram === undefined) return 'nothing';
    const bytes = Buffer.isBuffer(datagram) ? datagram : Buffer.concat(datagram);
    return this.trust.open(this.other, bytes).toString();
  }
}

/** Resolves when each hears the other one. */
export async function agreed(one: Member, two: Member): Promise<void> {
  await eventually('seals on both sides', () => {
    const heard = [two.hear(one.say('a')), one.hear(two.say('b'))].join();
    return heard === 'a,b' ? true : undefined;
  });
}
