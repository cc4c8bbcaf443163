import type { Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { DatagramPacker, type DatagramJoiner } from '../../wire/bytes/datagram.js';
import { CoalescingEvidence } from './coalescing.js';
import { DatagramSize } from './datagram-size.js';
import { UnreachablePeerThrottle } from './unreachable-peer-throttle.js';
import { LargeValueReceiver } from './large-value-receiver.js';
import { LargeValueSender } from './large-value-sender.js';
import type { MessageRange } from './messages-in-transit.js';
import { PeerReader, type OnUnread } from './peer-reader.js';
import { Lane } from './send-queue.js';
import { ShortGreetings } from './short-greetings.js';
import { hostFor, isLoopback, type LocalEndpoint } from '../common/hosts.js';
import type { PeerAuth } from './peer-auth.js';
import type { TransportPlatform } from './transport-platform.js';
import { TokenBucket } from '../../common/token-bucket.js';

/**
 * Rate limit for Nacks to one peer. One is sufficient; replies to a pipeline or a flood must not become a
 * flood themselves (spec.md, "Limits").
 */
const NACK_RATE = { burst: 50, per_s: 100 };

/** Transport state of one peer, including the output queued in this tick. */
export interface Peer {
  readonly index: AgentIndex;
  readonly address: Address;
  readonly packer: DatagramPacker;
  readonly reader: PeerReader;
  readonly evidence: CoalescingEvidence;
  readonly greetings: ShortGreetings;
  readonly size: DatagramSize;
  readonly nacks: TokenBucket;
  readonly throttle: UnreachablePeerThrottle;
  readonly lane: Lane;
  /** The peer is on this machine, where datagrams are normally not fragmented. */
  readonly isLocal: boolean;
  readonly largeReceiver: LargeValueReceiver;
  readonly largeSender: LargeValueSender;
  /** The entry of the last proposal that has arrived over TCP. */
  streamed_entry: number;
  /** The messages in the queued output. */
  ranges: MessageRange[];
  /** The queued output includes an urgent message. */
  urgent: boolean;
  /** A message was sent to the peer in this tick. */
  touched: boolean;
  /** The peer accepts coalesced datagrams. Evaluated at the first send of each tick. */
  coalesces: boolean;
  /** Datagrams may exceed a frame. Evaluated together with `coalesces`. */
  tries_large: boolean;
}

export interface PeerOptions {
  readonly self: LocalEndpoint;
  /** Absent if datagrams are sent in plaintext. */
  readonly trust: Pick<PeerAuth, 'cover'> | undefined;
  readonly index: AgentIndex;
  readonly address: Address;
  /** The sender address in the peer's messages. */
  readonly name: Address;
  /** The peer's share of the socket send buffer. */
  readonly share_bytes: number;
  readonly platform: TransportPlatform;
  /** Shared by all peers. */
  readonly joiner: DatagramJoiner;
  /** Receives messages that arrived over TCP, in datagram format. */
  readonly onLarge: (peer: Peer, bytes: Buffer) => void;
  readonly onUnread: OnUnread;
  readonly now_ms: () => number;
}

/** Creates the initial state of a peer. */
export function newPeer(options: PeerOptions): Peer {
  const { self, index, address, trust, now_ms } = options;
  const throttle = new UnreachablePeerThrottle(options.share_bytes, now_ms);
  const peer: Peer = {
    index,
    address,
    throttle,
    lane: new Lane(
      { ...address, address: hostFor(self, address.address) },
      () => !throttle.is_unreachable,
      trust && ((datagram) => trust.cover(index, datagram)),
    ),
    isLocal: address.address === self.address || isLoopback(address),
    largeReceiver: new LargeValueReceiver({
      self,
      peer: address,
      platform: options.platform,
      now_ms,
      onMessages: (bytes) => options.onLarge(peer, bytes),
    }),
    largeSender: new LargeValueSender(),
    packer: new DatagramPacker(undefined, options.joiner),
    reader: new PeerReader(options.name, address, options.onUnread),
    evidence: new CoalescingEvidence(),
    greetings: new ShortGreetings(),
    size: new DatagramSize(now_ms()),
    nacks: new TokenBucket({ ...NACK_RATE, now_ms }),
    streamed_entry: -1,
    ranges: [],
    urgent: false,
    touched: false,
    coalesces: false,
    tries_large: true,
  };
  return peer;
}
