import type { Socket } from 'node:net';
import { errorCode } from '../../common/errors.js';
import { printable } from '../../common/logging.js';
import { formatAddress } from '../../core/types/address.js';
import { NO_REQUEST } from '../../core/types/decree.js';
import { entry } from '../../core/types/ids.js';
import { MessageType } from '../../core/types/message.js';
import { decodeMessage, encodeMessage } from '../../wire/codec/codec.js';
import { afterPolling } from '../common/after-polling.js';
import { dial, tokenOf } from '../common/dial.js';
import { connectTo, onceConnected, signatureOf, type LocalEndpoint } from '../common/hosts.js';
import { ATTACHMENT_REQUEST, ATTACHMENT_START } from './attachment-server.js';
import { fetchTimeouts, type FetchOptions } from './fetch-log.js';

export type AttachmentPeer = Pick<
  FetchOptions,
  'self' | 'peer' | 'credentials' | 'members' | 'connect_timeout_ms' | 'idle_timeout_ms'
>;

/** The endpoint of a caller that is not an agent. */
const WILDCARD: LocalEndpoint = { address: '::', port: '' };

const READ_BYTES = 256 * 1024;

interface Transfer {
  readonly name: string;
  readonly resolve: (bytes: Buffer) => void;
  readonly reject: (error: Error) => void;
  /** Allocated when the response starts. */
  bytes?: Buffer;
  received: number;
}

/**
 * Fetches attachments from one node, in order, over a connection that stays open until it is idle (spec.md,
 * "Attachments"). The caller validates the names and verifies the contents.
 */
export class AttachmentClient {
  readonly #peer: AttachmentPeer;
  /** The first is in progress. */
  readonly #transfers: Transfer[] = [];
  #socket: Socket | undefined;
  #is_connected = false;
  #timer: NodeJS.Timeout | undefined;
  /** Activity counter, by which the timeout detects input since it was set. */
  #activity = 0;

  constructor(peer: AttachmentPeer) {
    this.#peer = peer;
  }

  fetch(name: string): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      this.#transfers.push({ name, resolve, reject, received: 0 });
      if (this.#transfers.length === 1) this.#request();
    });
  }

  /** Closes the connection and fails the pending transfers. */
  close(reason = 'the transfer was cancelled'): void {
    this.#disconnect();
    for (const { reject } of this.#transfers.splice(0)) reject(this.#error(reason));
  }

  #error(reason: string): Error {
    return new Error(`${formatAddress(this.#peer.peer)}: ${printable(reason)}`);
  }

  #disconnect(): void {
    clearTimeout(this.#timer);
    this.#socket?.destroy();
    this.#socket = undefined;
    this.#is_connected = false;
  }

  #request(): void {
    const [transfer] = this.#transfers;
    if (transfer === undefined) return;
    if (this.#socket === undefined) return this.#connect();
    const { self = WILDCARD, members, credentials } = this.#peer;
    const request = {
      type: MessageType.ClientApp,
      request: { ...NO_REQUEST, noset: true },
      entry: entry(0),
      snapshot: ATTACHMENT_REQUEST,
      objects: transfer.name,
      ...(members !== undefined && { members }),
      ...tokenOf(credentials),
    };
    this.#activity++;
    this.#socket.write(`${encodeMessage(request, signatureOf(self))}\n`);
  }

  #connect(): void {
    const { peer, self = WILDCARD, credentials } = this.#peer;
    const timeouts = { ...fetchTimeouts(0), ...this.#peer };
    const is_secure = self.prove !== undefined || credentials !== undefined;
    const buffer = Buffer.allocUnsafeSlow(is_secure ? 0 : READ_BYTES);
    const callback = (length: number): boolean => {
      this.#receive(buffer.subarray(0, length));
      return true;
    };
    const reading = is_secure ? {} : { onread: { buffer, callback } };
    const socket = credentials === undefined ? connectTo(self, peer, reading) : dial(peer, credentials);
    this.#socket = socket;
    const onEnd = (reason: string): void => {
      if (this.#socket !== socket) return;
      if (this.#is_connected) this.#fail(reason);
      else this.close(reason);
    };
    // TLS delivers data in its own buffers.
    if (is_secure) socket.on('data', (chunk: Buffer) => this.#socket === socket && this.#receive(chunk));
    socket.on('error', (error) =>
      onEnd(credentials?.explain(error) ?? `the connection failed (${errorCode(error)})`),
    );
    socket.once('end', () => onEnd('the peer closed the connection'));
    socket.once('close', () => onEnd('the connection was lost'));
    this.#wait(timeouts.connect_timeout_ms, 'no connection');
    onceConnected(socket, () => {
      this.#is_connected = true;
      this.#request();
      this.#wait(timeouts.idle_timeout_ms, 'no data');
    });
    socket.resume();
  }

  #receive(chunk: Buffer): void {
    this.#activity++;
    const [transfer] = this.#transfers;
    if (transfer === undefined) return this.#disconnect();
    const is_start = transfer.bytes === undefined;
    if (is_start && chunk[0] !== ATTACHMENT_START) return this.#fail(refusalIn(chunk));
    transfer.bytes ??= Buffer.allocUnsafeSlow(Number.parseInt(transfer.name, 10));
    const { bytes } = transfer;
    const data = is_start ? chunk.subarray(1) : chunk;
    if (transfer.received + data.length > bytes.length) return this.#fail('the peer sent too many bytes');
    transfer.received += data.copy(bytes, transfer.received);
    if (transfer.received < bytes.length) return;
    this.#transfers.shift();
    transfer.resolve(bytes);
    this.#request();
  }

  /** Fails only the current transfer, because the peer may have the other attachments. */
  #fail(reason: string): void {
    this.#disconnect();
    this.#transfers.shift()?.reject(this.#error(reason));
    this.#request();
  }

  /** Closes the connection after `timeout_ms` without activity. */
  #wait(timeout_ms: number, cause: string): void {
    clearTimeout(this.#timer);
    const activity = this.#activity;
    const timer = setTimeout(() => {
      afterPolling(() => {
        if (this.#timer !== timer || this.#socket === undefined) return;
        if (this.#activity === activity) this.close(`${cause} for ${timeout_ms} ms`);
        else this.#wait(timeout_ms, cause);
      });
    }, timeout_ms);
    this.#timer = timer;
  }
}

function refusalIn(chunk: Buffer): string {
  const [line = ''] = chunk.toString().split('\n', 1);
  const decoded = decodeMessage(line);
  return decoded.ok && decoded.message.type === MessageType.Error
    ? `the peer refused (${decoded.message.error})`
    : 'the peer sent an invalid response';
}

/** Fetches one attachment over a connection of its own. */
export async function fetchAttachment(peer: AttachmentPeer, name: string): Promise<Buffer> {
  const client = new AttachmentClient(peer);
  try {
    return await client.fetch(name);
  } finally {
    client.close();
  }
}
