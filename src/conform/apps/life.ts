import { MessageType, type AppResponse, type ClientApp, type Message } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import type { Alarm } from '../harness/alarm.js';
import { Inbox } from '../harness/inbox.js';
import { START_MS, type Subject } from '../harness/subject.js';
import type { Talk } from '../harness/talk.js';
import { Broken } from '../common/check.js';
import { nameOf, type Said } from '../common/wire.js';

/**
 * The node's reply to ClientConnectRequest: as the leader, as a follower, or none because there is no leader.
 */
export type Welcome = 'welcome' | 'redirect' | 'silence';

/** A response that the application still has to send. */
interface Due {
  readonly entry: number;
  readonly id: number;
  readonly no: number;
  readonly kind: 'entry' | 'read' | 'save' | 'load';
}

/** A fired alarm or the result of a call. */
export interface Heard {
  readonly value: string;
  readonly called?: string;
  readonly outcome?: string;
}

/** Options for a LogResponse. */
export interface Giving {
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

/** One run of the application under test. Sends it log entries and validates its responses. */
export class Life {
  readonly #subject: Subject;
  readonly #alarm: Alarm;
  readonly #welcome: Welcome;
  readonly #patience_ms: number;
  readonly #due: Due[] = [];
  readonly #answers = new Inbox<AppResponse>();
  readonly #asked = new Inbox<ClientApp>();
  #talk: Talk | undefined;
  readonly #connected: Promise<void>;
  #onConnected!: () => void;
  #no = 0;
  /** The application's ClientApp, which declares its features. */
  wishes: ClientApp | undefined;
  /** The pending alarms and calls, keyed by value and by target and value. */
  readonly #waitsFor = new Map<string, Heard>();

  constructor(subject: Subject, alarm: Alarm, welcome: Welcome, patience_ms: number) {
    this.#subject = subject;
    this.#alarm = alarm;
    this.#welcome = welcome;
    this.#patience_ms = patience_ms;
    this.#connected = new Promise((resolve) => (this.#onConnected = resolve));
  }

  /** Accepts the application's connection. */
  take(talk: Talk): void {
    if (this.#talk?.isOpen === true) {
      talk.drop();
      throw new Broken('it connects a second time beside the first', 'Connecting an application');
    }
    this.#talk = talk;
    this.#onConnected();
  }

  /** Resolves when the application has requested the log. */
  async begun(): Promise<this> {
    const loaded = this.#subject.loaded(this.#connected);
    this.wishes = await this.#asked.take(this.#patience_ms, undefined, loaded);
    if (this.wishes !== undefined) return this;
    if (this.#talk === undefined) {
      const found = this.#subject.exit ?? `goes on for ${START_MS + this.#patience_ms} ms`;
      throw new Broken(`it ${found}, and has never connected`, 'Connecting an application');
    }
    const why = `it has connected, and sends no ClientApp for ${this.#patience_ms} ms`;
    // The original specification has only leaders, which always reply. Waiting for that reply is therefore a
    // violation only at a leader.
    throw this.#welcome === 'welcome' ? new Broken(why, 'Application protocol') : new Broken(why);
  }

  hear(message: Message): void {
    switch (message.type) {
      case MessageType.Empty:
        return;
      case MessageType.ClientConnectRequest:
        if (this.#welcome === 'welcome')
          this.say({ type: MessageType.ClientConn, request: { id: SESSION - 1, no: 1 } });
        else if (this.#welcome === 'redirect') this.say({ type: MessageType.ClientRedirect, ...ADDRESS });
        return;
      case MessageType.ClientApp:
        return this.#asked.put(message);
      case MessageType.AppResponse:
        this.#check(message);
        return this.#answers.put(message);
      default:
        throw new Broken(
          `it sends ${nameOf(message.type)}, which no application does: ClientConnectRequest is 11, ClientApp 13, and AppResponse 14`,
          'Messages',
        );
    }
  }

  /** Asserts that this response is expected and in order. */
  #check({ entry, request, read, save, load }: AppResponse): void {
    const kind = read === true ? 'read' : save !== undefined ? 'save' : load !== undefined ? 'load' : 'entry';
    const same = (due: Due): boolean => due.kind === kind && due.entry === entry;
    const index = this.#due.findIndex(kind === 'read' ? (due) => same(due) && due.no === request.no : same);
    const [due] = index < 0 ? [] : this.#due.splice(index, 1);
    const broken = (why: string): Broken => new Broken(why, 'Application protocol');
    if (due === undefined) throw broken(`it answers entry ${entry} (${kind}), for which no answer is due`);
    const earlier = this.#due.slice(0, index).find((before) => before.kind === 'entry');
    if (kind === 'entry' && earlier !== undefined)
      throw broken(
        `it answers entry ${entry} before entry ${earlier.entry}; answers come in the order of the log`,
      );
    const isOther = request.id !== due.id || request.no !== due.no;
    if (isOther && (request.id !== 0 || request.no !== 0 || kind === 'read'))
      throw broken(
        `it answers entry ${entry} with id ${request.id} and number ${request.no}; the LogResponse had ${due.id} and ${due.no}`,
      );
  }

  say(...messages: readonly Said[]): void {
    this.#talk?.say(...messages);
  }

  /** Builds the LogResponse for a value and records the expected response. */
  #given(entry: number, value: string, { read = false, more, ...giving }: Giving): Said {
    const [id, no] = [SESSION, ++this.#no];
    const noset = this.#isSilent(giving);
    if (!noset) this.#due.push({ entry, id, no, kind: read ? 'read' : 'entry' });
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
  #isSilent({ noset = false }: Giving): boolean {
    return noset && this.wishes?.later !== true;
  }

  #timeOf(entry: number): object {
    return this.wishes?.later === true ? { time_ms: BEGINNING_MS + entry * ENTRY_MS } : {};
  }

  /** The alarms and calls that the application has scheduled and not cancelled. */
  get waitsFor(): readonly Heard[] {
    return [...this.#waitsFor.values()];
  }

  #note({ later = [], call = [] }: AppResponse): void {
    for (const { value, at_ms } of later) {
      if (at_ms === undefined) this.#waitsFor.delete(value);
      else this.#waitsFor.set(value, { value });
    }
    for (const { name, value } of call)
      this.#waitsFor.set(`${name}\0${value}`, { value, called: name, outcome: 'done' });
  }

  /** Delivers an alarm or call result at `entry` and resolves with the response. */
  async tell(entry: number, heard: Heard): Promise<string[]> {
    this.#due.push({ entry, id: 0, no: 0, kind: 'entry' });
    const own = { request: { entry }, entry, later: true, ...heard, ...this.#timeOf(entry) };
    this.say({ type: MessageType.LogResponse, ...own });
    return this.answers(1);
  }

  /** Sends all values in one write, at the given entries, and resolves with the responses. */
  async give(values: readonly string[], entries: readonly number[], giving: Giving = {}): Promise<string[]> {
    this.say(...values.map((value, i) => this.#given(entries[i] ?? i, value, giving)));
    return this.#isSilent(giving) ? [] : this.answers(values.length);
  }

  /** Sends a value in small fragments. */
  async giveSlowly(value: string, entry: number, pause: () => Promise<void>): Promise<string[]> {
    await this.#talk?.sayInPieces(this.#given(entry, value, {}), pause);
    return this.answers(1);
  }

  /** Sends `save` or `load` and resolves with the error text, which is empty on success. */
  async state(kind: 'save' | 'load', file: string, entry: number): Promise<string> {
    this.#due.push({ entry, id: 0, no: 0, kind });
    this.say({ type: MessageType.LogResponse, request: { entry }, entry, [kind]: file });
    const [said = ''] = await this.answers(1);
    return said;
  }

  async answers(count: number): Promise<string[]> {
    const answers: string[] = [];
    while (answers.length < count) {
      const answer = await this.#answers.take(this.#patience_ms);
      if (answer === undefined) {
        const end = this.#subject.exit === undefined ? '' : ` (it ${this.#subject.exit})`;
        const entry = this.#due[0]?.entry ?? 0;
        throw new Broken(`it gives no answer for entry ${entry} within ${this.#patience_ms} ms${end}`);
      }
      this.#note(answer);
      const { later, call } = answer;
      const value = textOf(answer.value);
      // Scheduled actions are part of the response.
      answers.push(
        later === undefined && call === undefined ? value : JSON.stringify({ value, later, call }),
      );
    }
    return answers;
  }

  /** Called when the connection closes. Outstanding responses are then a violation. */
  ended(): void {
    if (this.#due.length === 0) return;
    this.#alarm.raise(
      new Broken(`it ends the connection, and owes the answer for entry ${this.#due[0]?.entry ?? 0}`),
    );
  }

  async end(): Promise<void> {
    this.#due.length = 0;
    this.#talk?.drop();
    await this.#subject.end();
  }
}
