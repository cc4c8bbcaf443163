import { Socket } from 'node:net';

type Done = (error?: Error | null) => void;

interface Chunk {
  readonly chunk: Buffer | string;
  readonly encoding: BufferEncoding;
}

function bytesOf({ chunk, encoding }: Chunk): Buffer {
  return typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk;
}

/**
 * One end of a connection within this process. The node's own HTTP server uses it to reach the client port without
 * system calls or encryption, and is otherwise treated like any client on loopback.
 */
export class LocalSocket extends Socket {
  override readonly remoteAddress = '127.0.0.1';
  #peer: LocalSocket = this;
  /** Completes the peer's write, once this end has room for more. */
  #resumePeer: Done | undefined;

  /** Returns two connected ends. */
  static pair(): [LocalSocket, LocalSocket] {
    const one = new LocalSocket();
    const other = new LocalSocket({ allowHalfOpen: true });
    one.#peer = other;
    other.#peer = one;
    return [one, other];
  }

  override _write(chunk: Buffer | string, encoding: BufferEncoding, done: Done): void {
    this._writev([{ chunk, encoding }], done);
  }

  override _writev(chunks: readonly Chunk[], done: Done): void {
    // The writer may reuse its buffers after `done`, so they are copied.
    const bytes = Buffer.concat(chunks.map(bytesOf));
    // The reader must not run within the writer's call.
    process.nextTick(() => this.#peer.#receive(bytes, done));
  }

  #receive(bytes: Buffer, done: Done): void {
    if (this.destroyed || this.push(bytes)) done();
    else this.#resumePeer = done;
  }

  override _read(): void {
    const resume = this.#resumePeer;
    this.#resumePeer = undefined;
    resume?.();
  }

  override _final(done: Done): void {
    this.#peer.push(null);
    done();
  }

  /** Like a reset, which the peer notices after the data that was written before. */
  override _destroy(error: Error | null, done: Done): void {
    process.nextTick(() => this.#peer.destroy());
    super._destroy(error, done);
  }
}
