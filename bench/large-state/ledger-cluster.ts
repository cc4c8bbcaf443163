import { execFile } from 'node:child_process';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from '../../clients/typescript/client.js';
import type { Address, AgentStatus } from '../../src/index.js';
import { substitute } from '../../test/support/patterns.js';
import { BenchNode } from '../node.js';
import { LOOPBACK, PROJECT } from '../paths.js';
import { freePorts } from '../ports.js';
import { until } from '../wait.js';

const run = promisify(execFile);

const LEDGER = join(PROJECT, 'bench', 'large-state', 'ledger.py');

const POLL_MS = 100;

/** Longer than the limit that a node sets for its own stop. */
const STOP_TIMEOUT_MS = 120_000;

/** A node, and the working directory that contains its data directory, its log and its database. */
export interface Machine {
  readonly node: BenchNode;
  readonly home: string;
}

export interface LedgerOptions {
  /** The `paxosd.js` of the checkout, whose Python SDK is used too. */
  readonly script: string;
  readonly directory: string;
  /** The limit of each wait. */
  readonly timeout_ms: number;
}

/** Three nodes with default settings that run `ledger.py`, each in its own directory. */
export class LedgerCluster {
  members: readonly Machine[] = [];
  /** Includes the machines that are not members. */
  readonly machines = new Set<Machine>();
  readonly #env: Readonly<Record<string, string>>;
  #version = 1;

  constructor(readonly options: LedgerOptions) {
    const sdk = join(options.script, '..', '..', '..', '..', 'clients', 'python');
    this.#env = { PYTHONPATH: sdk, PYTHONPYCACHEPREFIX: join(options.directory, 'bytecode') };
  }

  async start(): Promise<void> {
    const addresses = (await freePorts(3)).map(addressOf);
    for (const address of addresses) {
      const peers = addresses.filter((other) => other !== address);
      this.members = [...this.members, await this.#machine(address, peers, [])];
    }
    await Promise.all(this.members.map(({ node }) => node.init()));
    await this.startAll();
  }

  /** Prepares a machine without a data directory. With `join`, it joins the cluster when it starts. */
  async newMachine(join_at?: Machine): Promise<Machine> {
    const [port] = await freePorts(1);
    const flags = join_at ? ['--listen', `${LOOPBACK}:${port}`, '--join', join_at.node.name] : [];
    return this.#machine(addressOf(port), [], flags);
  }

  async #machine(address: Address, peers: readonly Address[], flags: readonly string[]): Promise<Machine> {
    const { script, directory } = this.options;
    const home = join(directory, `machine-${address.port}`);
    await mkdir(home, { recursive: true });
    const [http] = await freePorts(1);
    const node = new BenchNode({
      script,
      address,
      peers,
      http: addressOf(http),
      directory: home,
      within: ['env', '-C', home],
      env: this.#env,
      flags: ['--app', 'python3 ledger.py', '--app-on', 'all', ...flags],
      node_flags: [],
    });
    const machine = { node, home };
    this.machines.add(machine);
    await this.install(machine);
    return machine;
  }

  /** Makes `install` use a new version. From the third on, its `load` adds an index. */
  nextVersion(): void {
    this.#version++;
  }

  async install({ home }: Machine): Promise<void> {
    const line = `HAS_AMOUNT_INDEX = ${this.#version >= 3 ? 'True' : 'False'}  # version ${this.#version}`;
    const source = await readFile(LEDGER, 'utf8');
    await writeFile(join(home, 'ledger.py'), substitute(source, ['HAS_AMOUNT_INDEX = False', line]));
  }

  client(machines = this.members): Client {
    return new Client({
      servers: machines.map(({ node }) => node.name),
      timeout_ms: this.options.timeout_ms,
    });
  }

  async paxosd(...words: readonly string[]): Promise<void> {
    const { script, timeout_ms } = this.options;
    await run(process.execPath, [script, ...words], { timeout: timeout_ms });
  }

  /** Runs a command of `ledger.py` on the machine's database, and resolves to its output. */
  async ledger({ home }: Machine, command: 'digest' | 'time'): Promise<string> {
    const env = { ...process.env, ...this.#env };
    return (await run('python3', ['ledger.py', command], { cwd: home, env })).stdout.trim();
  }

  /** Polls the statuses of `machines` until `find` returns a value. It is skipped while a node does not respond. */
  until<T>(
    what: string,
    find: (statuses: readonly AgentStatus[]) => T | undefined,
    machines = this.members,
  ): Promise<T> {
    const poll = async (): Promise<T | undefined> => {
      const statuses = await Promise.all(machines.map(({ node }) => node.status()));
      return statuses.every((status) => status !== undefined) ? find(statuses) : undefined;
    };
    return until(what, this.options.timeout_ms, poll, POLL_MS);
  }

  async ready(machines = this.members): Promise<void> {
    await this.until('ready nodes', (all) => all.every(({ ready }) => ready) || undefined, machines);
  }

  /** Resolves to the members, with the leader last. */
  byRole(): Promise<[Machine, Machine, Machine]> {
    return this.until('a leader', (all) => {
      const leader = this.members[all.findIndex(({ role }) => role === 'leader')];
      const [first, second] = this.members.filter((machine) => machine !== leader);
      return first && second && leader && [first, second, leader];
    });
  }

  stop({ node }: Machine): Promise<void> {
    return node.end('SIGTERM', STOP_TIMEOUT_MS);
  }

  /** Starts the members that are stopped, and waits until all are ready. */
  async startAll(): Promise<void> {
    await Promise.all(this.members.filter(({ node }) => !node.running).map(({ node }) => node.start()));
    await this.ready();
  }

  async kill(): Promise<void> {
    await Promise.all([...this.machines].map(({ node }) => node.end('SIGKILL')));
  }

  async discard(machine: Machine): Promise<void> {
    await machine.node.end('SIGKILL');
    this.machines.delete(machine);
    await rm(machine.home, { recursive: true, force: true, maxRetries: 5 });
  }
}

function addressOf(port: number | undefined): Address {
  return { address: LOOPBACK, port: String(port) };
}
