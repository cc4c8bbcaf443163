import type { Certainty } from '../../../src/core/types/errors.js';
import type { ViolationMonitor } from '../harness/violation-monitor.js';
import { Inbox } from '../harness/inbox.js';
import type { Subject } from '../harness/subject.js';
import { Violation } from '../common/check.js';

/** A client's result for a request: the response, or a failure with an optional certainty. */
export type ClientResult =
  | { readonly answer: string }
  | { readonly answer?: undefined; readonly failed: string; readonly certainty?: Certainty };

/** Controls the client under test. */
export interface ClientDriver {
  /** Submits a request; undefined on timeout. */
  sendRequest(value: string, within_ms: number): Promise<ClientResult | undefined>;
  /** Submits a read. Absent if the client's interface has no reads. */
  read?(value: string, within_ms: number): Promise<ClientResult | undefined>;
  /** Starts a watch. The returned function yields the next result, or undefined on timeout. */
  watch?(value: string): (within_ms: number) => Promise<string | undefined>;
}

/** Controls a client that reads one value per input line and prints one response per output line. */
export class LineDriver implements ClientDriver {
  readonly #subject: Subject;
  readonly #loaded: Promise<void>;

  /** Timeouts count from the moment that `loaded` resolves. */
  constructor(subject: Subject, loaded: Promise<void>) {
    this.#subject = subject;
    this.#loaded = loaded;
  }

  async sendRequest(value: string, within_ms: number): Promise<ClientResult | undefined> {
    this.#subject.write(value);
    const line = await this.#subject.lines.take(within_ms, undefined, this.#loaded);
    if (line !== undefined) return { answer: line };
    if (this.#subject.exit === undefined) return undefined;
    // Put the end marker back for the next caller.
    this.#subject.lines.put(undefined);
    return { failed: this.#subject.exit };
  }
}

/** One output line of a driver program (clients/README.md, "Driver"). */
interface Result {
  readonly call?: unknown;
  readonly answer?: unknown;
  readonly news?: unknown;
  readonly error?: unknown;
  readonly code?: unknown;
}

/** The maximum timer duration, used as no timeout. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;

/** Controls a client through the JSON driver protocol that paxosd's own clients implement. */
export class JsonDriver implements ClientDriver {
  readonly #subject: Subject;
  readonly #results = new Map<string, Inbox<Result | undefined>>();
  readonly #violations: ViolationMonitor;
  readonly #loaded: Promise<void>;

  constructor(subject: Subject, loaded: Promise<void>, servers: string, violations: ViolationMonitor) {
    this.#subject = subject;
    this.#loaded = loaded;
    this.#violations = violations;
    subject.write(JSON.stringify({ do: 'open', client: 'c', servers }));
    void this.#listen();
  }

  sendRequest(value: string, within_ms: number): Promise<ClientResult | undefined> {
    return this.#call({ do: 'request', value }, within_ms);
  }

  read(value: string, within_ms: number): Promise<ClientResult | undefined> {
    return this.#call({ do: 'read', value }, within_ms);
  }

  watch(value: string): (within_ms: number) => Promise<string | undefined> {
    const results = this.#begin({ do: 'watch', value });
    return async (within_ms) => {
      const { news: event } = (await results.take(within_ms, undefined, this.#loaded)) ?? {};
      return typeof event === 'string' ? event : undefined;
    };
  }

  #begin(what: object): Inbox<Result | undefined> {
    const call = `call ${this.#results.size + 1}`;
    const results = new Inbox<Result | undefined>();
    this.#results.set(call, results);
    this.#subject.write(JSON.stringify({ ...what, client: 'c', call }));
    return results;
  }

  async #call(what: object, timeout_ms: number): Promise<ClientResult | undefined> {
    const results = this.#begin({ ...what, timeout_ms });
    // Wait long enough to receive the client's own timeout error.
    const result = await results.take(2 * timeout_ms, undefined, this.#loaded);
    if (result === undefined) {
      return this.#subject.exit === undefined ? undefined : { failed: this.#subject.exit };
    }
    if (typeof result.answer === 'string') return { answer: result.answer };
    return { failed: String(result.code), certainty: result.error as Certainty };
  }

  async #listen(): Promise<void> {
    for (;;) {
      const line = await this.#subject.lines.take(NO_TIMEOUT_MS);
      if (line === undefined) break;
      const result = parse(line);
      const results = this.#results.get(String(result?.call));
      if (results !== undefined) results.put(result);
      else {
        this.#violations.raise(
          new Violation(`the driver printed a line that is not the result of a call: ${line}`),
        );
      }
    }
    for (const results of this.#results.values()) results.put(undefined);
  }
}

function parse(line: string): Result | undefined {
  try {
    return JSON.parse(line) as Result;
  } catch {
    return undefined;
  }
}
