import { request, type OutgoingHttpHeaders } from 'node:http';
import { text } from 'node:stream/consumers';
import { LOOPBACK } from './cluster-ports.js';
import { Program } from './process.js';

/** The network location of a node. */
export interface Host {
  readonly address: string;
  /** The command prefix that runs a program on this host. */
  readonly within: readonly string[];
}

export const LOCAL_HOST: Host = { address: LOOPBACK, within: [] };

export interface HttpOptions {
  /** POST if there is a body, otherwise GET. */
  readonly method?: string;
  readonly body?: string | undefined;
  readonly headers?: OutgoingHttpHeaders;
  readonly token?: string | undefined;
  readonly timeout_ms?: number;
}

/** Without a complete response, the status is 0 and the body is the error. */
export interface HttpResponse {
  readonly status: number;
  readonly body: string;
}

/** A running node responds within this time even on a busy machine. */
const HTTP_TIMEOUT_MS = 5_000;

/** Sends one request on a new connection. Never rejects. */
export function http(url: string, options: HttpOptions = {}): Promise<HttpResponse> {
  const { body, method = body === undefined ? 'GET' : 'POST', token, timeout_ms = HTTP_TIMEOUT_MS } = options;
  const headers = { ...options.headers, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
  return new Promise((resolve) => {
    const fail = (error: unknown): void => resolve({ status: 0, body: String(error) });
    request(url, { method, headers, agent: false, signal: AbortSignal.timeout(timeout_ms) }, (response) => {
      text(response).then((received) => resolve({ status: response.statusCode ?? 0, body: received }), fail);
    })
      .on('error', fail)
      .end(body);
  });
}

/**
 * The base of every test with real nodes: a host that runs one node process after another, and the node's HTTP
 * port. A subclass adds the node's files and its command line.
 */
export class NodeHost {
  readonly #incarnations: Program[] = [];

  constructor(
    /** Identifies the node in failure reports. */
    readonly name: string,
    readonly host: Host,
    readonly http_port: string,
    private readonly http_timeout_ms = HTTP_TIMEOUT_MS,
  ) {}

  /** The process of each incarnation, oldest first. */
  get incarnations(): readonly Program[] {
    return this.#incarnations;
  }

  /** The process of the latest incarnation. */
  get process(): Program {
    const latest = this.#incarnations.at(-1);
    if (latest === undefined) throw new Error(`${this.name} was never started`);
    return latest;
  }

  get running(): boolean {
    return this.#incarnations.at(-1)?.running === true;
  }

  /** The output of all incarnations, for a failure report. */
  get output(): string {
    return this.#incarnations
      .map(({ pid, stderr, stdout }) => `--- ${this.name}, pid ${pid}\n${stdout}${stderr}`)
      .join('');
  }

  /** Spawns the next incarnation without waiting. */
  protected spawn(command: readonly string[], options: { env?: NodeJS.ProcessEnv; cwd: string }): Program {
    this.#incarnations.push(new Program(this.name, [...this.host.within, ...command], options));
    return this.process;
  }

  /** Sends a request to the node's HTTP port, or to another `port` of its host. */
  request(
    path: string,
    { port = this.http_port, ...options }: HttpOptions & { port?: number | string } = {},
  ): Promise<HttpResponse> {
    return http(`http://${this.host.address}:${port}${path}`, {
      timeout_ms: this.http_timeout_ms,
      ...options,
    });
  }

  /** Whether a health check such as `/readyz` succeeds. */
  async passes(path: string): Promise<boolean> {
    return (await this.request(path)).status === 200;
  }
}
