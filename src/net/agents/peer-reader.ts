import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import { MessageType, type Message } from '../../core/types/message.js';
import { decodeMessage } from '../../wire/codec/codec.js';
import { splitDatagram, type Split } from '../../wire/bytes/datagram.js';
import { templateOf } from '../../wire/bytes/message-template.js';
import { RawReader } from '../../wire/bytes/raw-reader.js';

/** A datagram can hold 30,000 invalid lines. The rest is dropped after this many, as if it had been lost. */
const MAX_MALFORMED = 32;

/** The reason for dropping a peer's input. */
export type UnreadCode = 'datagram-malformed' | 'datagram-forged';

/** Reports dropped input. `sender` is the name in a message that is not the peer's. */
export type OnUnread = (code: UnreadCode, text: string, sender?: Address) => void;

/** Parses one peer's input from UDP or TCP. Every message must name that peer as its sender. */
export class PeerReader {
  readonly #peer: Address;
  readonly #source: string;
  readonly #proposals: RawReader<typeof MessageType.AcceptRequest>;
  readonly #votes: RawReader<typeof MessageType.Accepted>;
  readonly #dropped: OnUnread;

  /** `peer` is the name in its messages (`nameOf`), which may differ from its address, `source`. */
  constructor(peer: Address, source: Address, dropped: OnUnread) {
    this.#peer = peer;
    this.#source = formatAddress(source);
    this.#proposals = new RawReader(templateOf(MessageType.AcceptRequest, peer));
    this.#votes = new RawReader(templateOf(MessageType.Accepted, peer));
    this.#dropped = dropped;
  }

  /** Returns the well-formed messages of a datagram, or undefined if the entire datagram is dropped. */
  read(bytes: Buffer): readonly Message[] | undefined {
    return this.#proposals.readAll(bytes) ?? this.#votes.readAll(bytes) ?? this.#readAny(bytes);
  }

  #readAny(bytes: Buffer): Message[] | undefined {
    const datagram = splitDatagram(bytes);
    if (datagram.ok) return this.#decode(datagram);
    this.#dropped('datagram-malformed', `dropped a datagram from ${this.#source}: ${datagram.reason}`);
    return undefined;
  }

  /** Decodes each object. Returns undefined if any names a different sender. */
  #decode({ text, bounds }: Split & { readonly ok: true }): Message[] | undefined {
    const messages: Message[] = [];
    let malformed = 0;
    for (let i = 0; i < bounds.length && malformed < MAX_MALFORMED; i += 2) {
      const decoded = decodeMessage(text, bounds[i], bounds[i + 1]);
      if (!decoded.ok) {
        malformed++;
        this.#dropped(
          'datagram-malformed',
          `dropped a message from ${this.#source}: ${decoded.code}: ${decoded.text}`,
        );
      } else if (!this.#isFromPeer(decoded.message, decoded.from)) {
        const claim = decoded.from === undefined ? 'no address' : formatAddress(decoded.from);
        this.#dropped(
          'datagram-forged',
          `dropped a datagram from ${this.#source} that names ${claim} as its sender`,
          decoded.from,
        );
        return undefined;
      } else messages.push(decoded.message);
    }
    return messages;
  }

  /** A short greeting names no sender, because it is valid only together with a full one that did. */
  #isFromPeer(message: Message, from: Address | undefined): boolean {
    if (from !== undefined) return sameAddress(from, this.#peer);
    if (message.type !== MessageType.Empty) return false;
    return message.repeat !== undefined && message.greeting === undefined && message.ticket === undefined;
  }
}
