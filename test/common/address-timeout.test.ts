import { once } from 'node:events';
import { Agent, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mock } from 'node:test';
import { expect } from 'chai';
import { openStore } from '../../src/object-store/open-store.js';
import { ping } from '../../src/server/backup/ping.js';
import { LOOPBACK } from '../support/cluster-ports.js';

const CREDENTIALS = { AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: 'test' };

const REQUESTS: Readonly<Record<string, (url: string) => Promise<unknown>>> = {
  'a PUT to S3': (url) => openStore(`s3://bucket/p?endpoint=${url}`, CREDENTIALS).put('key', Buffer.of(1)),
  'a conditional PUT to S3': (url) =>
    openStore(`s3://bucket/p?endpoint=${url}`, CREDENTIALS).put('key', Buffer.of(1), { if_absent: true }),
  '--backup-ping': ping,
};

describe('connections to a service whose name has several addresses', () => {
  for (const [name, send] of Object.entries(REQUESTS)) {
    it(`allow each address 3 s for ${name}`, async () => {
      const server = createServer((_, response) => response.writeHead(200, { etag: '"1"' }).end());
      await once(server.listen(0, LOOPBACK), 'listening');
      const agent = Agent.prototype as Agent & { createConnection(options: object): unknown };
      const spy = mock.method(agent, 'createConnection');
      try {
        await send(`http://${LOOPBACK}:${(server.address() as AddressInfo).port}`);
      } finally {
        spy.mock.restore();
        server.close().closeAllConnections();
      }
      expect(spy.mock.calls[0]?.arguments[0]).to.include({ autoSelectFamilyAttemptTimeout: 3_000 });
    });
  }
});
