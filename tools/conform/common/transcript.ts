/** Longer messages are shortened to their start and end. */
const MAX_SHOWN = 400;

/** A line that repeats within this many lines is counted instead of added. */
const NEAR_LINES = 6;

interface Line {
  readonly at_ms: number;
  readonly text: string;
  times: number;
}

/** The ordered record of messages and events during a check. */
export class Transcript {
  #began_ms = performance.now();
  #lines: Line[] = [];

  /** Resets the transcript for the next check on the same harness. */
  clear(): void {
    this.#began_ms = performance.now();
    this.#lines = [];
  }

  /** Records a message with its sender and receiver. */
  record(from: string, to: string, message: string): void {
    this.note(`${from} → ${to}  ${shorten(message)}`);
  }

  /** Records an event. */
  note(text: string): void {
    const again = this.#lines.slice(-NEAR_LINES).find((line) => line.text === text);
    if (again !== undefined) again.times++;
    else this.#lines.push({ at_ms: performance.now() - this.#began_ms, text, times: 1 });
  }

  get lines(): string[] {
    return this.#lines.map(({ at_ms, text, times }) => {
      const seconds = (at_ms / 1000).toFixed(3).padStart(6);
      return `${seconds}  ${text}${times > 1 ? `  (${times} times)` : ''}`;
    });
  }
}

function shorten(message: string): string {
  if (message.length <= MAX_SHOWN) return message;
  const half = MAX_SHOWN / 2;
  return `${message.slice(0, half)} … ${message.length - MAX_SHOWN} more … ${message.slice(-half)}`;
}
