import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Agent, request as httpRequest } from 'node:http';
import { join } from 'node:path';
import { requestError } from '../../../clients/typescript/errors.js';
import type { Answer } from '../../../clients/typescript/index.js';
import { committedBlocks, filesAt } from '../../../src/keep/sqlite/committed-state.js';
import { sizeOf } from '../../../src/keep/sqlite/paths.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually, PROJECT } from '../../support/process.js';
import { ProgramMachine, startAll } from '../../support/program-machine.js';
import { SeededRandom } from '../../support/random.js';
import { SEED, reportSeed } from './random.js';
import { expectLinearizable } from './history.js';
import { Load, type LoadOptions } from './load.js';

/** After these times a client tries another machine. */
const CONNECT_TIMEOUT_MS = 500;
const RESPONSE_TIMEOUT_MS = 10_000;

const CHECK =
  'import sqlite3, sys; print(sqlite3.connect(sys.argv[1]).execute("pragma integrity_check").fetchall())';

/** Runs `registers.py`, which serves the requests of the key-value application from a SQLite database. */
export class RegistersMachine extends ProgramMachine {
  readonly path = join(this.directory, 'data.db');
  readonly #script = join(this.directory, 'registers.py');
  readonly #replica_dir = join(this.node.directory, 'kept');

  override install(): void {
    copyFileSync(join(PROJECT, 'test/faults/support/registers.py'), this.#script);
  }

  get command(): string[] {
    return ['python3', this.#script, `${this.port}`];
  }

  /** The pid of the program or of the replica process, if it runs on this machine. */
  pidOf(role: 'program' | 'replica'): number | undefined {
    const word = role === 'program' ? this.#script : this.#replica_dir;
    return readdirSync('/proc')
      .map(Number)
      .find((pid) => {
        const words = wordsOf(pid);
        return words.includes(word) && !words.includes('--run');
      });
  }

  /** The number of bytes in the store, including staged and spooled ones. */
  get stored_bytes(): number {
    const store = join(this.#replica_dir, 'store');
    const paths = [join(this.#replica_dir, 'spool'), ...readdirSync(store).map((name) => join(store, name))];
    return paths.reduce((sum, path) => sum + sizeOf(path), 0);
  }

  /** The database at the `--keep` path, with its WAL applied. */
  get committed(): Buffer {
    return Buffer.concat(Array.from(committedBlocks(filesAt(this.path)), (block) => Buffer.from(block)));
  }
}

function wordsOf(pid: number): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
  } catch {
    return [];
  }
}

/** The machines of one cluster that replicates `registers.py`. */
export class ProgramCluster {
  constructor(
    readonly all: Cluster,
    readonly machines: readonly RegistersMachine[],
  ) {}

  static async start(all: Cluster): Promise<ProgramCluster> {
    const machines = await RegistersMachine.on(all);
    await startAll(machines);
    return new ProgramCluster(all, machines);
  }

  /** The running machine that has started the program in the latest epoch. */
  primary(): Promise<RegistersMachine> {
    return eventually('a machine that runs the program', () =>
      this.machines
        .filter(({ node }) => node.running && lastEpoch(node) > 0)
        .toSorted((a, b) => lastEpoch(b.node) - lastEpoch(a.node))
        .at(0),
    );
  }

  /** Resolves when another machine has started the program in a later epoch. */
  async successor(machine: RegistersMachine): Promise<void> {
    const before = lastEpoch(machine.node);
    await eventually(`a program after epoch ${before}`, () => {
      const isLater = ({ node }: RegistersMachine): boolean => node.running && lastEpoch(node) > before;
      return this.others(machine).some(isLater) ? true : undefined;
    });
  }

  others(...excluded: readonly RegistersMachine[]): RegistersMachine[] {
    return this.machines.filter((machine) => !excluded.includes(machine));
  }

  /** Starts clients that use all proxies. Half of them open a new connection for each request. */
  load(options: Partial<LoadOptions> = {}): Load {
    reportSeed(this.all);
    return new Load({
      client: (number) =>
        new HttpClient(
          this.machines.map(({ url }) => url),
          number,
        ),
      ...options,
    });
  }

  /** Stops the load, and checks that its history is linearizable and that all replicas are equal and valid. */
  async expectConsistent(work: Load): Promise<void> {
    await work.more(1);
    await work.stop();
    await work.readAll();
    await expectLinearizable(work.history);
    await this.all.settled();
    await eventually('equal replicas', () => {
      const copies = this.machines.map((machine) => machine.committed);
      return copies.every((copy) => copy.length > 0 && copy.equals(copies[0] ?? copy)) ? true : undefined;
    });
    const path = join(this.all.directory, 'checked.db');
    writeFileSync(path, this.machines[0]!.committed);
    expect(execFileSync('python3', ['-c', CHECK, path], { encoding: 'utf8' })).to.equal("[('ok',)]\n");
  }
}

/** The number of the last epoch in which this node has started the program. */
function lastEpoch({ process }: TestNode): number {
  const last = process.log('keep-runs').at(-1);
  return Number(last?.['epoch'] ?? 0);
}

interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Buffer;
}

interface HttpResponse {
  readonly status: number;
  readonly body: Buffer;
}

/** A client of the program. After each failure it selects a proxy at random. */
export class HttpClient {
  readonly #urls: readonly string[];
  readonly #random: SeededRandom;
  readonly #agent: Agent;
  #url: string | undefined;

  constructor(urls: readonly string[], number: number) {
    this.#urls = urls;
    this.#random = new SeededRandom(SEED + number);
    this.#agent = new Agent({ keepAlive: number % 2 === 0 });
  }

  /** Posts `value`, and rejects unless the status is 200. */
  async request(value: string): Promise<Answer> {
    const { status, body } = await this.send({ method: 'POST', path: '/', body: value });
    // The program has no entries or sessions.
    if (status === 200) return { value: body.toString(), entry: 0, id: 0, no: 0 };
    this.#url = undefined;
    throw requestError('unknown', 'unanswered', `status ${status}`, { id: 0, no: 0, value });
  }

  async send(request: HttpRequest): Promise<HttpResponse> {
    this.#url ??= this.#urls[this.#random.below(this.#urls.length)] ?? '';
    try {
      return await this.#sendTo(this.#url, request);
    } catch (error) {
      this.#url = undefined;
      throw error;
    }
  }

  #sendTo(url: string, { method, path, headers, body }: HttpRequest): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      let is_connected = false;
      const identity = { id: 0, no: 0, value: typeof body === 'string' ? body : '' };
      const fail = (error: Error): void =>
        reject(requestError(is_connected ? 'unknown' : 'definite', 'unanswered', error.message, identity));
      const request = httpRequest(new URL(path, url), { method, headers, agent: this.#agent }, (response) => {
        const pieces: Buffer[] = [];
        response.on('data', (piece: Buffer) => pieces.push(piece));
        response.on('error', fail);
        response.on('end', () => resolve({ status: response.statusCode!, body: Buffer.concat(pieces) }));
      });
      request.on('error', fail);
      request.on('socket', (socket) => {
        is_connected = !socket.connecting;
        if (is_connected) return;
        const timer = setTimeout(() => request.destroy(new Error('connection timeout')), CONNECT_TIMEOUT_MS);
        socket.once('connect', () => (is_connected = true));
        for (const event of ['connect', 'close']) socket.once(event, () => clearTimeout(timer));
      });
      request.setTimeout(RESPONSE_TIMEOUT_MS, () => request.destroy(new Error('response timeout')));
      request.end(body);
    });
  }
}
