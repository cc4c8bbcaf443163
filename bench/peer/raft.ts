import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { endWithBench } from '../children.js';
import { PIPELINED, VALUE_BYTES, type Context } from '../context.js';
import type { Generator } from '../generator.js';
import { LOOPBACK } from '../paths.js';
import { freePorts } from '../ports.js';
import { cpu_us } from '../proc.js';
import { until } from '../wait.js';
import { buildGo } from './go.js';
import { loadPeer } from './own-load.js';
import type { Peer, PeerLoad, PeerResult } from './peer.js';

const NODES = 3;
const START_TIMEOUT_MS = 30_000;

/** A Go Raft library, wrapped by a small server in `bench/peer/raft`. */
export interface RaftLibrary {
  /** The name of the peer and of its server's package. */
  readonly name: string;
  /** The dependencies whose versions are reported. */
  readonly modules: readonly string[];
  readonly description: string;
}

export const DRAGONBOAT: RaftLibrary = {
  name: 'dragonboat',
  modules: ['github.com/lni/dragonboat/v4'],
  description: 'with its log in the format "tan"',
};

export const HASHICORP: RaftLibrary = {
  name: 'hashicorp',
  modules: ['github.com/hashicorp/raft', 'github.com/hashicorp/raft-wal'],
  description: 'with its log in raft-wal',
};

interface Node {
  readonly child: ChildProcess;
  /** The client port. */
  readonly port: number;
  /** According to its latest output. */
  leads: boolean;
}

/**
 * Three such servers with a map as the state machine. They receive the same bytes from the same load
 * generator as paxosd.
 */
export class RaftPeer implements Peer {
  readonly name: string;
  readonly description: string;
  readonly #generator: Generator;
  readonly #nodes: readonly Node[];

  private constructor(name: string, description: string, generator: Generator, nodes: readonly Node[]) {
    this.name = name;
    this.description = description;
    this.#generator = generator;
    this.#nodes = nodes;
  }

  /**
   * Starts the servers with their files in `directory`. Resolves with an error message if they cannot be built.
   */
  static async start(
    { name, modules, description }: RaftLibrary,
    directory: string,
    { generator, scale }: Pick<Context, 'generator' | 'scale'>,
  ): Promise<RaftPeer | string> {
    const own = join(directory, name);
    await mkdir(own, { recursive: true });
    const program = join(own, 'server');
    const built = await buildGo({ module: 'raft', package: `./${name}`, about: modules }, program);
    if (!built.ok) return `--peer ${name}: its server cannot be built: ${built.why}. Skipping it.`;
    const nodes = await startNodes(program, own);
    const about = `${built.versions}, ${description}, and a map as the application`;
    const peer = new RaftPeer(name, about, generator, nodes);
    try {
      // Warm-up: files and memory grow at first.
      const load = { ...PIPELINED, value_bytes: VALUE_BYTES, warm_up_ms: 0, measure_ms: scale.compile_ms };
      await peer.run(load);
      return peer;
    } catch (error) {
      await peer.stop();
      throw error;
    }
  }

  async run(load: PeerLoad): Promise<PeerResult> {
    const leader = await until(`a leader of ${this.name}`, START_TIMEOUT_MS, () =>
      this.#nodes.find(({ leads }) => leads),
    );
    const followers = this.#nodes.filter((node) => node !== leader);
    const used = ({ child }: Node): number => cpu_us(child.pid ?? 0);
    const loaded = {
      name: this.name,
      // Followers reject clients.
      servers: [leader, ...followers].map(({ port }) => ({ address: LOOPBACK, port: String(port) })),
      cpu: () => ({
        leader: used(leader),
        followers: followers.reduce((sum, node) => sum + used(node), 0),
      }),
    };
    if (load.reads === true) {
      // Write each key that will be read.
      const { clients, value_bytes } = load;
      const once = {
        clients,
        value_bytes,
        in_flight: 1,
        requests: clients,
        warm_up_ms: 0,
        measure_ms: Infinity,
      };
      await this.#generator.run({ ...once, servers: loaded.servers });
    }
    return loadPeer(this.#generator, loaded, load);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map(({ child }) => end(child)));
  }
}

async function startNodes(program: string, directory: string): Promise<Node[]> {
  const ports = await freePorts(2 * NODES);
  const at = (port: number): string => `${LOOPBACK}:${port}`;
  const addresses = ports.slice(NODES).map(at).join(',');
  return Promise.all(
    ports.slice(0, NODES).map(async (port, id) => {
      const own = join(directory, `node-${id}`);
      await mkdir(own);
      const flags = [`-id=${id}`, `-nodes=${addresses}`, `-listen=${at(port)}`, `-folder=${own}`];
      // The server exits when its standard input closes.
      const child = endWithBench(spawn(program, flags, { stdio: ['pipe', 'pipe', 'inherit'] }));
      const node = { child, port, leads: false };
      createInterface({ input: child.stdout }).on('line', (line) => (node.leads = line === 'leads true'));
      return node;
    }),
  );
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, 'exit');
  child.kill('SIGKILL');
  await gone;
}
