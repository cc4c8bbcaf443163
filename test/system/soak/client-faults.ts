import { connect, type Socket } from 'node:net';
import { encodeKvRequest } from '../../../clients/typescript/index.js';
import type { TestNode } from '../../support/cluster.js';
import { RawUdp } from '../../support/process-wire.js';
import type { SeededRandom } from '../../support/random.js';
import type { Fault, World } from './nemesis.js';

/** More than a receive buffer holds. */
const FLOOD_DATAGRAMS = 3_000;

/** Datagrams sent before yielding to other tasks. */
const BURST_DATAGRAMS = 100;

/** The garbage sent per connection. */
const GARBAGE_BYTES = 64 * 1024;

/** The range of the number of connections in a storm. */
const MIN_STORM = 50;
const MAX_STORM = 400;

/** Each connection sends its maximum number of requests; together they exceed the leader's queue. */
const MAX_OVERLOADERS = 12;
const REQUESTS_PER_CONNECTION = 128;

/** The maximum lifetime of a misbehaving connection. */
const MAX_STAY_MS = 3_000;

/** The requests of a client that never reads. Their responses exceed the socket buffers. */
const UNREAD_REQUESTS = 100;
const UNREAD_VALUE_CHARACTERS = 20_000;

/** The interval between the bytes of a slow writer. */
const SLOW_BYTE_MS = 20;

/** Opens a socket whose errors are ignored. */
function open(node: TestNode): Socket {
  const socket = connect({ host: node.address, port: Number(node.port), noDelay: true });
  socket.on('error', () => undefined);
  return socket;
}

function anyNode(world: World, random: SeededRandom): TestNode {
  return random.pick(world.nodes);
}

function leaderOrAny(world: World, random: SeededRandom): Promise<TestNode> {
  return world.leader().then((leader) => leader ?? anyNode(world, random));
}

function bytes(random: SeededRandom, count: number): Buffer {
  return Buffer.from(Array.from({ length: count }, () => random.below(256)));
}

/** Returns a forged peer message, a truncated one, or random bytes. */
function invalidDatagram(world: World, random: SeededRandom): Buffer {
  const peer = anyNode(world, random);
  const from = { fromaddress: peer.address, fromport: peer.port };
  const round = random.below(2 ** 20);
  const forged = [
    { type: 1, ...from, request: {}, round },
    { type: 4, ...from, request: { id: 1, no: 1 }, entry: random.below(1_000), round, value: 'forged' },
    { type: 6, ...from, leaderaddress: peer.address, leaderport: peer.port, round },
    { type: 5, ...from, request: {}, entry: random.below(1_000), round, value: 'forged' },
    { type: 15, ...from },
  ];
  const text = Buffer.from(JSON.stringify(random.pick(forged)));
  if (random.chance(0.4)) return text;
  if (random.chance(0.3)) return text.subarray(0, random.below(text.length));
  return bytes(random, random.below(1_000));
}

const floodOfDatagrams: Fault = {
  kind: 'datagram-flood',
  weight: 2,
  async run(world, random) {
    const unknown_sender = await RawUdp.bind({ address: '127.0.0.1', port: '0' });
    const target = anyNode(world, random);
    for (let sent = 0; sent < FLOOD_DATAGRAMS && !world.over; sent += BURST_DATAGRAMS) {
      const burst = Array.from({ length: BURST_DATAGRAMS }, () => invalidDatagram(world, random));
      // The target may be down, so send errors are ignored.
      await Promise.all(burst.map((one) => unknown_sender.send(target, one).catch(() => undefined)));
    }
    await unknown_sender.close();
    return true;
  },
};

const garbage: Fault = {
  kind: 'garbage',
  weight: 2,
  async run(world, random) {
    const socket = open(await leaderOrAny(world, random));
    for (let sent = 0; sent < GARBAGE_BYTES && !socket.destroyed && !world.over;) {
      const piece = Buffer.concat([bytes(random, 1 + random.below(2_000)), Buffer.from('\n')]);
      socket.write(piece);
      sent += piece.length;
      await world.wait(1);
    }
    socket.destroy();
    return true;
  },
};

/** Resets, closes or half-closes a connection at random. */
function leave(socket: Socket, random: SeededRandom): void {
  const method = random.below(3);
  if (method === 0) socket.resetAndDestroy();
  else if (method === 1) socket.destroy();
  else socket.end('{"type":7,"request":{"no":1,"value":"half');
}

const storm: Fault = {
  kind: 'connection-storm',
  weight: 1,
  async run(world, random) {
    const target = await leaderOrAny(world, random);
    const count = MIN_STORM + random.below(MAX_STORM - MIN_STORM);
    const sockets = Array.from({ length: count }, () => open(target));
    for (const socket of sockets) if (random.chance(0.5)) socket.write('{"type":11}\n');
    await world.wait(random.next() * MAX_STAY_MS);
    for (const socket of sockets) leave(socket, random);
    await closed(world, sockets);
    return true;
  },
};

/** Destroys the sockets after a short delay, so that the fault leaves none open. */
async function closed(world: World, sockets: readonly Socket[]): Promise<void> {
  await world.wait(SLOW_BYTE_MS);
  for (const socket of sockets) socket.destroy();
}

const overload: Fault = {
  kind: 'overload',
  weight: 1,
  async run(world, random) {
    const target = await leaderOrAny(world, random);
    const sockets = Array.from({ length: 1 + random.below(MAX_OVERLOADERS) }, () => open(target));
    for (const [i, socket] of sockets.entries()) {
      socket.resume();
      const lines = Array.from({ length: REQUESTS_PER_CONNECTION }, (_, no) => {
        const value = encodeKvRequest({ op: 'put', key: `burst-${i}`, value: String(no) });
        return `${JSON.stringify({ type: 7, request: { no: no + 1, value } })}\n`;
      });
      socket.write(`{"type":11}\n${lines.join('')}`);
    }
    await world.wait(random.next() * MAX_STAY_MS);
    for (const socket of sockets) socket.destroy();
    return true;
  },
};

const breakOff: Fault = {
  kind: 'break-off',
  weight: 2,
  async run(world, random) {
    const sockets = Array.from({ length: 10 }, () => open(anyNode(world, random)));
    for (const [i, socket] of sockets.entries()) {
      const value = encodeKvRequest({ op: 'put', key: 'broken-off', value: String(i) });
      socket.write(`{"type":11}\n${JSON.stringify({ type: 7, request: { no: 1, value } })}\n`);
      socket.write('{"type":7,"request":{"no":2,"value":"ha');
    }
    await world.wait(random.next() * MIN_STORM);
    for (const socket of sockets) leave(socket, random);
    await closed(world, sockets);
    return true;
  },
};

const neverRead: Fault = {
  kind: 'never-read',
  weight: 1,
  async run(world, random) {
    const target = await leaderOrAny(world, random);
    const client = open(target).pause();
    const value = encodeKvRequest({ op: 'put', key: 'unread', value: 'u'.repeat(UNREAD_VALUE_CHARACTERS) });
    const get = encodeKvRequest({ op: 'get', key: 'unread' });
    client.write(`{"type":11}\n${JSON.stringify({ type: 7, request: { no: 1, value } })}\n`);
    for (let no = 2; no <= UNREAD_REQUESTS; no++) {
      client.write(`${JSON.stringify({ type: 7, request: { no, value: get } })}\n`);
    }
    const follower = open(target).pause();
    follower.write('{"type":13,"request":{"noset":true}}\n');
    await world.wait(random.next() * MAX_STAY_MS);
    client.destroy();
    follower.destroy();
    return true;
  },
};

const slowWriter: Fault = {
  kind: 'slow-writer',
  weight: 1,
  async run(world, random) {
    const socket = open(await leaderOrAny(world, random));
    socket.resume();
    const value = encodeKvRequest({ op: 'get', key: 'slowly' });
    const text = `{"type":11}\n${JSON.stringify({ type: 7, request: { no: 1, value } })}\n`;
    for (const byte of text) {
      if (world.over || socket.destroyed) break;
      socket.write(byte);
      await world.wait(SLOW_BYTE_MS);
    }
    socket.destroy();
    return true;
  },
};

const comeAndGo: Fault = {
  kind: 'come-and-go',
  weight: 1,
  async run(world, random) {
    for (let i = 0; i < MIN_STORM && !world.over; i++) {
      const socket = open(anyNode(world, random));
      socket.write('{"type":11}\n');
      await world.wait(random.next() * SLOW_BYTE_MS);
      leave(socket, random);
      await closed(world, [socket]);
    }
    return true;
  },
};

/** Faults caused by clients and unknown senders. */
export const CLIENT_FAULTS: readonly Fault[] = [
  ...[floodOfDatagrams, garbage, storm, overload],
  ...[breakOff, neverRead, slowWriter, comeAndGo],
];
