import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { endWithBench } from '../children.js';
import { cpu_us, descendants } from '../proc.js';
import { BenchError, pause } from '../wait.js';
import { buildGo } from './go.js';
import type { System } from './peer.js';

/** A closed-loop load. Each client has one connection and one key. */
export interface Load {
  readonly clients: number;
  /** Requests in flight per client. */
  readonly in_flight: number;
  readonly value_bytes: number;
  readonly reads: boolean;
  /** The mean of a random pause before each request. */
  readonly pause_ms?: number;
  /** By default, the value is one repeated letter. */
  readonly value?: string;
  /** Further clients that watch the first client's key. Each of their events counts as a response. */
  readonly watchers?: number;
  /** The client file for a paxosd cluster with a key. */
  readonly credentials?: string | undefined;
}

/** Besides a system's main protocol, the generator has paxosd's Go library and the HTTP interfaces. */
export type Protocol =
  | System['protocol']
  | 'paxosd-library'
  | 'paxosd-http'
  | 'paxosd-http-idempotent'
  | 'etcd-http';

/** A line of the generator's output. */
export interface Output {
  readonly responses: number;
  readonly seconds: number;
  readonly p50_us: number;
  readonly p99_us: number;
  /** The address to which the clients are connected. */
  readonly leader: string;
  readonly error?: string;
}

export interface Turn extends Output {
  /** The CPU time of all nodes and their applications. */
  readonly servers_us: number;
  readonly generator_us: number;
}

const CLIENTS = ['go.etcd.io/etcd/client/v3', 'github.com/nats-io/nats.go', 'github.com/go-zookeeper/zk'];

/** Followers apply the last writes after the responses. That work counts, and must not slow the next system. */
const SETTLE_MS = 50;

/** A run is abandoned after this many failed turns of one system. */
const MAX_FAILURES = 5;

export async function buildGenerator(directory: string): Promise<{ program: string; versions: string }> {
  const program = join(directory, 'load');
  return { program, versions: await buildGo({ module: 'load', package: '.', about: CLIENTS }, program) };
}

/** Controls the load generator in `bench/peer/load`, which serves all systems of a comparison. */
export class TurnGenerator {
  /** Failed turns are repeated, and reported. */
  readonly failures: { readonly system: string; readonly error: string }[] = [];
  readonly #lines: AsyncIterator<string, undefined>;

  private constructor(
    private readonly child: ChildProcessByStdio<Writable, Readable, null>,
    /** The versions of its client libraries. */
    readonly versions: string,
  ) {
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  }

  static async start(directory: string): Promise<TurnGenerator> {
    const { program, versions } = await buildGenerator(directory);
    return TurnGenerator.run(program, versions);
  }

  /** Starts a generator that is already built. */
  static run(program: string, versions = ''): TurnGenerator {
    const child = spawn(program, { stdio: ['pipe', 'pipe', 'inherit'] });
    return new TurnGenerator(endWithBench(child), versions);
  }

  /** Like `turn`, but a failure is returned instead of repeated, and no CPU time is measured. */
  async attempt(
    { protocol, addresses }: { readonly protocol: Protocol; readonly addresses: readonly string[] },
    load: Load,
    ms: number,
  ): Promise<Output> {
    this.child.stdin.write(`${JSON.stringify({ protocol, addresses, ...load, ms: Math.round(ms) })}\n`);
    const { value: line } = await this.#lines.next();
    if (line === undefined) throw new BenchError('the load generator has exited');
    return JSON.parse(line) as Output;
  }

  /** Loads a system for `ms`. The first turn of a load also connects, so its CPU time is too high. */
  async turn(system: System, load: Load, ms: number): Promise<Turn> {
    const servers = descendants(system.pids);
    const serversCpu_us = (): number => servers.reduce((sum, pid) => sum + cpu_us(pid), 0);
    const generatorCpu_us = (): number => cpu_us(this.child.pid ?? 0);
    const before = { servers_us: serversCpu_us(), generator_us: generatorCpu_us() };
    const output = await this.attempt(system, load, ms);
    if (output.error !== undefined) {
      this.#recordFailure(system.name, output.error.trim());
      return this.turn(system, load, ms);
    }
    await pause(SETTLE_MS);
    return {
      ...output,
      servers_us: serversCpu_us() - before.servers_us,
      generator_us: generatorCpu_us() - before.generator_us,
    };
  }

  #recordFailure(system: string, error: string): void {
    this.failures.push({ system, error });
    if (this.failures.filter((failure) => failure.system === system).length < MAX_FAILURES) return;
    throw new BenchError(`${MAX_FAILURES} turns of ${system} have failed, the last with: ${error}`);
  }

  stop(): void {
    this.child.kill('SIGKILL');
  }
}
