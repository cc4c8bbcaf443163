import { constants, fstatSync, openSync, readFileSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { describeError, hasCode } from '../../common/errors.js';

/** How many characters may wait until there is room again: some ten thousand lines. */
const MAX_WAITING_LENGTH = 4 * 1024 * 1024;

/**
 * How many characters are left when the oldest lines are dropped: to drop one for each new line would cost more than to write
 * it.
 */
const LEFT_LENGTH = (MAX_WAITING_LENGTH / 8) * 7;

/** How much is handed over at a time: what a pipe holds. */
const PART_LENGTH = 64 * 1024;

/** A reader that only does something else for a moment is asked again at once; one that hangs, now and then. */
const RETRY_MIN_MS = 1;
const RETRY_MAX_MS = 100;

/** How long the end of the process waits for a reader that takes nothing, and for one that takes a little at a time. */
const EXIT_IDLE_MS = 1_000;
const EXIT_FLUSH_MS = 5_000;
const EXIT_RETRY_MS = 5;

/** Back to the beginning of the line, and nothing is left of it. */
const ERASE_LINE = '\r\u001b[K';

/** Why a text isn't taken. */
interface WriteFailure {
  /** Whether it may be taken as soon as somebody reads on; everything else is an error. */
  readonly is_full: boolean;
  readonly error: unknown;
}

/**
 * Standard output or standard error, to which writing never makes the process wait: a full disk, a reader that hangs
 * or has gone, and a stopped terminal leave a server alone. A text is written within the caller's turn if it is taken.
 * Otherwise it waits here, up to a limit; beyond that the oldest are dropped and counted, and when there is room again
 * a line says how many. What still waits when the process ends gets a last chance, for a limited time.
 */
export class Output {
  /** The line that stands where `count` texts were dropped. */
  describeGap: (count: number, reason: string) => string = (count, reason) =>
    `(${count} lines are missing here: ${reason})\n`;
  readonly #descriptor: StandardDescriptor;
  /** The descriptor that is written to; see `withoutWaiting`. */
  #fd: number | undefined;
  /** What was begun is written to its end, so that lines stay whole. */
  #partial: Uint8Array = new Uint8Array();
  #waiting: string[] = [];
  #waiting_length = 0;
  #dropped = 0;
  #failure: WriteFailure | undefined;
  #retry_ms = RETRY_MIN_MS;
  #retry: NodeJS.Timeout | undefined;
  readonly #onExit = (): void => this.#finish();
  #footer = '';
  /** Whether a footer stands on the terminal now, or would, if that took what is written. */
  #has_footer = false;
  #had_footer = false;

  constructor(descriptor: StandardDescriptor) {
    this.#descriptor = descriptor;
  }

  /**
   * A line that stays below all that is written, without a newline; empty: none. Only for terminals, and for one that others don't
   * write to. Texts have to end their lines then.
   */
  set footer(text: string) {
    if (text === this.#footer) return;
    if (!this.#had_footer) process.once('exit', () => (this.footer = ''));
    this.#had_footer = true;
    this.#footer = text;
    // A terminal that takes nothing gets the latest with the next text.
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
   * Resolves when everything was taken, however long the reader lets it wait. Rejects with the system's error if that
   * is no matter of waiting; what waited is forgotten then.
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

  /** The last chance of what waits: the process stands still for it, as long as somebody reads, and not for long. */
  #finish(): void {
    if (this.#flushBlocking(EXIT_FLUSH_MS) !== 'too-slow') return;
    // So slow a reader gets the end at least, which says why.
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

  /** Writes what waits, as far as it is taken; returns whether any of it was. */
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
      part = this.describeGap(this.#dropped, is_full ? 'nobody read on' : describeError(error));
      this.#dropped = 0;
    }
    let count = 0;
    while (count < this.#waiting.length && part.length < PART_LENGTH) part += this.#waiting[count++] ?? '';
    this.#take(count);
    return part;
  }

  /** Drops the oldest of what waits; the latest is what one wants to know. */
  #drop(left_length: number): void {
    let length = this.#waiting_length;
    let count = 0;
    while (length > left_length && count < this.#waiting.length - 1)
      length -= this.#waiting[count++]?.length ?? 0;
    this.#take(count);
    this.#dropped += count;
  }

  #take(count: number): void {
    for (const text of this.#waiting.splice(0, count)) this.#waiting_length -= text.length;
  }

  #scheduleRetry(obstacle: WriteFailure, any: boolean): void {
    if (this.#failure === undefined) process.once('exit', this.#onExit);
    this.#failure = obstacle;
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

/** The process has one of each. */
export const standardOutput = new Output(1);
export const standardError = new Output(2);

/** Standard output or standard error. */
type StandardDescriptor = 1 | 2;

/**
 * A descriptor for the same file that says so when it would have to wait. Whether it does belongs to the opening of a
 * file and not to the descriptor, and the one that the process was given is shared with others, who may change it at
 * any time: so a pipe or a terminal is opened anew. Anything else is written to as it is: disks and devices don't wait
 * for readers, and of a socket the platform itself makes one that doesn't.
 */
function openNonBlocking(descriptor: StandardDescriptor): number {
  if (isatty(descriptor) || fstatSync(descriptor).isFIFO()) {
    // A user who didn't open the terminal can open it by its general name only.
    for (const path of [`/proc/self/fd/${descriptor}`, ...(isOwnTerminal(descriptor) ? ['/dev/tty'] : [])]) {
      try {
        return openSync(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
      } catch {
        // Then as it is.
      }
    }
  }
  return standardStream(descriptor).fd;
}

/** Making the platform's stream is what makes a socket one that nobody waits for. */
function standardStream(
  descriptor: StandardDescriptor,
): NodeJS.WriteStream & { readonly fd: StandardDescriptor } {
  return descriptor === 1 ? process.stdout : process.stderr;
}

/** Place of the controlling terminal's number in `/proc/self/stat`, behind the name of the program. */
const TERMINAL_FIELD = 4;

/** Whether this is the terminal that the process belongs to. */
function isOwnTerminal(descriptor: StandardDescriptor): boolean {
  try {
    const stat = readFileSync('/proc/self/stat', 'latin1');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return isatty(descriptor) && Number(fields[TERMINAL_FIELD]) === fstatSync(descriptor).rdev;
  } catch {
    return false;
  }
}
