import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { LatencySummary } from '../../tools/load/histogram.js';
import { endWithBench } from '../children.js';
import { LOOPBACK } from '../paths.js';
import { freePorts } from '../ports.js';
import { cpu_us } from '../proc.js';
import { BenchError, until } from '../wait.js';
import { buildGo, type GoProgram } from './go.js';
import type { Peer, PeerLoad, PeerResult } from './peer.js';

const run = promisify(execFile);

/** A load generator that uses etcd's own client. */
const GENERATOR: GoProgram = { module: 'etcd', package: '.', about: ['go.etcd.io/etcd/client/v3'] };

const NODES = 3;
const START_TIMEOUT_MS = 30_000;

/** The output of the load generator. */
interface GoResult {
  readonly per_second: number;
  readonly answered: number;
  readonly errors: number;
  readonly latency: LatencySummary;
  readonly cpu_us: number;
  readonly leader: string;
}

/**
 * Starts three etcd nodes on the loopback, with their data on the same disk and the default flush on every
 * write. Resolves with an error message if etcd or Go is unavailable.
 */
export async function startEtcd(directory: string): Promise<Peer | string> {
  const etcd = await findEtcd();
  if (etcd === undefined) {
    return '--peer etcd: no etcd is on the PATH; install it (Debian: apt-get install etcd-server). Skipping it.';
  }
  const generator = await buildGo(GENERATOR, join(directory, 'etcd-load'));
  if (!generator.ok) {
    return `--peer etcd: its load generator cannot be built: ${generator.why}. Skipping etcd.`;
  }
  const cluster = await EtcdCluster.start(join(directory, 'etcd'));
  return new Etcd(cluster, generator.path, `${etcd}, loaded by ${generator.versions}`);
}

/** Returns the version of the etcd on the PATH, if there is one. */
async function findEtcd(): Promise<string | undefined> {
  try {
    const { stdout } = await run('etcd', ['--version']);
    const version = /etcd Version: (\S+)/.exec(stdout)?.[1] ?? '';
    const built = /Go Version: (\S+)/.exec(stdout)?.[1] ?? '';
    return `etcd ${version} (${built})`;
  } catch {
    return undefined;
  }
}

class EtcdCluster {
  /** The nodes' processes by client address. */
  readonly nodes: ReadonlyMap<string, ChildProcess>;

  private constructor(nodes: ReadonlyMap<string, ChildProcess>) {
    this.nodes = nodes;
  }

  static async start(directory: string): Promise<EtcdCluster> {
    await mkdir(directory, { recursive: true });
    const ports = await freePorts(2 * NODES);
    const url = (port: number | undefined): string => `http://${LOOPBACK}:${port ?? 0}`;
    const members = Array.from({ length: NODES }, (_, i) => ({
      name: `n${i}`,
      client: url(ports[i]),
      peer: url(ports[NODES + i]),
    }));
    const initial = members.map(({ name, peer }) => `${name}=${peer}`).join(',');
    const nodes = new Map<string, ChildProcess>();
    for (const { name, client, peer } of members) {
      const words = ['--name', name, '--data-dir', join(directory, name), '--log-level', 'warn'];
      const clients = ['--listen-client-urls', client, '--advertise-client-urls', client];
      const peers = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer];
      const cluster = ['--initial-cluster', initial, '--initial-cluster-state', 'new'];
      const child = spawn('etcd', [...words, ...clients, ...peers, ...cluster], {
        stdio: ['ignore', 'ignore', 'pipe'],
        env: { PATH: process.env['PATH'] },
      });
      child.stderr.pipe(createWriteStream(join(directory, `${name}.log`)));
      nodes.set(client, endWithBench(child));
    }
    const cluster = new EtcdCluster(nodes);
    try {
      await until('a healthy etcd cluster', START_TIMEOUT_MS, async () =>
        (await Promise.all([...nodes.keys()].map(isHealthy))).every(Boolean) ? true : undefined,
      );
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  get pids(): number[] {
    return [...this.nodes.values()].map((child) => child.pid ?? 0);
  }

  async stop(): Promise<void> {
    const running = [...this.nodes.values()].filter(
      ({ exitCode, signalCode }) => exitCode === null && signalCode === null,
    );
    await Promise.all(
      running.map(async (child) => {
        const gone = once(child, 'exit');
        child.kill('SIGKILL');
        await gone;
      }),
    );
  }
}

async function isHealthy(url: string): Promise<boolean> {
  try {
    const response = await fetch(`${url}/health`);
    return ((await response.json()) as { health?: unknown }).health === 'true';
  } catch {
    return false;
  }
}

class Etcd implements Peer {
  readonly name = 'etcd';
  readonly description: string;
  readonly #cluster: EtcdCluster;
  readonly #generator: string;

  constructor(cluster: EtcdCluster, generator: string, description: string) {
    this.#cluster = cluster;
    this.#generator = generator;
    this.description = description;
  }

  async run(load: PeerLoad): Promise<PeerResult> {
    const { nodes, pids } = this.#cluster;
    const before = pids.map((pid) => cpu_us(pid));
    const running = run(this.#generator, [
      `-endpoints=${[...nodes.keys()].join(',')}`,
      `-connections=${load.clients}`,
      `-clients=${load.clients * load.in_flight}`,
      `-value-bytes=${load.value_bytes}`,
      `-reads=${load.reads === true}`,
      `-warm-up=${load.warm_up_ms}ms`,
      `-measure=${load.measure_ms}ms`,
    ]);
    endWithBench(running.child);
    const { stdout } = await running;
    const used = pids.map((pid, i) => cpu_us(pid) - (before[i] ?? 0));
    const result = JSON.parse(stdout) as GoResult;
    if (result.answered === 0) throw new BenchError(`etcd returned no responses: ${result.errors} errors`);
    const leader = [...nodes.keys()].indexOf(result.leader);
    const each = 1 / result.answered;
    const total = used.reduce((sum, one) => sum + one, 0);
    const { per_second, latency, errors } = result;
    const cost = {
      leader: (used[leader] ?? 0) * each,
      followers: (total - (used[leader] ?? 0)) * each,
      generator: result.cpu_us * each,
    };
    return { per_second, latency, errors, cost };
  }

  stop(): Promise<void> {
    return this.#cluster.stop();
  }
}
