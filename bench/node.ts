import { spawn, type ChildProcess } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Address, AgentStatus } from '../src/index.js';
import { fetchStatus } from '../src/cli/commands/http-status.js';
import { formatAddress } from '../src/core/types/address.js';
import { endWithBench } from './children.js';
import type { BenchKey } from './key.js';
import { PAXOSD } from './paths.js';
import { BenchError } from './wait.js';

/** Recovering a long journal takes seconds, so a node that takes this long has hung. */
const START_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 15_000;
const STATUS_TIMEOUT_MS = 2_000;

/** Number of log lines included in an error. */
const MAX_ERROR_LINES = 20;

/** For example, a longer leader timeout on a busy machine. */
const MORE_FLAGS = process.env['BENCH_FLAGS']?.split(' ') ?? [];

export interface BenchNodeOptions {
  /** The `paxosd.js` to run, by default `PAXOSD`. */
  readonly script?: string;
  readonly address: Address;
  readonly http: Address;
  readonly peers: readonly Address[];
  readonly directory: string;
  /** The command prefix that runs a program on the node's host. */
  readonly within?: readonly string[];
  readonly key?: BenchKey | undefined;
  /** Additional environment variables. */
  readonly env: Readonly<Record<string, string>>;
  /** Additional flags for `paxosd start`. */
  readonly flags: readonly string[];
  /** Flags for Node.js, such as the profiler's. */
  readonly node_flags: readonly string[];
}

/** A node process that can be restarted. */
export class BenchNode {
  readonly address: Address;
  readonly name: string;
  readonly directory: string;
  readonly #options: BenchNodeOptions;
  #child: ChildProcess | undefined;
  #lines: string[] = [];

  constructor(options: BenchNodeOptions) {
    this.#options = options;
    this.address = options.address;
    this.name = `${options.address.address}:${options.address.port}`;
    this.directory = join(options.directory, `node-${options.address.port}`);
  }

  /** The address of its HTTP port. */
  get http(): string {
    return formatAddress(this.#options.http);
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get running(): boolean {
    return this.#child !== undefined;
  }

  /** Runs `paxosd init`. */
  async init(): Promise<void> {
    const { peers, script = PAXOSD } = this.#options;
    const list = peers.map(({ address, port }) => `${address}:${port}`).join(',');
    const words = ['init', '--listen', this.name, '--data-dir', this.directory, '--insecure'];
    const command = this.#command([script, ...words, ...(list === '' ? [] : ['--peers', list])]);
    const child = spawn(...command, { stdio: ['ignore', 'ignore', 'inherit'] });
    endWithBench(child);
    const [code] = (await once(child, 'exit')) as [number | null];
    if (code !== 0) throw new BenchError(`paxosd init of ${this.name} exited with ${code ?? 'a signal'}`);
  }

  /** Runs `paxosd start`. Resolves when the node listens. */
  start(): Promise<void> {
    const { key, flags, node_flags, env, script = PAXOSD } = this.#options;
    const words = ['start', '--data-dir', this.directory, '--http', this.http];
    words.push(...(key === undefined ? ['--insecure'] : ['--key', key.path]));
    const format = ['--log-format', 'json'];
    const command = this.#command([...node_flags, script, ...words, ...format, ...flags, ...MORE_FLAGS]);
    const child = spawn(...command, {
      stdio: ['ignore', 'ignore', 'pipe'],
      env: { ...process.env, LOG_LEVEL: 'info', ...env },
    });
    this.#child = endWithBench(child);
    this.#lines = [];
    const file = createWriteStream(`${this.directory}.log`, { flags: 'a' });
    child.once('exit', () => {
      if (this.#child === child) this.#child = undefined;
    });
    return new Promise((resolve, reject) => {
      const fail = (what: string): void => {
        reject(new BenchError(`${this.name} ${what}:\n${this.#lines.join('\n')}`));
      };
      const timer = setTimeout(() => fail('did not start'), START_TIMEOUT_MS);
      createInterface({ input: child.stderr })
        .on('line', (line) => {
          file.write(`${line}\n`);
          this.#keep(line);
          if (line.includes('"code":"started"')) {
            clearTimeout(timer);
            resolve();
          }
        })
        .on('close', () => {
          clearTimeout(timer);
          file.end();
          fail('exited during startup');
        });
    });
  }

  /** Returns the command that runs Node.js with these words on the node's host. */
  #command(words: readonly string[]): [program: string, words: string[]] {
    const [program = '', ...rest] = [...(this.#options.within ?? []), process.execPath, ...words];
    return [program, rest];
  }

  #keep(line: string): void {
    this.#lines.push(line);
    if (this.#lines.length > MAX_ERROR_LINES) this.#lines.shift();
  }

  /** Returns undefined while the node does not respond. */
  async status(): Promise<AgentStatus | undefined> {
    const { http, key } = this.#options;
    const answer = await fetchStatus(http, STATUS_TIMEOUT_MS, key?.credentials);
    return answer.ok ? answer.status : undefined;
  }

  /** Sends SIGKILL. */
  kill(): void {
    this.#child?.kill('SIGKILL');
  }

  /** Sends a signal and waits for the exit. Sends SIGKILL after `timeout_ms`. */
  async end(signal: 'SIGTERM' | 'SIGKILL', timeout_ms = STOP_TIMEOUT_MS): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    const gone = once(child, 'exit');
    child.kill(signal);
    const timer = setTimeout(() => child.kill('SIGKILL'), timeout_ms);
    await gone;
    clearTimeout(timer);
  }
}
