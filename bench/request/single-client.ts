import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { getTemplate, helloLine, putTemplate } from '../../tools/load/lines.js';
import type { Address } from '../../src/index.js';
import { BenchError } from '../wait.js';
import { now_us } from './trace-events.js';
import type { TimedRequest } from './trace.js';

const KEY = 'bench-0';

/** A client with one request in flight that records the times of each request and response. */
export class SingleClient {
  readonly #socket: Socket;
  readonly #value_bytes: number;
  #no = 0;

  private constructor(socket: Socket, value_bytes: number) {
    this.#socket = socket;
    this.#value_bytes = value_bytes;
  }

  /** Opens a session at the leader. */
  static async connect({ address, port }: Address, value_bytes: number): Promise<SingleClient> {
    const socket = connect({ host: address, port: Number(port), noDelay: true });
    await once(socket, 'connect');
    socket.write(helloLine(0));
    await once(socket, 'data');
    return new SingleClient(socket, value_bytes);
  }

  /** Sends requests for `for_ms`. */
  run(reads: boolean, for_ms: number): Promise<TimedRequest[]> {
    const { before, after } = reads ? getTemplate(KEY) : putTemplate(KEY, this.#value_bytes);
    const asked: TimedRequest[] = [];
    const end_us = now_us() + for_ms * 1000;
    const socket = this.#socket;
    let asked_us = 0;
    const ask = (): void => {
      const line = `${before}${++this.#no}${after}`;
      asked_us = now_us();
      socket.write(line, 'latin1');
    };
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new BenchError('the leader closed the connection of a single client'));
      const onData = (bytes: Buffer): void => {
        const answered_us = now_us();
        if (bytes.at(-1) !== NEWLINE) return;
        asked.push({ no: this.#no, asked_us, answered_us });
        if (answered_us < end_us) return ask();
        socket.off('data', onData).off('close', fail);
        resolve(asked);
      };
      socket.on('data', onData).once('close', fail);
      ask();
    });
  }

  close(): void {
    this.#socket.destroy();
  }
}

const NEWLINE = 0x0a;
