import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { joinWords } from '../../src/process/shell-words.js';
import { endWithBench } from '../children.js';
import { appPid, type BenchCluster, type Roles } from '../cluster.js';
import type { Context } from '../context.js';
import type { BenchNode } from '../node.js';
import { benchProgram, PROJECT } from '../paths.js';
import { freePorts } from '../ports.js';
import { until } from '../wait.js';
import { ProgramClient } from './program-client.js';

export const PROGRAM = join(PROJECT, 'bench', 'kept', 'program.py');

const NODES = 3;
const START_TIMEOUT_MS = 60_000;
const CATCH_UP_TIMEOUT_MS = 600_000;

/** A node, its proxy port and the directory of its program. */
export interface Machine {
  readonly node: BenchNode;
  readonly front: number;
  readonly home: string;
}

/** The primary and the other nodes. */
export interface Placement {
  readonly epoch: number;
  readonly primary: Machine;
  readonly others: readonly [Machine, ...Machine[]];
}

export interface KeptOptions {
  readonly flags?: readonly string[];
  readonly script?: string;
  readonly python?: string;
  /** The simulated round-trip time between the nodes. */
  readonly round_trip_ms?: number;
}

/** Three nodes that replicate `program.py`, and a standalone instance of the program. */
export class KeptCluster {
  /** The port of the standalone program. */
  readonly bare_port: number;
  readonly #cluster: BenchCluster;
  readonly #machines: readonly Machine[];
  readonly #bare: ChildProcess;

  private constructor(
    cluster: BenchCluster,
    fronts: readonly number[],
    homes: readonly string[],
    bare_port: number,
  ) {
    this.bare_port = bare_port;
    this.#cluster = cluster;
    this.#machines = cluster.nodes.map((node, i) => ({ node, front: fronts[i] ?? 0, home: homes[i] ?? '' }));
    const words = [PROGRAM, join(cluster.directory, 'bare.db'), String(bare_port), 'directory'];
    this.#bare = endWithBench(spawn('python3', words, { stdio: ['ignore', 'ignore', 'inherit'] }));
  }

  static async start(
    context: Pick<Context, 'freshCluster'>,
    { flags = [], python = 'python3', round_trip_ms = 0, script }: KeptOptions = {},
  ): Promise<KeptCluster> {
    const [bare_port = 0, ...ports] = await freePorts(1 + 2 * NODES);
    const homes: string[] = [];
    const runs = (node: number, directory: string, host: string): string[] => {
      const file = join(directory, `machine-${node}`, 'data.db');
      homes[node] = dirname(file);
      mkdirSync(dirname(file), { recursive: true });
      const port = String(ports[NODES + node]);
      const run = joinWords([python, PROGRAM, file, port, 'directory']);
      return [
        '--run',
        run,
        '--keep',
        dirname(file),
        '--front',
        `${host}:${ports[node]}=${port}`,
        ...(flags.includes('--front-mode') ? [] : ['--front-mode', 'tcp']),
        ...flags,
      ];
    };
    const delay = {
      NODE_OPTIONS: `--import ${JSON.stringify(benchProgram('kept/network-delay'))}`,
      BENCH_DELAY_MS: String(round_trip_ms / 2),
    };
    const env = round_trip_ms > 0 ? delay : {};
    const cluster = await context.freshCluster(NODES, { runs, env, script, has_key: true });
    return new KeptCluster(cluster, ports, homes, bare_port);
  }

  get directory(): string {
    return this.#cluster.directory;
  }

  roles(): Promise<Roles> {
    return this.#cluster.roles();
  }

  /** Waits until the leader is the primary. */
  placement(): Promise<Placement> {
    return until('a leader that runs the program', START_TIMEOUT_MS, async () => {
      const { leader, status } = await this.#cluster.roles();
      const primary = this.#machines.find(({ node }) => node === leader);
      const [other, ...more] = this.#machines.filter((machine) => machine !== primary);
      if (status.kept?.runs_on !== leader.name || primary === undefined || other === undefined) {
        return undefined;
      }
      return { epoch: status.kept.epoch, primary, others: [other, ...more] };
    });
  }

  /** The processes that paxosd adds: the nodes and their replica processes. */
  async pids(): Promise<number[]> {
    const { nodes } = this.#cluster;
    const all = await Promise.all(nodes.map((node) => node.status()));
    return [...nodes.map(({ pid }) => pid), ...all.map((status) => (status ? appPid(status) : 0))];
  }

  /** Restarts stopped nodes and waits until all replicas have caught up. */
  async restartStopped(): Promise<void> {
    await this.#cluster.startAll();
    await until('replicas that have the log', CATCH_UP_TIMEOUT_MS, async () => {
      const all = await Promise.all(this.#cluster.nodes.map((node) => node.status()));
      const end = Math.max(...all.map((status) => status?.entries.chosen ?? Infinity));
      return all.every((status) => (status?.entries.applied ?? 0) >= end) || undefined;
    });
  }

  /** Kills the primary of a complete cluster. Resolves to the milliseconds until another proxy responds. */
  async failOver(): Promise<number> {
    await this.restartStopped();
    const { primary, others } = await this.placement();
    const from_ms = performance.now();
    await primary.node.end('SIGKILL');
    (await ProgramClient.open(others[0].front)).close();
    return performance.now() - from_ms;
  }

  async remove(): Promise<void> {
    const bare = this.#bare;
    if (bare.kill('SIGKILL')) await once(bare, 'exit');
    await this.#cluster.remove();
  }
}
