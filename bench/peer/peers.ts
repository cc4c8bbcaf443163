/** The systems that `--peer` names. Each runs three nodes, and flushes a write before it acknowledges it. */
import { spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LOOPBACK } from '../paths.js';
import { BenchError } from '../wait.js';
import { buildGo } from './go.js';
import { addressOf, type Peer, type PeerNode } from './peer.js';

export const LINEARIZABLE = 'linearizable';

/** Each function builds or finds the programs of a peer, and throws a `BenchError` if it cannot. */
const PEERS = {
  etcd,
  nats,
  zookeeper,
  hashicorp: (directory: string) =>
    raftLibrary(directory, 'hashicorp', ['github.com/hashicorp/raft', 'github.com/hashicorp/raft-wal']),
  dragonboat: (directory: string) => raftLibrary(directory, 'dragonboat', ['github.com/lni/dragonboat/v4']),
};

export type PeerName = keyof typeof PEERS;

export const PEER_NAMES = Object.keys(PEERS) as PeerName[];

export function isPeerName(name: string): name is PeerName {
  return Object.hasOwn(PEERS, name);
}

/** Builds the peer's programs in `directory`. */
export async function preparePeer(name: PeerName, directory: string): Promise<Peer> {
  return PEERS[name](directory);
}

/** etcd keeps every revision, and by default refuses writes beyond 2 GiB. */
const ETCD_QUOTA_BYTES = 8 * 2 ** 30;

async function etcd(directory: string): Promise<Peer> {
  const server = 'go.etcd.io/etcd/server/v3';
  const program = join(directory, 'etcd');
  return builtEtcd(program, await buildGo({ module: 'servers', package: server, about: [server] }, program));
}

/** `program` is the file `etcd` in the directory that `preparePeer` was given. */
export function builtEtcd(program: string, description: string): Peer {
  const url = ({ host }: PeerNode, port: number): string => `http://${addressOf(port, host)}`;
  return {
    name: 'etcd',
    description,
    reads: LINEARIZABLE,
    protocol: 'etcd',
    command: (node, all) => [
      program,
      `--name=n${node.index}`,
      `--data-dir=${node.directory}`,
      '--log-level=error',
      `--quota-backend-bytes=${ETCD_QUOTA_BYTES}`,
      `--listen-client-urls=${url(node, node.client_port)}`,
      `--advertise-client-urls=${url(node, node.client_port)}`,
      `--listen-peer-urls=${url(node, node.peer_port)}`,
      `--initial-advertise-peer-urls=${url(node, node.peer_port)}`,
      `--initial-cluster=${all.map((one) => `n${one.index}=${url(one, one.peer_port)}`).join()}`,
    ],
  };
}

async function nats(directory: string): Promise<Peer> {
  const server = 'github.com/nats-io/nats-server/v2';
  const program = join(directory, 'nats-server');
  const versions = await buildGo({ module: 'servers', package: server, about: [server] }, program);
  return {
    name: 'NATS',
    description: `${versions}, a JetStream key-value store with \`sync_interval: always\``,
    reads: '**weaker:** by the leader, without a quorum',
    protocol: 'nats',
    command: (node, all) => {
      const routes = all
        .filter((other) => other !== node)
        .map((other) => `nats://${addressOf(other.peer_port)}`);
      const configuration = {
        server_name: `n${node.index}`,
        listen: addressOf(node.client_port),
        jetstream: { store_dir: node.directory, sync_interval: 'always' },
        cluster: { name: 'bench', listen: addressOf(node.peer_port), no_advertise: true, routes },
      };
      const file = `${node.directory}.conf`;
      writeFileSync(file, JSON.stringify(configuration, undefined, 2));
      return [program, '--config', file];
    },
  };
}

/** Debian's library. Its manifest names the other libraries. */
export const ZOOKEEPER_JAR = '/usr/share/java/zookeeper.jar';

function zookeeper(): Peer {
  const java = spawnSync('java', ['--version'], { encoding: 'utf8' });
  if (java.error !== undefined || !existsSync(ZOOKEEPER_JAR)) {
    throw new BenchError(
      `ZooKeeper needs java and ${ZOOKEEPER_JAR}; install Debian's default-jre-headless and libzookeeper-java`,
    );
  }
  const { stdout } = spawnSync('java', [
    '-cp',
    ZOOKEEPER_JAR,
    'org.apache.zookeeper.version.VersionInfoMain',
  ]);
  const version = /version (\S+)/.exec(String(stdout))?.[1] ?? 'of an unknown version';
  return {
    name: 'ZooKeeper',
    description: `ZooKeeper ${version} (${java.stdout.split(' ', 2).join(' ')})`,
    reads: '**weaker:** `sync` and `get` at the leader, without a quorum',
    protocol: 'zookeeper',
    has_jit: true,
    command: (node, all) => {
      const settings = [
        'tickTime=2000',
        'initLimit=10',
        'syncLimit=5',
        'maxSessionTimeout=120000',
        'maxClientCnxns=0',
        'admin.enableServer=false',
        `dataDir=${node.directory}`,
        `clientPortAddress=${LOOPBACK}`,
        `clientPort=${node.client_port}`,
        ...all.map((one) => `server.${one.index + 1}=${addressOf(one.peer_port)}:${one.election_port}`),
      ];
      const file = `${node.directory}.cfg`;
      writeFileSync(file, `${settings.join('\n')}\n`);
      writeFileSync(join(node.directory, 'myid'), String(node.index + 1));
      return [
        'java',
        '-Xmx1g',
        '-cp',
        ZOOKEEPER_JAR,
        'org.apache.zookeeper.server.quorum.QuorumPeerMain',
        file,
      ];
    },
  };
}

/** A Go library in a small server, which accepts the same requests as paxosd. */
async function raftLibrary(directory: string, name: string, modules: readonly string[]): Promise<Peer> {
  const program = join(directory, name);
  const versions = await buildGo({ module: 'raft', package: `./${name}`, about: modules }, program);
  return {
    name,
    description: `${versions}, a library with a map in the node's process`,
    reads: LINEARIZABLE,
    protocol: 'paxosd',
    command: (node, all) => [
      program,
      `-id=${node.index}`,
      `-nodes=${all.map(({ peer_port }) => addressOf(peer_port)).join()}`,
      `-listen=${addressOf(node.client_port)}`,
      `-folder=${node.directory}`,
    ],
  };
}
