import { execFile, type ChildProcess, type IOType } from 'node:child_process';
import { close, constants, open } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { logOutput } from './app-output.js';
import { SPAWN_TURNS } from './spawn-turns.js';
import { errorCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { temporaryDirectory, utility } from '../common/utilities.js';

const run = promisify(execFile);
const openFile = promisify(open);
const closeFile = promisify(close);

const NAMES = ['stdout', 'stderr'] as const;

/** Redirections of a child's standard streams. */
export interface PipeUse {
  /** Consumes the output. By default it is logged. */
  readonly take?: (stream: Readable, name: 'stdout' | 'stderr') => void;
  /**
   * The descriptor for standard input, of which `AppPipes` takes ownership. By default the input is empty.
   */
  readonly input?: number;
}

interface Pipe {
  readonly reading: number;
  readonly writing: number;
}

/**
 * The output pipes of a child process. Node.js would create sockets, which cannot be opened by name, but
 * programs written for containers log to `/dev/stdout`. These are therefore real pipes, as in a shell.
 */
export class AppPipes {
  readonly #use: Required<Pick<PipeUse, 'take'>> & PipeUse;
  /** Empty if pipes could not be created; the sockets of Node.js are then used. */
  readonly #pipes: readonly Pipe[];
  #streams: Readable[] = [];
  #open = 0;

  private constructor(log: Log, use: PipeUse, pipes: readonly Pipe[]) {
    this.#use = { take: (stream, name) => logOutput(stream, name, log), ...use };
    this.#pipes = pipes;
  }

  /** Never rejects. The caller must call either `show` or `drop` on the result. */
  static async open(log: Log, use: PipeUse = {}): Promise<AppPipes> {
    try {
      return new AppPipes(log, use, await openPipes());
    } catch (error) {
      const why = error instanceof Error ? errorCode(error) : String(error);
      log(
        'info',
        'app-sockets',
        `cannot create output pipes (${why}); the application cannot open /dev/stdout by name`,
      );
      return new AppPipes(log, use, []);
    }
  }

  /** The `stdio` option for `spawn`. */
  get stdio(): (IOType | number)[] {
    const [out = 'pipe', err = 'pipe'] = this.#pipes.map(({ writing }) => writing);
    return [this.#use.input ?? 'ignore', out, err];
  }

  /** Whether all writers have closed the pipes and all output has been read. */
  get over(): boolean {
    return this.#open === 0;
  }

  /** Starts reading the output of `child`. Calls `onOver` when `over` becomes true. */
  show(child: ChildProcess, onOver: () => void): void {
    const own = this.#pipes.map(
      ({ reading }) => new Socket({ fd: reading, readable: true, writable: false }),
    );
    this.#closeAll([...this.#pipes.map(({ writing }) => writing), this.#use.input]);
    // Node.js creates no streams when descriptors run out, and reports that as an error of the child.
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

  /** Stops reading, because a descendant may keep the write ends open indefinitely. */
  cut(): void {
    for (const stream of this.#streams) stream.destroy();
  }

  /** Closes the descriptors when no child was started. */
  drop(): void {
    this.#closeAll([...this.#pipes.flatMap(({ reading, writing }) => [reading, writing]), this.#use.input]);
  }

  #closeAll(descriptors: readonly (number | undefined)[]): void {
    for (const descriptor of descriptors) {
      if (descriptor !== undefined) void closeFile(descriptor).catch(() => undefined);
    }
  }
}

/**
 * Creates a pipe for each of `NAMES`. Node.js has no pipe(2), so they briefly exist as FIFOs in the file
 * system.
 */
async function openPipes(): Promise<Pipe[]> {
  const directory = await mkdtemp(join(temporaryDirectory(), 'paxosd-app-'));
  const opened: number[] = [];
  const openEnd = async (path: string, flags: number): Promise<number> => {
    const descriptor = await openFile(path, flags);
    opened.push(descriptor);
    return descriptor;
  };
  try {
    const paths = NAMES.map((name) => join(directory, name));
    await SPAWN_TURNS.next();
    // A program that has switched users must be able to open /dev/stdout. The private directory excludes
    // others.
    await run(utility('mkfifo'), ['-m', '666', ...paths]);
    const pipes: Pipe[] = [];
    for (const path of paths) {
      // In this order neither open blocks.
      const reading = await openEnd(path, constants.O_RDONLY | constants.O_NONBLOCK);
      pipes.push({ reading, writing: await openEnd(path, constants.O_WRONLY) });
    }
    return pipes;
  } catch (error) {
    await Promise.all(opened.map((descriptor) => closeFile(descriptor)));
    throw error;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
