import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import type { Host } from '../../test/support/node-host.js';
import { endWithBench } from '../children.js';
import { LOOPBACK } from '../paths.js';
import { freePorts } from '../ports.js';

/** A running cluster that the load generator can load. */
export interface System {
  readonly name: string;
  /** Its versions and settings, for the report. */
  readonly description: string;
  /** The guarantee of its reads. */
  readonly reads: string;
  readonly protocol: 'paxosd' | 'etcd' | 'nats' | 'zookeeper';
  /** Whether its runtime compiles while it runs, and needs a long warm-up. */
  readonly has_jit?: boolean;
  /** The client address of each node. */
  readonly addresses: readonly string[];
  /** The process of each node. Their descendants belong to the system too. */
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

/** Another system, whose programs are ready to run. */
export interface Peer extends Pick<System, 'name' | 'description' | 'reads' | 'protocol' | 'has_jit'> {
  /** Writes the configuration of a node, if it needs one, and returns its command. */
  command(node: PeerNode, all: readonly PeerNode[]): [program: string, ...words: string[]];
}

export interface PeerNode {
  readonly index: number;
  readonly host: string;
  /** An empty directory. */
  readonly directory: string;
  readonly client_port: number;
  readonly peer_port: number;
  /** Only ZooKeeper has a separate port for elections. */
  readonly election_port: number;
}

const NODES = 3;

export function addressOf(port: number, host = LOOPBACK): string {
  return `${host}:${port}`;
}

/**
 * Starts three nodes with their data and logs in `directory`. It does not wait until they are ready. Only etcd
 * supports `hosts`.
 */
export async function startPeer(peer: Peer, directory: string, hosts: readonly Host[] = []): Promise<System> {
  const [first_port = 0] = await freePorts(3 * NODES);
  const nodes = Array.from({ length: NODES }, (_, index) => ({
    index,
    host: hosts[index]?.address ?? LOOPBACK,
    directory: join(directory, `node-${index}`),
    client_port: first_port + index,
    peer_port: first_port + NODES + index,
    election_port: first_port + 2 * NODES + index,
  }));
  const children = nodes.map((node) => {
    mkdirSync(node.directory, { recursive: true });
    const [program = '', ...words] = [...(hosts[node.index]?.within ?? []), ...peer.command(node, nodes)];
    const log = openSync(`${node.directory}.log`, 'a');
    const env = { PATH: process.env['PATH'], HOME: directory };
    // The servers in `raft` exit when their standard input closes.
    const child = spawn(program, words, { stdio: ['pipe', log, log], env });
    closeSync(log);
    return endWithBench(child);
  });
  return {
    ...peer,
    addresses: nodes.map(({ client_port, host }) => addressOf(client_port, host)),
    pids: children.map(({ pid = 0 }) => pid),
    stop: async () => {
      await Promise.all(children.map(kill));
    },
  };
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}
