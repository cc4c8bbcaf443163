import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, type ClientOptions } from '../../clients/typescript/index.js';
import { initialise } from '../../src/index.js';
import type { AgentStatus } from '../../src/server/monitoring/status.js';
import { freePorts } from './cluster-ports.js';
import { LOCAL_HOST, NodeHost, type Host } from './node-host.js';
import {
  eventually,
  paxosd,
  PAXOSD,
  WAIT_TIMEOUT_MS,
  Program,
  PROJECT,
  runToEnd,
  type End,
} from './process.js';
import { plainFlags, testToken } from './keyed.js';
import { RawClient, type Place, type Raw } from './process-wire.js';

/**
 * Short enough for fast tests, and long enough to avoid spurious elections on a busy machine. More frequent heartbeats
 * would use a large share of two cores.
 */
const QUICK_FLAGS = ['--heartbeat-ms', '100', '--leader-timeout-ms', '500'];

/** For tests that rely on an unchanged primary: a stall on a busy machine causes no pause and no failover. */
export const STABLE_PRIMARY_FLAGS = ['--leader-timeout-ms', '2000'];

/** Small, so that a segment is created quickly and tests can fill several. */
export const SEGMENT_BYTES = 1024 * 1024;

/** The interval for polling the status of all nodes. Each poll costs a node several milliseconds. */
const ALL_POLL_MS = 60;

/** The number of attempts to create a cluster when another process takes one of its ports. */
const MAX_PORT_TRIES = 3;

export interface ClusterOptions {
  readonly nodes: number;
  /** One per node. By default, all nodes run on loopback. */
  readonly hosts?: readonly Host[];
  /** The application's command. Without one, nodes echo each value. */
  readonly app?: string;
  /** Additional flags for `paxosd start`. */
  readonly flags?: readonly string[];
  /** Use the default timeouts instead of `QUICK_FLAGS`. */
  readonly default_times?: boolean;
  readonly env?: NodeJS.ProcessEnv;
  /** The size of a journal segment. */
  readonly segment_bytes?: number;
  /** The indices of the nodes to start initially; all by default. */
  readonly starting?: readonly number[];
}

/** One entry of the log, as it was streamed. */
export interface LogEntry {
  readonly entry: number;
  readonly id: number;
  readonly no: number;
  readonly noset: boolean;
  readonly value: string;
}

/** A node of a test cluster. Its name is `HOST:PORT`. */
export class TestNode extends NodeHost implements Place {
  readonly address: string;
  readonly port: string;
  readonly directory: string;
  /** The command prefix that runs a program on the node's host. */
  readonly within: readonly string[];
  /** The `paxosd` script that its next start runs; compatibility tests set that of an earlier release. */
  script: string = PAXOSD;
  /** Flags of this node alone, for its next starts. */
  own_flags: readonly string[] = [];
  readonly #flags: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  readonly #cwd: string;

  constructor(options: {
    host: Host;
    port: number;
    http_port: number;
    directory: string;
    flags: readonly string[];
    env: NodeJS.ProcessEnv;
    cwd: string;
  }) {
    super(`${options.host.address}:${options.port}`, options.host, String(options.http_port));
    this.address = options.host.address;
    this.within = options.host.within;
    this.port = String(options.port);
    this.directory = options.directory;
    this.#flags = options.flags;
    this.#env = options.env;
    this.#cwd = options.cwd;
  }

  /** Spawns the node without waiting. */
  launch(...flags: readonly string[]): Program {
    return this.launchUnder([], ...flags);
  }

  /** Spawns the node under a prefix that execs its arguments, such as `env` or `strace -D`. */
  launchUnder(prefix: readonly string[], ...flags: readonly string[]): Program {
    const http = ['--http', `${this.address}:${this.http_port}`];
    const start = [
      process.execPath,
      this.script,
      'start',
      '--data-dir',
      this.directory,
      ...http,
      ...this.#flags,
      ...this.own_flags,
      ...flags,
    ];
    // On a host of its own, a proxy needs an explicit mode. Earlier releases have this one by default.
    const needs_mode =
      this.script === PAXOSD && this.address !== LOCAL_HOST.address && start.includes('--front');
    if (needs_mode && !start.includes('--front-mode')) start.push('--front-mode', 'tcp');
    return this.spawn([...prefix, ...start], { env: this.#env, cwd: this.#cwd });
  }

  /** Starts the node and waits until it listens. */
  async start(...flags: readonly string[]): Promise<void> {
    await this.launch(...flags).logged('started');
  }

  /** Starts a node that is expected to exit with an error, and returns its exit code and stderr. */
  async refusal(...flags: readonly string[]): Promise<{ code: number | null; text: string }> {
    const program = this.launch(...flags);
    const end = await program.over(`the refusal of ${this.name}`);
    return { code: end.code, text: program.stderr };
  }

  kill(): Promise<End> {
    return this.process.end('SIGKILL');
  }

  /** Fetches `/status`; undefined if the request fails. */
  async status(): Promise<AgentStatus | undefined> {
    const { status, body } = await this.get('/status');
    return status === 200 ? (body as unknown as AgentStatus) : undefined;
  }

  /** Sends an HTTP GET request. The status is 0 without a response. */
  async get(path: string): Promise<{ status: number; body: Record<string, unknown> }> {
    const { status, body } = await this.request(path, { token: testToken() });
    try {
      return { status, body: JSON.parse(body) as Record<string, unknown> };
    } catch {
      return { status: 0, body: {} };
    }
  }

  /** Resolves with the status once `test` holds. */
  async until(
    description: string,
    test: (status: AgentStatus) => boolean,
    timeout_ms = WAIT_TIMEOUT_MS,
  ): Promise<AgentStatus> {
    let last: AgentStatus | undefined;
    const poll = async (): Promise<AgentStatus | undefined> => {
      last = await this.status();
      return last !== undefined && test(last) ? last : undefined;
    };
    return eventually(`${description} at ${this.name}`, poll, { timeout_ms, seen: () => last });
  }
}

/** A set of nodes with their clients and auxiliary programs. `release` stops all of them. */
export class Cluster {
  readonly directory: string;
  /** All nodes, including stopped and removed ones. */
  readonly nodes: TestNode[] = [];
  readonly #clients: Client[] = [];
  readonly #connections: RawClient[] = [];
  readonly #others: Program[] = [];
  readonly #notes = new Set<string>();

  readonly #make: (port: number, http_port: number, host?: Host) => TestNode;

  private constructor(directory: string, ports: readonly number[], options: ClusterOptions) {
    this.directory = directory;
    const flags = [
      ...(options.default_times === true ? [] : QUICK_FLAGS),
      ...(options.hosts === undefined ? [] : plainFlags()),
      ...['--segment-bytes', String(options.segment_bytes ?? SEGMENT_BYTES)],
      ...(options.app === undefined ? [] : ['--app', options.app]),
      ...(options.flags ?? []),
    ];
    this.#make = (port, http_port, host = LOCAL_HOST) => {
      const data_dir = join(directory, String(this.nodes.length));
      const node = new TestNode({
        host,
        port,
        http_port,
        directory: data_dir,
        flags,
        env: options.env ?? {},
        cwd: directory,
      });
      this.nodes.push(node);
      return node;
    };
    for (let i = 0; i < options.nodes; i++) {
      this.#make(ports[i]!, ports[options.nodes + i]!, options.hosts?.[i]);
    }
  }

  /** Initializes the data directories without starting any node. */
  static async create(options: ClusterOptions): Promise<Cluster> {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-'));
    const ports = await freePorts(2 * options.nodes);
    const { segment_bytes = SEGMENT_BYTES } = options;
    const cluster = new Cluster(directory, ports, options);
    const agents = cluster.nodes.map(({ address, port }) => ({ address, port }));
    for (const [i, self] of agents.entries()) {
      await initialise(cluster.nodes[i]!.directory, { self, agents, segment_bytes });
    }
    return cluster;
  }

  /** Adds a node without creating its data directory. */
  async another(host?: Host): Promise<TestNode> {
    const [port = 0, http_port = 0] = await freePorts(2);
    return this.#make(port, http_port, host);
  }

  /** Creates and starts a cluster. Retries on other ports if another process has taken one. */
  static async started(options: ClusterOptions): Promise<Cluster> {
    for (let tries = 1; ; tries++) {
      const cluster = await Cluster.create(options);
      try {
        const { starting } = options;
        await cluster.start(cluster.nodes.filter((_, i) => starting?.includes(i) ?? true));
        return cluster;
      } catch (error) {
        const output = cluster.output;
        await cluster.release();
        if (tries < MAX_PORT_TRIES && /EADDRINUSE|in use|taken/.test(output)) continue;
        throw error;
      }
    }
  }

  /** The addresses of all nodes, in the format of the client's `servers` option. */
  get servers(): string {
    return this.nodes.map(({ name }) => name).join(',');
  }

  get running(): TestNode[] {
    return this.nodes.filter(({ running }) => running);
  }

  get output(): string {
    const others = this.#others.map(({ name, stdout, stderr }) => `--- ${name}\n${stdout}${stderr}`);
    const notes = [...this.#notes].map((text) => `--- ${text}\n`);
    return [...notes, ...this.nodes.map(({ output }) => output), ...others].join('');
  }

  /** Adds a line to the failure report in `output`. */
  note(text: string): void {
    this.#notes.add(text);
  }

  /** Starts those of `nodes` that are not running. */
  async start(nodes: readonly TestNode[] = this.nodes): Promise<void> {
    await Promise.all(nodes.filter(({ running }) => !running).map((node) => node.start()));
  }

  /** Waits until all of `among` agree on a leader that is one of them. */
  async leader(among: readonly TestNode[] = this.running): Promise<TestNode> {
    let last: unknown;
    return eventually(
      'a leader that all nodes follow',
      async () => {
        const all = await Promise.all(among.map((node) => node.status()));
        last = all.map((status) => [status?.role, status?.leader, status?.promised_round]);
        const name = all[0]?.leader;
        const agreed = all.every((status) => status !== undefined && status.leader === name);
        const leads = all.some((status) => status?.role === 'leader' && status.address === name);
        return agreed && leads ? this.nodes.find((node) => node.name === name) : undefined;
      },
      { poll_ms: ALL_POLL_MS, seen: () => last },
    );
  }

  /** Returns the leader and the followers among the running nodes. */
  async roles(): Promise<{ leader: TestNode; follower: TestNode; followers: TestNode[] }> {
    const leader = await this.leader();
    const followers = this.running.filter((node) => node !== leader);
    return { leader, follower: followers[0] ?? leader, followers };
  }

  /** Waits until all of `among` have the same commit index, at least `count`. */
  async settled(among: readonly TestNode[] = this.running, count = 0): Promise<number> {
    let last: unknown;
    return eventually(
      'equal commit indices',
      async () => {
        const all = await Promise.all(among.map((node) => node.status()));
        const chosen = all.map((status) => status?.entries.chosen ?? -1);
        // Only the leader must have no entry in flight. A former leader may retain a tail that no other node accepted.
        const leaders = all.filter((status) => status?.role === 'leader');
        const accepted = leaders.map((status) => status?.entries.accepted ?? -1);
        last = { chosen, accepted };
        const first = chosen[0] ?? -1;
        const same = chosen.every((one) => one === first) && accepted.every((one) => one <= first);
        return same && first >= count ? first : undefined;
      },
      { poll_ms: ALL_POLL_MS, seen: () => last },
    );
  }

  client(options: Partial<ClientOptions> = {}): Client {
    const client = new Client({ servers: this.servers, timeout_ms: WAIT_TIMEOUT_MS, ...options });
    this.#clients.push(client);
    return client;
  }

  /** Opens a raw connection. */
  async connect(to: Place, options: { reading?: boolean; allowHalfOpen?: boolean } = {}): Promise<RawClient> {
    const connection = await RawClient.connect(to, options);
    this.#connections.push(connection);
    return connection;
  }

  /** Opens a session at the leader, or resumes the session `id`. */
  async session(id?: number): Promise<{ raw: RawClient; id: number; leader: TestNode }> {
    return eventually('a session', async () => {
      const leader = await this.leader();
      const raw = await this.connect(leader);
      const answer = await raw.hello(id);
      if (answer.type === 10) return { raw, id: answer.request?.id ?? 0, leader };
      raw.close();
      return undefined;
    });
  }

  /** Reads a node's raw log, including no-ops, from `first` up to `count`. */
  async log(node: TestNode, count: number, first = 0): Promise<LogEntry[]> {
    const raw = await this.connect(node);
    raw.send({ type: 13, entry: first, request: { noset: true } });
    const lines = await raw.take(count - first);
    raw.close();
    return lines.map(toLogEntry);
  }

  /** Reads the entries below `count` that the node has not compacted. It may compact more while they are read. */
  async retainedLog(node: TestNode, count: number, first = 0): Promise<LogEntry[]> {
    const raw = await this.connect(node);
    raw.send({ type: 13, entry: first, request: { noset: true } });
    const entries: LogEntry[] = [];
    while (first + entries.length < count) {
      const line = await raw.next(`entry ${first + entries.length} of ${count}`);
      if (line.error?.startsWith('compacted') === true) {
        raw.close();
        return this.retainedLog(node, count, line.entry);
      }
      entries.push(toLogEntry(line));
    }
    raw.close();
    return entries;
  }

  /** Reads the first `count` executed requests from a node's log, without no-ops and duplicates. */
  async executed(node: TestNode, count: number): Promise<LogEntry[]> {
    const raw = await this.connect(node);
    // Use a raw reader, because an ordinary subscriber could be registered as the application.
    const entries: LogEntry[] = [];
    raw.send({ type: 13, request: { noset: true } });
    const seen = new Set<string>();
    while (entries.length < count) {
      const entry = toLogEntry(await raw.next(`executed entry ${entries.length + 1} of ${count}`));
      const key = `${entry.id}:${entry.no}`;
      if (entry.id === 0 || seen.has(key)) continue;
      seen.add(key);
      entries.push(entry);
    }
    raw.close();
    return entries;
  }

  /** Runs an auxiliary program, which `release` kills. */
  run(name: string, command: readonly string[], env: NodeJS.ProcessEnv = {}, cwd = PROJECT): Program {
    const program = new Program(name, command, { env, cwd });
    this.#others.push(program);
    return program;
  }

  /** Runs a `paxosd` command to completion. */
  command(...words: readonly string[]): ReturnType<typeof runToEnd> {
    return runToEnd(paxosd(...words));
  }

  /** Kills all processes, closes all connections and, by default, removes the files. */
  async release({ keeping_files = false } = {}): Promise<void> {
    for (const client of this.#clients.splice(0)) client.close();
    for (const connection of this.#connections.splice(0)) connection.close();
    const running = [...this.running.map((node) => node.process), ...this.#others];
    await Promise.all(running.map((program) => program.end('SIGKILL').catch(() => undefined)));
    // A program outlives its killed node briefly, and may still create files.
    if (!keeping_files) await rm(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

function toLogEntry({ entry = 0, request = {}, value = '' }: Raw): LogEntry {
  return { entry, id: request.id ?? 0, no: request.no ?? 0, noset: request.noset ?? false, value };
}
