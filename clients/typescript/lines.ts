import { MAX_LINE_LENGTH, ProtocolError } from './messages.js';

/** Splits the text from a node into lines, without a stream event for each. */
export class LineSplitter {
  /** The incomplete last line. */
  #rest = '';

  /** Returns the lines that the chunk completes. */
  put(chunk: string): string[] {
    // Only the chunk is searched, so that a long line is not scanned repeatedly.
    const lines = chunk.split('\n');
    lines[0] = this.#rest + (lines[0] ?? '');
    this.#rest = lines.pop() ?? '';
    return lines;
  }

  /** Set if the incomplete line is too long, which makes the connection unusable. */
  get failure(): ProtocolError | undefined {
    if (this.#rest.length <= MAX_LINE_LENGTH) return undefined;
    return new ProtocolError(`the node sent a line of more than ${MAX_LINE_LENGTH} characters`);
  }

  /** Returns the last line, if it has no newline. */
  end(): string[] {
    const lines = this.#rest === '' || this.failure !== undefined ? [] : [this.#rest];
    this.#rest = '';
    return lines;
  }
}
