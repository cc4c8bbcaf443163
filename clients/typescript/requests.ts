import { encodeLine, isLoggable, MAX_VALUE_COST, type Received } from './messages.js';

/** The metadata of a value that is passed to an application. */
export interface AppRequest {
  /** The client's session id and request number, or the hash of its idempotency key. */
  readonly id: number;
  readonly no: number;
  /** The log entry of the value. */
  readonly entry: number;
}

/**
 * The request of an application with a `later` handler. It can schedule alarms and calls, which are discarded
 * if the handler throws `AppError`.
 */
export interface TimedRequest extends AppRequest {
  /**
   * The time at which the value was logged, in milliseconds since the Unix epoch. It is the same on every
   * node and in every replay, and never decreases. For a read, it is the current time.
   */
  readonly time_ms: number;
  /** For a call result in the `later` handler: the call's name, outcome and output. */
  readonly called: string;
  readonly outcome: '' | 'done' | 'refused' | 'unknown';
  readonly answer: string;
  /**
   * Schedules an alarm that passes `value` to the `later` handler at `at_ms`, or immediately if that is in
   * the past. An existing alarm with the same value is rescheduled, or cancelled if `at_ms` is omitted.
   */
  readonly later: (value: string, at_ms?: number) => void;
  /**
   * Makes the leader perform the call configured by `--call NAME=…` with `value`. The `later` handler
   * receives the result. After `until_ms`, the outcome is `unknown`.
   */
  readonly call: (name: string, value: string, until_ms?: number) => void;
}

/** A node rejects a response with more alarms and calls, or with a longer line. */
const MAX_ACTIONS = 256;
/** The rest of the line is for the other fields, and for an error in place of the value. */
const MAX_ACTION_BYTES = lineLimit() - 512;
const ACTION_LIMIT = `one response can have at most ${MAX_ACTIONS} alarms and calls, of ${MAX_ACTION_BYTES} bytes together with its value`;

/** Returns the node's line limit: PAXOS_MAX_LINE_BYTES if it is a positive integer, or else the default. */
function lineLimit(): number {
  const text = process.env['PAXOS_MAX_LINE_BYTES'] ?? '';
  return (/^\d+$/.test(text) && Number(text)) || 1_310_720;
}

/**
 * An alarm or call does not fit into the response. If the handler does not catch this, the request fails and
 * its earlier alarms and calls remain in effect.
 */
export class ActionLimitError extends RangeError {}

type RequestField = Exclude<keyof TimedRequest, 'later' | 'call'>;

interface Alarm {
  readonly value: string;
  readonly at_ms: number;
}

interface Call {
  readonly name: string;
  readonly value: string;
  readonly until_ms: number;
}

/** The alarms and calls that an application requested while handling one value. */
export class PendingActions {
  readonly later: Alarm[] = [];
  readonly call: Call[] = [];
  #isOpen: boolean;
  #bytes = 0;

  /** `isOpen` is false for a read, which cannot schedule anything. */
  constructor(isOpen: boolean) {
    this.#isOpen = isOpen;
  }

  get isEmpty(): boolean {
    return this.later.length + this.call.length === 0;
  }

  /** Returns the response's value, or an error if it would make the node reject the alarms and calls. */
  fit(value: string): string {
    const bytes = this.#bytes + Buffer.byteLength(JSON.stringify(value));
    return bytes > MAX_ACTION_BYTES ? `error: ${ACTION_LIMIT}` : value;
  }

  /** Called when the response is sent. Later alarms and calls would be lost, so they throw. */
  close(): void {
    this.#isOpen = false;
  }

  #check(texts: readonly string[]): void {
    if (!this.#isOpen) {
      throw new Error(
        '`later` and `call` are allowed only while a value is handled, not in a read or afterwards',
      );
    }
    // JavaScript callers are not type-checked.
    if (!texts.every((text) => typeof text === 'string')) {
      throw new TypeError('`later` and `call` take strings and a time in milliseconds');
    }
  }

  #add<Action extends Alarm | Call>(actions: Action[], action: Action): void {
    if (!isLoggable(action.value)) {
      throw new ActionLimitError(
        `the value of an alarm or call can have a size of at most ${MAX_VALUE_COST}`,
      );
    }
    const bytes = this.#bytes + Buffer.byteLength(encodeLine(action));
    if (this.later.length + this.call.length === MAX_ACTIONS || bytes > MAX_ACTION_BYTES) {
      throw new ActionLimitError(ACTION_LIMIT);
    }
    this.#bytes = bytes;
    actions.push(action);
  }

  /** The functions do not use `this`, so a handler can destructure the request. */
  requestOf({ id, no, entry, time_ms, called, outcome, answer }: Pick<Received, RequestField>): TimedRequest {
    return {
      id,
      no,
      entry,
      time_ms,
      called,
      outcome: outcome as TimedRequest['outcome'],
      answer,
      later: (value, at_ms) => {
        this.#check([value]);
        this.#add(this.later, { value, at_ms: wholeTime(at_ms) });
      },
      call: (name, value, until_ms) => {
        this.#check([name, value]);
        this.#add(this.call, { name, value, until_ms: wholeTime(until_ms) });
      },
    };
  }
}

/**
 * Converts a time for the wire. Fractions are rounded up, so that nothing fires early. The result is at least
 * 1, because 0 means no time, and at most the largest integer that a message can carry.
 */
function wholeTime(at_ms: number | undefined): number {
  if (at_ms === undefined) return 0;
  if (Number.isNaN(at_ms)) {
    throw new RangeError('a time must be a number of milliseconds since 1970, not NaN');
  }
  return Math.min(Math.max(1, Math.ceil(at_ms)), Number.MAX_SAFE_INTEGER);
}
