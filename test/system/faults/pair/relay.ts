/** `node relay.js PORT SOCKET`: forwards a loopback port of this network namespace to a Unix socket. */
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

const [port, path = ''] = process.argv.slice(2);

createServer((client) => pipeline(client, connect(path), client, () => undefined)).listen(
  Number(port),
  '127.0.0.1',
  () => process.stdout.write('ready\n'),
);
