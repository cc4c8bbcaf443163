import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { newKeyLine, readKeyLine, type ClusterKey } from '../../src/keys/cluster-key.js';
import { parseKeyring, type Keyring } from '../../src/keys/keyring.js';
import { LOOPBACK } from '../support/cluster-ports.js';

export function newKey(): ClusterKey {
  return readKeyLine(newKeyLine())!;
}

/** Returns a keyring with `keys` keys and these revoked names. */
export function newKeyring(keys = 1, ...revoked: readonly string[]): Keyring {
  const lines = Array.from({ length: keys }, newKeyLine);
  return parseKeyring([...lines, ...revoked.map((name) => `revoked ${name}`)].join('\n'), 'a key file');
}

/** Returns a function that creates loopback TCP connections, which are closed after each test. */
export function usePipes(): () => Promise<[caller: Socket, called: Socket]> {
  const server = createServer({ allowHalfOpen: true });
  let sockets: Socket[] = [];
  before(async () => {
    server.listen(0, LOOPBACK);
    await once(server, 'listening');
  });
  afterEach(() => {
    for (const socket of sockets) socket.destroy();
    sockets = [];
  });
  after(() => void server.close());
  return async () => {
    const arrival = once(server, 'connection') as Promise<[Socket]>;
    const caller = connect((server.address() as AddressInfo).port, LOOPBACK);
    const [called] = await arrival;
    if (caller.connecting) await once(caller, 'connect');
    for (const socket of [caller, called]) socket.on('error', () => undefined);
    sockets.push(caller, called);
    return [caller, called];
  };
}
