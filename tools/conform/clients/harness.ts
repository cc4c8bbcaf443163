import { ViolationMonitor } from '../harness/violation-monitor.js';
import { fill, Subject } from '../harness/subject.js';
import { Violation } from '../common/check.js';
import { Transcript } from '../common/transcript.js';
import { JsonDriver, LineDriver, type ClientDriver, type ClientResult } from './client-driver.js';
import { MockCluster } from './mock-cluster.js';

export interface ClientOptions {
  readonly command: readonly string[];
  /** The program implements the JSON driver protocol (clients/README.md, "Driver") instead of plain lines. */
  readonly is_driver: boolean;
  /** The timeout for a response. */
  readonly timeout_ms: number;
}

const NODES = 3;

/** Simulates a cluster for a client program, which is started on first use. */
export class ClientHarness {
  readonly violations = new ViolationMonitor();
  readonly timeout_ms: number;
  readonly nodes: MockCluster;
  readonly #options: ClientOptions;
  readonly transcript = new Transcript();
  #subject: Subject | undefined;
  #driver: ClientDriver | undefined;

  private constructor(options: ClientOptions) {
    this.#options = options;
    this.timeout_ms = options.timeout_ms;
    this.nodes = new MockCluster(this.transcript, this.violations);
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
  #start(nodes: readonly number[]): ClientDriver {
    const servers = nodes.map((node) => this.nodes.addressOf(node)).join(',');
    const command = fill(this.#options.command, { servers });
    const subject = new Subject(command, { PAXOS_SERVERS: servers }, this.transcript);
    this.#subject = subject;
    const loaded = subject.loaded(this.nodes.connected);
    return this.#options.is_driver
      ? new JsonDriver(subject, loaded, servers, this.violations)
      : new LineDriver(subject, loaded);
  }

  /** Starts the client with only these nodes' addresses. Must be called before the first request. */
  startWith(...nodes: readonly number[]): void {
    this.#driver = this.#start(nodes);
  }

  get driver(): ClientDriver {
    this.#driver ??= this.#start(Array.from({ length: NODES }, (_, node) => node));
    return this.#driver;
  }

  /** Has the client submit `value` and returns its result. A timeout is a violation. */
  async sendRequest(value: string): Promise<ClientResult> {
    this.transcript.note(`submitting ${JSON.stringify(value)} through the client`);
    const result = await this.driver.sendRequest(value, this.timeout_ms);
    const { hasConnected } = this.nodes;
    if (result !== undefined && (hasConnected || result.answer !== undefined)) return result;
    const never = hasConnected ? '' : 'never connected and ';
    const what =
      result === undefined
        ? `nothing for ${JSON.stringify(value)} within ${this.timeout_ms} ms`
        : JSON.stringify(result);
    throw new Violation(`the client ${never}returned ${what}`);
  }

  /** Asserts that the client returns the correct response for `value`. */
  async expectResponse(value: string, result?: ClientResult): Promise<void> {
    const { answer, ...failure } = result ?? (await this.sendRequest(value));
    const right = this.nodes.responseFor(value);
    if (answer === right) return;
    const found = answer === undefined ? JSON.stringify(failure) : JSON.stringify(answer);
    throw new Violation(
      `for ${JSON.stringify(value)} the client returned ${found}; expected ${JSON.stringify(right)}`,
    );
  }

  /** Asserts that the client either reports a failure or returns the correct response. */
  async expectResponseOrFailure(value: string): Promise<ClientResult> {
    const result = await this.sendRequest(value);
    if (result.answer !== undefined) await this.expectResponse(value, result);
    return result;
  }

  async close(): Promise<void> {
    await this.#subject?.end();
    await this.nodes.close();
  }
}
