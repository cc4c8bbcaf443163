import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { connect, type Socket } from 'node:net';
import { performance } from 'node:perf_hooks';

import type { Address } from '../../src/core/types/address.js';
import { errorText, type ErrorCode } from '../../src/core/types/errors.js';
import type { Log } from '../../src/common/logging.js';
import { freePorts, LOOPBACK } from '../support/cluster-ports.js';

export { LOOPBACK };

/** Longer than any operation here takes on a busy machine, and shorter than the test timeout. */
const DEFAULT_TIMEOUT_MS = 30_000;

/** Returns the promise's result, or rejects with `description` after the timeout. */
export async function within<T>(
  promise: Promise<T>,
  description: string,
  timeout_ms = DEFAULT_TIMEOUT_MS,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`waited ${timeout_ms} ms for ${description}`)), timeout_ms);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** An ordered queue of received items, for which a test can wait. */
export class Inbox<T> {
  readonly all: T[] = [];
  readonly #description: string;
  #taken = 0;
  #waiting: (() => void)[] = [];

  constructor(description: string) {
    this.#description = description;
  }

  push(item: T): void {
    this.all.push(item);
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const wake of waiting) wake();
  }

  /** Returns the next item that has not been taken. */
  async next(): Promise<T> {
    await this.until(() => this.all.length > this.#taken, `one more of ${this.#description}`);
    return this.all[this.#taken++]!;
  }

  async take(count: number): Promise<T[]> {
    const items: T[] = [];
    while (items.length < count) items.push(await this.next());
    return items;
  }

  /** Resolves when `done()` is true. It is evaluated whenever an item arrives. */
  async until(done: () => boolean, description: string): Promise<void> {
    while (!done()) {
      await within(
        new Promise<void>((resolve) => this.#waiting.push(resolve)),
        `${description}; ${this.all.length} of ${this.#description} came`,
      );
    }
  }
}

/** A clock that advances only when the test sets `time_ms`. */
export class ManualClock {
  time_ms = 1_000;
  readonly now_ms = (): number => this.time_ms;
}

export interface LogLine {
  readonly level: string;
  readonly code: string;
  readonly text: string;
  readonly details: Readonly<Record<string, string | number | boolean>>;
}

export function recordingLog(): { log: Log; lines: Inbox<LogLine> } {
  const lines = new Inbox<LogLine>('log lines');
  return { log: (level, code, text, details = {}) => lines.push({ level, code, text, details }), lines };
}

/**
 * Returns sorted loopback addresses whose ports were just free for UDP and TCP. The kernel does not assign these ports
 * as ephemeral ports.
 */
export async function freeAddresses(count: number): Promise<Address[]> {
  return (await freePorts(count)).map((port) => ({ address: LOOPBACK, port: String(port) }));
}

/** A plain UDP socket, used as a mock peer or an unknown sender. */
export interface RawUdp {
  readonly datagrams: Inbox<string>;
  readonly address: Address;
  readonly send: (to: Address, bytes: string | Uint8Array) => Promise<void>;
  readonly close: () => Promise<void>;
}

export async function rawUdp(address: Address = { address: LOOPBACK, port: '0' }): Promise<RawUdp> {
  const socket: UdpSocket = createSocket('udp4');
  const datagrams = new Inbox<string>('datagrams');
  socket.on('message', (bytes) => datagrams.push(bytes.toString()));
  await new Promise<void>((resolve) => socket.bind(Number(address.port), address.address, resolve));
  return {
    datagrams,
    address: { address: LOOPBACK, port: String(socket.address().port) },
    send: (to, bytes) =>
      new Promise((resolve, reject) => {
        socket.send(bytes, Number(to.port), to.address, (error) => (error ? reject(error) : resolve()));
      }),
    close: () => new Promise((resolve) => socket.close(() => resolve())),
  };
}

/** A plain TCP client. */
export interface RawTcp {
  readonly socket: Socket;
  /** The complete lines received, parsed. */
  readonly lines: Inbox<Record<string, unknown>>;
  /** Resolves when the other side ends its direction or the connection breaks. */
  readonly ended: Promise<void>;
  readonly closed: Promise<void>;
  readonly write: (text: string | Uint8Array) => void;
}

export async function rawTcp(to: Address, { allowHalfOpen = false, reading = true } = {}): Promise<RawTcp> {
  const socket = connect({ host: to.address, port: Number(to.port), allowHalfOpen });
  socket.on('error', () => undefined);
  const lines = new Inbox<Record<string, unknown>>('lines');
  let rest = '';
  const ended = new Promise<void>((resolve) => {
    socket.once('end', resolve);
    socket.once('close', () => resolve());
  });
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
  await within(new Promise<void>((resolve) => socket.once('connect', resolve)), 'a connection');
  if (reading) {
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => {
      const parts = (rest + chunk).split('\n');
      rest = parts.pop() ?? '';
      for (const part of parts) lines.push(JSON.parse(part) as Record<string, unknown>);
    });
  }
  return { socket, lines, ended, closed, write: (text) => socket.write(text) };
}

/** Whether a received object is an Error with this code. */
export function isError(message: Record<string, unknown>, code: ErrorCode): boolean {
  return message['type'] === 16 && String(message['error']).startsWith(errorText(code, ''));
}

/** Returns the duration of `run` in milliseconds. */
export async function duration_ms(run: () => Promise<unknown>): Promise<number> {
  const start_ms = performance.now();
  await run();
  return performance.now() - start_ms;
}
