import { expect } from 'chai';
import { lookup } from 'node:dns';
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import type { Server } from 'node:tls';
import { ClientFile } from '../../clients/typescript/credentials.js';
import { openStore } from '../../src/object-store/open-store.js';
import { readCredentials } from '../../src/keys/credentials.js';
import { dial } from '../../src/net/common/dial.js';
import { ping } from '../../src/server/backup/ping.js';
import { LOOPBACK } from '../support/cluster-ports.js';
import { TestCredentials } from '../support/credentials.js';
import { NO_RETRIES, S3_ENV } from '../support/minio.js';
import { withoutTlsVerification } from './guards.js';

/* guards.ts covers connections between agents, and test/cli/commands/post.system.test.ts covers outbound calls. */
describe('keys, with NODE_TLS_REJECT_UNAUTHORIZED=0', () => {
  const [ours, theirs] = [new TestCredentials(), new TestCredentials()];
  const servers: Server[] = [];
  after(() => {
    for (const server of servers) server.close();
    for (const lock of [ours, theirs]) lock.remove();
  });

  async function portOf(lock: TestCredentials): Promise<number> {
    const server = lock.server((socket) => socket.on('error', () => undefined).end('{}\n'));
    servers.push(server.listen(0, LOOPBACK));
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  }

  /** Returns the error code of the handshake, or a marker if the server was accepted. */
  async function endOf(socket: Socket): Promise<string> {
    const error: unknown = await once(socket, 'secureConnect').then(
      () => ({ code: 'accepted' }),
      (reason: unknown) => reason,
    );
    socket.on('error', () => undefined).destroy();
    return (error as { code: string }).code;
  }

  const callers: Readonly<Record<string, (file: string, port: number) => Promise<Socket>>> = {
    'the command line client': async (file, port) =>
      dial({ address: LOOPBACK, port: String(port) }, await readCredentials(file)),
    'the TypeScript client': (file, port) =>
      Promise.resolve(new ClientFile(file).connect({ host: LOOPBACK, port }, lookup).socket),
  };
  for (const [client, call] of Object.entries(callers)) {
    it(`${client} still verifies the node's certificate`, () =>
      withoutTlsVerification(async () => {
        const file = ours.file('write');
        expect(await endOf(await call(file, await portOf(ours)))).to.equal('accepted');
        expect(await endOf(await call(file, await portOf(theirs)))).to.match(/^(CERT|UNABLE|SELF_SIGNED)_/);
      }));
  }

  it('the S3 client still verifies the certificate of the endpoint', () =>
    withoutTlsVerification(async () => {
      const url = `s3://bucket/prefix?endpoint=https://${LOOPBACK}:${await portOf(theirs)}`;
      expect(await openStore(url, S3_ENV, NO_RETRIES).get('key').catch(String)).to.match(/certificate/);
    }));

  it('--backup-ping still verifies the certificate of the monitor', () =>
    withoutTlsVerification(async () => {
      expect(await ping(`https://${LOOPBACK}:${await portOf(theirs)}/`)).to.match(/CERT|UNABLE|SELF_SIGNED/);
    }));
});
