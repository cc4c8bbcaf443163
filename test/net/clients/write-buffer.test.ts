import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { expect } from 'chai';
import { WriteBuffer } from '../../../src/net/clients/write-buffer.js';

/** A socket that completes writes immediately, or on `takeNow` if `isSlow` is set. */
class SlowSocket extends Writable {
  readonly taken: string[] = [];
  isSlow = false;
  #take = (): void => undefined;

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#take = (): void => {
      this.taken.push(chunk.toString());
      done();
    };
    if (!this.isSlow) this.#take();
  }

  takeNow(): void {
    this.#take();
  }
}

describe('net, write buffer', () => {
  const done = (): void => undefined;

  it('reuses its memory, except for bytes that a socket has not yet written', () => {
    const buffer = new WriteBuffer();
    const socket = new SlowSocket();
    const send = (text: string): Buffer => {
      const lines = buffer.lines([text]);
      buffer.send(socket as unknown as Socket, lines, done);
      return lines;
    };
    const first = send('first');
    expect(send('again').byteOffset).to.equal(first.byteOffset);
    socket.isSlow = true;
    const slow = send('slow!');
    expect(slow.byteOffset, 'the earlier writes have completed').to.equal(first.byteOffset);
    expect(buffer.lines(['other']).byteOffset).to.equal(slow.byteOffset + slow.length);
    for (let i = 0; i < 100; i++) buffer.lines(['x'.repeat(60_000)]);
    socket.takeNow();
    expect(socket.taken).to.deep.equal(['first\n', 'again\n', 'slow!\n']);
  });

  it('reuses its memory for pairs of long responses', () => {
    const buffer = new WriteBuffer();
    const [a, b] = ['a'.repeat(62_000), 'b'.repeat(62_000)];
    const first = buffer.lines([a, a]);
    const second = buffer.lines([b, a]);
    expect(second.buffer).to.equal(first.buffer);
    expect(second.toString()).to.equal(`${b}\n${a}\n`);
  });

  it('allocates separate memory for a long line', () => {
    const buffer = new WriteBuffer();
    const short = buffer.lines(['short']);
    const long = 'x'.repeat(300_000);
    expect(buffer.lines([long]).toString()).to.equal(`${long}\n`);
    expect(short.toString()).to.equal('short\n');
  });
});
