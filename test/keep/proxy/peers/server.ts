/** The test program for Node.js; see `programs.ts`. Its argument is the port. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, existsSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';

function record({ method, url: target, headers }: IncomingMessage, body: Buffer = Buffer.alloc(0)): void {
  const digest = createHash('sha256').update(body).digest('hex');
  appendFileSync('requests.jsonl', `${JSON.stringify({ method, target, headers, digest })}\n`);
}

async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const [, route, status] = (request.url ?? '').split(/[/?]/);
  const is_early = route === 'early';
  if (!is_early && request.headers.expect === '100-continue') response.writeContinue();
  const body = is_early ? Buffer.from('too large') : await buffer(request);
  record(request, is_early ? undefined : body);
  if (route === 'stream') {
    response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: first\n\n');
    while (!existsSync('released')) await setTimeout(5);
    response.end('data: second\n\n');
  } else if (route === 'cut') {
    response.writeHead(200, status === 'length' ? { 'Content-Length': 100 } : {});
    response.write('partial', () => response.socket?.end());
  } else if (route === 'status') response.writeHead(Number(status), { Location: '/echo' }).end();
  else if (route === 'trailers') {
    response.writeHead(200, { Trailer: 'Checksum' }).addTrailers({ Checksum: 'abc' });
    response.end('body');
  } else {
    if (route === 'hints') response.writeEarlyHints({ link: '</echo>; rel=help' });
    const headers = {
      'Content-Type': 'text/html',
      'Content-Length': body.length,
      'Set-Cookie': ['a=1', 'b=2'],
    };
    response.writeHead(is_early ? 413 : 200, headers).end(body);
  }
}

async function upgrade(request: IncomingMessage, socket: Duplex): Promise<void> {
  record(request);
  const key = `${request.headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`;
  const accept = createHash('sha1').update(key).digest('base64');
  const head = `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}`;
  socket.on('error', () => undefined).write(`${head}\r\n\r\n\x81\x05hello`, 'latin1');
  if (request.url === '/socket?reply') {
    const [frame] = (await once(socket, 'data')) as [Buffer];
    socket.write(Buffer.from([0x81, 4, ...frame.subarray(6).map((byte, i) => byte ^ frame[2 + i]!)]));
    await once(socket, 'data');
  }
  socket.end();
}

const onRequest = (request: IncomingMessage, response: ServerResponse): void =>
  void serve(request, response).catch(() => response.destroy());
createServer(onRequest)
  .on('checkContinue', onRequest)
  .on('upgrade', (request, socket) => void upgrade(request, socket).catch(() => socket.destroy()))
  .listen(Number(process.argv[2]), '127.0.0.1');
