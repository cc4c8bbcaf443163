import { runPorcupine, porcupineMissing, type Verdict } from './porcupine.js';

/** The maximum number of operations printed for a failing key. */
const MAX_SHOWN = 60;

const START_NS = process.hrtime.bigint();

let checked_operations = 0;

/** An operation on a key-value store as its client saw it. Times in nanoseconds of one monotonic clock. */
export interface Operation {
  readonly client: number;
  readonly op: 'put' | 'get';
  readonly key: string;
  readonly call: number;
  /** The value written or read. */
  readonly value: string;
  /** Whether a get found the key. */
  readonly found: boolean;
  /** Absent if the outcome is unknown: the operation may take effect at any time after the call. */
  readonly return?: number;
}

/** An operation in progress. It stays open until one of these methods is called. */
export interface PendingOperation {
  /** The operation took effect. `found` is the result of a get. */
  returned(found?: string): void;
  /** The operation definitely did not take effect and never will, so it is removed from the history. */
  refused(): void;
}

/** The timestamped operations of the clients of a key-value store. */
export class History {
  readonly #operations = new Set<Operation>();

  /** Nanoseconds on a clock that all histories of this process share. */
  now(): number {
    return Number(process.hrtime.bigint() - START_NS);
  }

  get operations(): readonly Operation[] {
    return [...this.#operations];
  }

  put(client: number, key: string, value: string): PendingOperation {
    return this.#begin({ client, op: 'put', key, value, found: false, call: this.now() });
  }

  get(client: number, key: string): PendingOperation {
    return this.#begin({ client, op: 'get', key, value: '', found: false, call: this.now() });
  }

  /** Adds a complete operation, for handwritten histories. */
  add(operation: Operation): this {
    this.#operations.add(operation);
    return this;
  }

  #begin(open: Operation): PendingOperation {
    this.#operations.add(open);
    return {
      returned: (found) => {
        this.#operations.delete(open);
        const seen = open.op === 'get' && { value: found ?? '', found: found !== undefined };
        this.#operations.add({ ...open, ...seen, return: this.now() });
      },
      refused: () => this.#operations.delete(open),
    };
  }
}

/** Porcupine's verdict on a history. */
export function verdictOf(history: History): Promise<Verdict> {
  return runPorcupine(history.operations.map((operation) => JSON.stringify(operation)));
}

/**
 * Rejects unless Porcupine finds the history linearizable; a timeout also fails. Without the checker this does nothing,
 * which `checkedTitle` notes in the title.
 */
export async function expectLinearizable(history: History): Promise<void> {
  if (porcupineMissing() !== undefined) return;
  const verdict = await verdictOf(history);
  checked_operations += verdict.operations;
  if (verdict.verdict === 'linearizable') return;
  const { operations, open, illegal, unknown } = verdict;
  const [blamed] = [...illegal, ...unknown];
  throw new Error(
    `the history of ${operations} operations, ${open} of them open, is ${verdict.verdict}; ` +
      `keys: ${[...illegal, ...unknown].join(', ')}; the first:\n${shown(history, blamed)}`,
  );
}

/** The number of operations that `expectLinearizable` has given to Porcupine in this process. */
export function checkedOperations(): number {
  return checked_operations;
}

/** The operations of one key in the order of their calls. */
function shown(history: History, key: string | undefined): string {
  const operations = history.operations.filter((operation) => operation.key === key);
  const lines = operations
    .sort((a, b) => a.call - b.call)
    .map(({ client, op, value, found, call, return: end }) => {
      const text = op === 'get' && end !== undefined && !found ? 'nothing' : value;
      return `  client ${client} ${op} ${text} [${call}, ${end ?? 'open'}]`;
    });
  const more = lines.length > MAX_SHOWN ? [`  and ${lines.length - MAX_SHOWN} more`] : [];
  return [...lines.slice(0, MAX_SHOWN), ...more].join('\n');
}
