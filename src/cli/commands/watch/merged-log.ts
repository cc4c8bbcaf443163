/**
 * Merges the logs of the nodes into the log of one application, for `paxosd cluster --watch`.
 *
 * Every node's process executes the same entries, and a process that has crashed repeats them after its restart.
 * All print the same lines. A line is therefore shown only if its process has now printed it more often than any
 * other has. Of the nodes' own events, each warning is shown once.
 */
import type { LogCode } from '../../../common/log-codes.js';
import type { LogEvent } from '../../cluster/supervised.js';

/** Bounds the memory. The copies of a line arrive close together, and a forgotten line is only shown again. */
const MAX_REMEMBERED_LINES = 10_000;

/** These repeat the cause that another warning or `WatchLoop` reports, with remedies for a deployment. */
const OMITTED_CODES: ReadonlySet<string> = new Set<LogCode>([
  'abdicated',
  'app-failing',
  'app-load-failed',
  'obstacle',
  'rollout',
]);

/** Counts the occurrences of the most recent lines. */
class LineCounts {
  readonly #counts = new Map<string, number>();

  get(line: string): number {
    return this.#counts.get(line) ?? 0;
  }

  /** Returns the new count. */
  add(line: string): number {
    const count = this.get(line) + 1;
    this.#counts.delete(line);
    this.#counts.set(line, count);
    const [oldest = ''] = this.#counts.keys();
    if (this.#counts.size > MAX_REMEMBERED_LINES) this.#counts.delete(oldest);
    return count;
  }
}

export class MergedLog {
  readonly #shown = new LineCounts();
  /** The output of each node's current process. */
  readonly #printed = new Map<string, LineCounts>();
  readonly #warnings = new LineCounts();

  constructor(private readonly write: (line: string) => void) {}

  add(node: string, { level, code, text }: LogEvent): void {
    if (code === 'app-started') this.#printed.delete(node);
    else if (code === 'app-output') this.#addOutput(node, text);
    else if (code === 'call-output') this.write(text);
    else if (level !== 'info' && !OMITTED_CODES.has(code)) this.#addWarning(text);
  }

  /** Warnings that differ only in a delay or a count are the same. */
  #addWarning(text: string): void {
    if (this.#warnings.add(text.replaceAll(/(?<!entry )\b\d[\d.,]*/g, '')) === 1) this.write(text);
  }

  #addOutput(node: string, line: string): void {
    const printed = this.#printed.get(node) ?? new LineCounts();
    this.#printed.set(node, printed);
    if (printed.add(line) <= this.#shown.get(line)) return;
    this.#shown.add(line);
    this.write(line);
  }
}
