import { MessageType, type AppResponse, type ClientApp, type Message } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import type { Alarm } from '../harness/alarm.js';
import { Inbox } from '../harness/inbox.js';
import { START_MS, type Subject } from '../harness/subject.js';
import type { Talk } from '../harness/talk.js';
import { Broken } from '../common/check.js';
import { nameOf, type Said } from '../common/wire.js';

/** How a node answers an application's hello: as the leader, as one that follows, or not at all while nobody leads. */
export type Welcome = 'welcome' | 'redirect' | 'silence';

/** An answer that is due. */
interface Due {
  readonly entry: number;
  readonly id: number;
  readonly no: number;
  readonly kind: 'entry' | 'read' | 'save' | 'load';
}

/** What an application hears that no client has sent: a value of its own, or what came of a call. */
export interface Heard {
  readonly value: string;
  readonly called?: string;
  readonly outcome?: string;
}

/** What a LogResponse may say beside its value. */
export interface Giving {
  readonly noset?: boolean;
  readonly read?: boolean;
  /** Fields that nobody knows. */
  readonly more?: object;
}

/** Who asks, in the log that is played. */
const SESSION = 65_537;

/** When the log begins, for an application that is told the time. Each entry is a second later than the one before. */
const BEGINNING_MS = Date.UTC(2027, 0, 1);
const ENTRY_MS = 1000;

const ADDRESS = { leaderaddress: '127.0.0.1', leaderport: '9' };

/** One life of an application, from its start to its end, and what its node says to it. It watches what is answered. */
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
  /** What it has said of itself when it asked for the log. */
  wishes: ClientApp | undefined;
  /** What it waits for: the last that it has said of each value, and of each call. */
  readonly #waitsFor = new Map<string, Heard>();

  constructor(subject: Subject, alarm: Alarm, welcome: Welcome, patience_ms: number) {
    this.#subject = subject;
    this.#alarm = alarm;
    this.#welcome = welcome;
    this.#patience_ms = patience_ms;
    this.#connected = new Promise((resolve) => (this.#onConnected = resolve));
  }

  /** It has connected. */
  take(talk: Talk): void {
    if (this.#talk?.isOpen === true) {
      talk.drop();
      throw new Broken('it connects a second time beside the first', 'Connecting an application');
    }
    this.#talk = talk;
    this.#onConnected();
  }

  /** Resolves when it has asked for the log. */
  async begun(): Promise<this> {
    const loaded = this.#subject.loaded(this.#connected);
    this.wishes = await this.#asked.take(this.#patience_ms, undefined, loaded);
    if (this.wishes !== undefined) return this;
    if (this.#talk === undefined) {
      const found = this.#subject.exit ?? `goes on for ${START_MS + this.#patience_ms} ms`;
      throw new Broken(`it ${found}, and has never connected`, 'Connecting an application');
    }
    const why = `it has connected, and sends no ClientApp for ${this.#patience_ms} ms`;
    // The base text knows leaders only, which answer its hello: who waits for that is not to blame elsewhere.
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

  /** Whether this answer is the one that is due. */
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

  /** One value of the log as it is said, and noted as due. */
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

  /** Who is told the time answers every entry, in each life. */
  #isSilent({ noset = false }: Giving): boolean {
    return noset && this.wishes?.later !== true;
  }

  #timeOf(entry: number): object {
    return this.wishes?.later === true ? { time_ms: BEGINNING_MS + entry * ENTRY_MS } : {};
  }

  /** What it has asked to hear, as far as it hasn't given that up. */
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

  /** Has it hear this at an entry, and resolves with what it answers. */
  async tell(entry: number, heard: Heard): Promise<string[]> {
    this.#due.push({ entry, id: 0, no: 0, kind: 'entry' });
    const own = { request: { entry }, entry, later: true, ...heard, ...this.#timeOf(entry) };
    this.say({ type: MessageType.LogResponse, ...own });
    return this.answers(1);
  }

  /** Gives values, all at once, at these entries, and resolves with the answers. */
  async give(values: readonly string[], entries: readonly number[], giving: Giving = {}): Promise<string[]> {
    this.say(...values.map((value, i) => this.#given(entries[i] ?? i, value, giving)));
    return this.#isSilent(giving) ? [] : this.answers(values.length);
  }

  /** Gives a value in pieces. */
  async giveSlowly(value: string, entry: number, pause: () => Promise<void>): Promise<string[]> {
    await this.#talk?.sayInPieces(this.#given(entry, value, {}), pause);
    return this.answers(1);
  }

  /** Tells it to write its state to a file, or to read it from there, and resolves with what it says of that. */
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
      // What it asks for is a part of its answer.
      answers.push(
        later === undefined && call === undefined ? value : JSON.stringify({ value, later, call }),
      );
    }
    return answers;
  }

  /** It has ended, or its connection has: nobody need wait for more. */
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
