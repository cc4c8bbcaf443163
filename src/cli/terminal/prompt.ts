import { openSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { ReadStream } from 'node:tty';
import { standardError } from '../../common/output.js';

/** Reads the user's answers from the controlling terminal, so that the standard input may carry other data. */
export class Prompt {
  readonly #terminal: ReadStream;
  readonly #lines: AsyncIterator<string, undefined>;

  private constructor(terminal: ReadStream) {
    this.#terminal = terminal;
    this.#lines = createInterface({ input: terminal })[Symbol.asyncIterator]();
  }

  /** Returns undefined if the process has no terminal. */
  static open(): Prompt | undefined {
    const terminal = openTerminal();
    return terminal && new Prompt(terminal);
  }

  /** Resolves to undefined at the end of the input. */
  async readLine(): Promise<string | undefined> {
    const { value } = await this.#lines.next();
    return value?.trim();
  }

  close(): void {
    this.#terminal.destroy();
  }
}

function openTerminal(): ReadStream | undefined {
  try {
    return new ReadStream(openSync('/dev/tty', 'r'));
  } catch {
    return undefined;
  }
}

/** Reads a line without showing it. Resolves to undefined without a terminal, at its end, and after `interruption`. */
export async function askSecret(question: string, interruption: AbortSignal): Promise<string | undefined> {
  const input = openTerminal();
  if (input === undefined) return undefined;
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input, output, terminal: true, historySize: 0, signal: interruption });
  // The terminal is in raw mode, where Ctrl-C is only a character.
  lines.on('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  standardError.write(question);
  const secret = await new Promise<string | undefined>((resolve) => {
    lines.once('line', resolve).once('close', () => resolve(undefined));
  });
  lines.close();
  input.destroy();
  standardError.write('\n');
  return secret;
}

export function isYes(answer: string | undefined): boolean {
  return /^y(es)?$/i.test(answer ?? '');
}
