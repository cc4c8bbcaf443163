import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import { LOOPBACK } from './server.js';

/** Below the ephemeral port range, so that no outgoing connection takes the port of an agent that is down. */
const FIRST_PORT = 12_000;
const LAST_PORT = 31_999;

/** Returns `count` loopback ports in increasing order that were just free for both UDP and TCP. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = FIRST_PORT + Math.floor(Math.random() * (LAST_PORT - FIRST_PORT + 1));
    if (!ports.has(port) && (await isFree(port))) ports.add(port);
  }
  return [...ports].sort((a, b) => a - b);
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  const socket = createSocket('udp4');
  const opened = [
    new Promise((resolve, reject) =>
      server.once('error', reject).listen(port, LOOPBACK, () => resolve(true)),
    ),
    new Promise((resolve, reject) => socket.once('error', reject).bind(port, LOOPBACK, () => resolve(true))),
  ];
  const results = await Promise.allSettled(opened);
  if (server.listening) await new Promise((resolve) => server.close(resolve));
  await new Promise((resolve) => socket.close(() => resolve(undefined)));
  return results.every(({ status }) => status === 'fulfilled');
}
