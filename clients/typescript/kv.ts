import { closeSync, createReadStream, openSync, writeFileSync } from 'node:fs';
import { isLong, isPrintable } from './long-text.js';

/**
 * A request to the key-value application (clients/README.md, "Key-value application"). Responses are
 * byte-identical in every language: members in the order given here, no spaces, and strings escaped as by
 * JSON.stringify.
 */
export type KvRequest =
  | { readonly op: 'put'; readonly key: string; readonly value: string }
  | { readonly op: 'get'; readonly key: string };

/** A response of the key-value application: the value stored or found, or a `KvError`. */
export type KvAnswer =
  | { readonly ok: true; readonly value: string }
  | { readonly ok: false; readonly error: string };

/** The error texts in responses. They are replicated state and must not change. */
export const KvError = {
  Malformed: 'not a key-value request',
  UnknownOperation: 'unknown operation',
  NoKey: 'key missing',
  NoValue: 'value missing',
  NotFound: 'not found',
} as const;

/**
 * Grammar of a JSON object whose members are all strings. JSON parsers differ on numbers, nesting depth and
 * character handling, but agree on this subset, so responses are the same in every language.
 */
const SPACE = '[ \\t\\n\\r]*';
const STRING = '"[^"\\\\\\x00-\\x1f]*(?:\\\\(?:["\\\\/bfnrt]|u[0-9a-fA-F]{4})[^"\\\\\\x00-\\x1f]*)*"';
const MEMBER = `${SPACE}${STRING}${SPACE}:${SPACE}${STRING}${SPACE}`;
const REQUEST = new RegExp(`^${SPACE}\\{(?:${MEMBER}(?:,${MEMBER})*|${SPACE})\\}${SPACE}$`);

const PLAIN_STRING = '"([ !#-[\\]-~]*)"';
/** A put without escapes, as `encodeKvRequest` writes it. */
const PLAIN_PUT = new RegExp(`^\\{"op":"put","key":${PLAIN_STRING},"value":${PLAIN_STRING}\\}$`);
const PLAIN_GET = new RegExp(`^\\{"op":"get","key":${PLAIN_STRING}\\}$`);
/** The prefix of such a put, up to its value. */
const PLAIN_PUT_OPENING = new RegExp(`^\\{"op":"put","key":${PLAIN_STRING},"value":(?=")`);
/** The rest of such a put, if its value is written as JSON.stringify would write it, so that it can be copied. */
const LITERAL = '[^"\\\\\\x00-\\x1f\\ud800-\\udfff]*';
const CANONICAL_END = new RegExp(`^"${LITERAL}(?:\\\\["\\\\bfnrt]${LITERAL})*"\\}$`);

/** Size of the write buffer for snapshots, in characters. */
const WRITTEN_AT_ONCE = 256 * 1024;

/** The prefix of a successful response, up to its value. */
const GRANTED = '{"ok":true,"value":';

/** Encodes an operation as a request value. */
export function encodeKvRequest(request: KvRequest): string {
  return request.op === 'put'
    ? JSON.stringify({ op: 'put', key: request.key, value: request.value })
    : JSON.stringify({ op: 'get', key: request.key });
}

/** Decodes a response. Returns undefined if it does not come from a key-value application. */
export function decodeKvAnswer(text: string): KvAnswer | undefined {
  let answer: unknown;
  try {
    answer = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (typeof answer !== 'object' || answer === null) return undefined;
  if (!('ok' in answer)) return undefined;
  if (answer.ok === true && 'value' in answer && typeof answer.value === 'string') {
    return { ok: true, value: answer.value };
  }
  if (answer.ok === false && 'error' in answer && typeof answer.error === 'string') {
    return { ok: false, error: answer.error };
  }
  return undefined;
}

/** The state machine of the key-value application. */
export class KvStore {
  /** The encoded response for each key, so that a value is encoded only once. */
  readonly #answers = new Map<string, string>();

  /** Applies one value of the log and returns the response. Never throws, whatever the input. */
  apply(value: string): string {
    if (isLong(value)) return this.#applyLong(value);
    const put = PLAIN_PUT.exec(value);
    if (put === null) return this.#answer(value, true);
    const [, key = '', plain = ''] = put;
    return this.#putPlain(key, `"${plain}"}`);
  }

  /** Handles a read. A put is rejected as an unknown operation. */
  look(value: string): string {
    const get = PLAIN_GET.exec(value);
    return get === null ? this.#answer(value, false) : this.#find(get[1] ?? '');
  }

  /** Writes a snapshot with one key per line. */
  save(path: string): void {
    const file = openSync(path, 'w');
    try {
      let text = '';
      for (const [key, answer] of this.#answers) {
        text += `[${JSON.stringify(key)},${answer.slice(GRANTED.length, -1)}]\n`;
        if (text.length < WRITTEN_AT_ONCE) continue;
        writeFileSync(file, text);
        text = '';
      }
      writeFileSync(file, text);
    } finally {
      closeSync(file);
    }
  }

  /** Replaces the state with a snapshot written by `save`. */
  async load(path: string): Promise<void> {
    this.#answers.clear();
    let rest = '';
    for await (const chunk of createReadStream(path, { encoding: 'utf8' }) as AsyncIterable<string>) {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        const [key, value] = JSON.parse(line) as [string, string];
        this.#answers.set(key, grant(value));
      }
    }
  }

  #answer(value: string, mayPut: boolean): string {
    if (!REQUEST.test(value)) return refuse(KvError.Malformed);
    const request = JSON.parse(value) as Readonly<Record<string, string>>;
    const { op, key } = request;
    if (op !== 'get' && !(op === 'put' && mayPut)) return refuse(KvError.UnknownOperation);
    if (key === undefined) return refuse(KvError.NoKey);
    if (op === 'get') return this.#find(key);
    if (request['value'] === undefined) return refuse(KvError.NoValue);
    return this.#put(key, grant(request['value']));
  }

  #find(key: string): string {
    return this.#answers.get(key) ?? refuse(KvError.NotFound);
  }

  #applyLong(value: string): string {
    const [opening, key = ''] = PLAIN_PUT_OPENING.exec(value) ?? [];
    if (opening === undefined) return this.#answer(value, true);
    const last = value.length - 2;
    const first = opening.length + 1;
    const isPlain =
      value.endsWith('"}') && value.indexOf('"', first) === last && !value.includes('\\', first);
    const end = value.slice(opening.length);
    const mayCopy = (isPlain && isPrintable(value)) || CANONICAL_END.test(end);
    return mayCopy ? this.#putPlain(key, end) : this.#answer(value, true);
  }

  /**
   * Fast path for the most frequent request. It needs no parsing or escaping, and the response reuses its
   * suffix.
   */
  #putPlain(key: string, end: string): string {
    // Copy a new key, because a V8 substring retains the entire original string.
    const own = this.#answers.has(key) ? key : Buffer.from(key).toString();
    return this.#put(own, GRANTED + end);
  }

  #put(key: string, answer: string): string {
    this.#answers.set(key, answer);
    return answer;
  }
}

function grant(value: string): string {
  return `${GRANTED}${JSON.stringify(value)}}`;
}

function refuse(error: string): string {
  return JSON.stringify({ ok: false, error });
}
