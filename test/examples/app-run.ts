import { FakeNode, type FakeConnection } from '../clients/fake-node.js';
import { RunningProgram } from '../clients/programs.js';
import { PATIENCE_MS } from '../support/process.js';

/** The session whose requests the played node hands on. */
const SESSION = 65537;

/** What an application says. */
interface Answer {
  readonly value?: string;
  readonly later?: readonly { readonly value: string; readonly at_ms?: number }[];
  readonly call?: readonly { readonly name: string; readonly value?: string; readonly until_ms?: number }[];
}

/** What it has yet to hear: a value when its time has come; or what came of a call, by then at the latest. */
interface Wish {
  readonly value: string;
  readonly at_ms: number;
  readonly called?: string;
}

/** What it has said of itself. */
interface Hello {
  readonly entry?: number;
  readonly later?: boolean;
}

/**
 * One life of an application, as its node sees it: values go in, one after the other, and answers come out. To one that says things
 * to itself it is a node in small: time passes when a test says so, and what has to be heard by then is heard.
 */
export class AppRun {
  readonly #program: RunningProgram;
  readonly #connection: FakeConnection;
  /** The entry from which on it wants the log. */
  readonly first: number;
  /** The entry that comes next, unless a test says otherwise. */
  next: number;
  readonly #hasClock: boolean;
  #now_ms = Date.UTC(2027, 0, 1);
  #open: Wish[] = [];

  private constructor(
    program: RunningProgram,
    connection: FakeConnection,
    { entry = 0, later = false }: Hello,
  ) {
    this.#program = program;
    this.#connection = connection;
    this.first = entry;
    this.next = Math.max(1, entry);
    this.#hasClock = later;
  }

  /** Starts it by the words that stand behind `--app`, with paths from the project's folder. */
  static async begin(node: FakeNode, words: readonly [string, ...string[]]): Promise<AppRun> {
    const language = { name: 'an example', command: () => words, missing: undefined };
    const place = { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: String(node.port) };
    const python = { PYTHONPATH: 'clients/python', PYTHONDONTWRITEBYTECODE: '1' };
    const program = new RunningProgram(language, 'driver', [], { ...place, ...python });
    const connection = await Promise.race([node.accept(PATIENCE_MS), program.hasEnded.then(() => undefined)]);
    if (connection === undefined) throw new Error(`it ended, and said: ${program.stderr}`);
    await connection.hear(PATIENCE_MS);
    return new AppRun(program, connection, (await connection.hear(PATIENCE_MS)) as Hello);
  }

  /** What its clock shows. */
  get now_ms(): number {
    return this.#now_ms;
  }

  async #ask(message: object): Promise<string> {
    this.#connection.say({ type: 12, ...message, ...(this.#hasClock && { time_ms: this.#now_ms }) });
    try {
      const { value = '', later = [], call = [] } = (await this.#connection.hear(PATIENCE_MS)) as Answer;
      for (const { value: again, at_ms } of later) {
        this.#open = this.#open.filter((wish) => wish.value !== again || wish.called !== undefined);
        if (at_ms !== undefined) this.#open.push({ value: again, at_ms });
      }
      for (const { name: called, value: given = '', until_ms = Infinity } of call)
        this.#open.push({ value: given, at_ms: until_ms, called });
      return value;
    } catch (error) {
      const { stderr } = await this.#program.ended();
      throw new Error(`it gave no answer, and said: ${stderr}`, { cause: error });
    }
  }

  /** Its answer to the next value of the log. */
  handle(value: string | object): Promise<string> {
    const entry = this.next++;
    return this.#ask({ request: { id: SESSION, no: entry }, entry, value: textOf(value) });
  }

  /** What it has called, and with which value, as far as nothing came of that yet. */
  get calls(): (readonly [name: string, value: string])[] {
    return this.#open.flatMap(({ called, value }) => (called === undefined ? [] : [[called, value]]));
  }

  /** Lets time pass. It hears what it wanted to hear by then, in the order of the times. */
  async pass(ms: number): Promise<void> {
    const until_ms = this.#now_ms + ms;
    const isDue = ({ at_ms }: Wish): boolean => at_ms <= until_ms;
    while (this.#open.some(isDue)) {
      const [first] = this.#open.filter(isDue).sort((a, b) => a.at_ms - b.at_ms);
      this.#now_ms = Math.max(this.#now_ms, first!.at_ms);
      await this.#hear(first!, 'unknown');
    }
    this.#now_ms = until_ms;
  }

  /** Says what came of its first call. */
  async called(outcome: 'done' | 'refused', answer = ''): Promise<void> {
    await this.#hear(
      this.#open.find(({ called }) => called !== undefined)!,
      outcome,
      answer,
    );
  }

  /** An entry that no client has sent. */
  async #hear(wish: Wish, outcome: string, answer?: string): Promise<void> {
    this.#open = this.#open.filter((open) => open !== wish);
    const { value, called } = wish;
    const entry = this.next++;
    const heard = { request: { entry }, entry, value, later: true };
    await this.#ask({ ...heard, ...(called !== undefined && { called, outcome, answer }) });
  }

  /** Its answer to what changes nothing. */
  read(value: string | object): Promise<string> {
    return this.#ask({ request: { id: SESSION, no: 1 }, entry: this.next, value: textOf(value), read: true });
  }

  /** Has it write its state to a file; resolves with why it failed. */
  save(path: string): Promise<string> {
    return this.#ask({ entry: this.next, save: path });
  }

  load(path: string): Promise<string> {
    return this.#ask({ entry: this.next, load: path });
  }

  /** Ends the connection, as a node does that stops. */
  async end(): Promise<{ code: number | null; stderr: string }> {
    this.#connection.drop();
    return this.#program.ended();
  }
}

/** Begins lives of applications, which end with their test. */
export function useRuns(): (...words: [string, ...string[]]) => Promise<AppRun> {
  const lives: AppRun[] = [];
  const nodes: FakeNode[] = [];
  afterEach(async () => {
    await Promise.all(lives.splice(0).map((life) => life.end()));
    await Promise.all(nodes.splice(0).map((node) => node.stop()));
  });
  return async (...words) => {
    const node = await FakeNode.start();
    nodes.push(node);
    const life = await AppRun.begin(node, words);
    lives.push(life);
    return life;
  };
}

function textOf(value: string | object): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}
