import type { Message } from '../../core/types/message.js';
import type { TickBudget } from './tick-budget.js';

/** A message that is not encoded yet, or encoded lines. */
export type Output = Message | Buffer;

/** No encoded message is shorter, apart from its value. */
const MIN_MESSAGE_BYTES = 3;

/** Returns a lower bound on the encoded size. */
export function leastBytesOf(output: Output): number {
  if (Buffer.isBuffer(output)) return output.length;
  return MIN_MESSAGE_BYTES + ('value' in output ? output.value.length : 0);
}

export interface DeferredOutputOptions {
  readonly budget: TickBudget;
  readonly write: (output: Output) => void;
  /** Called when the last deferred output has been written. */
  readonly onWritten: () => void;
}

/**
 * The output of one connection that waits for the encoding budget of a later tick. A few bytes of pipelined queries
 * or retries can produce a hundred responses of 1 MiB in one step of the core. Once a response waits, all later
 * output must be pushed too, which preserves the order.
 */
export class DeferredOutput {
  readonly #queue: Output[] = [];

  constructor(private readonly options: DeferredOutputOptions) {}

  get is_empty(): boolean {
    return this.#queue.length === 0;
  }

  /** Charges the budget for output that has nothing before it. On false, the caller must `push` it. */
  admits(output: Output): boolean {
    return this.options.budget.admits(leastBytesOf(output), this.#resume);
  }

  push(output: Output): void {
    this.#queue.push(output);
  }

  clear(): void {
    this.#queue.length = 0;
  }

  readonly #resume = (): void => {
    for (let output = this.#queue[0]; output !== undefined; output = this.#queue[0]) {
      if (!this.admits(output)) return;
      this.#queue.shift();
      this.options.write(output);
      if (this.is_empty) this.options.onWritten();
    }
  };
}
