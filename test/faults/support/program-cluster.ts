import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { Agent, request as httpRequest } from 'node:http';
import { join } from 'node:path';
import { requestError } from '../../../clients/typescript/errors.js';
import type { Answer } from '../../../clients/typescript/index.js';
import { REPLICA_FILES } from '../../../src/keep/replica/replica.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually, PROJECT } from '../../support/process.js';
import { SeededRandom } from '../../support/random.js';
import { SEED, reportSeed } from './random.js';
import { expectLinearizable } from './history.js';
import { Load, type LoadOptions } from './load.js';

/** Each machine has a network of its own, so these are the same everywhere. */
export const FRONT = 8090;
const PORT = 8000;

/** After that a client leaves a machine that doesn't take its connection, or says nothing. */
const CONNECT_MS = 500;
const IDLE_TIMEOUT_MS = 10_000;

const CHECK =
  'import sqlite3, sys; print(sqlite3.connect(sys.argv[1]).execute("pragma integrity_check").fetchall())';

/** A machine with a node, and a folder in which the program has its database. */
export class KeepingMachine {
  readonly node: TestNode;
  readonly folder: string;

  constructor(all: Cluster, node: TestNode) {
    this.node = node;
    this.folder = join(all.directory, `machine-${all.nodes.indexOf(node)}`);
    mkdirSync(this.folder);
    copyFileSync(join(PROJECT, 'test/faults/support/registers.py'), this.#script);
  }

  get #script(): string {
    return join(this.folder, 'registers.py');
  }

  get address(): string {
    return this.node.address;
  }

  async start(): Promise<void> {
    const run = `python3 ${this.#script} ${PORT}`;
    const front = `${this.node.address}:${FRONT}=${PORT}`;
    await this.node.start('--run', run, '--keep', join(this.folder, 'data.db'), '--front', front);
  }

  /** The process of the program, or of the copy, if it runs here. */
  pidOf(what: 'program' | 'copy'): number | undefined {
    const word = what === 'program' ? this.#script : this.#copy;
    return readdirSync('/proc')
      .map(Number)
      .find((pid) => {
        const words = wordsOf(pid);
        return words.includes(word) && !words.includes('--run');
      });
  }

  get #copy(): string {
    return join(this.node.directory, 'kept');
  }

  /** Whether the copy has some parts of a change, and not the last one. */
  get is_within_change(): boolean {
    return existsSync(join(this.#copy, REPLICA_FILES.parts));
  }

  /** The copy's bytes. */
  readCopy(): Buffer {
    return readFileSync(join(this.#copy, 'data.db'));
  }
}

function wordsOf(pid: number): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
  } catch {
    return [];
  }
}

/** Machines that keep one program. */
export class ProgramCluster {
  readonly all: Cluster;
  readonly machines: readonly KeepingMachine[];

  private constructor(all: Cluster) {
    this.all = all;
    this.machines = all.nodes.map((node) => new KeepingMachine(all, node));
  }

  static async start(all: Cluster): Promise<ProgramCluster> {
    const kept = new ProgramCluster(all);
    await Promise.all(kept.machines.map((machine) => machine.start()));
    return kept;
  }

  /** The machine whose program is heard. */
  async primary(among: readonly KeepingMachine[] = this.machines): Promise<KeepingMachine> {
    return eventually('a machine that runs the program', async () => {
      await Promise.resolve();
      const [latest] = among
        .filter(({ node }) => node.running)
        .map((machine) => ({ machine, epoch: lastEpoch(machine.node) }))
        .toSorted((a, b) => b.epoch - a.epoch);
      return latest !== undefined && latest.epoch > 0 ? latest.machine : undefined;
    });
  }

  /** Resolves when another machine goes on with the program. */
  async successor(machine: KeepingMachine): Promise<void> {
    const before = lastEpoch(machine.node);
    await eventually(`a program after epoch ${before}`, () => {
      const isLater = ({ node }: KeepingMachine): boolean => node.running && lastEpoch(node) > before;
      return this.others(machine).some(isLater) ? true : undefined;
    });
  }

  others(...but: readonly KeepingMachine[]): KeepingMachine[] {
    return this.machines.filter((machine) => !but.includes(machine));
  }

  /** Clients that go to all fronts, half of them with a new connection for each request. */
  load(options: Partial<LoadOptions> = {}): Load {
    reportSeed(this.all);
    return new Load({
      client: (number) =>
        new HttpClient(
          this.machines.map(({ address }) => address),
          number,
        ),
      ...options,
    });
  }

  /** Nothing answered is lost, nothing seen was taken back, and all copies are one sound database. */
  async expectConsistent(work: Load): Promise<void> {
    await work.more(1);
    await work.stop();
    await work.readAll();
    await expectLinearizable(work.history);
    await this.all.settled();
    const [first] = this.machines;
    await eventually('equal copies', () => {
      const copies = this.machines.map((machine) => machine.readCopy());
      return copies.every((copy) => copy.length > 0 && copy.equals(copies[0] ?? copy)) ? true : undefined;
    });
    const path = join(this.all.directory, 'checked.db');
    copyFileSync(join(first?.node.directory ?? '', 'kept', 'data.db'), path);
    expect(execFileSync('python3', ['-c', CHECK, path], { encoding: 'utf8' })).to.equal("[('ok',)]\n");
  }
}

/** The number of the last epoch in which this node has started the program. */
function lastEpoch({ process }: TestNode): number {
  const last = process.log('keep-runs').at(-1);
  return Number(/\(epoch (\d+)\)/.exec(last?.msg ?? '')?.[1] ?? 0);
}

/** A client of the program, which speaks plain HTTP. It goes to another address after each failure. */
export class HttpClient {
  readonly #addresses: readonly string[];
  readonly #random: SeededRandom;
  readonly #agent: Agent;
  #address: string | undefined;

  constructor(addresses: readonly string[], number: number) {
    this.#addresses = addresses;
    this.#random = new SeededRandom(SEED + number);
    this.#agent = new Agent({ keepAlive: number % 2 === 0 });
  }

  async request(value: string): Promise<Answer> {
    this.#address ??= this.#addresses[this.#random.below(this.#addresses.length)] ?? '';
    try {
      const text = await this.#post(this.#address, value);
      // The program knows nothing of entries and sessions.
      return { value: text, entry: 0, id: 0, no: 0 };
    } catch (error) {
      this.#address = undefined;
      throw error;
    }
  }

  #post(host: string, body: string): Promise<string> {
    return new Promise((resolve, reject) => {
      let is_connected = false;
      const asked = { id: 0, no: 0, value: body };
      const fail = (error: Error): void =>
        reject(requestError(is_connected ? 'unknown' : 'definite', 'unanswered', error.message, asked));
      const request = httpRequest({ host, port: FRONT, method: 'POST', agent: this.#agent }, (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (piece: string) => (text += piece));
        response.on('error', fail);
        response.on('end', () =>
          response.statusCode === 200 ? resolve(text) : fail(new Error(`status ${response.statusCode}`)),
        );
      });
      request.on('error', fail);
      request.on('socket', (socket) => {
        is_connected = !socket.connecting;
        if (is_connected) return;
        const timer = setTimeout(() => request.destroy(new Error('no way there')), CONNECT_MS);
        socket.once('connect', () => (is_connected = true));
        for (const over of ['connect', 'close']) socket.once(over, () => clearTimeout(timer));
      });
      request.setTimeout(IDLE_TIMEOUT_MS, () => request.destroy(new Error('silence')));
      request.end(body);
    });
  }
}
