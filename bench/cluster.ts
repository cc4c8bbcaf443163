import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Address, AgentStatus } from '../src/index.js';
import type { AppPlace } from '../src/options/options.js';
import type { Host } from '../test/support/node-host.js';
import { makeKey, type BenchKey } from './key.js';
import { BenchNode } from './node.js';
import { LOOPBACK } from './paths.js';
import { freePorts } from './ports.js';
import { cpu_us } from './proc.js';
import { until } from './wait.js';

/** Long enough for an application to replay a long log. */
const LEADER_TIMEOUT_MS = 120_000;

/** Replaying millions of entries takes about a minute. */
const REPLAY_TIMEOUT_MS = 300_000;

/** Tolerated lag, because an application under load never has the entire log. */
const MAX_LAG_ENTRIES = 1_000;

/** Enough for the largest load, 1,000 clients, plus the peers. */
const MAX_CONNECTIONS = 1_100;

/** The host of a node, and the parent of its data. */
export interface Place extends Host {
  readonly directory: string;
}

export interface ClusterOptions {
  readonly nodes: number;
  /** One for each node. By default, the nodes share the loopback address and the cluster's directory. */
  readonly places?: readonly Place[];
  /** The `paxosd.js` of another checkout. */
  readonly script?: string;
  /** Application placement. The default on one machine is leader-only. */
  readonly app_on?: AppPlace;
  /** Flags that replace the key-value application. `directory` and `host` are those of the node's place. */
  readonly runs?: (node: number, directory: string, host: string) => readonly string[];
  /** Additional environment variables for the nodes and their applications. */
  readonly env?: Readonly<Record<string, string>>;
  /** Whether the nodes have a cluster key. */
  readonly has_key?: boolean;
  /** Parent of the data directories. */
  readonly directory: string;
  /** If set, nodes write CPU profiles here on exit. */
  readonly profile_dir?: string | undefined;
}

/** CPU time of a cluster's processes by role, in microseconds. */
export interface ClusterCpu {
  readonly leader: number;
  /** The sum over all followers. */
  readonly followers: number;
  readonly app: number;
}

export interface Roles {
  readonly leader: BenchNode;
  readonly followers: readonly BenchNode[];
  readonly status: AgentStatus;
}

let clusters_made = 0;

/** A new cluster of real nodes on this machine, by default with the key-value application. */
export class BenchCluster {
  readonly nodes: readonly BenchNode[];
  readonly directory: string;
  readonly key: BenchKey | undefined;

  private constructor(nodes: readonly BenchNode[], directory: string, key: BenchKey | undefined) {
    this.key = key;
    this.nodes = nodes;
    this.directory = directory;
  }

  static async start(options: ClusterOptions): Promise<BenchCluster> {
    const directory = join(options.directory, `cluster-${++clusters_made}`);
    await mkdir(directory, { recursive: true });
    const ports = await freePorts(2 * options.nodes);
    const placeOf = (node: number): Place =>
      options.places?.[node] ?? { address: LOOPBACK, within: [], directory };
    const address = (port: number | undefined, node: number): Address => ({
      address: placeOf(node).address,
      port: String(port),
    });
    const addresses = ports.slice(0, options.nodes).map(address);
    const { app_on = 'leader', env = {}, profile_dir } = options;
    const key = options.has_key === true ? await makeKey(directory) : undefined;
    const nodes = addresses.map(
      (own, i) =>
        new BenchNode({
          script: options.script,
          address: own,
          http: address(ports[options.nodes + i], i),
          peers: addresses.filter((other) => other !== own),
          directory: placeOf(i).directory,
          within: placeOf(i).within,
          key,
          env,
          flags: [
            ...(options.runs?.(i, placeOf(i).directory, own.address) ?? [
              '--app',
              'kvapp',
              '--app-on',
              app_on,
            ]),
            ...['--max-connections', String(MAX_CONNECTIONS)],
          ],
          node_flags: profile_dir === undefined ? [] : profilingInto(profile_dir),
        }),
    );
    const cluster = new BenchCluster(nodes, directory, key);
    try {
      await Promise.all(nodes.map((node) => node.init()));
      await cluster.startAll();
    } catch (error) {
      await cluster.remove();
      throw error;
    }
    return cluster;
  }

  get servers(): readonly Address[] {
    return this.nodes.map(({ address }) => address);
  }

  /** Starts all stopped nodes and waits until they follow one leader. */
  async startAll(): Promise<void> {
    await Promise.all(this.nodes.filter(({ running }) => !running).map((node) => node.start()));
    await this.roles();
  }

  /** Waits until all running nodes agree on a leader. */
  roles(): Promise<Roles> {
    const running = this.nodes.filter((node) => node.running);
    return until('all nodes to follow one leader', LEADER_TIMEOUT_MS, async () => {
      const all = await Promise.all(running.map((node) => node.status()));
      const at = all.findIndex((status) => status?.role === 'leader');
      const leader = running[at];
      const status = all[at];
      if (leader === undefined || status === undefined) return undefined;
      if (all.some((other) => other?.leader !== leader.name)) return undefined;
      return { leader, status, followers: running.filter((node) => node !== leader) };
    });
  }

  /** Waits until all running nodes have the same commit index, and returns it. */
  settled(): Promise<number> {
    return until('equal commit indices', LEADER_TIMEOUT_MS, async () => {
      const running = this.nodes.filter((node) => node.running);
      const all = await Promise.all(running.map((node) => node.status()));
      const first = all[0]?.entries.chosen;
      return all.every((status) => status?.entries.chosen === first) ? first : undefined;
    });
  }

  /** Waits until every node's application has caught up, apart from entries in flight. */
  async ready(): Promise<void> {
    await until('applications that have the log', REPLAY_TIMEOUT_MS, async () => {
      const all = await Promise.all(this.nodes.map((node) => node.status()));
      const isReady = (status: AgentStatus | undefined): boolean =>
        status !== undefined && status.entries.chosen - (status.entries.applied ?? 0) < MAX_LAG_ENTRIES;
      return all.every(isReady) ? true : undefined;
    });
  }

  /** Stops all nodes and deletes their data. */
  async remove(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.end(signal)));
    await rm(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Cumulative CPU time. Two readings are comparable only if the leader and its application are unchanged. */
export function clusterCpu({ leader, followers, status }: Roles): ClusterCpu {
  return {
    leader: cpu_us(leader.pid),
    followers: followers.reduce((sum, node) => sum + cpu_us(node.pid), 0),
    app: cpu_us(appPid(status)),
  };
}

/** The pid of the node's application, if it has one. */
export function appPid({ app }: AgentStatus): number {
  return 'pid' in app && app.pid !== undefined ? app.pid : 0;
}

/** Node.js flags for a CPU profile that attributes functions to their unbundled files. */
export function profilingInto(directory: string): string[] {
  return ['--conditions=modules', '--cpu-prof', `--cpu-prof-dir=${directory}`];
}
