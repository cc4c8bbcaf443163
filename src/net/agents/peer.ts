import type { Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { DatagramPacker, type DatagramJoiner } from '../../wire/bytes/datagram.js';
import { CoalescingEvidence } from './coalescing.js';
import { DatagramSize } from './datagram-size.js';
import { UnreachablePeerThrottle } from './unreachable-peer-throttle.js';
import { LargeValueReceiver } from './large-value-receiver.js';
import { LargeValueSender } from './large-value-sender.js';
import { PeerReader, type UnreadCode } from './peer-reader.js';
import { Lane } from './send-queue.js';
import { hostFor, isLoopback, type LocalEndpoint } from '../common/hosts.js';
import type { PeerAuth } from './peer-auth.js';
import { TokenBucket } from '../../common/token-bucket.js';

/**
 * Nacks towards one peer. One tells it all; more are answers to a pipeline that was under way, or to a flood, and must
 * not become one (spec.md, "Limits").
 */
const NACK_RATE = { burst: 50, per_s: 100 };

/** One peer, and what waits to be sent to it at the end of this turn. */
export interface Peer {
  readonly index: AgentIndex;
  readonly address: Address;
  readonly packer: DatagramPacker;
  readonly reader: PeerReader;
  readonly evidence: CoalescingEvidence;
  readonly size: DatagramSize;
  readonly nacks: TokenBucket;
  readonly hearing: UnreachablePeerThrottle;
  readonly lane: Lane;
  /** Whether it is on this machine, so that datagrams of any size travel in one frame, as a rule. */
  readonly isNear: boolean;
  readonly largeIn: LargeValueReceiver;
  readonly largeOut: LargeValueSender;
  /** Whether something urgent is among what waits. */
  urgent: boolean;
  /** Whether something was sent to it in this turn. */
  touched: boolean;
  /** Whether it understands coalesced datagrams, as found when it was sent something first in this turn. */
  coalesces: boolean;
  /** Whether datagrams that are larger than a frame are to be tried, as found then. */
  tries_large: boolean;
}

export interface PeerOptions {
  readonly self: LocalEndpoint;
  /** Absent: datagrams travel in plain text. */
  readonly trust: Pick<PeerAuth, 'cover'> | undefined;
  readonly index: AgentIndex;
  readonly address: Address;
  /** What its messages name as their sender. */
  readonly name: Address;
  /** Its share of the socket's buffer. */
  readonly share_bytes: number;
  /** Shared by all peers. */
  readonly joiner: DatagramJoiner;
  /** Messages of it have come over TCP, in the form of a datagram. */
  readonly onLarge: (peer: Peer, bytes: Buffer) => void;
  readonly onUnread: (code: UnreadCode, text: string) => void;
  readonly now_ms: () => number;
}

/** A peer that nothing was heard of, and nothing sent to. */
export function newPeer(options: PeerOptions): Peer {
  const { self, index, address, trust, now_ms } = options;
  const hearing = new UnreachablePeerThrottle(options.share_bytes, now_ms);
  const peer: Peer = {
    index,
    address,
    hearing,
    lane: new Lane(
      { ...address, address: hostFor(self, address.address) },
      () => !hearing.silent,
      trust && ((datagram) => trust.cover(index, datagram)),
    ),
    isNear: address.address === self.address || isLoopback(address),
    largeIn: new LargeValueReceiver({
      self,
      peer: address,
      onMessages: (bytes) => options.onLarge(peer, bytes),
    }),
    largeOut: new LargeValueSender(),
    packer: new DatagramPacker(undefined, options.joiner),
    reader: new PeerReader(options.name, options.onUnread),
    evidence: new CoalescingEvidence(),
    size: new DatagramSize(now_ms()),
    nacks: new TokenBucket({ ...NACK_RATE, now_ms }),
    urgent: false,
    touched: false,
    coalesces: false,
    tries_large: true,
  };
  return peer;
}
