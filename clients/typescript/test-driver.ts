/** Runs an application's handlers in a unit test (docs/reference/sqlite-adapter.md, "Test driver"). */
import { apply, type AppHandler, type Application, type AppOptions } from './app.js';
import type { TimedHandler, TimedOptions } from './app.js';
import { EMPTY_DATABASE, Transaction } from './database.js';
import { decodeLine, encodeLine, isLoggable, MessageType, type Received } from './messages.js';
import { BIND_IN_MEMORY, type BoundApp, type SqliteApp } from './sqlite/app.js';

const DEFAULT_TIME_MS = Date.UTC(2030, 0, 1);

/** The session of all requests. */
const SESSION = 65_537;

/** Ends an alarm that keeps scheduling itself for the same moment. */
const MAX_DELIVERIES_AT_ONE_TIME = 100_000;

const OUTCOMES = ['done', 'refused', 'unknown'] as const;

export interface PendingAlarm {
  readonly value: string;
  readonly at_ms: number;
}

export interface PendingCall {
  readonly name: string;
  readonly value: string;
  /** 0 if the call has no deadline. */
  readonly until_ms: number;
}

export interface TestDriverOptions {
  /** The initial time, in milliseconds since the Unix epoch. Default: 2030-01-01 00:00 UTC. */
  readonly time_ms?: number;
}

/** A response line. Zero values are omitted. */
interface Response {
  readonly value?: string;
  readonly later?: readonly Partial<PendingAlarm>[];
  readonly call?: readonly Partial<PendingCall>[];
}

/**
 * Takes the place of a node: it numbers the entries, and keeps the clock and the pending alarms and calls. Any
 * exception of a handler other than `AppError` rejects the method that has caused it. Await each method.
 */
export class TestDriver implements Disposable {
  readonly #application: Application;
  readonly #transaction: Transaction | undefined;
  readonly #store: BoundApp['store'] | undefined;
  /** The time of each alarm by its value, in the order of scheduling. */
  readonly #alarms = new Map<string, number>();
  readonly #calls = new Set<PendingCall>();
  #started: Promise<unknown> | undefined;
  #time_ms: number;
  #next_entry = 1;
  #requests = 0;

  /** Gives the application a new database in memory. */
  constructor(app: Pick<SqliteApp, typeof BIND_IN_MEMORY>, options?: TestDriverOptions);
  constructor(handle: TimedHandler, options: TimedOptions & TestDriverOptions);
  constructor(handle: AppHandler, options?: AppOptions & TestDriverOptions);
  constructor(
    app: Pick<SqliteApp, typeof BIND_IN_MEMORY> | TimedHandler,
    { time_ms = DEFAULT_TIME_MS, ...given }: Partial<TimedOptions> & TestDriverOptions = {},
  ) {
    if (!Number.isSafeInteger(time_ms) || time_ms <= 0) {
      throw new RangeError(`time_ms must be a positive whole number of milliseconds, not ${time_ms}`);
    }
    const bound = typeof app === 'function' ? { handle: app, options: given } : app[BIND_IN_MEMORY]();
    this.#application = { ...bound.options, handle: bound.handle, onFailure: rethrow };
    this.#transaction = bound.options.database && new Transaction(bound.options.database);
    this.#store = 'store' in bound ? bound.store : undefined;
    this.#time_ms = time_ms;
  }

  get time_ms(): number {
    return this.#time_ms;
  }

  /** The pending alarms, earliest first. */
  get alarms(): PendingAlarm[] {
    return Array.from(this.#alarms, ([value, at_ms]) => ({ value, at_ms })).sort((a, b) => a.at_ms - b.at_ms);
  }

  /** The pending calls, oldest first. */
  get calls(): PendingCall[] {
    return [...this.#calls];
  }

  /** Executes a write and any alarms that are then due, and returns the response. */
  async request(value: string): Promise<string> {
    const response = await this.#deliver(this.#clientFields(value));
    await this.advance(0);
    return response;
  }

  /** Executes a read. Without a `read` handler it is a write, as in a cluster. */
  async read(value: string): Promise<string> {
    if (this.#application.read === undefined) return this.request(value);
    return this.#deliver({ ...this.#clientFields(value), read: true });
  }

  /** Moves the clock. Each alarm fires at its time, and a call that passes its deadline is `unknown`. */
  async advance(ms: number): Promise<void> {
    if (!Number.isSafeInteger(ms) || ms < 0) {
      throw new RangeError(`the clock advances by a whole number of milliseconds, not by ${ms}`);
    }
    const until_ms = this.#time_ms + ms;
    let at_one_time = 0;
    for (let due = this.#earliest(); due !== undefined && due.at_ms <= until_ms; due = this.#earliest()) {
      at_one_time = due.at_ms > this.#time_ms ? 1 : at_one_time + 1;
      if (at_one_time > MAX_DELIVERIES_AT_ONE_TIME) {
        throw new Error(`the alarm "${due.value}" fires endlessly; schedule it after request.time_ms`);
      }
      this.#time_ms = Math.max(this.#time_ms, due.at_ms);
      await (due.call === undefined ? this.#fire(due.value) : this.#complete(due.call, 'unknown', ''));
    }
    this.#time_ms = until_ms;
  }

  /** Delivers the result of an element of `calls`, or of the oldest pending call with this name. */
  async finish(
    call: string | PendingCall,
    outcome: (typeof OUTCOMES)[number] = 'done',
    answer = '',
  ): Promise<void> {
    if (!OUTCOMES.includes(outcome)) throw new RangeError(`an outcome is one of ${OUTCOMES.join(', ')}`);
    const pending = this.calls.find((each) => each === call || each.name === call);
    if (pending === undefined) {
      throw new Error(
        `the call ${JSON.stringify(call)} is not pending; these are: ${JSON.stringify(this.calls)}`,
      );
    }
    await this.#complete(pending, outcome, answer);
    await this.advance(0);
  }

  /** Closes the database of a `SqliteApp`. */
  close(): void {
    this.#store?.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #clientFields(value: string): object {
    if (typeof value !== 'string' || !value.isWellFormed() || !isLoggable(value)) {
      throw new TypeError('a cluster accepts only a well-formed string of at most 1 MiB as a value');
    }
    this.#requests++;
    return { request: { id: SESSION, no: this.#requests }, value };
  }

  #earliest(): (PendingAlarm & { readonly call?: PendingCall }) | undefined {
    let earliest: (PendingAlarm & { readonly call?: PendingCall }) | undefined;
    for (const [value, at_ms] of this.#alarms) {
      if (at_ms < (earliest?.at_ms ?? Infinity)) earliest = { value, at_ms };
    }
    for (const call of this.#calls) {
      const { value, until_ms: at_ms } = call;
      if (at_ms > 0 && at_ms < (earliest?.at_ms ?? Infinity)) earliest = { value, at_ms, call };
    }
    return earliest;
  }

  #fire(value: string): Promise<string> {
    this.#alarms.delete(value);
    return this.#deliver({ value, later: true });
  }

  #complete(call: PendingCall, outcome: string, answer: string): Promise<string> {
    this.#calls.delete(call);
    return this.#deliver({ value: call.value, later: true, called: call.name, outcome, answer });
  }

  async #deliver(fields: object): Promise<string> {
    this.#started ??= this.#start();
    await this.#started;
    const message = this.#message(fields);
    if (!message.read) this.#next_entry++;
    const execute = (): ReturnType<typeof apply> => apply(message, this.#application);
    const line = await (this.#transaction?.serve(message, execute) ?? execute());
    const response = JSON.parse(line ?? '{}') as Response;
    this.#schedule(response);
    return response.value ?? '';
  }

  /** Like a node, this begins with a commit. */
  async #start(): Promise<void> {
    await this.#transaction?.resume();
    await this.#transaction?.serve(this.#message({ commit: EMPTY_DATABASE }), () => undefined);
  }

  #message(fields: object): Received {
    const common = { type: MessageType.LogResponse, entry: this.#next_entry, time_ms: this.#time_ms };
    return decodeLine(encodeLine({ ...common, ...fields }))[0] as Received;
  }

  #schedule({ later = [], call = [] }: Response): void {
    for (const { value = '', at_ms } of later) {
      this.#alarms.delete(value);
      if (at_ms !== undefined) this.#alarms.set(value, at_ms);
    }
    // Calls of one response with the same name and value are one call.
    const distinct = new Map<string, PendingCall>();
    for (const { name = '', value = '', until_ms = 0 } of call) {
      distinct.set(JSON.stringify([name, value]), { name, value, until_ms });
    }
    for (const each of distinct.values()) this.#calls.add(each);
  }
}

function rethrow(error: unknown): never {
  throw error;
}
