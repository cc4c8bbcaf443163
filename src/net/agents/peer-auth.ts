import { connect, type Socket } from 'node:net';
import type { Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { ClusterKey } from '../../keys/cluster-key.js';
import {
  callAgent,
  callSecurely,
  HandshakeError,
  isKeyUnknown,
  type ProvenAgent,
} from '../../keys/handshake.js';
import type { Keyring } from '../../keys/keyring.js';
import { PeerSeals } from '../../keys/peer-seals.js';
import type { Seal, SealRefusal } from '../../keys/seal.js';
import { connectFrom } from '../common/hosts.js';
import { limitedLog, type Log } from '../../common/logging.js';

/** Between two tries to agree on a seal with a peer; and where peers may have no key yet. */
const AGAIN_AFTER_MS = 1_000;
const SELDOM_MS = 10_000;

/** A peer that seals is heard all the time. One that speaks in plain text after so long has no key any more. */
const FORGOTTEN_MS = 3_000;

/** How long whoever was called may take to say that it has the seal, too. */
const ANSWER_TIMEOUT_MS = 5_000;

export interface PeerAuthOptions {
  readonly self: AgentIndex;
  /** Where this agent listens, by number. */
  readonly here: Address;
  readonly keyring: Keyring;
  /** Whether peers are heard and spoken to in plain text as long as they have no key. */
  readonly plain: boolean;
  readonly now_ms: () => number;
  readonly log: Log;
}

interface Peer {
  seals: PeerSeals;
  /** When it last sent what no seal here opens. */
  knocked_ms: number;
  /** When a seal last opened anything of it. */
  opened_ms: number;
  /** Which key of the ring it is asked for next. */
  key: number;
  due_ms: number;
  /** When it is asked again for a newer seal than the one that serves. */
  renew_ms: number;
  is_calling: boolean;
  /** The key of this agent that it doesn't know; undefined: it does, or hasn't been asked. */
  lacks: string | undefined;
}

/** A datagram as it goes to the system. */
export type Covered = Buffer | readonly Buffer[];

/**
 * How agents of a cluster with a key know each other (spec.md, "Agent authentication"): datagrams between them are sealed, and connections begin
 * with a proof.
 */
export class PeerAuth {
  readonly #options: PeerAuthOptions;
  readonly #peers = new Map<AgentIndex, Peer>();
  readonly #open = new Set<Socket>();
  /** Where an agent is to be found, by number. */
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

  /** Another key file is in force. */
  take(keyring: Keyring): void {
    this.#keyring = keyring;
    const names = keyring.keys.map(({ name }) => name);
    for (const peer of this.#peers.values()) {
      peer.seals.keepOnly(names);
      peer.key = 0;
      peer.due_ms = 0;
    }
  }

  /** From now on agents are found by this. */
  attach(find: (agent: AgentIndex) => Address | undefined): void {
    this.#find = find;
  }

  #peer(index: AgentIndex): Peer {
    const known = this.#peers.get(index);
    if (known !== undefined) return known;
    const peer = {
      seals: new PeerSeals(),
      knocked_ms: -Infinity,
      opened_ms: -Infinity,
      key: 0,
      due_ms: 0,
      renew_ms: 0,
      is_calling: false,
      lacks: undefined,
    };
    this.#peers.set(index, peer);
    return peer;
  }

  /** The key by which this peer is known now; undefined: datagrams to it aren't sealed. */
  keyOf(index: AgentIndex): string | undefined {
    return this.#peers.get(index)?.seals.key_name;
  }

  /** Why no seal can be had of this peer; undefined: nothing is known against it. */
  refusalOf(index: AgentIndex): string | undefined {
    const lacks = this.#peers.get(index)?.lacks;
    if (lacks === undefined) return undefined;
    const others = [...this.#peers].filter(([other]) => other !== index);
    return unknownKey({
      ...{ self: this.#options.self, peer: index, key_name: lacks },
      knowing: others.filter(([, { seals }]) => seals.key_name !== undefined).map(([other]) => other),
      lacking: others.filter(([, peer]) => peer.lacks !== undefined).map(([other]) => other),
    });
  }

  /** A datagram as it may leave; undefined: not at all, as long as there is no seal. */
  cover(to: AgentIndex, datagram: Buffer): Covered | undefined {
    const sealed = this.#peer(to).seals.seal(datagram);
    if (sealed !== undefined) return sealed;
    this.#call(to);
    return this.#options.plain ? datagram : undefined;
  }

  /** What this peer has said, or why it doesn't count. */
  open(from: AgentIndex, datagram: Buffer): Buffer | SealRefusal {
    const peer = this.#peer(from);
    const now_ms = this.#options.now_ms();
    const opened = peer.seals.open(datagram, now_ms);
    if (typeof opened !== 'string') peer.opened_ms = now_ms;
    else if (opened === 'unknown-seal') {
      peer.knocked_ms = now_ms;
      this.#call(from);
    } else if (opened === 'unsealed' && this.#options.plain && now_ms - peer.opened_ms > FORGOTTEN_MS) {
      // It was started again without the key.
      peer.seals = new PeerSeals();
      return datagram;
    }
    return opened;
  }

  /** What somebody has said who came from where no peer is known to be. */
  openAny(datagram: Buffer): Buffer | SealRefusal {
    const now_ms = this.#options.now_ms();
    for (const { seals } of this.#peers.values()) {
      const opened = seals.open(datagram, now_ms, false);
      if (opened !== 'unknown-seal') return opened === 'unsealed' && this.#options.plain ? datagram : opened;
    }
    return 'unknown-seal';
  }

  /**
   * To be called now and then: of two agents the first one sees to new seals, and whoever has none, or hears nothing: the other may
   * have begun anew, and can't say so. While a key is exchanged, the peer is asked for the newest until it has that, too: the old one
   * isn't needed any more then.
   */
  renew(others: readonly AgentIndex[], silent: readonly AgentIndex[]): void {
    const now_ms = this.#options.now_ms();
    const [newest] = this.#keyring.keys;
    for (const index of others) {
      const peer = this.#peer(index);
      const { seals } = peer;
      if (seals.key_name === undefined || silent.includes(index)) this.#call(index);
      else if (this.#options.self < index && now_ms >= peer.renew_ms) {
        if (!seals.isDue(now_ms) && seals.key_name === newest.name) continue;
        peer.renew_ms = now_ms + SELDOM_MS;
        this.#call(index, newest);
      }
    }
  }

  /** Somebody has called to agree on a seal. */
  accept({ call, seal, socket }: ProvenAgent): void {
    this.#hold(socket);
    this.#trust(this.#peer(indexOfName(call.from)), seal);
    socket.setTimeout(ANSWER_TIMEOUT_MS, () => socket.destroy());
    socket.once('data', () => socket.end('{}\n'));
  }

  /** Goes on with a connection to an agent, with a proof on both sides. */
  readonly prove = (socket: Socket, to: AgentIndex): Socket => {
    const peer = this.#peer(to);
    // It may have no key yet. As soon as it has, there is a seal.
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

  /** `key`: this one or none; absent: whichever the peer knows. */
  #call(to: AgentIndex, key?: ClusterKey): void {
    const peer = this.#peer(to);
    const place = this.#find(to);
    const now_ms = this.#options.now_ms();
    if (place === undefined || peer.is_calling || now_ms < peer.due_ms || this.#stopped) return;
    peer.is_calling = true;
    peer.due_ms = now_ms + AGAIN_AFTER_MS;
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
    peer.seals.add(seal, this.#options.now_ms());
  }

  #failed(to: AgentIndex, peer: Peer, error: unknown): void {
    if (this.#stopped) return;
    if (error instanceof HandshakeError && error.code === 'unknown') {
      peer.key++;
      // The others of the ring are tried at once.
      if (peer.key % this.#keyring.keys.length !== 0) peer.due_ms = 0;
    }
    if (this.#options.plain) peer.due_ms = this.#options.now_ms() + SELDOM_MS;
    const why = error instanceof Error ? error.message : String(error);
    const name = `member ${to + 1}`;
    // Whoever is away, or runs without a key for now, is no trouble.
    if (this.#options.plain) return;
    if (error instanceof HandshakeError && error.code === 'unknown') {
      peer.lacks = this.#keyring.keys[0].name;
      this.#options.log('warn', 'no-seal', this.refusalOf(to) ?? '');
    } else if (this.#options.now_ms() - peer.knocked_ms < FORGOTTEN_MS)
      this.#options.log(
        'warn',
        'no-seal',
        `${name} sends datagrams, but no TCP connection gets there: ${why}`,
      );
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
  /** Who doesn't know the key of `self`, and its name. */
  readonly peer: AgentIndex;
  readonly key_name: string;
  /** Other members that do, and that don't either. */
  readonly knowing: readonly AgentIndex[];
  readonly lacking: readonly AgentIndex[];
}

/** Says which of two members has the wrong key file, as far as the others show it: both have this in their logs. */
export function unknownKey({ self, peer, key_name, knowing, lacking }: UnknownKey): string {
  const [here, there] = [`this node (member ${nameOf(self)})`, `member ${nameOf(peer)}`];
  const what = `${there} doesn't know the key ${key_name} of ${here}`;
  const list = (agents: readonly AgentIndex[]): string =>
    new Intl.ListFormat('en-GB').format(agents.map((agent) => `member ${nameOf(agent)}`));
  if (knowing.length > 0)
    return `${what}, which ${list(knowing)} ${knowing.length === 1 ? 'knows' : 'know'}: copy the key file of ${here} to ${there}`;
  if (lacking.length > 0)
    return `${what}, and neither ${lacking.length === 1 ? 'does' : 'do'} ${list(lacking)}: copy their key file to ${here}`;
  return `${what}: their key files differ, or they belong to different clusters`;
}

/** Members are called by their ids. */
function nameOf(agent: AgentIndex): string {
  return String(agent + 1);
}

function indexOfName(name: string): AgentIndex {
  return (Number(name) - 1) as AgentIndex;
}
