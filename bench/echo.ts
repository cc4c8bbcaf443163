/** A process that echoes UDP and TCP, for the machine's baseline. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { LOOPBACK } from './paths.js';

export interface EchoPorts {
  readonly udp: number;
  readonly tcp: number;
}

async function listen(onConnection: (socket: Socket) => void): Promise<number> {
  const server: Server = createServer({ noDelay: true }, (socket) => {
    socket.on('error', () => undefined);
    onConnection(socket);
  });
  server.listen({ port: 0, host: LOOPBACK, backlog: 1024 });
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

const udp = createSocket('udp4');
udp.on('message', (bytes, { address, port }) => udp.send(bytes, port, address));
udp.bind(0, LOOPBACK);
await once(udp, 'listening');
const tcp = await listen((socket) => void socket.on('data', (bytes) => socket.write(bytes)));
process.once('disconnect', () => process.exit(0));
process.send?.({ udp: udp.address().port, tcp } satisfies EchoPorts);
