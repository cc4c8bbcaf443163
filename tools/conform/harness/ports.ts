import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';

export const LOOPBACK = '127.0.0.1';

/** Below the ephemeral range, so that an outgoing connection cannot take the port of a stopped node. */
const FIRST_PORT = 12_000;
const LAST_PORT = 31_999;

/** Number of consecutive ports claimed together. */
const BLOCK_PORTS = 64;
const BLOCKS = Math.floor((LAST_PORT - FIRST_PORT + 1) / BLOCK_PORTS);

/** Enough random attempts to find even a single unclaimed block. */
const MAX_TRIES = 100 * BLOCKS;

/** The first port of each block that this process has claimed. */
const claimed = new Set<number>();

/** The previous call, for serializing calls. */
let before: Promise<unknown> = Promise.resolve();

/** The unused part of the most recently claimed block. */
let next = 0;
let end = 0;

/**
 * Returns consecutive loopback ports that were just free for UDP and TCP. No port is returned twice, and on
 * Linux not by another process either while this one runs. Otherwise the clients of a stopped node could
 * connect to an unrelated process on its port.
 */
export function freePorts(count: number): Promise<number[]> {
  if (count > BLOCK_PORTS) throw new RangeError(`at most ${BLOCK_PORTS} ports are handed out at once`);
  const ports = before.then(() => takePorts(count));
  before = ports.catch(() => undefined);
  return ports;
}

async function takePorts(count: number): Promise<number[]> {
  for (;;) {
    if (end - next < count) await claimBlock();
    const ports = Array.from({ length: count }, (_, i) => next + i);
    next += count;
    const free = await Promise.all(ports.map(isFree));
    if (free.every(Boolean)) return ports;
  }
}

async function claimBlock(): Promise<void> {
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const block = FIRST_PORT + BLOCK_PORTS * Math.floor(Math.random() * BLOCKS);
    if (claimed.has(block) || !(await claim(block))) continue;
    claimed.add(block);
    next = block;
    end = block + BLOCK_PORTS;
    return;
  }
  throw new Error(`all ports from ${FIRST_PORT} to ${LAST_PORT} are claimed`);
}

/**
 * Claims a block for the lifetime of this process by listening on an abstract socket. Returns false if
 * another process holds it. Only Linux has abstract sockets; elsewhere the claim always succeeds.
 */
function claim(block: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code !== 'EADDRINUSE'));
    server.listen(`\0paxosd-ports-${block}`, () => resolve(true));
    server.unref();
  });
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  const udp = createSocket('udp4');
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(port, LOOPBACK, resolve);
    });
    await new Promise<void>((resolve, reject) => {
      udp.once('error', reject);
      udp.bind(port, LOOPBACK, resolve);
    });
    return true;
  } catch {
    return false;
  } finally {
    await new Promise<void>((resolve) => server.close(() => resolve()));
    await new Promise<void>((resolve) => udp.close(() => resolve()));
  }
}
