import type { Readable } from 'node:stream';
import { printable, type Log } from '../common/logging.js';
import { TokenBucket } from '../common/token-bucket.js';

/** Longer lines of an application's output are truncated. */
const MAX_OUTPUT_LINE_LENGTH = 1000;

/** The rate limit for output lines, so that an application cannot flood the log. */
const BURST_OUTPUT_LINES = 200;
const OUTPUT_LINES_PER_S = 100;

/**
 * Logs an application's output line by line: truncated, sanitized and rate-limited. It always reads the
 * stream, so the application never blocks on its output, and counts suppressed lines. `call` names the call
 * if the process belongs to one. `onText` receives every line, including the suppressed ones.
 */
export function logOutput(
  stream: Readable,
  name: 'stdout' | 'stderr',
  log: Log,
  call?: string,
  onText?: (text: string) => void,
): void {
  const bucket = new TokenBucket({
    burst: BURST_OUTPUT_LINES,
    per_s: OUTPUT_LINES_PER_S,
    now_ms: () => performance.now(),
  });
  const [code, owner, mark] =
    call === undefined
      ? (['app-output', "the application's", 'app'] as const)
      : (['call-output', `${call}'s`, call] as const);
  let held_back = 0;
  const reportHeldBack = () => {
    if (held_back === 0) return;
    log('warn', `${code}-held-back`, `${held_back} lines of ${owner} ${name} were not shown`);
    held_back = 0;
  };
  const onLine = (line: string) => {
    onText?.(line);
    if (!bucket.take()) {
      held_back++;
      return;
    }
    reportHeldBack();
    const text = printable(line.replaceAll('\t', '    '), MAX_OUTPUT_LINE_LENGTH);
    log('info', code, `${mark} | ${text}`, { stream: name });
  };
  const lines = new LineSplitter(MAX_OUTPUT_LINE_LENGTH, onLine);
  stream.setEncoding('utf8');
  stream.on('data', (chunk: string) => lines.push(chunk));
  // A broken pipe only ends the output; the exit of the process is reported elsewhere.
  stream.on('error', () => undefined);
  stream.once('close', () => {
    lines.end();
    reportHeldBack();
  });
}

/**
 * Splits text into lines. It keeps `max_length` + 1 characters of each, so that `printable` marks the
 * truncation.
 */
class LineSplitter {
  #line = '';
  readonly #max_length: number;
  readonly #onLine: (line: string) => void;

  constructor(max_length: number, onLine: (line: string) => void) {
    this.#max_length = max_length;
    this.#onLine = onLine;
  }

  push(chunk: string): void {
    let start = 0;
    for (let end = chunk.indexOf('\n'); end >= 0; end = chunk.indexOf('\n', start)) {
      this.#append(chunk.slice(start, end));
      this.#flush();
      start = end + 1;
    }
    this.#append(chunk.slice(start));
  }

  end(): void {
    if (this.#line !== '') this.#flush();
  }

  #append(text: string): void {
    const capacity = this.#max_length + 1 - this.#line.length;
    if (capacity > 0) this.#line += text.slice(0, capacity);
  }

  #flush(): void {
    const line = this.#line.endsWith('\r') ? this.#line.slice(0, -1) : this.#line;
    this.#line = '';
    this.#onLine(line);
  }
}
