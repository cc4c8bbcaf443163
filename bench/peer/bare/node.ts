/**
 * A minimal replicated log, as a lower bound for any Node.js implementation. `node.js FILE` runs a follower,
 * and `node.js FILE PORT PORT` runs the leader of the followers at those UDP ports. The leader numbers each
 * request, writes it to its file and both followers, and responds once its own disk and one follower have it.
 * There are no rounds, validation, sessions, application or recovery.
 */
import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { LOOPBACK } from '../../paths.js';
import { LogFile } from './log-file.js';

/** A datagram holds at most 65,507 bytes. */
const MAX_DATAGRAM_TEXT = 60_000;

/** Far longer than a flush, so an unacknowledged datagram was dropped by a full buffer. */
const SEND_AGAIN_MS = 200;

/** Space for several maximum-size datagrams. The kernel may grant less. */
const RECEIVE_BUFFER_BYTES = 4 * 1024 * 1024;

/** Writes the received datagrams in batches and acknowledges their group numbers. */
function follow(udp: UdpSocket, log: LogFile): void {
  let groups: number[] = [];
  let datagrams: Buffer[] = [];
  let busy = false;
  const flush = (leader: number): void => {
    if (groups.length === 0) return;
    const answer = JSON.stringify({ durable: groups });
    const bytes = datagrams.length === 1 && datagrams[0] ? datagrams[0] : Buffer.concat(datagrams);
    groups = [];
    datagrams = [];
    busy = true;
    log.append(bytes, () => {
      busy = false;
      udp.send(answer, leader, LOOPBACK);
      flush(leader);
    });
  };
  udp.on('message', (bytes, { port }) => {
    const header = JSON.parse(bytes.toString('latin1', 0, bytes.indexOf('\n'))) as { group: number };
    groups.push(header.group);
    datagrams.push(bytes);
    if (!busy) flush(port);
  });
}

interface Group {
  readonly number: number;
  text: string;
  /** The recipients, in the order of the responses. */
  readonly sockets: Socket[];
  readonly answers: string[];
  bytes: Buffer;
  sent_ms: number;
  durable_here: boolean;
  durable_there: boolean;
}

class Leader {
  /** Groups to be written. The last one accepts new requests. */
  #queue: Group[] = [];
  /** Groups that are sent but not yet acknowledged. */
  readonly #open = new Map<number, Group>();
  #groups = 0;
  #entries = 0;
  #writing = false;
  #scheduled = false;

  constructor(
    private readonly udp: UdpSocket,
    private readonly log: LogFile,
    private readonly followers: readonly number[],
  ) {
    udp.on('message', (bytes) => {
      const { durable } = JSON.parse(bytes.toString('latin1')) as { durable: number[] };
      for (const number of durable) {
        const group = this.#open.get(number);
        if (group === undefined) continue;
        group.durable_there = true;
        this.#settle(group);
      }
    });
    setInterval(() => this.#sendAgain(), SEND_AGAIN_MS);
  }

  deliver(socket: Socket, id: number, line: string): void {
    if (line.startsWith('{"type":11')) socket.write(`{"type":10,"request":{"id":${id},"no":1}}\n`);
    else this.#add(socket, id, line);
  }

  /** Adds a request line without its newline: `{"type":7,"request":{"no":NO,"value":VALUE}}`. */
  #add(socket: Socket, id: number, line: string): void {
    const at = line.indexOf('"no":') + '"no":'.length;
    const comma = line.indexOf(',', at);
    const no = line.slice(at, comma);
    const entry = this.#entries++;
    const group = this.#groupFor(line.length);
    group.text += `{"entry":${entry},"id":${id},"asked":${line}}\n`;
    group.sockets.push(socket);
    // The number is followed by the value and two closing braces.
    const value = line.slice(comma, -1);
    group.answers.push(
      `{"type":8,"request":{"id":${id},"no":${no},"entry":${entry}},"entry":${entry}${value}\n`,
    );
    if (this.#writing || this.#scheduled) return;
    this.#scheduled = true;
    // All requests of one tick share a group.
    setImmediate(() => {
      this.#scheduled = false;
      this.#writeNext();
    });
  }

  #groupFor(length: number): Group {
    const last = this.#queue.at(-1);
    if (last !== undefined && last.text.length + length < MAX_DATAGRAM_TEXT) return last;
    const group = {
      number: ++this.#groups,
      text: `{"group":${this.#groups}}\n`,
      sockets: [],
      answers: [],
      bytes: Buffer.alloc(0),
      sent_ms: 0,
      durable_here: false,
      durable_there: false,
    };
    this.#queue.push(group);
    return group;
  }

  #writeNext(): void {
    const group = this.#queue.shift();
    if (group === undefined) return;
    this.#writing = true;
    group.bytes = Buffer.from(group.text, 'latin1');
    this.#open.set(group.number, group);
    this.#send(group);
    this.log.append(group.bytes, () => {
      this.#writing = false;
      group.durable_here = true;
      this.#writeNext();
      this.#settle(group);
    });
  }

  #send(group: Group): void {
    group.sent_ms = performance.now();
    for (const port of this.followers) this.udp.send(group.bytes, port, LOOPBACK);
  }

  #sendAgain(): void {
    const before_ms = performance.now() - SEND_AGAIN_MS;
    for (const group of this.#open.values()) {
      if (!group.durable_there && group.sent_ms < before_ms) this.#send(group);
    }
  }

  /** The leader's disk and one follower form a majority. */
  #settle(group: Group): void {
    if (!group.durable_here || !group.durable_there) return;
    this.#open.delete(group.number);
    const outputs = new Map<Socket, string>();
    for (const [i, socket] of group.sockets.entries()) {
      outputs.set(socket, (outputs.get(socket) ?? '') + (group.answers[i] ?? ''));
    }
    for (const [socket, output] of outputs) socket.write(output, 'latin1');
  }
}

/** Listens for clients and resolves with the port. */
async function serve(leader: Leader): Promise<number> {
  let ids = 0;
  const server = createServer({ noDelay: true }, (socket) => {
    const id = ++ids;
    let rest = '';
    socket.on('error', () => undefined);
    socket.setEncoding('latin1').on('data', (chunk: string) => {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) leader.deliver(socket, id, line);
    });
  });
  server.listen({ port: 0, host: LOOPBACK, backlog: 1024 });
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

const [path = '', ...followers] = process.argv.slice(2);
const log = new LogFile(path);
const udp = createSocket({
  type: 'udp4',
  recvBufferSize: RECEIVE_BUFFER_BYTES,
  lookup: (address, _options, found) => found(null, address, 4), // all addresses are numeric
});
const listening = once(udp, 'listening'); // may be emitted before `bind` returns
udp.bind(0, LOOPBACK);
await listening;
process.once('disconnect', () => process.exit(0)); // exit with the benchmark
if (followers.length === 0) {
  follow(udp, log);
  process.send?.(udp.address().port);
} else {
  process.send?.(await serve(new Leader(udp, log, followers.map(Number))));
}
