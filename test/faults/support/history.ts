import { runPorcupine, porcupineMissing, type Verdict } from './porcupine.js';

/** How many operations of a key that is to blame are shown. */
const MAX_SHOWN = 60;

const START_NS = process.hrtime.bigint();

/** An operation on a key-value store as its client saw it. Times in nanoseconds of one monotonic clock. */
export interface Operation {
  readonly client: number;
  readonly op: 'put' | 'get';
  readonly key: string;
  readonly call: number;
  /** What was put, or found. */
  readonly value: string;
  /** Whether a get found anything. */
  readonly found: boolean;
  /** Absent if nobody knows whether it happened: it may have, at any time after the call. */
  readonly return?: number;
}

/** An operation that has begun. One of these is called once; until then the operation is open. */
export interface PendingOperation {
  /** It happened; `found` is what a get found. */
  returned(found?: string): void;
  /** It certainly didn't happen, and never will: the history goes on as if nobody had asked. */
  refused(): void;
}

/** What clients of a key-value store asked and were answered, with when. */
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

  /** Adds an operation as it stands, for histories that are told instead of lived. */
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
 * Rejects unless Porcupine finds the history linearizable; a check that takes too long is no proof either. Where there
 * is no checker, nothing is checked: titles say so (`checkedTitle`).
 */
export async function expectLinearizable(history: History): Promise<void> {
  if (porcupineMissing() !== undefined) return;
  const verdict = await verdictOf(history);
  if (verdict.verdict === 'linearizable') return;
  const { operations, open, illegal, unknown } = verdict;
  const [blamed] = [...illegal, ...unknown];
  throw new Error(
    `the history of ${operations} operations, ${open} of them open, is ${verdict.verdict}; ` +
      `keys: ${[...illegal, ...unknown].join(', ')}; the first:\n${shown(history, blamed)}`,
  );
}

/** The operations of one key in the order of their calls. */
function shown(history: History, key: string | undefined): string {
  const operations = history.operations.filter((operation) => operation.key === key);
  const lines = operations
    .sort((a, b) => a.call - b.call)
    .map(({ client, op, value, found, call, return: end }) => {
      const what = op === 'get' && end !== undefined && !found ? 'nothing' : value;
      return `  client ${client} ${op} ${what} [${call}, ${end ?? 'open'}]`;
    });
  const more = lines.length > MAX_SHOWN ? [`  and ${lines.length - MAX_SHOWN} more`] : [];
  return [...lines.slice(0, MAX_SHOWN), ...more].join('\n');
}
