import { FakeNode, type FakeConnection } from '../clients/fake-node.js';
import { RunningProgram } from '../clients/programs.js';
import { WAIT_TIMEOUT_MS } from '../../support/process.js';

/** The session of all requests that the mock node delivers. */
const SESSION = 65537;

/** An application's response. */
interface AppResponse {
  readonly value?: string;
  readonly later?: readonly { readonly value: string; readonly at_ms?: number }[];
  readonly call?: readonly { readonly name: string; readonly value?: string; readonly until_ms?: number }[];
}

/** A pending alarm and its time, or a pending call and its deadline. */
interface PendingAction {
  readonly value: string;
  readonly at_ms: number;
  readonly called?: string;
}

/** The application's ClientApp message. */
interface Hello {
  readonly entry?: number;
  readonly later?: boolean;
  readonly resume?: string;
}

/**
 * One run of an application against a mock node, which delivers values sequentially. The test advances the
 * log time, and the mock delivers the alarms and call timeouts that become due.
 */
export class AppRun {
  readonly #program: RunningProgram;
  readonly #connection: FakeConnection;
  /** The first entry that the application requested. */
  readonly first: number;
  /** The next entry to deliver. A test may change it. */
  next: number;
  /** The token in its database, if it commits on request. */
  readonly resume: string | undefined;
  #has_committed = false;
  readonly #has_clock: boolean;
  #now_ms = Date.UTC(2027, 0, 1);
  #open: PendingAction[] = [];

  private constructor(
    program: RunningProgram,
    connection: FakeConnection,
    { entry = 0, later = false, resume }: Hello,
  ) {
    this.#program = program;
    this.#connection = connection;
    this.first = entry;
    this.resume = resume;
    this.next = Math.max(1, entry);
    this.#has_clock = later;
  }

  /** Starts the application with an `--app` command line. Paths are relative to the project directory. */
  static async start(node: FakeNode, args: readonly [string, ...string[]]): Promise<AppRun> {
    const language = { name: 'an example', command: () => args, missing: undefined };
    const address = { PAXOS_ADDR: '127.0.0.1', PAXOS_PORT: String(node.port) };
    const python = { PYTHONPATH: 'clients/python', PYTHONDONTWRITEBYTECODE: '1' };
    const program = new RunningProgram(language, 'driver', [], { ...address, ...python });
    const connection = await Promise.race([
      node.accept(WAIT_TIMEOUT_MS),
      program.hasEnded.then(() => undefined),
    ]);
    if (connection === undefined) {
      throw new Error(`the application exited before connecting: ${program.stderr}`);
    }
    await connection.receive(WAIT_TIMEOUT_MS);
    return new AppRun(program, connection, (await connection.receive(WAIT_TIMEOUT_MS)) as Hello);
  }

  /** The current log time. */
  get now_ms(): number {
    return this.#now_ms;
  }

  async #exchange(message: object): Promise<string> {
    this.#connection.send({ type: 12, ...message, ...(this.#has_clock && { time_ms: this.#now_ms }) });
    try {
      const {
        value = '',
        later = [],
        call = [],
      } = (await this.#connection.receive(WAIT_TIMEOUT_MS)) as AppResponse;
      for (const { value: again, at_ms } of later) {
        this.#open = this.#open.filter((action) => action.value !== again || action.called !== undefined);
        if (at_ms !== undefined) this.#open.push({ value: again, at_ms });
      }
      for (const { name: called, value: given = '', until_ms = Infinity } of call) {
        this.#open.push({ value: given, at_ms: until_ms, called });
      }
      return value;
    } catch (error) {
      const { stderr } = await this.#program.ended();
      throw new Error(`the application did not respond: ${stderr}`, { cause: error });
    }
  }

  /** Has the application commit a token, if it commits on request. */
  async commit(token = 'none'): Promise<void> {
    this.#has_committed = true;
    if (this.resume !== undefined) await this.#exchange({ entry: this.next, commit: token });
  }

  /** Delivers a value as the next entry and returns the response. */
  async handle(value: string | object): Promise<string> {
    if (this.resume !== undefined && !this.#has_committed) await this.commit();
    const entry = this.next++;
    return this.#exchange({ request: { id: SESSION, no: entry }, entry, value: textOf(value) });
  }

  /** The name and value of each pending call. */
  get calls(): (readonly [name: string, value: string])[] {
    return this.#open.flatMap(({ called, value }) => (called === undefined ? [] : [[called, value]]));
  }

  /** Advances the log time and delivers the due actions in time order. */
  async pass(ms: number): Promise<void> {
    const until_ms = this.#now_ms + ms;
    const isDue = ({ at_ms }: PendingAction): boolean => at_ms <= until_ms;
    while (this.#open.some(isDue)) {
      const [first] = this.#open.filter(isDue).sort((a, b) => a.at_ms - b.at_ms);
      this.#now_ms = Math.max(this.#now_ms, first!.at_ms);
      await this.#deliver(first!, 'unknown');
    }
    this.#now_ms = until_ms;
  }

  /** Delivers the outcome of the first pending call. */
  async called(outcome: 'done' | 'refused', answer = ''): Promise<void> {
    await this.#deliver(
      this.#open.find(({ called }) => called !== undefined)!,
      outcome,
      answer,
    );
  }

  /** Delivers an alarm or a call outcome as an entry without a client. */
  async #deliver(action: PendingAction, outcome: string, answer?: string): Promise<void> {
    this.#open = this.#open.filter((open) => open !== action);
    const { value, called } = action;
    const entry = this.next++;
    const message = { request: { entry }, entry, value, later: true };
    await this.#exchange({ ...message, ...(called !== undefined && { called, outcome, answer }) });
  }

  /** Sends a read and returns the response. */
  async read(value: string | object): Promise<string> {
    if (this.resume !== undefined && !this.#has_committed) await this.commit();
    return this.#exchange({
      request: { id: SESSION, no: 1 },
      entry: this.next,
      value: textOf(value),
      read: true,
    });
  }

  /** Requests a snapshot. Resolves with the error, or an empty string on success. */
  async save(path: string): Promise<string> {
    await this.commit();
    return this.#exchange({ entry: this.next, save: path });
  }

  load(path: string, about?: { readonly origin: string; readonly activation: string }): Promise<string> {
    return this.#exchange({ entry: this.next, load: path, ...about });
  }

  /** Waits until the application exits by itself. */
  exited(): Promise<unknown> {
    return this.#program.ended();
  }

  /** Closes the connection, as a stopping node does. */
  async end(): Promise<{ code: number | null; stderr: string }> {
    this.#connection.drop();
    return this.#program.ended();
  }
}

/** Returns a function that starts applications, which are stopped after each test. */
export function useRuns(): (...args: [string, ...string[]]) => Promise<AppRun> {
  const runs: AppRun[] = [];
  const nodes: FakeNode[] = [];
  afterEach(async () => {
    await Promise.all(runs.splice(0).map((run) => run.end()));
    await Promise.all(nodes.splice(0).map((node) => node.stop()));
  });
  return async (...args) => {
    const node = await FakeNode.start();
    nodes.push(node);
    const run = await AppRun.start(node, args);
    runs.push(run);
    return run;
  };
}

function textOf(value: string | object): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}
