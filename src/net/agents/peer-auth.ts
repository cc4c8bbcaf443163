/**
 * Authenticates the members of a cluster that has a key (spec.md, "Agent authentication").
 *
 * Two members first prove to each other in a TLS handshake that they have the cluster key. The handshake
 * yields a seal: the keys with which they encrypt and authenticate their datagrams. `cover` then seals each
 * outgoing datagram, and `open` verifies each incoming one. Other connections between members start with the
 * same handshake (`prove`).
 *
 * Invariants:
 *
 * - Seals exist only in memory, so a restart cannot reuse a nonce. A restarted member cannot open its peers'
 *   datagrams, and negotiates new seals.
 * - Without a seal, a datagram is dropped. The exception is `plain`, which allows plaintext while a running
 *   cluster adopts a key. Even then, plaintext is refused from a peer that has recently sent a sealed
 *   datagram.
 * - When a key is removed from the key file, `take` discards the seals that were derived from it.
 * - This node negotiates at most one seal with each peer at a time.
 */
import { connect, type Socket } from 'node:net';
import { describeError } from '../../common/errors.js';
import { sameAddress, type Address } from '../../core/types/address.js';
import { agentOfId, idOfAgent, memberId, type AgentIndex } from '../../core/types/ids.js';
import type { ClusterKey } from '../../keys/cluster-key.js';
import {
  callAgent,
  callSecurely,
  HandshakeError,
  isKeyUnknown,
  type AuthenticatedAgent,
} from '../../keys/handshake.js';
import type { Keyring } from '../../keys/keyring.js';
import { PeerSeals } from '../../keys/peer-seals.js';
import type { Seal, SealRefusal } from '../../keys/seal.js';
import { connectFrom } from '../common/hosts.js';
import { limitedLog, type Log } from '../../common/logging.js';

/** Retry interval for seal negotiation, and the longer one used while peers may still lack a key. */
const RETRY_MS = 1_000;
const SLOW_RETRY_MS = 10_000;

/**
 * A peer with a seal sends continuously. Plaintext after this long without a sealed datagram means that it
 * has no key.
 */
const SEAL_EXPIRY_MS = 3_000;

/** Timeout for the other side to confirm a new seal. */
const ANSWER_TIMEOUT_MS = 5_000;

export interface PeerAuthOptions {
  readonly self: AgentIndex;
  /** This agent's numeric listen address. */
  readonly here: Address;
  readonly keyring: Keyring;
  /** Whether plaintext is exchanged with peers that have no key. */
  readonly plain: boolean;
  readonly now_ms: () => number;
  readonly log: Log;
}

interface Peer {
  seals: PeerSeals;
  /** When the peer last sent a datagram with an unknown seal. */
  unknown_seal_ms: number;
  /** When the peer last sent a valid sealed datagram. */
  opened_ms: number;
  /** When the last handshake completed. */
  negotiated_ms: number;
  /** Index of the key to try next. */
  key: number;
  due_ms: number;
  /** Earliest time of the next seal renewal. */
  renew_ms: number;
  is_calling: boolean;
  /** The name of a local key that the peer has rejected as unknown. */
  lacks: string | undefined;
}

/** A datagram ready for the socket, possibly in several buffers. */
export type SealedDatagram = Buffer | readonly Buffer[];

export class PeerAuth {
  readonly #options: PeerAuthOptions;
  readonly #peers = new Map<AgentIndex, Peer>();
  readonly #open = new Set<Socket>();
  /** Resolves an agent to its numeric address. */
  #find: (agent: AgentIndex) => Address | undefined = () => undefined;
  #keyring: Keyring;
  #stopped = false;

  constructor(options: PeerAuthOptions) {
    this.#options = { ...options, log: limitedLog(options.log, options.now_ms) };
    this.#keyring = options.keyring;
  }

  get keyring(): Keyring {
    return this.#keyring;
  }

  /** Switches to a reloaded key file. */
  take(keyring: Keyring): void {
    this.#keyring = keyring;
    const names = keyring.keys.map(({ name }) => name);
    for (const peer of this.#peers.values()) {
      peer.seals.keepOnly(names);
      peer.key = 0;
      peer.due_ms = 0;
    }
  }

  /** Sets the function that resolves agent addresses. */
  attach(find: (agent: AgentIndex) => Address | undefined): void {
    this.#find = find;
  }

  #peer(index: AgentIndex): Peer {
    const known = this.#peers.get(index);
    if (known !== undefined) return known;
    const peer = {
      seals: new PeerSeals(),
      unknown_seal_ms: -Infinity,
      opened_ms: -Infinity,
      negotiated_ms: -Infinity,
      key: 0,
      due_ms: 0,
      renew_ms: 0,
      is_calling: false,
      lacks: undefined,
    };
    this.#peers.set(index, peer);
    return peer;
  }

  /** Returns the name of the key behind the peer's current seal, or undefined if there is no seal. */
  keyOf(index: AgentIndex): string | undefined {
    return this.#peers.get(index)?.seals.key_name;
  }

  /** Describes a key mismatch with the peer, if one was detected. */
  refusalOf(index: AgentIndex): string | undefined {
    const lacks = this.#peers.get(index)?.lacks;
    if (lacks === undefined) return undefined;
    const others = [...this.#peers].filter(([other]) => other !== index);
    return unknownKey({
      self: this.#options.self,
      peer: index,
      key_name: lacks,
      with_key: others.filter(([, { seals }]) => seals.key_name !== undefined).map(([other]) => other),
      lacking: others.filter(([, peer]) => peer.lacks !== undefined).map(([other]) => other),
    });
  }

  /**
   * Seals a datagram. Without a seal, starts a negotiation and returns undefined unless plaintext is allowed.
   */
  cover(to: AgentIndex, datagram: Buffer): SealedDatagram | undefined {
    const sealed = this.#peer(to).seals.seal(datagram);
    if (sealed !== undefined) return sealed;
    this.#call(to);
    return this.#options.plain ? datagram : undefined;
  }

  /** Verifies and decrypts a peer's datagram, or returns the reason for rejecting it. */
  open(from: AgentIndex, datagram: Buffer): Buffer | SealRefusal {
    const peer = this.#peer(from);
    const now_ms = this.#options.now_ms();
    const opened = peer.seals.open(datagram, now_ms);
    if (typeof opened !== 'string') peer.opened_ms = now_ms;
    else if (opened === 'unknown-seal') {
      peer.unknown_seal_ms = now_ms;
      this.#call(from);
    } else if (opened === 'unsealed' && this.#options.plain && now_ms - peer.opened_ms > SEAL_EXPIRY_MS) {
      // The peer was restarted without the key, unless it has sent this just before a handshake.
      if (now_ms - peer.negotiated_ms > SEAL_EXPIRY_MS) peer.seals = new PeerSeals();
      return datagram;
    }
    return opened;
  }

  /** Tries every peer's seals on a datagram from an unknown address. */
  openAny(datagram: Buffer): Buffer | SealRefusal {
    const now_ms = this.#options.now_ms();
    for (const { seals } of this.#peers.values()) {
      const opened = seals.open(datagram, now_ms, false);
      if (opened !== 'unknown-seal') return opened === 'unsealed' && this.#options.plain ? datagram : opened;
    }
    return 'unknown-seal';
  }

  /**
   * Negotiates seals; call periodically. The agent with the lower index renews a pair's seal. Either agent
   * negotiates if it has no seal or the other is unresponsive, since a restarted peer has lost its seals.
   * During key rotation, renewal continues until the peer has the newest key.
   */
  renew(others: readonly AgentIndex[], unreachable: readonly AgentIndex[]): void {
    const now_ms = this.#options.now_ms();
    const [newest] = this.#keyring.keys;
    for (const index of others) {
      const peer = this.#peer(index);
      const { seals } = peer;
      if (seals.key_name === undefined || unreachable.includes(index)) this.#call(index);
      else if (this.#options.self < index && now_ms >= peer.renew_ms) {
        if (!seals.isDue(now_ms) && seals.key_name === newest.name) continue;
        peer.renew_ms = now_ms + SLOW_RETRY_MS;
        this.#call(index, newest);
      }
    }
  }

  /** Completes a seal negotiation that a peer started. */
  accept({ call, seal, socket }: AuthenticatedAgent): void {
    this.#hold(socket);
    this.#trust(this.#peer(indexOfName(call.from)), seal);
    socket.setTimeout(ANSWER_TIMEOUT_MS, () => socket.destroy());
    socket.once('data', () => socket.end('{}\n'));
  }

  /** Starts mutual authentication on an outgoing connection to an agent. */
  readonly prove = (socket: Socket, to: AgentIndex): Socket => {
    const peer = this.#peer(to);
    // Without a seal, the peer may not have a key yet.
    if (this.#options.plain && peer.seals.key_name === undefined) return socket;
    const key = this.#keyFor(peer);
    const secure = callSecurely(socket, { ...this.#name(to), key, purpose: 'talk' });
    secure.on('error', (error: Error) => {
      if (isKeyUnknown(error) && this.#keyFor(peer) === key) peer.key++;
    });
    return secure;
  };

  #name(to: AgentIndex): { readonly from: string; readonly to: string } {
    return { from: nameOf(this.#options.self), to: nameOf(to) };
  }

  #keyFor({ key }: Peer): ClusterKey {
    const { keys } = this.#keyring;
    return keys[key % keys.length] ?? keys[0];
  }

  /** Starts a seal negotiation with `key`, or by default with the next key to try. */
  #call(to: AgentIndex, key?: ClusterKey): void {
    const peer = this.#peer(to);
    const place = this.#find(to);
    const now_ms = this.#options.now_ms();
    if (place === undefined || peer.is_calling || now_ms < peer.due_ms || this.#stopped) return;
    peer.is_calling = true;
    peer.due_ms = now_ms + RETRY_MS;
    this.#agree(to, peer, place, key ?? this.#keyFor(peer))
      .catch((error: unknown) => {
        if (key === undefined) this.#failed(to, peer, error);
      })
      .finally(() => (peer.is_calling = false));
  }

  async #agree(to: AgentIndex, peer: Peer, place: Address, key: ClusterKey): Promise<void> {
    const { here } = this.#options;
    const socket = connect({
      host: place.address,
      port: Number(place.port),
      noDelay: true,
      ...connectFrom(here),
    });
    this.#hold(socket);
    const names = this.#name(to);
    const { seal, socket: secure } = await callAgent(socket, {
      ...names,
      key,
      purpose: 'seal',
    });
    this.#trust(peer, seal);
    secure.setTimeout(ANSWER_TIMEOUT_MS, () => secure.destroy());
    secure.once('data', () => {
      seal.isShared = true;
      secure.end();
    });
    secure.write('{}\n');
  }

  #trust(peer: Peer, seal: Seal): void {
    peer.lacks = undefined;
    peer.negotiated_ms = this.#options.now_ms();
    peer.seals.add(seal, peer.negotiated_ms);
  }

  #failed(to: AgentIndex, peer: Peer, error: unknown): void {
    if (this.#stopped) return;
    if (error instanceof HandshakeError && error.code === 'unknown') {
      peer.key++;
      // Try the remaining keys without delay.
      if (peer.key % this.#keyring.keys.length !== 0) peer.due_ms = 0;
    }
    if (this.#options.plain) peer.due_ms = this.#options.now_ms() + SLOW_RETRY_MS;
    const why = describeError(error);
    const name = `member ${idOfAgent(to)}`;
    // While plaintext is allowed, a peer that is down or has no key is expected.
    if (this.#options.plain) return;
    if (error instanceof HandshakeError && error.code === 'unknown') {
      if (this.#isReplaced(to)) return;
      peer.lacks = this.#keyring.keys[0].name;
      this.#options.log('warn', 'no-seal', this.refusalOf(to) ?? '');
    } else if (this.#options.now_ms() - peer.unknown_seal_ms < SEAL_EXPIRY_MS) {
      this.#options.log('warn', 'no-seal', `${name} sends datagrams but is unreachable over TCP: ${why}`);
    }
  }

  /** Whether a later member has the peer's address. It rejects the peer's name as it would an unknown key. */
  #isReplaced(agent: AgentIndex): boolean {
    const { self, here } = this.#options;
    const place = this.#find(agent);
    return [self, ...this.#peers.keys()].some((other) => {
      if (other <= agent || place === undefined) return false;
      const address = other === self ? here : this.#find(other);
      return address !== undefined && sameAddress(address, place);
    });
  }

  #hold(socket: Socket): void {
    this.#open.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => this.#open.delete(socket));
  }

  stop(): void {
    this.#stopped = true;
    for (const socket of this.#open) socket.destroy();
  }
}

export interface UnknownKey {
  readonly self: AgentIndex;
  /** The peer that lacks the key of `self`, and the name of that key. */
  readonly peer: AgentIndex;
  readonly key_name: string;
  /** Other members that have the key, and those that also lack it. */
  readonly with_key: readonly AgentIndex[];
  readonly lacking: readonly AgentIndex[];
}

/**
 * Describes a key mismatch. Both members log it, so the other members' keys determine which file is wrong.
 */
export function unknownKey({ self, peer, key_name, with_key, lacking }: UnknownKey): string {
  const here = `this node (member ${nameOf(self)})`;
  const there = `member ${nameOf(peer)}`;
  const what = `${there} does not have the key ${key_name} of ${here}`;
  const list = (agents: readonly AgentIndex[]): string =>
    new Intl.ListFormat('en-GB').format(agents.map((agent) => `member ${nameOf(agent)}`));
  // A node rejects a handshake for another cluster or member as it would an unknown key.
  const otherwise =
    'If the files are equal, the nodes belong to different clusters, as after a restore: stop those of the old one';
  if (with_key.length > 0) {
    return `${what}, which ${list(with_key)} ${with_key.length === 1 ? 'has' : 'have'}: copy the key file of ${here} to ${there}. ${otherwise}`;
  }
  if (lacking.length > 0) {
    return `${what}, and neither ${lacking.length === 1 ? 'does' : 'do'} ${list(lacking)}: copy their key file to ${here}. ${otherwise}`;
  }
  return `${what}: their key files differ, or they belong to different clusters`;
}

/** A member's name in the handshake is its id. */
function nameOf(agent: AgentIndex): string {
  return String(idOfAgent(agent));
}

function indexOfName(name: string): AgentIndex {
  return agentOfId(memberId(Number(name)));
}
