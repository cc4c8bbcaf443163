import type { Socket } from 'node:net';
import type { Message } from '../../../src/core/types/message.js';
import { TextScanner } from '../../../src/wire/stream/scanner.js';
import { Violation } from '../common/check.js';
import type { Transcript } from '../common/transcript.js';
import { read, textOf, type OutgoingMessage } from '../common/wire.js';

/** The line length that every node accepts (spec.md, "Flow control"). */
const MAX_TEXT_BYTES = 1_280 * 1_024;

export interface TestConnectionEvents {
  readonly onMessage: (message: Message) => void;
  /** The program sent data that violates a rule, independently of the running check. */
  readonly onViolation: (broken: Violation) => void;
  readonly onEnd?: () => void;
}

/** A TCP connection with the program under test. */
export class TestConnection {
  readonly #socket: Socket;
  readonly #transcript: Transcript;
  readonly #me: string;
  readonly #other: string;

  /** `me` and `other` are the transcript names of the suite's side and of the program under test. */
  constructor(
    socket: Socket,
    transcript: Transcript,
    me: string,
    other: string,
    events: TestConnectionEvents,
  ) {
    this.#socket = socket;
    this.#transcript = transcript;
    this.#me = me;
    this.#other = other;
    const scanner = new TextScanner(MAX_TEXT_BYTES);
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => {
      for (const found of scanner.scan(chunk)) {
        if ('code' in found) {
          events.onViolation(new Violation(`the program sent a malformed message: ${found.text}`, 'Streams'));
        } else this.#take(found.bytes.toString('utf8'), events);
      }
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      transcript.note(`the connection between ${other} and ${me} was closed`);
      events.onEnd?.();
    });
  }

  #take(text: string, { onMessage, onViolation }: TestConnectionEvents): void {
    this.#transcript.record(this.#other, this.#me, text);
    try {
      onMessage(read(text));
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      onViolation(error);
    }
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  send(...messages: readonly OutgoingMessage[]): void {
    const texts = messages.map(textOf);
    for (const text of texts) this.#transcript.record(this.#me, this.#other, text);
    this.#socket.write(texts.map((text) => `${text}\n`).join(''));
  }

  /** Sends a message in fragments of a few bytes, as TCP may deliver it. */
  async sendFragmented(message: OutgoingMessage, pause: () => Promise<void>, bytes = 7): Promise<void> {
    const text = textOf(message);
    this.#transcript.record(this.#me, this.#other, `${text}  (in fragments of ${bytes} bytes)`);
    const encoded = Buffer.from(`${text}\n`);
    for (let at = 0; at < encoded.length; at += bytes) {
      this.#socket.write(encoded.subarray(at, at + bytes));
      await pause();
    }
  }

  /** Writes raw text. */
  write(text: string): void {
    this.#transcript.record(this.#me, this.#other, JSON.stringify(text));
    this.#socket.write(text);
  }

  /** Destroys the connection, as if the remote machine had failed. */
  drop(): void {
    this.#socket.destroy();
  }
}
