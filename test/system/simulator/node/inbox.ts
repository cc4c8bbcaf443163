import { indexOfName, sameAddress, type Address } from '../../../../src/core/types/address.js';
import { agentIndex, type AgentIndex } from '../../../../src/core/types/ids.js';
import { isPeerMessage, MessageType, type PeerMessage } from '../../../../src/core/types/message.js';
import { decodeMessage } from '../../../../src/wire/codec/codec.js';
import { splitDatagram } from '../../../../src/wire/bytes/datagram.js';
import { templateOf } from '../../../../src/wire/bytes/message-template.js';
import { RawReader } from '../../../../src/wire/bytes/raw-reader.js';

/** A decoded datagram, before it reaches the core. */
export interface Received {
  readonly from: AgentIndex;
  readonly messages: readonly { readonly message: PeerMessage; readonly text: string }[];
  /** Whether the fast path read the messages without parsing their values. */
  readonly is_raw: boolean;
  /** Why the datagram or its messages were dropped, with the codes of the real socket. */
  readonly dropped: readonly string[];
}

function nothing(dropped: string): Received {
  return { from: agentIndex(-1), messages: [], is_raw: false, dropped: [dropped] };
}

/** Decodes a datagram like the real socket: it must come from a peer's address and name no other sender. */
export function readDatagram(
  agents: readonly Address[],
  self: AgentIndex,
  source: Address,
  datagram: Buffer,
): Received {
  const index = indexOfName(agents, source);
  if (index === undefined || index === self) return nothing('datagram-stranger');
  const lines =
    new RawReader(templateOf(MessageType.AcceptRequest, source)).readAll(datagram) ??
    new RawReader(templateOf(MessageType.Accepted, source)).readAll(datagram);
  if (lines !== undefined) {
    const texts = datagram.toString('latin1').split('\n');
    const messages = lines.map((message, i) => ({ message, text: texts[i] ?? '' }));
    return { from: index, messages, is_raw: true, dropped: [] };
  }
  const split = splitDatagram(datagram);
  if (!split.ok) return nothing('datagram-malformed');
  const messages: { message: PeerMessage; text: string }[] = [];
  const dropped: string[] = [];
  const { bounds } = split;
  for (let i = 0; i < bounds.length; i += 2) {
    const decoded = decodeMessage(split.text, bounds[i], bounds[i + 1]);
    const text = split.text.slice(bounds[i], bounds[i + 1]);
    if (!decoded.ok) dropped.push('datagram-malformed');
    else if (decoded.from === undefined || !sameAddress(decoded.from, source)) {
      return nothing('datagram-forged');
    } else if (isPeerMessage(decoded.message)) messages.push({ message: decoded.message, text });
    else if (decoded.message.type !== MessageType.Empty && decoded.message.type !== MessageType.Done) {
      dropped.push('datagram-not-allowed');
    }
  }
  return { from: index, messages, is_raw: false, dropped };
}
