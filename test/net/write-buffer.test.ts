import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { expect } from 'chai';
import { WriteBuffer } from '../../src/net/clients/write-buffer.js';

/** A socket whose system takes bytes at once, or when it is let. */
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

describe('net, the room for lines that leave', () => {
  const done = (): void => undefined;

  it('is written to again, but where a system hasn’t taken what stands there', () => {
    const room = new WriteBuffer();
    const socket = new SlowSocket();
    const send = (text: string): Buffer => {
      const lines = room.lines([text]);
      room.send(socket as unknown as Socket, lines, done);
      return lines;
    };
    const first = send('first');
    expect(send('again').byteOffset).to.equal(first.byteOffset);
    socket.isSlow = true;
    const slow = send('slow!');
    expect(slow.byteOffset, 'nobody waits for the others').to.equal(first.byteOffset);
    expect(room.lines(['other']).byteOffset).to.equal(slow.byteOffset + slow.length);
    for (let i = 0; i < 100; i++) room.lines(['x'.repeat(60_000)]);
    socket.takeNow();
    expect(socket.taken).to.deep.equal(['first\n', 'again\n', 'slow!\n']);
  });

  it('is found elsewhere for what is long', () => {
    const room = new WriteBuffer();
    const short = room.lines(['short']);
    const long = 'x'.repeat(300_000);
    expect(room.lines([long]).toString()).to.equal(`${long}\n`);
    expect(short.toString()).to.equal('short\n');
  });
});
