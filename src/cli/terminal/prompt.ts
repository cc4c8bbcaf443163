import { openSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { ReadStream } from 'node:tty';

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
    try {
      return new Prompt(new ReadStream(openSync('/dev/tty', 'r')));
    } catch {
      return undefined;
    }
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

export function isYes(answer: string | undefined): boolean {
  return /^y(es)?$/i.test(answer ?? '');
}
