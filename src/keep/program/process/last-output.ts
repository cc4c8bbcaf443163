/**
 * The line that most likely explains why a program has exited: its last error, or else its last other output.
 * An error that is much older than that output, such as a warning at the start, explains nothing.
 */
import { printable } from '../../../common/logging.js';

/** The line becomes part of a problem, which is sent to the other members in a datagram. */
const MAX_LENGTH = 160;

/** The two streams are read separately, so the order of lines that are this close together is unknown. */
const SAME_TIME_MS = 1_000;

/** s6-overlay prints these lines for each service that it stops, after the error that caused the shutdown. */
const S6_PROGRESS = 's6-rc: info: ';

export class LastOutput {
  readonly #lines = new Map<'stdout' | 'stderr', { readonly text: string; readonly at_ms: number }>();

  note(stream: 'stdout' | 'stderr', text: string): void {
    if (text.trim() === '' || text.startsWith(S6_PROGRESS)) return;
    this.#lines.set(stream, { text, at_ms: performance.now() });
  }

  get line(): string | undefined {
    const error = this.#lines.get('stderr');
    const other = this.#lines.get('stdout');
    const is_error_recent = error !== undefined && error.at_ms + SAME_TIME_MS >= (other?.at_ms ?? 0);
    const last = is_error_recent ? error : other;
    return last && printable(last.text.trim(), MAX_LENGTH);
  }
}
