import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { LOOPBACK } from '../../../support/cluster-ports.js';
import type { FaultProxy } from '../../../support/fault-proxy.js';
import { BUCKET, Minio } from '../../../support/minio.js';
import { Program } from '../../../support/process.js';

/** Each node reaches the store at this loopback port of its own namespace, through its own `FaultProxy`. */
const STORE_PORT = 9000;
export const TIEBREAKER_FLAGS = [
  '--tiebreaker',
  `s3://${BUCKET}/pair?endpoint=http://${LOOPBACK}:${STORE_PORT}`,
];

const RELAY = fileURLToPath(new URL(import.meta.resolve('./relay.js')));

/** Connects the store port in a node's namespace to a new proxy. The row's end stops the relay. */
export async function connectStore(all: Cluster, node: TestNode, minio: Minio): Promise<FaultProxy> {
  const proxy = await minio.proxy();
  const path = join(all.directory, `store-${all.nodes.indexOf(node)}`);
  const port = Number(new URL(proxy.endpoint).port);
  const server = createServer((relay) => pipeline(relay, connect(port, LOOPBACK), relay, () => undefined));
  await once(server.listen(path).unref(), 'listening');
  const relay = new Program('relay', [...node.within, process.execPath, RELAY, String(STORE_PORT), path]);
  await relay.until('its port', () => (relay.stdout.includes('ready') ? true : undefined));
  return proxy;
}
