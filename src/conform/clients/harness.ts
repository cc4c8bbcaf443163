import { Alarm } from '../harness/alarm.js';
import { fill, Subject } from '../harness/subject.js';
import { Broken } from '../common/check.js';
import { Transcript } from '../common/transcript.js';
import { DriverAsker, LineAsker, type Asker, type Told } from './asker.js';
import { StandIn } from './stand-in.js';

export interface ClientOptions {
  readonly command: readonly string[];
  /** The program implements the JSON driver protocol (clients/README.md, "Driver") instead of plain lines. */
  readonly is_driver: boolean;
  /** The timeout for a response. */
  readonly patience_ms: number;
}

const NODES = 3;

/** Simulates a cluster for a client program, which is started on first use. */
export class ClientHarness {
  readonly alarm = new Alarm();
  readonly patience_ms: number;
  readonly nodes: StandIn;
  readonly #options: ClientOptions;
  readonly transcript = new Transcript();
  #subject: Subject | undefined;
  #asker: Asker | undefined;

  private constructor(options: ClientOptions) {
    this.#options = options;
    this.patience_ms = options.patience_ms;
    this.nodes = new StandIn(this.transcript, this.alarm);
  }

  static async open(options: ClientOptions): Promise<ClientHarness> {
    const harness = new ClientHarness(options);
    await harness.nodes.open(NODES);
    return harness;
  }

  get is_driver(): boolean {
    return this.#options.is_driver;
  }

  /** Starts the client with the addresses of `nodes`. */
  #start(nodes: readonly number[]): Asker {
    const servers = nodes.map((node) => this.nodes.addressOf(node)).join(',');
    const command = fill(this.#options.command, { servers });
    const subject = new Subject(command, { PAXOS_SERVERS: servers }, this.transcript);
    this.#subject = subject;
    const loaded = subject.loaded(this.nodes.connected);
    return this.#options.is_driver
      ? new DriverAsker(subject, loaded, servers, this.alarm)
      : new LineAsker(subject, loaded);
  }

  /** Starts the client with only these nodes' addresses. Must be called before the first request. */
  knows(...nodes: readonly number[]): void {
    this.#asker = this.#start(nodes);
  }

  get asker(): Asker {
    this.#asker ??= this.#start(Array.from({ length: NODES }, (_, node) => node));
    return this.#asker;
  }

  /** Has the client submit `value` and returns its result. A timeout is a violation. */
  async ask(value: string): Promise<Told> {
    this.transcript.note(`the client is to ask ${JSON.stringify(value)}`);
    const told = await this.asker.ask(value, this.patience_ms);
    const { hasConnected } = this.nodes;
    if (told !== undefined && (hasConnected || told.answer !== undefined)) return told;
    const never = hasConnected ? '' : 'has never connected, and ';
    const what =
      told === undefined
        ? `nothing of ${JSON.stringify(value)} for ${this.patience_ms} ms`
        : JSON.stringify(told);
    throw new Broken(`it ${never}says ${what}`);
  }

  /** Asserts that the client returns the correct response for `value`. */
  async answered(value: string, told?: Told): Promise<void> {
    const { answer, ...failure } = told ?? (await this.ask(value));
    const right = this.nodes.answerTo(value);
    if (answer === right) return;
    const found = answer === undefined ? JSON.stringify(failure) : JSON.stringify(answer);
    throw new Broken(
      `asked ${JSON.stringify(value)}, it says ${found}; the answer was ${JSON.stringify(right)}`,
    );
  }

  /** Asserts that the client either reports a failure or returns the correct response. */
  async answeredOrFailed(value: string): Promise<Told> {
    const told = await this.ask(value);
    if (told.answer !== undefined) await this.answered(value, told);
    return told;
  }

  async close(): Promise<void> {
    await this.#subject?.end();
    await this.nodes.close();
  }
}
