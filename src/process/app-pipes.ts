import { execFile, type ChildProcess, type IOType } from 'node:child_process';
import { close, constants, open } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { showOutput } from './app-output.js';
import { errorCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';

const run = promisify(execFile);
const openFile = promisify(open);
const closeFile = promisify(close);

const NAMES = ['stdout', 'stderr'] as const;

/** What becomes of what a process prints, and what it gets to read. */
export interface PipeUse {
  /** Takes over what the process writes; absent: the log shows it. */
  readonly take?: (stream: Readable, name: 'stdout' | 'stderr') => void;
  /** The open file that is its standard input, and is taken over; absent: that is empty. */
  readonly input?: number;
}

/** The two ends of a pipe, as descriptors. */
interface Pipe {
  readonly reading: number;
  readonly writing: number;
}

/**
 * What an application prints, on its way to the log. It writes to real pipes, as in a shell: what the platform makes
 * for a child are sockets, which can't be opened by name, and programs made for containers log to `/dev/stdout`.
 */
export class AppPipes {
  readonly #use: Required<Pick<PipeUse, 'take'>> & PipeUse;
  /** None: the system has none to give, and the platform's sockets have to do. */
  readonly #pipes: readonly Pipe[];
  #streams: Readable[] = [];
  #open = 0;

  private constructor(log: Log, use: PipeUse, pipes: readonly Pipe[]) {
    this.#use = { take: (stream, name) => showOutput(stream, name, log), ...use };
    this.#pipes = pipes;
  }

  /** Never rejects. What it gives is to be used up by `show`, or dropped. */
  static async open(log: Log, use: PipeUse = {}): Promise<AppPipes> {
    try {
      return new AppPipes(log, use, await openPipes());
    } catch (error) {
      const why = error instanceof Error ? errorCode(error) : String(error);
      log('info', 'app-sockets', `the application can't open /dev/stdout by name: no pipes for it (${why})`);
      return new AppPipes(log, use, []);
    }
  }

  /** What the child is to be started with. */
  get stdio(): (IOType | number)[] {
    const [out = 'pipe', err = 'pipe'] = this.#pipes.map(({ writing }) => writing);
    return [this.#use.input ?? 'ignore', out, err];
  }

  /** Whether nobody can write any more, and all that was written has been shown. */
  get over(): boolean {
    return this.#open === 0;
  }

  /** Shows what `child` writes, now that it has been started; `onOver` is called when `over`. */
  show(child: ChildProcess, onOver: () => void): void {
    const own = this.#pipes.map(
      ({ reading }) => new Socket({ fd: reading, readable: true, writable: false }),
    );
    this.#closeAll([...this.#pipes.map(({ writing }) => writing), this.#use.input]);
    // Where descriptors are scarce the platform makes none, and reports that as the child's error.
    const platforms = [child.stdout, child.stderr].filter((stream) => stream instanceof Readable);
    this.#streams = own.length > 0 ? own : platforms;
    this.#open = this.#streams.length;
    for (const [i, stream] of this.#streams.entries()) {
      this.#use.take(stream, i === 0 ? 'stdout' : 'stderr');
      stream.once('close', () => {
        this.#open--;
        if (this.over) onOver();
      });
    }
  }

  /** Reads no further: somebody who isn't the application any more may keep the other ends for ever. */
  cut(): void {
    for (const stream of this.#streams) stream.destroy();
  }

  /** There is no child to write anything. */
  drop(): void {
    this.#closeAll([...this.#pipes.flatMap(({ reading, writing }) => [reading, writing]), this.#use.input]);
  }

  #closeAll(descriptors: readonly (number | undefined)[]): void {
    for (const descriptor of descriptors)
      if (descriptor !== undefined) void closeFile(descriptor).catch(() => undefined);
  }
}

/** A pipe for each of NAMES. They have names in the file system for a moment: the platform has no other way to them. */
async function openPipes(): Promise<Pipe[]> {
  const folder = await mkdtemp(join(tmpdir(), 'paxosd-app-'));
  const opened: number[] = [];
  const openEnd = async (path: string, flags: number): Promise<number> => {
    const descriptor = await openFile(path, flags);
    opened.push(descriptor);
    return descriptor;
  };
  try {
    const paths = NAMES.map((name) => join(folder, name));
    await run('mkfifo', ['-m', '600', ...paths]);
    const pipes: Pipe[] = [];
    for (const path of paths) {
      // In this order neither waits for the other.
      const reading = await openEnd(path, constants.O_RDONLY | constants.O_NONBLOCK);
      pipes.push({ reading, writing: await openEnd(path, constants.O_WRONLY) });
    }
    return pipes;
  } catch (error) {
    await Promise.all(opened.map((descriptor) => closeFile(descriptor)));
    throw error;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
