/**
 * The baseline for bulk data: `node stream-process.js PORT FILE [FORWARD_PORT...]`. It hashes, writes and flushes
 * what a connection sends, passes it on to the other processes, and responds once all have it.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, fsyncSync, openSync, writeSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';

const HOST = '127.0.0.1';
const MAX_BUFFERED_BYTES = 2 ** 20;

const [port, file = '', ...forwards] = process.argv.slice(2);

async function store(input: Socket): Promise<void> {
  const peers = forwards.map((to) => connect({ host: HOST, port: Number(to), allowHalfOpen: true }));
  const acknowledged = peers.map((peer) => once(peer, 'data'));
  const fd = openSync(file, 'wx');
  const hash = createHash('sha256');
  for await (const bytes of input.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    const full = peers.filter((peer) => !peer.write(bytes) && peer.writableLength > MAX_BUFFERED_BYTES);
    hash.update(bytes);
    writeSync(fd, bytes);
    await Promise.all(full.map((peer) => once(peer, 'drain')));
  }
  for (const peer of peers) peer.end();
  fsyncSync(fd);
  closeSync(fd);
  await Promise.all(acknowledged);
  input.end(hash.digest('hex'));
}

createServer({ allowHalfOpen: true }, (input) => void store(input)).listen(Number(port), HOST, () =>
  process.stdout.write('ready\n'),
);
