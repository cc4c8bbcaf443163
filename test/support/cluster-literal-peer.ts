/**
 * A minimal acceptor that follows only the original specification: `node cluster-literal-peer.js HOST:PORT`. It tracks
 * promises and acceptances per entry, supports no optional field, and sends and parses only one object per datagram. It
 * logs its actions to standard output.
 */
import { createSocket } from 'node:dgram';

interface Acceptance {
  readonly round: number;
  readonly value: string;
}

interface Received {
  readonly type?: number;
  readonly fromaddress?: string;
  readonly fromport?: string;
  readonly entry?: number;
  readonly round?: number;
  readonly value?: string;
  readonly request?: Readonly<Record<string, unknown>>;
}

const PREPARE = 1;
const PROMISE = 2;
const NACK = 3;
const ACCEPT_REQUEST = 4;
const ACCEPTED = 5;
const HEARTBEAT = 6;

const [fromaddress = '', fromport = ''] = (process.argv[2] ?? '').split(':');
const promised = new Map<number, number>();
const accepted = new Map<number, Acceptance>();
const socket = createSocket('udp4');

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Omits zero values, as the encoder of the original specification does. */
function lean(message: object): object {
  return Object.fromEntries(
    Object.entries(message)
      .filter(([, value]) => value !== 0 && value !== '')
      .map(([key, value]) => [
        key,
        typeof value === 'object' && value !== null ? lean(value as object) : value,
      ]),
  );
}

function reply(to: Received, message: object): void {
  const bytes = JSON.stringify(lean({ ...message, fromaddress, fromport }));
  socket.send(bytes, Number(to.fromport), to.fromaddress);
}

function onPrepare(message: Received): void {
  const { entry = 0, round = 0, request = {} } = message;
  const known = promised.get(entry) ?? -1;
  const roundvalue = accepted.get(entry) ?? { round: -1, value: '' };
  if (round < known) return reply(message, { type: NACK, request, entry, round, roundvalue });
  promised.set(entry, round);
  print(`promised ${entry} ${round}`);
  reply(message, { type: PROMISE, request, entry, round, roundvalue });
}

function onAcceptRequest(message: Received): void {
  const { entry = 0, round = 0, value = '', request = {} } = message;
  const roundvalue = accepted.get(entry) ?? { round: -1, value: '' };
  if (round < (promised.get(entry) ?? -1)) {
    return reply(message, { type: NACK, request, entry, round, roundvalue });
  }
  promised.set(entry, round);
  accepted.set(entry, { round, value });
  print(`accepted ${entry} ${round} ${JSON.stringify(value)}`);
  reply(message, { type: ACCEPTED, request, entry, round, value });
}

socket.on('message', (bytes) => {
  let message: Received;
  try {
    message = JSON.parse(bytes.toString()) as Received;
  } catch {
    print('unreadable');
    return;
  }
  if (message.type === PREPARE) onPrepare(message);
  else if (message.type === ACCEPT_REQUEST) onAcceptRequest(message);
  else if (message.type === HEARTBEAT) print('heartbeat');
});
socket.bind(Number(fromport), fromaddress, () => print('listens'));
