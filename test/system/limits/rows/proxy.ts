import { expect } from 'chai';
import { proxyConnections } from '../../../../src/options/descriptors.js';
import { httpRequest, requestWithHead } from '../http-connection.js';
import { KIB, MIB, times, type Row } from '../row.js';
import type { Service } from '../service.js';
import { expectPipelineClosed, statusesOf } from './http-port.js';

const MAX_HEAD_BYTES = 64 * KIB;

/** Requests `bytes` on each of eight connections, and reads the responses only after another client was served. */
async function downloadLate(service: Service, bytes: number): Promise<void> {
  const connections = await times(8, () => service.http());
  for (const { socket } of connections) socket.pause().write(httpRequest(`/${bytes}`));
  await service.expectServing();
  for (const connection of connections) {
    connection.socket.resume();
    await connection.until('complete response', () => connection.received.length > bytes);
    expect(connection.statuses).to.eql([200]);
  }
}

/** These limits apply in every mode. */
const STREAM_ROWS: readonly Row[] = [
  {
    name: 'proxy: connections',
    consumer: 'http',
    // Fewer if this machine's limit on open files is low.
    limit: proxyConnections(10_000),
    async reach(service, count) {
      // The service's own client has one.
      await times(count - 1, async () => {
        const connection = await service.http();
        expect(await connection.exchange(httpRequest('/'))).to.eql([200]);
      });
    },
    async exceed(service) {
      const connection = await service.http();
      expect(await connection.exchange(httpRequest('/'))).to.not.include(200);
      await service.http_node.process.logged('keep-refused');
    },
  },
  {
    name: 'proxy: bytes of buffered output',
    consumer: 'http',
    limit: 32 * MIB,
    reach: (service, bytes) => downloadLate(service, Math.floor(bytes / 8)),
    // The proxy stops reading, or moves the data to disk.
    exceed: (service) => downloadLate(service, 32 * MIB),
  },
];

export const PROXY_ROWS: readonly Row[] = [
  ...STREAM_ROWS,
  ...STREAM_ROWS.map((row): Row => ({ ...row, name: `${row.name}, in TCP mode`, consumer: 'tcp' })),
  {
    name: 'proxy: bytes of a head',
    consumer: 'http',
    limit: MAX_HEAD_BYTES,
    async reach(service, bytes) {
      expect(await statusesOf(service, requestWithHead('/', bytes))).to.eql([200]);
    },
    async exceed(service) {
      expect(await statusesOf(service, requestWithHead('/', MAX_HEAD_BYTES + KIB))).to.eql([431]);
    },
  },
  {
    name: 'proxy: pipelined requests',
    consumer: 'http',
    limit: 128,
    async reach(service, count) {
      expect(await statusesOf(service, httpRequest('/'), { count })).to.eql([200]);
    },
    exceed: (service) => expectPipelineClosed(service, httpRequest('/')),
  },
];
