import { close, open, write } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { MAX_VALUE_COST } from '../../core/types/limits.js';
import { AppChild, STOP_GRACE_MS } from '../../process/app-child.js';
import { showOutput } from '../../process/app-output.js';
import { AppPipes } from '../../process/app-pipes.js';
import { errorCode } from '../../common/errors.js';
import { printable, type Log } from '../../common/logging.js';

const openFile = promisify(open);
const writeFile = promisify(write);
const closeFile = promisify(close);

/** How long a call may take until it is ended. */
export const CALL_TIMEOUT_MS = 60_000;

/** More isn't kept of what it says on standard error about why it came to nothing. */
const MAX_REASON_LENGTH = 1000;

/** What is run for a call. */
export interface CallProgram {
  readonly name: string;
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Whether it is `paxosd post`, which says on standard error why it has failed, and nothing that is secret. */
  readonly is_post: boolean;
  /** Whether it must never be run twice for one call. */
  readonly is_once: boolean;
}

/** How one try of a call has ended. */
export interface CallEnd {
  /** `again`: nothing is decided yet. */
  readonly outcome: 'done' | 'refused' | 'again';
  /** What it printed, without the end of the last line; undefined: that is no text, or too long. */
  readonly answer: string | undefined;
  /** Such as `exited with code 3`, or `503 Service Unavailable`. */
  readonly reason: string;
  /** Whether there was a process, which may have done something. */
  readonly has_begun: boolean;
}

export interface CallRunOptions {
  readonly program: CallProgram;
  /** By which whoever is called knows that this is the same call. */
  readonly key: string;
  /** It gets this on standard input. */
  readonly value: string;
  readonly timeout_ms?: number;
  readonly grace_ms?: number;
  readonly log: Log;
  /** Called once, when the process and its group are gone. */
  readonly onOver: (end: CallEnd) => void;
}

/** Codes by which programs say for good that they don't do what is asked, from EX_USAGE to EX_CONFIG in sysexits.h. */
const FIRST_REFUSAL = 64;
const LAST_REFUSAL = 78;
/** EX_TEMPFAIL: it is to be tried again. */
const NOT_NOW = 75;

/** What the code of a program means for its call. `code`: undefined if a signal has ended it, or if it never began. */
export function outcomeOfCode(code: number | undefined): CallEnd['outcome'] {
  if (code === 0) return 'done';
  const isRefusal = code !== undefined && code >= FIRST_REFUSAL && code <= LAST_REFUSAL && code !== NOT_NOW;
  return isRefusal ? 'refused' : 'again';
}

/** One try of a call: a process in a group of its own, which ends with the node. */
export class CallRun {
  readonly #options: CallRunOptions;
  readonly #answer: Uint8Array[] = [];
  #answer_bytes = 0;
  #stderr = '';
  #child: AppChild | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isLate = false;
  #hasEnded = false;
  #gone: { readonly reason: string; readonly code: number | undefined } | undefined;
  /** Of what it writes to. */
  #open = 2;
  #isOver = false;

  constructor(options: CallRunOptions) {
    this.#options = options;
    void this.#begin();
  }

  /** Nobody wants to know what comes of it any more. `onOver` follows all the same. */
  end(): void {
    this.#hasEnded = true;
    this.#child?.terminate();
  }

  /** Never rejects. */
  async #begin(): Promise<void> {
    const {
      program,
      key,
      value,
      timeout_ms = CALL_TIMEOUT_MS,
      grace_ms = STOP_GRACE_MS,
      log,
    } = this.#options;
    let input: number;
    try {
      input = await openText(value);
    } catch (error) {
      const why = error instanceof Error ? errorCode(error) : String(error);
      this.#fail(`could not be given its value: ${tmpdir()} can't be written (${why})`);
      return;
    }
    const pipes = await AppPipes.open(log, { input, take: (stream, name) => this.#take(stream, name) });
    if (this.#hasEnded) {
      pipes.drop();
      this.#fail('was not wanted any more');
      return;
    }
    this.#child = new AppChild({
      file: program.file,
      args: program.args,
      env: { ...program.env, PAXOS_CALL: key },
      grace_ms,
      pipes,
      log,
      onGone: (reason, code) => {
        if (this.#child?.pid === undefined) this.#open = 0;
        this.#onGone(reason, code);
      },
    });
    this.#timer = setTimeout(() => {
      this.#isLate = true;
      this.#child?.terminate();
    }, timeout_ms);
  }

  /** There never was a process. */
  #fail(reason: string): void {
    this.#open = 0;
    this.#onGone(reason, undefined);
  }

  /** All is read, so that it never waits for a reader; only as much is kept as can be of use. */
  #take(stream: Readable, name: 'stdout' | 'stderr'): void {
    const { program, log } = this.#options;
    stream.once('close', () => {
      this.#open--;
      this.#finishIfDone();
    });
    if (name === 'stderr' && !program.is_post) return showOutput(stream, name, log, program.name);
    stream.on('error', () => undefined);
    stream.on('data', (part: Uint8Array) => {
      if (name === 'stderr') {
        this.#stderr = `${this.#stderr}${Buffer.from(part).toString()}`.slice(-MAX_REASON_LENGTH);
        return;
      }
      this.#answer_bytes += part.length;
      if (this.#answer_bytes <= MAX_VALUE_COST) this.#answer.push(part);
    });
  }

  #onGone(reason: string, code: number | undefined): void {
    clearTimeout(this.#timer);
    this.#gone = { reason, code };
    this.#finishIfDone();
  }

  /** It is over when its last words have been read, too. */
  #finishIfDone(): void {
    if (this.#gone === undefined || this.#open > 0 || this.#isOver) return;
    this.#isOver = true;
    const { timeout_ms = CALL_TIMEOUT_MS, onOver } = this.#options;
    const { reason, code } = this.#gone;
    const last =
      this.#stderr
        .trimEnd()
        .split('\n')
        .at(-1)
        ?.replace(/^paxosd: (refused: )?/, '') ?? '';
    onOver({
      outcome: this.#isLate ? 'again' : outcomeOfCode(code),
      answer: this.#text(),
      has_begun: this.#child?.pid !== undefined,
      reason: this.#isLate ? `took longer than ${timeout_ms / 1000} s` : printable(last) || reason,
    });
  }

  #text(): string | undefined {
    if (this.#answer_bytes > MAX_VALUE_COST) return undefined;
    try {
      const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(
        Buffer.concat(this.#answer),
      );
      return text.replace(/\r?\n$/, '');
    } catch {
      return undefined;
    }
  }
}

/**
 * Opens a file without a name that holds this text. A program can open it again as /dev/stdin, which fails with the platform's sockets,
 * and waits for ever with a named pipe whose other end is closed. The text is written when the name is gone: nothing of it stays if the
 * node is killed meanwhile.
 */
async function openText(text: string): Promise<number> {
  const folder = await mkdtemp(join(tmpdir(), 'paxosd-call-'));
  const file = await openFile(join(folder, 'value'), 'wx+', 0o600).finally(() =>
    rm(folder, { recursive: true, force: true }),
  );
  try {
    const bytes = Buffer.from(text);
    // At places that are named, as the program reads on from where the file stands.
    for (let at = 0; at < bytes.length;)
      at += (await writeFile(file, bytes, at, bytes.length - at, at)).bytesWritten;
    return file;
  } catch (error) {
    await closeFile(file);
    throw error;
  }
}
