/**
 * The TCP probe of the link checks (spec.md, "Link checks"). A connection alone proves too little: a path
 * with a wrong MTU completes the handshake and drops every full packet. The probe therefore sends more than
 * one Ethernet frame of white space, and succeeds when the peer closes the connection in response.
 */
import { connect } from 'node:net';
import type { Address } from '../../core/types/address.js';
import { connectFrom } from './hosts.js';

/** The least that exceeds each kind of frame. Probes are the largest part of an idle cluster's traffic. */
const PADDING = { ethernet: Buffer.alloc(1_501, '\t'), jumbo: Buffer.alloc(9_217, '\t') };

/** The frame that a probe fills. An `empty` probe only connects. */
export type ProbeSize = keyof typeof PADDING | 'empty';

/** Shorter than any first packet, and not the start of any client's message. */
const PREFIX = PADDING.ethernet.subarray(0, 64);

export function isLinkProbe(first_chunk: Buffer): boolean {
  return PREFIX.equals(first_chunk.subarray(0, PREFIX.length));
}

/** Has no timeout, and returns a function that cancels the probe. */
export function probeLink(self: Address, peer: Address, size: ProbeSize, onSuccess: () => void): () => void {
  return sendPadding(self, peer, size === 'empty' ? undefined : PADDING[size], onSuccess);
}

/**
 * The time of a single connection varies so much, if packets are lost, that a poor link would often pass a trial.
 * Concurrent connections would get more of a shared link than a write does, so these follow each other.
 */
const TRANSFER_PARTS = 4;

/** The same with any number of bytes, for a trial (spec.md, "Slow machines"). */
export function transferOverLink(
  self: Address,
  peer: Address,
  bytes: number,
  onSuccess: () => void,
): () => void {
  const padding = Buffer.alloc(Math.ceil(bytes / TRANSFER_PARTS), '\t');
  let cancel: (() => void) | undefined;
  const sendParts = (count: number): void => {
    if (count === 0) onSuccess();
    else cancel = sendPadding(self, peer, padding, () => sendParts(count - 1));
  };
  sendParts(TRANSFER_PARTS);
  return () => cancel?.();
}

function sendPadding(
  self: Address,
  peer: Address,
  padding: Buffer | undefined,
  onSuccess: () => void,
): () => void {
  const socket = connect({ host: peer.address, port: Number(peer.port), ...connectFrom(self) });
  socket.on('error', () => undefined);
  socket.once('connect', () => {
    // A reset proves nothing, because a firewall may have sent it.
    if (padding !== undefined) socket.once('end', onSuccess).resume().end(padding);
    else {
      socket.destroy();
      onSuccess();
    }
  });
  return () => socket.destroy();
}
