import type { LoggedTime } from '../../../src/core/state/learner-state.js';
import { decreeOfConfiguration, VERSIONS_FORMAT } from '../../../src/core/types/configuration.js';
import { NO_OP, type Decree } from '../../../src/core/types/decree.js';
import { clientId, entry, requestNumber, round, type Entry } from '../../../src/core/types/ids.js';
import { MessageType, type LogResponse } from '../../../src/core/types/message.js';
import {
  decreeOfSystemEntry,
  systemEntryOf,
  type SystemEntry,
} from '../../../src/core/types/system-entry.js';
import type { StoredEntry } from '../../../src/core/types/record.js';
import type { AppSource, LogLines, ReadLimit } from '../../../src/app/stream/app-stream.js';
import type { TimeSource } from '../../../src/app/stream/log-time.js';
import { decodeMessage, encodeMessage } from '../../../src/wire/codec/codec.js';

/** An in-memory log to which the test appends entries. */
export class MemoryLog implements AppSource {
  readonly #decrees: Decree[] = [];
  readonly skipped = new Set<number>();
  readonly forgotten = new Set<number>();
  readonly passed_over = new Set<number>();
  readonly reads: { first: Entry; limit: ReadLimit }[] = [];
  /** The number of entries at the end of the log that are accepted but not known to be chosen. */
  unchosen = 0;
  time: TimeSource | undefined;
  failure: Error | undefined;

  add(...values: string[]): this {
    for (const value of values) {
      const no = requestNumber(this.#decrees.length + 1);
      this.#decrees.push({ id: clientId(65537), no, noset: false, value });
    }
    return this;
  }

  addNoOp(): this {
    this.#decrees.push(NO_OP);
    return this;
  }

  /** Appends a system entry. */
  addSystemEntry(own: SystemEntry): this {
    this.skipped.add(this.#decrees.length);
    this.#decrees.push(decreeOfSystemEntry(own));
    return this;
  }

  /** Appends an entry that activates another version although its response to `void_from` differs. */
  addRewrite(void_from: number): this {
    this.skipped.add(this.#decrees.length);
    const app = { version: 'two', from: entry(0), void_from: entry(void_from) };
    this.#decrees.push(decreeOfConfiguration({ no: 1, cluster: 'c', format: VERSIONS_FORMAT, app }));
    return this;
  }

  /** Adds a time source that reports the highest time in the log. */
  timed(): this {
    const logged = (): LoggedTime => {
      const own = this.#decrees.flatMap((decree) => systemEntryOf(decree) ?? []);
      const [{ time_ms: began_ms, calls_from = 0 } = { time_ms: 1 }] = own;
      return { began_ms, now_ms: Math.max(began_ms, ...own.map(({ time_ms }) => time_ms)), calls_from };
    };
    this.time = {
      problem: undefined,
      get logged() {
        return logged();
      },
      get time_ms() {
        return logged().now_ms;
      },
    };
    return this;
  }

  stored(at: number): StoredEntry {
    return { entry: entry(at), round: round(0), decree: this.#decrees[at]! };
  }

  first(): Entry {
    return entry(0);
  }

  committed(): Entry {
    return entry(this.#decrees.length - this.unchosen);
  }

  isExecuted(at: Entry): boolean {
    return !this.skipped.has(at);
  }

  isMarkedSkipped(at: Entry): boolean {
    return this.passed_over.has(at);
  }

  isRemembered(at: Entry): boolean {
    return !this.forgotten.has(at);
  }

  read(first: Entry, limit: ReadLimit): Promise<readonly StoredEntry[]> {
    this.reads.push({ first, limit });
    if (this.failure !== undefined) return Promise.reject(this.failure);
    const batch: StoredEntry[] = [];
    let bytes = 0;
    // Like the journal, it also returns entries that are only accepted.
    for (let at = first as number; at < this.#decrees.length && batch.length < limit.entries + 1; at++) {
      const stored = this.stored(at);
      bytes += stored.decree.value.length;
      if (batch.length > 0 && bytes > limit.bytes) break;
      batch.push(stored);
    }
    return Promise.resolve(batch);
  }

  async readLines(first: Entry, limit: ReadLimit): Promise<LogLines> {
    const lines = (await this.read(first, limit)).slice(0, limit.entries).map(({ entry, decree }) => {
      const { id, no, noset, value } = decree;
      const response = { type: MessageType.LogResponse, request: { id, no, noset }, entry, value } as const;
      return `${encodeMessage(response, undefined)}\n`;
    });
    return { entries: lines.length, bytes: Buffer.from(lines.join('')) };
  }
}

/** Decodes the LogResponses in a sequence of lines. */
export function responsesOf(lines: Buffer): LogResponse[] {
  const texts = lines.toString().split('\n');
  if (texts.pop() !== '') throw new Error(`a line is cut short: ${lines.toString()}`);
  return texts.map((text) => {
    const decoded = decodeMessage(text);
    if (decoded.ok && decoded.message.type === MessageType.LogResponse) return decoded.message;
    throw new Error(`no line of a stream: ${text}`);
  });
}

/** Returns a promise and its resolver. The promise rejects after `limit_ms`. */
export function signal<T = void>(limit_ms = 10_000): { promise: Promise<T>; resolve: (value: T) => void } {
  let resolve: (value: T) => void = () => undefined;
  const promise = new Promise<T>((done, fail) => {
    const timer = setTimeout(() => fail(new Error(`nothing came for ${limit_ms} ms`)), limit_ms);
    resolve = (value) => {
      clearTimeout(timer);
      done(value);
    };
  });
  return { promise, resolve };
}
