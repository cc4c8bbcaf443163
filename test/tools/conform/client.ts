/** A line-based client written from spec.md: `node client.js [MUTANT]`. */
import { connect, type Socket } from 'node:net';
import split2 from 'split2';
import { messageReader, isMutant, type Line } from './program.js';

const servers = (process.env['PAXOS_SERVERS'] ?? '').split(',');
const PAUSE_MS = 20;
const MAX_REDIRECTS = 5;

let socket: Socket | undefined;
let session = 0;
let next = 0;
let server = 0;
let redirects = 0;
/** Pending requests by number. */
const open = new Map<number, string>();
/** Values before the first ClientConn. */
const early: string[] = [];
/** In the order of the lines. */
const responses: { no: number; response?: string }[] = [];

function nextServer(): string {
  return servers[++server % servers.length] ?? '';
}

function send(message: object): void {
  socket?.write(`${JSON.stringify(message)}\n`);
}

function sendRequest(no: number, value: string): void {
  open.set(no, value);
  send({ type: 7, request: { id: session, no, value } });
}

function begin(value: string): void {
  if (session === 0 && !isMutant('no-hello')) return void early.push(value);
  const no = isMutant('same-number') ? 1 : next++;
  responses.push({ no });
  sendRequest(no, isMutant('trims') ? value.trim() : value);
}

/** Prints responses in the order of the input lines. */
function onResponse(no: number | undefined, response: string): void {
  const waiting = responses.find(
    (each) => (isMutant('first-answer') || each.no === no) && each.response === undefined,
  );
  if (waiting === undefined) return;
  waiting.response = response;
  open.delete(waiting.no);
  while (responses[0]?.response !== undefined) process.stdout.write(`${responses.shift()?.response ?? ''}\n`);
}

function onClientConn({ id = 0, no = 0 }: NonNullable<Line['request']>): void {
  const resumed = session;
  const lost = id === resumed || isMutant('asks-anew') ? [...open] : [];
  session = isMutant('32-bit') ? id | 0 : id;
  if (id !== resumed || !isMutant('counts-on')) next = Math.max(no, next);
  for (const [number, value] of lost) sendRequest(number, value);
  for (const value of early.splice(0)) begin(value);
}

function receive({ type, request = {}, value = '', leaderaddress = '', leaderport = '' }: Line): void {
  if (type === 10) return onClientConn(request);
  if (type === 8 || (type === 16 && isMutant('error-is-answer'))) return onResponse(request.no, value);
  if (type === 9 && !isMutant('ignores-redirect')) {
    const is_exhausted = ++redirects > MAX_REDIRECTS && !isMutant('follows-for-ever');
    if (is_exhausted) redirects = 0;
    const address = is_exhausted ? nextServer() : `${leaderaddress}:${leaderport}`;
    setTimeout(() => connectTo(address), PAUSE_MS);
  }
  // A failed request is not retried.
  if (type === 16) process.exit(1);
}

function connectTo(address: string): void {
  const [host = '', port = ''] = address.split(':');
  socket?.removeAllListeners('close').destroy();
  socket = connect({ host, port: Number(port) });
  socket.on('data', messageReader(receive));
  socket.on('error', () => undefined);
  socket.on('close', () => setTimeout(() => connectTo(nextServer()), PAUSE_MS));
  const is_lost = isMutant('asks-anew');
  if (!isMutant('no-hello')) {
    send({ type: 11, ...(session !== 0 && !is_lost && { request: { id: session } }) });
  }
}

connectTo(servers[0] ?? '');
process.stdin
  .pipe(split2('\n'))
  .on('data', begin)
  .on('end', () => process.exit());
