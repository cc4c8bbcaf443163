import { expect } from 'chai';
import { httpRequest, requestWithHead, type HttpConnection } from '../http-connection.js';
import { KIB, MIB, times, type Row } from '../row.js';
import type { Service } from '../service.js';

const MAX_CONNECTIONS = 1024;
const MAX_HEAD_BYTES = 16 * KIB;
const RETAINED_KEYS = 100_000;
const KEYS_PER_GENERATION = 4_000;
const MAX_KEY_LENGTH = 255;

/** The connections with which the runner polls the status, at most. */
const OTHER_CONNECTIONS = 4;

/** Sends `count` copies of the request on each of several new connections, and returns the distinct statuses. */
export async function statusesOf(
  service: Service,
  request: string,
  { connections = 16, count = 1 } = {},
): Promise<number[]> {
  const opened = await times(connections, () => service.http());
  const statuses = (
    await Promise.all(opened.map((connection) => connection.exchange(request, count)))
  ).flat();
  expect(statuses).to.have.length(connections * count);
  return [...new Set(statuses)].sort((a, b) => a - b);
}

/** Checks that a connection is closed if it pipelines far too many requests. */
export async function expectPipelineClosed(service: Service, request: string): Promise<void> {
  const count = 30_000;
  await times(16, async () => {
    const connection = await service.http();
    expect(await connection.exchange(request, count)).to.have.length.below(count);
  });
}

function write(bytes: number): string {
  return httpRequest('/requests', [], 'x'.repeat(bytes));
}

function keyedWrite(n: number, value = 'x', length = MAX_KEY_LENGTH): string {
  return httpRequest('/requests', [`idempotency-key: ${String(n).padStart(length, 'k')}`], value);
}

/** Writes with the keys from `first` to below `end`. */
async function useKeys(service: Service, first: number, end: number): Promise<void> {
  const per_connection = 100;
  await times(Math.ceil((end - first) / per_connection), async (i) => {
    const start = first + i * per_connection;
    const length = Math.min(per_connection, end - start);
    const connection = await service.http();
    connection.socket.write(Array.from({ length }, (_, n) => keyedWrite(start + n)).join(''));
    await connection.until('responses', () => connection.statuses.length === length);
    expect(new Set(connection.statuses)).to.eql(new Set([200]));
    connection.socket.destroy();
  });
}

function streamRequest(i: number): string {
  return httpRequest(`/reads/${i}`, ['accept: text/event-stream']);
}

async function openStream(service: Service, i: number): Promise<HttpConnection> {
  const connection = await service.http();
  expect(await connection.exchange(streamRequest(i))).to.eql([200]);
  await connection.until('event', () => connection.received.includes('data: '));
  return connection;
}

/** Each new connection replaces the one that has been idle longest. */
async function expectEviction(service: Service): Promise<void> {
  expect(await statusesOf(service, httpRequest('/healthz'), { connections: 64 })).to.eql([200]);
  await service.http_node.process.logged('http-crowded');
}

export const HTTP_ROWS: readonly Row[] = [
  {
    name: 'HTTP port: connections',
    limit: MAX_CONNECTIONS,
    async reach(service, count) {
      const connections = count - OTHER_CONNECTIONS;
      expect(await statusesOf(service, write(1), { connections })).to.eql([200]);
    },
    exceed: expectEviction,
  },
  {
    name: 'HTTP port: idempotency keys',
    limit: RETAINED_KEYS,
    async reach(service, count) {
      await useKeys(service, 0, 1);
      await useKeys(service, 1, count);
      expect(await statusesOf(service, keyedWrite(0, 'another value'))).to.eql([409]);
    },
    async exceed(service) {
      expect(await statusesOf(service, keyedWrite(0, 'x', MAX_KEY_LENGTH + 1))).to.eql([400]);
      await useKeys(service, RETAINED_KEYS, RETAINED_KEYS + KEYS_PER_GENERATION);
      expect(await statusesOf(service, keyedWrite(0, 'another value'))).to.eql([200]);
    },
  },
  {
    name: 'HTTP port: connections that request /metrics',
    limit: MAX_CONNECTIONS,
    async reach(service, count) {
      const connections = count - OTHER_CONNECTIONS;
      expect(await statusesOf(service, httpRequest('/metrics'), { connections })).to.eql([200]);
    },
    exceed: expectEviction,
  },
  {
    name: 'HTTP port: bytes of a body',
    limit: MIB,
    async reach(service, bytes) {
      expect(await statusesOf(service, write(bytes))).to.eql([200]);
    },
    async exceed(service) {
      expect(await statusesOf(service, write(MIB + 1))).to.eql([413]);
    },
  },
  {
    name: 'HTTP port: bytes of a head',
    limit: MAX_HEAD_BYTES,
    async reach(service, bytes) {
      expect(await statusesOf(service, requestWithHead('/healthz', bytes))).to.eql([200]);
    },
    async exceed(service) {
      expect(await statusesOf(service, requestWithHead('/healthz', MAX_HEAD_BYTES + KIB))).to.eql([431]);
    },
  },
  {
    name: 'HTTP port: pipelined requests',
    limit: 128,
    async reach(service, count) {
      expect(await statusesOf(service, httpRequest('/metrics'), { connections: 4, count })).to.eql([200]);
    },
    exceed: (service) => expectPipelineClosed(service, httpRequest('/metrics')),
  },
  {
    name: 'HTTP port: event streams',
    limit: 0.75 * MAX_CONNECTIONS,
    async reach(service, count) {
      const streams = await times(count, (i) => openStream(service, i));
      await service.expectServing();
      for (const stream of streams) {
        await stream.until('change', () => stream.received.split('data: ').length > 2);
      }
    },
    async exceed(service) {
      expect(await statusesOf(service, streamRequest(0))).to.eql([503]);
    },
  },
];
