import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Agent, request as httpRequest } from 'node:http';
import { basename, join } from 'node:path';
import { requestError } from '../../../../clients/typescript/errors.js';
import type { Answer } from '../../../../clients/typescript/index.js';
import { committedBlocks, filesAt } from '../../../../src/keep/sqlite/committed-state.js';
import { allProcesses } from '../../../../src/process/processes.js';
import {
  differences,
  listDirectory,
  withoutDatabases,
  type Listing,
} from '../../../keep/programs/directories.js';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { eventually, PROJECT } from '../../../support/process.js';
import { ProgramMachine, startAll } from '../../../support/program-machine.js';
import { SeededRandom } from '../../../support/random.js';
import { SEED, reportSeed } from './random.js';
import { expectLinearizable } from './history.js';
import { Load, type LoadOptions } from './load.js';

/** After these times a client tries another machine. */
const CONNECT_TIMEOUT_MS = 500;
const RESPONSE_TIMEOUT_MS = 10_000;

/** A comparison reads all files of all machines. */
const COMPARISON_POLL_MS = 250;

const CHECK =
  'import sqlite3, sys; print(sqlite3.connect(sys.argv[1]).execute("pragma integrity_check").fetchall())';

/** The number of stores that `registers.py` has in a directory. Consecutive keys use different ones. */
export const STORES = 4;

/** Runs `registers.py`, which serves the requests of the key-value application. */
export class RegistersMachine extends ProgramMachine {
  /** The paths of the program's databases. */
  readonly databases = ['rollback.db', 'wal.db'].map((name) => join(this.path, name));
  readonly #script = join(this.directory, 'registers.py');

  override install(): void {
    copyFileSync(join(PROJECT, 'test/system/faults/support/registers.py'), this.#script);
    mkdirSync(this.path);
  }

  get command(): string[] {
    return ['python3', this.#script, `${this.port}`, this.path];
  }

  /** Waits until the program or the replica process runs on this machine, and returns its pid. */
  pidOf(role: 'program' | 'replica'): Promise<number> {
    const hasRole = (pid: number): boolean => {
      const words = wordsOf(pid);
      if (role === 'program') return words[1] === this.#script;
      return words.includes(join(this.node.directory, 'kept'));
    };
    return eventually(`the ${role} process of ${this.node.name}`, () => allProcesses().find(hasRole));
  }

  /** Describes the replicated data. A database is described with its WAL applied. */
  listing(): Listing {
    const databases = this.databases.map((path): [string, string] => [
      basename(path),
      createHash('sha256').update(committedState(path)).digest('hex'),
    ]);
    const { files } = withoutDatabases(listDirectory(this.path));
    return { files: new Map([...files, ...databases]), databases: [] };
  }
}

function committedState(database: string): Buffer {
  return Buffer.concat(Array.from(committedBlocks(filesAt(database)), (block) => Buffer.from(block)));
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
  private constructor(
    readonly all: Cluster,
    readonly machines: readonly RegistersMachine[],
  ) {}

  /** Installs the program on every node, and starts nothing. */
  static async install(all: Cluster): Promise<ProgramCluster> {
    const machines = await RegistersMachine.on(all);
    return new ProgramCluster(all, machines);
  }

  static async start(all: Cluster): Promise<ProgramCluster> {
    const program = await ProgramCluster.install(all);
    await startAll(program.machines);
    return program;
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
      keys: STORES,
      ...options,
    });
  }

  /**
   * Stops the load, and checks that its history is linearizable, that the program has every acknowledged write, and
   * that all replicas are equal and valid.
   */
  async expectConsistent(work: Load): Promise<void> {
    await work.more(1);
    await work.stop();
    await work.readAll();
    await expectLinearizable(work.history);
    await this.#expectAllWrites(work);
    await this.all.settled();
    await this.#untilEqual();
    const { databases } = await this.primary();
    for (const database of databases) this.#expectValid(database);
  }

  /** A history cannot show the loss of a write whose key was written again before any client read it. */
  async #expectAllWrites({ history }: Load): Promise<void> {
    const puts = history.operations.filter((one) => one.op === 'put' && one.return !== undefined);
    expect(puts, 'the acknowledged writes').not.to.be.empty;
    const client = new HttpClient(
      this.machines.map(({ url }) => url),
      1,
    );
    for (const key of new Set(puts.map((put) => put.key))) {
      const response = await eventually(`the values of the key ${key}`, () =>
        client.request(JSON.stringify({ op: 'values', key })).catch(() => undefined),
      );
      const stored = new Set(JSON.parse(response.value) as string[]);
      const lost = puts.filter((put) => put.key === key && !stored.has(put.value)).map(({ value }) => value);
      expect(lost, `the lost writes of the key ${key}`).to.eql([]);
    }
  }

  async #untilEqual(): Promise<void> {
    let found: string[] = [];
    const areEqual = (): true | undefined => {
      try {
        const [first, ...others] = this.machines.map((machine) => machine.listing());
        found = others.flatMap((other) => differences(first!, other));
      } catch (error) {
        // A replica that is still updating its directory may rename or truncate a file meanwhile.
        found = [String(error)];
      }
      return found.length === 0 || undefined;
    };
    await eventually('equal replicas', areEqual, { poll_ms: COMPARISON_POLL_MS, seen: () => found });
  }

  #expectValid(database: string): void {
    const copy = join(this.all.directory, `checked-${basename(database)}`);
    const state = committedState(database);
    expect(state.length, `the size of ${database}`).to.be.above(0);
    writeFileSync(copy, state);
    expect(execFileSync('python3', ['-c', CHECK, copy], { encoding: 'utf8' })).to.equal("[('ok',)]\n");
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
