/**
 * Runs a thread (opener-thread.ts) that holds each new journal. A journal exists for about a millisecond, and
 * the replica process's own thread is often busy for longer. The thread takes about 10 MiB, so it starts only
 * on demand.
 *
 * Descriptors belong to the process. Each one that the thread opens is either returned by `take` or closed
 * here.
 */
import { closeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { MessageChannel, receiveMessageOnPort, Worker, type MessagePort } from 'node:worker_threads';
import type { HeldJournal, Target } from './hold.js';

export interface OpenerData {
  /** The queue that receives the markers. */
  readonly queue_fd: number;
  readonly port: MessagePort;
  /** The number of journals that the thread may still open. */
  readonly credit: Int32Array;
}

/** Limits the descriptors that wait for `take`. */
const MAX_UNTAKEN = 128;

export class JournalOpener {
  readonly #port: MessagePort;
  readonly #credit = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)).fill(MAX_UNTAKEN);
  readonly #exited: Promise<unknown>;

  constructor(queue_fd: number, onError: (error: unknown) => void) {
    const { port1, port2 } = new MessageChannel();
    const data: OpenerData = { queue_fd, port: port2, credit: this.#credit };
    const worker = new Worker(createRequire(import.meta.url).resolve('#journal-opener'), {
      workerData: data,
      transferList: [port2],
      execArgv: [],
      // Otherwise the thread's exit would close the descriptors that it has passed on.
      trackUnmanagedFds: false,
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    });
    worker.on('error', onError);
    worker.unref();
    this.#port = port1;
    this.#exited = new Promise((resolve) => worker.once('exit', resolve));
  }

  setTargets(targets: readonly Target[]): void {
    this.#port.postMessage(targets);
  }

  /** Returns the journals that the thread has opened since the last call. */
  take(): HeldJournal[] {
    const journals: HeldJournal[] = [];
    for (let next = receiveMessageOnPort(this.#port); next; next = receiveMessageOnPort(this.#port)) {
      journals.push(next.message as HeldJournal);
    }
    Atomics.add(this.#credit, 0, journals.length);
    return journals;
  }

  /** Resolves once the thread no longer uses the queue. */
  async stop(): Promise<void> {
    this.#port.on('message', ({ fd }: HeldJournal) => closeSync(fd));
    this.#port.postMessage('stop');
    await this.#exited;
  }
}
