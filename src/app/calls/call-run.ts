import { close, open } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { writeFully } from '../../common/file-io.js';
import { MAX_VALUE_COST } from '../../core/types/limits.js';
import { SupervisedProcess, STOP_GRACE_MS } from '../../process/supervised-process.js';
import { logOutput } from '../../process/app-output.js';
import { AppPipes } from '../../process/app-pipes.js';
import { SPAWN_TURNS } from '../../process/spawn-turns.js';
import { errorCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { CALL_TIMEOUT_MS, type AttemptOptions, type CallEnd, type CommandTarget } from './target.js';
import { temporaryDirectory } from '../../common/utilities.js';

const openFile = promisify(open);
const closeFile = promisify(close);

export interface CallRunOptions extends AttemptOptions {
  readonly program: CommandTarget;
  readonly grace_ms?: number;
  readonly log: Log;
}

/** Exit codes that indicate a permanent refusal: EX_USAGE to EX_CONFIG in sysexits.h. */
const FIRST_REFUSAL = 64;
const LAST_REFUSAL = 78;
/** EX_TEMPFAIL, which requests a retry. */
const NOT_NOW = 75;

/**
 * Maps an exit code to an outcome. `code` is undefined if the process was killed by a signal or never
 * started.
 */
export function outcomeOfCode(code: number | undefined): CallEnd['outcome'] {
  if (code === 0) return 'done';
  const is_refusal = code !== undefined && code >= FIRST_REFUSAL && code <= LAST_REFUSAL && code !== NOT_NOW;
  return is_refusal ? 'refused' : 'again';
}

/**
 * One attempt of a call to a command: a process in its own process group, which is terminated with the node.
 * `onOver` is called when the entire group has exited.
 */
export class CallRun {
  readonly #options: CallRunOptions;
  readonly #answer: Uint8Array[] = [];
  #answer_bytes = 0;
  #child: SupervisedProcess | undefined;
  #timer: NodeJS.Timeout | undefined;
  #is_late = false;
  #has_ended = false;
  #gone: { readonly reason: string; readonly code: number | undefined } | undefined;
  /** Number of output streams that are still open. */
  #open = 2;
  #is_over = false;

  constructor(options: CallRunOptions) {
    this.#options = options;
    void this.#begin();
  }

  /** Cancels the attempt. `onOver` is still called. */
  end(): void {
    this.#has_ended = true;
    this.#child?.terminate(this.#options.grace_ms ?? STOP_GRACE_MS);
  }

  /** Never rejects. */
  async #begin(): Promise<void> {
    const { program, key, value, timeout_ms = CALL_TIMEOUT_MS, log } = this.#options;
    let input: number;
    try {
      input = await openText(value);
    } catch (error) {
      const why = error instanceof Error ? errorCode(error) : String(error);
      this.#fail(`could not be given its input: cannot write to ${temporaryDirectory()} (${why})`);
      return;
    }
    const pipes = await AppPipes.open(log, { input, take: (stream, name) => this.#take(stream, name) });
    await SPAWN_TURNS.next();
    if (this.#has_ended) {
      pipes.drop();
      this.#fail('was cancelled before it started');
      return;
    }
    this.#child = new SupervisedProcess({
      file: program.file,
      args: program.args,
      env: { ...program.env, PAXOS_CALL: key },
      pipes,
      log,
    });
    void this.#child.exited.then(({ reason, code }) => {
      if (this.#child?.has_started !== true) this.#open = 0;
      this.#onGone(reason, code);
    });
    this.#timer = setTimeout(() => {
      this.#is_late = true;
      this.#child?.terminate(this.#options.grace_ms ?? STOP_GRACE_MS);
    }, timeout_ms);
  }

  /** Finishes an attempt whose process was never started. */
  #fail(reason: string): void {
    this.#open = 0;
    this.#onGone(reason, undefined);
  }

  /** Drains the stream so that the process never blocks, and retains only as much as can be used. */
  #take(stream: Readable, name: 'stdout' | 'stderr'): void {
    const { program, log } = this.#options;
    stream.once('close', () => {
      this.#open--;
      this.#finishIfDone();
    });
    if (name === 'stderr') return logOutput(stream, name, log, program.name);
    stream.on('error', () => undefined);
    stream.on('data', (part: Uint8Array) => {
      this.#answer_bytes += part.length;
      if (this.#answer_bytes <= MAX_VALUE_COST) this.#answer.push(part);
    });
  }

  #onGone(reason: string, code: number | undefined): void {
    clearTimeout(this.#timer);
    this.#gone = { reason, code };
    this.#finishIfDone();
  }

  /** An attempt is finished when the process has exited and both streams are closed. */
  #finishIfDone(): void {
    if (this.#gone === undefined || this.#open > 0 || this.#is_over) return;
    this.#is_over = true;
    const { timeout_ms = CALL_TIMEOUT_MS, onOver } = this.#options;
    const { reason, code } = this.#gone;
    onOver({
      outcome: this.#is_late ? 'again' : outcomeOfCode(code),
      answer: this.#text(),
      has_started: this.#child?.has_started === true,
      reason: this.#is_late ? `timed out after ${timeout_ms / 1000} s` : reason,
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
 * Opens an unlinked file that contains `text`. A program can reopen it as /dev/stdin, which fails for the
 * sockets that Node.js uses and blocks forever for a named pipe without a writer. The text is written after
 * the unlink, so nothing remains on disk if the node is killed.
 */
async function openText(text: string): Promise<number> {
  const directory = await mkdtemp(join(temporaryDirectory(), 'paxosd-call-'));
  const file = await openFile(join(directory, 'value'), 'wx+', 0o600).finally(() =>
    rm(directory, { recursive: true, force: true }),
  );
  try {
    // Positional writes leave the file offset at 0, where the program starts reading.
    await writeFully(file, Buffer.from(text), 0);
    return file;
  } catch (error) {
    await closeFile(file);
    throw error;
  }
}
