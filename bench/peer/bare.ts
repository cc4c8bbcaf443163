import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { endWithBench } from '../children.js';
import { PIPELINED, VALUE_BYTES, type Context } from '../context.js';
import type { Generator } from '../generator.js';
import { benchProgram, LOOPBACK } from '../paths.js';
import { cpu_us } from '../proc.js';
import { BenchError } from '../wait.js';
import { loadPeer } from './own-load.js';
import type { Peer, PeerLoad, PeerResult } from './peer.js';

const FOLLOWERS = 2;

/**
 * Takes `FILE` as a follower and `FILE PORT PORT` as the leader. It sends its port over IPC once it listens.
 */
const PROGRAM = benchProgram('peer/bare/node');

interface Processes {
  readonly port: number;
  readonly leader: ChildProcess;
  readonly followers: readonly ChildProcess[];
}

/** A minimal three-process replicated log, which shows the cost of everything that paxosd adds. */
export class BarePeer implements Peer {
  readonly name = 'bare';
  readonly description =
    'a file flushed in batches, one datagram to each of two followers, a response; no validation, state or recovery';
  readonly #generator: Generator;
  readonly #processes: Processes;

  private constructor(generator: Generator, processes: Processes) {
    this.#generator = generator;
    this.#processes = processes;
  }

  /** Starts the processes with their files in `folder`, and runs the same JIT warm-up as `warmUp`. */
  static async start(
    folder: string,
    { generator, scale }: Pick<Context, 'generator' | 'scale'>,
  ): Promise<BarePeer> {
    const own = join(folder, 'bare');
    await mkdir(own, { recursive: true });
    const peer = new BarePeer(generator, await startProcesses(own));
    const { compile_ms } = scale;
    const load = { ...PIPELINED, value_bytes: VALUE_BYTES, warm_up_ms: 0, measure_ms: compile_ms };
    await peer.run(load);
    return peer;
  }

  run(load: PeerLoad): Promise<PeerResult> {
    const { port, leader, followers } = this.#processes;
    const used = (child: ChildProcess): number => cpu_us(child.pid ?? 0);
    const loaded = {
      name: 'the bare path',
      servers: [{ address: LOOPBACK, port: String(port) }],
      cpu: () => ({
        leader: used(leader),
        followers: followers.reduce((sum, follower) => sum + used(follower), 0),
      }),
    };
    return loadPeer(this.#generator, loaded, load);
  }

  async stop(): Promise<void> {
    const { leader, followers } = this.#processes;
    await Promise.all([leader, ...followers].map(end));
  }
}

async function startProcesses(folder: string): Promise<Processes> {
  const names = Array.from({ length: FOLLOWERS }, (_, i) => `follower-${i}`);
  const followers = await Promise.all(names.map((file) => startNode(join(folder, file))));
  const ports = followers.map(({ port }) => String(port));
  const { child, port } = await startNode(join(folder, 'leader'), ports);
  return { port, leader: child, followers: followers.map((follower) => follower.child) };
}

/** Starts a process with its log in `file`, and resolves with its port. */
async function startNode(
  file: string,
  followers: readonly string[] = [],
): Promise<{ readonly child: ChildProcess; readonly port: number }> {
  const child = endWithBench(fork(PROGRAM, [file, ...followers]));
  const ended = once(child, 'exit').then(() => {
    throw new BenchError('a process of the bare path ended before it listened');
  });
  ended.catch(() => undefined); // a later exit is expected
  const [port] = (await Promise.race([once(child, 'message'), ended])) as [number];
  return { child, port };
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, 'exit');
  child.disconnect();
  await gone;
}
