// oxlint-disable-next-line no-restricted-imports -- standard output may be a pipe that accepts only a part
import { constants, fstatSync, openSync, readFileSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { describeError, hasCode } from './errors.js';

/** Buffer limit in characters: tens of thousands of lines. */
const MAX_WAITING_LENGTH = 4 * 1024 * 1024;

/**
 * Buffer size after dropping the oldest lines. Dropping one line per write would cost more than the write
 * itself.
 */
const LEFT_LENGTH = (MAX_WAITING_LENGTH / 8) * 7;

/** Size of one write: the capacity of a pipe. */
const PART_LENGTH = 64 * 1024;

/** Bounds of the retry backoff: quick for a briefly busy reader, slow for a stalled one. */
const RETRY_MIN_MS = 1;
const RETRY_MAX_MS = 100;

/** How long process exit waits for a stalled reader (`EXIT_IDLE_MS`) and for a slow one (`EXIT_FLUSH_MS`). */
const EXIT_IDLE_MS = 1_000;
const EXIT_FLUSH_MS = 5_000;
const EXIT_RETRY_MS = 5;

/** Moves the cursor to the start of the line and erases the line. */
const ERASE_LINE = '\r\u001b[K';

interface WriteFailure {
  /** True if the write would block (EAGAIN); false for a real error. */
  readonly is_full: boolean;
  readonly error: unknown;
}

/**
 * Non-blocking writer for standard output or standard error, so that a full disk, a stalled or closed reader
 * or a suspended terminal cannot stall the server. Text is written synchronously when possible and buffered
 * otherwise. When the buffer is full, the oldest lines are dropped, and a later line reports their number. At
 * process exit the buffer is flushed, with a time limit.
 */
export class Output {
  /** Formats the line that replaces `count` dropped lines. */
  describeGap: (count: number, reason: string) => string = (count, reason) =>
    `(${count} lines dropped: ${reason})\n`;
  readonly #descriptor: StandardDescriptor;
  /** The descriptor that is written to; see `openNonBlocking`. */
  #fd: number | undefined;
  /** The rest of a partial write. It is never dropped, so that lines stay intact. */
  #partial: Uint8Array = new Uint8Array();
  #waiting: string[] = [];
  #waiting_length = 0;
  #dropped = 0;
  #failure: WriteFailure | undefined;
  #retry_ms = RETRY_MIN_MS;
  #retry: NodeJS.Timeout | undefined;
  readonly #onExit = (): void => this.#finish();
  #footer = '';
  /** Whether the text written or buffered so far ends with a footer. */
  #has_footer = false;
  #had_footer = false;

  constructor(descriptor: StandardDescriptor) {
    this.#descriptor = descriptor;
  }

  /**
   * A status line, without a newline, that stays below all other output; empty for none. Use it only on a
   * terminal that no other process writes to. While it is set, each write must end with a newline.
   */
  set footer(text: string) {
    if (text === this.#footer) return;
    if (!this.#had_footer) process.once('exit', () => (this.footer = ''));
    this.#had_footer = true;
    this.#footer = text;
    // A blocked terminal receives the latest footer with the next write.
    if (this.#failure === undefined) this.write('');
  }

  write(text: string): void {
    if (this.#has_footer || this.#footer !== '') {
      this.#put(`${this.#has_footer ? ERASE_LINE : ''}${text}${this.#footer}`);
      this.#has_footer = this.#footer !== '';
    } else this.#put(text);
  }

  #put(text: string): void {
    this.#waiting.push(text);
    this.#waiting_length += text.length;
    if (this.#failure === undefined) this.#flush();
    else if (this.#waiting_length > MAX_WAITING_LENGTH) this.#drop(LEFT_LENGTH);
  }

  /**
   * Resolves when the buffer has been written, however long that takes. On any error but EAGAIN, discards the
   * buffer and rejects with that error.
   */
  async settled(): Promise<void> {
    while (this.#failure !== undefined) {
      const { is_full, error } = this.#failure;
      if (!is_full) {
        this.#discard();
        throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, this.#retry_ms));
      this.#flush();
    }
  }

  /** Flushes at process exit. Blocks while the reader makes progress, up to a time limit. */
  #finish(): void {
    if (this.#flushBlocking(EXIT_FLUSH_MS) !== 'too-slow') return;
    // Give a very slow reader at least the last lines, which explain the exit.
    this.#drop(PART_LENGTH);
    this.#flushBlocking(EXIT_IDLE_MS);
  }

  #flushBlocking(most_ms: number): 'written' | 'refused' | 'too-slow' {
    const sleeper = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    const end_ms = performance.now() + most_ms;
    let idle_end_ms = performance.now() + EXIT_IDLE_MS;
    for (;;) {
      if (this.#flush()) idle_end_ms = performance.now() + EXIT_IDLE_MS;
      if (this.#failure === undefined) return 'written';
      if (!this.#failure.is_full || performance.now() > idle_end_ms) return 'refused';
      if (performance.now() > end_ms) return 'too-slow';
      Atomics.wait(sleeper, 0, 0, EXIT_RETRY_MS);
    }
  }

  /** Writes as much of the buffer as possible without blocking. Returns whether anything was written. */
  #flush(): boolean {
    this.#fd ??= openNonBlocking(this.#descriptor);
    let any = false;
    for (;;) {
      if (this.#partial.length === 0) this.#partial = Buffer.from(this.#nextPart());
      if (this.#partial.length === 0) break;
      try {
        this.#partial = this.#partial.subarray(writeSync(this.#fd, this.#partial));
        any = true;
      } catch (error) {
        this.#scheduleRetry({ is_full: hasCode(error, 'EAGAIN'), error }, any);
        return any;
      }
    }
    this.#clearFailure();
    return any;
  }

  #nextPart(): string {
    let part = '';
    if (this.#dropped > 0) {
      const { is_full = true, error } = this.#failure ?? {};
      part = this.describeGap(this.#dropped, is_full ? 'the reader stalled' : describeError(error));
      this.#dropped = 0;
    }
    let count = 0;
    while (count < this.#waiting.length && part.length < PART_LENGTH) part += this.#waiting[count++] ?? '';
    this.#take(count);
    return part;
  }

  /** Drops the oldest lines, because the newest are the most useful. */
  #drop(left_length: number): void {
    let length = this.#waiting_length;
    let count = 0;
    while (length > left_length && count < this.#waiting.length - 1) {
      length -= this.#waiting[count++]?.length ?? 0;
    }
    this.#take(count);
    this.#dropped += count;
  }

  #take(count: number): void {
    for (const text of this.#waiting.splice(0, count)) this.#waiting_length -= text.length;
  }

  #scheduleRetry(failure: WriteFailure, any: boolean): void {
    if (this.#failure === undefined) process.once('exit', this.#onExit);
    this.#failure = failure;
    this.#retry_ms = any ? RETRY_MIN_MS : Math.min(2 * this.#retry_ms, RETRY_MAX_MS);
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => this.#flush(), this.#retry_ms).unref();
  }

  #clearFailure(): void {
    if (this.#failure === undefined) return;
    this.#failure = undefined;
    this.#retry_ms = RETRY_MIN_MS;
    clearTimeout(this.#retry);
    process.off('exit', this.#onExit);
  }

  #discard(): void {
    this.#partial = new Uint8Array();
    this.#take(this.#waiting.length);
    this.#dropped = 0;
    this.#clearFailure();
  }
}

/** The process-wide writers. */
export const standardOutput = new Output(1);
export const standardError = new Output(2);

type StandardDescriptor = 1 | 2;

/**
 * Returns a non-blocking descriptor for the same file. O_NONBLOCK belongs to the open file description, which
 * is shared with other processes that may change it at any time, so a pipe or terminal is reopened. Other
 * files are used as they are: disks and devices do not wait for a reader, and Node.js makes sockets
 * non-blocking.
 */
function openNonBlocking(descriptor: StandardDescriptor): number {
  if (isatty(descriptor) || fstatSync(descriptor).isFIFO()) {
    // A user who does not own the terminal device can open it only as /dev/tty.
    for (const path of [`/proc/self/fd/${descriptor}`, ...(isOwnTerminal(descriptor) ? ['/dev/tty'] : [])]) {
      try {
        return openSync(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
      } catch {
        // Try the next path, then fall back to the inherited descriptor.
      }
    }
  }
  return standardStream(descriptor).fd;
}

/** Accessing the Node.js stream makes a socket non-blocking as a side effect. */
function standardStream(
  descriptor: StandardDescriptor,
): NodeJS.WriteStream & { readonly fd: StandardDescriptor } {
  return descriptor === 1 ? process.stdout : process.stderr;
}

/** Index of `tty_nr` in `/proc/self/stat`, counted from the field after the program name. */
const TERMINAL_FIELD = 4;

/** Whether the descriptor refers to the controlling terminal of this process. */
function isOwnTerminal(descriptor: StandardDescriptor): boolean {
  try {
    const stat = readFileSync('/proc/self/stat', 'latin1');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return isatty(descriptor) && Number(fields[TERMINAL_FIELD]) === fstatSync(descriptor).rdev;
  } catch {
    return false;
  }
}
