import { randomUUID } from 'node:crypto';
import {
  MessageType,
  type AppResponse,
  type ClientApp,
  type Message,
} from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import type { ViolationMonitor } from '../harness/violation-monitor.js';
import { Inbox } from '../harness/inbox.js';
import { START_MS, type Subject } from '../harness/subject.js';
import type { TestConnection } from '../harness/test-connection.js';
import { Violation } from '../common/check.js';
import { nameOf, type OutgoingMessage } from '../common/wire.js';

/**
 * The node's reply to ClientConnectRequest: as the leader, as a follower, or none because there is no leader.
 */
export type HandshakeMode = 'welcome' | 'redirect' | 'silence';

/** A response that the application still has to send. */
interface ExpectedResponse {
  readonly entry: number;
  readonly id: number;
  readonly no: number;
  readonly kind: 'entry' | 'read' | 'save' | 'load' | 'commit';
  /** The token that a commit must echo. */
  readonly token?: string | undefined;
}

/** A fired alarm or the result of a call. */
export interface ActionResult {
  readonly value: string;
  readonly called?: string;
  readonly outcome?: string;
}

/** Options for a LogResponse. */
export interface DeliveryOptions {
  readonly noset?: boolean;
  readonly read?: boolean;
  /** Additional fields that the protocol does not define. */
  readonly more?: object;
}

/** The session id of the simulated requests. */
const SESSION = 65_537;

/** The time of entry 0 for an application that requests the time. Each entry advances it by one second. */
const BEGINNING_MS = Date.UTC(2027, 0, 1);
const ENTRY_MS = 1000;

const ADDRESS = { leaderaddress: '127.0.0.1', leaderport: '9' };

/** The token of a commit from which no check resumes. */
const ANY_TOKEN = 'none';

/** Scheduled actions are part of the response. */
function describeResponse({ value: raw, later, call }: AppResponse): string {
  const value = textOf(raw);
  return later === undefined && call === undefined ? value : JSON.stringify({ value, later, call });
}

function kindOf({ read, save, load, commit }: AppResponse): ExpectedResponse['kind'] {
  if (read === true) return 'read';
  if (commit !== undefined) return 'commit';
  if (save !== undefined) return 'save';
  return load === undefined ? 'entry' : 'load';
}

/** One run of the application under test. Sends it log entries and validates its responses. */
export class AppRun {
  readonly #subject: Subject;
  readonly #violations: ViolationMonitor;
  readonly #welcome: HandshakeMode;
  readonly #timeout_ms: number;
  readonly #expected: ExpectedResponse[] = [];
  readonly #answers = new Inbox<AppResponse>();
  readonly #clientApps = new Inbox<ClientApp>();
  #channel: TestConnection | undefined;
  readonly #connected: Promise<void>;
  #onConnected!: () => void;
  /** The number of the last request. A run that loads a snapshot continues with those of the run that saved it. */
  no = 0;
  /** The application's ClientApp, which declares its features. */
  features: ClientApp | undefined;
  /**
   * A snapshot that the application loads before its first message, unless that is a `load` or a commit. It
   * undoes what earlier runs have left in its database.
   */
  initial_snapshot: string | undefined;
  /** The token that the last snapshot contains, and the application's digest of it. */
  readonly last_save: { token?: string; digest?: string | undefined } = {};
  /** The pending alarms and calls, keyed by value and by target and value. */
  readonly #pendingActions = new Map<string, ActionResult>();

  constructor(subject: Subject, violations: ViolationMonitor, welcome: HandshakeMode, timeout_ms: number) {
    this.#subject = subject;
    this.#violations = violations;
    this.#welcome = welcome;
    this.#timeout_ms = timeout_ms;
    this.#connected = new Promise((resolve) => (this.#onConnected = resolve));
  }

  /** Accepts the application's connection. */
  take(channel: TestConnection): void {
    if (this.#channel?.isOpen === true) {
      channel.drop();
      throw new Violation(
        'the application opened a second concurrent connection',
        'Connecting an application',
      );
    }
    this.#channel = channel;
    this.#onConnected();
  }

  /** Resolves when the application has requested the log. */
  async started(): Promise<this> {
    const loaded = this.#subject.loaded(this.#connected);
    this.features = await this.#clientApps.take(this.#timeout_ms, undefined, loaded);
    if (this.features !== undefined) return this;
    if (this.#channel === undefined) {
      const found = this.#subject.exit ?? `ran for ${START_MS + this.#timeout_ms} ms`;
      throw new Violation(`the application ${found} and never connected`, 'Connecting an application');
    }
    const why = `the application connected but sent no ClientApp within ${this.#timeout_ms} ms`;
    // The original specification has only leaders, which always reply. Waiting for that reply is therefore a
    // violation only at a leader.
    throw this.#welcome === 'welcome' ? new Violation(why, 'Application protocol') : new Violation(why);
  }

  receive(message: Message): void {
    switch (message.type) {
      case MessageType.Empty:
        return;
      case MessageType.ClientConnectRequest:
        if (this.#welcome === 'welcome') {
          this.send({ type: MessageType.ClientConn, request: { id: SESSION - 1, no: 1 } });
        } else if (this.#welcome === 'redirect') this.send({ type: MessageType.ClientRedirect, ...ADDRESS });
        return;
      case MessageType.ClientApp:
        return this.#clientApps.put(message);
      case MessageType.AppResponse:
        this.#check(message);
        if (message.save !== undefined) this.last_save.digest = message.digest;
        return this.#answers.put(message);
      default:
        throw new Violation(
          `the application sent ${nameOf(message.type)}; expected ClientConnectRequest (11), ClientApp (13) or AppResponse (14)`,
          'Messages',
        );
    }
  }

  /** Asserts that this response is expected and in order. */
  #check(response: AppResponse): void {
    const { entry, request } = response;
    const kind = kindOf(response);
    const same = (due: ExpectedResponse): boolean => due.kind === kind && due.entry === entry;
    const index = this.#expected.findIndex(
      kind === 'read' ? (due) => same(due) && due.no === request.no : same,
    );
    const [due] = index < 0 ? [] : this.#expected.splice(index, 1);
    const broken = (why: string): Violation => new Violation(why, 'Application protocol');
    if (due === undefined) {
      throw broken(`the application sent an unexpected response for entry ${entry} (${kind})`);
    }
    if (response.commit !== due.token) {
      throw broken(`the response to the commit at entry ${entry} does not repeat its token`);
    }
    const earlier = this.#expected.slice(0, index).find((before) => before.kind === 'entry');
    if (kind === 'entry' && earlier !== undefined) {
      throw broken(
        `the application responded to entry ${entry} before entry ${earlier.entry}; responses must be in log order`,
      );
    }
    const is_other = request.id !== due.id || request.no !== due.no;
    if (is_other && (request.id !== 0 || request.no !== 0 || kind === 'read')) {
      throw broken(
        `the response to entry ${entry} has id ${request.id} and number ${request.no}; the LogResponse had ${due.id} and ${due.no}`,
      );
    }
  }

  send(...messages: readonly OutgoingMessage[]): void {
    this.#channel?.send(...messages);
  }

  /** Builds the LogResponse for a value and records the expected response. */
  #logResponse(
    entry: number,
    value: string,
    { read = false, more, ...options }: DeliveryOptions,
  ): OutgoingMessage {
    const id = SESSION;
    const no = ++this.no;
    const noset = this.#isNoset(options);
    if (!noset) this.#expected.push({ entry, id, no, kind: read ? 'read' : 'entry' });
    return {
      type: MessageType.LogResponse,
      request: { id, no, entry, noset },
      entry,
      value,
      read,
      ...this.#timeOf(entry),
      ...more,
    };
  }

  /** An application that declared `later` never receives `noset`. */
  #isNoset({ noset = false }: DeliveryOptions): boolean {
    return noset && this.features?.later !== true;
  }

  #timeOf(entry: number): object {
    return this.features?.later === true ? { time_ms: BEGINNING_MS + entry * ENTRY_MS } : {};
  }

  /** The alarms and calls that the application has scheduled and not cancelled. */
  get pendingActions(): readonly ActionResult[] {
    return [...this.#pendingActions.values()];
  }

  #recordActions({ later = [], call = [] }: AppResponse): void {
    for (const { value, at_ms } of later) {
      if (at_ms === undefined) this.#pendingActions.delete(value);
      else this.#pendingActions.set(value, { value });
    }
    for (const { name, value } of call) {
      this.#pendingActions.set(`${name}\0${value}`, { value, called: name, outcome: 'done' });
    }
  }

  /** Delivers an alarm or call result at `entry` and resolves with the response. */
  async deliverResult(entry: number, result: ActionResult): Promise<string[]> {
    await this.#reset();
    this.#expected.push({ entry, id: 0, no: 0, kind: 'entry' });
    const own = { request: { entry }, entry, later: true, ...result, ...this.#timeOf(entry) };
    this.send({ type: MessageType.LogResponse, ...own });
    return this.answers(1);
  }

  /** Sends all values in one write, at the given entries, and resolves with the responses. */
  async deliver(
    values: readonly string[],
    entries: readonly number[],
    options: DeliveryOptions = {},
  ): Promise<string[]> {
    await this.#reset();
    this.send(...values.map((value, i) => this.#logResponse(entries[i] ?? i, value, options)));
    return this.#isNoset(options) ? [] : this.answers(values.length);
  }

  /** Sends a value in small fragments. */
  async deliverFragmented(value: string, entry: number, pause: () => Promise<void>): Promise<string[]> {
    await this.#reset();
    await this.#channel?.sendFragmented(this.#logResponse(entry, value, {}), pause);
    return this.answers(1);
  }

  async #reset(): Promise<void> {
    if (this.initial_snapshot === undefined) return;
    const error = await this.state('load', this.initial_snapshot, 0);
    if (error !== '') {
      throw new Violation(`the application failed to load its state: ${error}`, 'Application protocol');
    }
  }

  /** Whether the application commits its database on request. */
  get commits(): boolean {
    return this.features?.resume !== undefined;
  }

  #request(kind: 'save' | 'load' | 'commit', argument: string, entry: number): OutgoingMessage {
    this.#expected.push({ entry, id: 0, no: 0, kind, token: kind === 'commit' ? argument : undefined });
    return { type: MessageType.LogResponse, request: { entry }, entry, [kind]: argument };
  }

  /** Has the application commit a token, if it commits on request. */
  async commit(token: string, entry: number): Promise<void> {
    if (!this.commits) return;
    this.initial_snapshot = undefined;
    this.send(this.#request('commit', token, entry));
    const [error = ''] = await this.answers(1);
    if (error !== '') throw new Violation(`the application failed to commit: ${error}`, 'Checkpoints');
  }

  /** Sends `save` or `load` and resolves with the error text, which is empty on success. */
  async state(kind: 'save' | 'load', file: string, entry: number): Promise<string> {
    if (kind === 'load') this.initial_snapshot = undefined;
    else await this.#prepareSave(entry);
    this.send(this.#request(kind, file, entry));
    const [reply = ''] = await this.answers(1);
    if (kind === 'load' && reply === '') await this.commit(ANY_TOKEN, entry);
    return reply;
  }

  async #prepareSave(entry: number): Promise<void> {
    await this.#reset();
    // A fingerprint can omit only a unique token.
    this.last_save.token = randomUUID();
    await this.commit(this.last_save.token, entry);
  }

  /**
   * Sends `save`, the values and a commit in one write, so that a background save overlaps them. Resolves with
   * the error text of the save and the responses to the values.
   */
  async saveDuring(
    file: string,
    entry: number,
    values: readonly string[],
  ): Promise<{ readonly error: string; readonly responses: string[] }> {
    await this.#prepareSave(entry);
    const messages = [
      this.#request('save', file, entry),
      ...values.map((value, i) => this.#logResponse(entry + i, value, {})),
      ...(this.commits ? [this.#request('commit', ANY_TOKEN, entry + values.length)] : []),
    ];
    this.send(...messages);
    const answers = await this.#take(messages.length);
    return {
      error: textOf(answers.find(({ save }) => save !== undefined)?.value ?? ''),
      responses: answers.filter((answer) => kindOf(answer) === 'entry').map(describeResponse),
    };
  }

  async answers(count: number): Promise<string[]> {
    return (await this.#take(count)).map(describeResponse);
  }

  async #take(count: number): Promise<AppResponse[]> {
    const answers: AppResponse[] = [];
    while (answers.length < count) {
      const answer = await this.#answers.take(this.#timeout_ms);
      if (answer === undefined) {
        const end = this.#subject.exit === undefined ? '' : ` (it ${this.#subject.exit})`;
        const entry = this.#expected[0]?.entry ?? 0;
        throw new Violation(
          `the application sent no response for entry ${entry} within ${this.#timeout_ms} ms${end}`,
        );
      }
      this.#recordActions(answer);
      answers.push(answer);
    }
    return answers;
  }

  /** Called when the connection closes. Outstanding responses are then a violation. */
  ended(): void {
    if (this.#expected.length === 0) return;
    this.#violations.raise(
      new Violation(
        `the application closed the connection without a response for entry ${this.#expected[0]?.entry ?? 0}`,
      ),
    );
  }

  /** Ends the process with SIGKILL. */
  async kill(): Promise<void> {
    this.#subject.kill();
    await this.#subject.ended;
    await this.end();
  }

  async end(): Promise<void> {
    this.#expected.length = 0;
    this.#channel?.drop();
    await this.#subject.end();
  }
}
