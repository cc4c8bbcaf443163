import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type TLSSocket } from 'node:tls';
import { DATA, type TriedProgram } from '../program.js';

/** Mumble's message types. The bodies are Protocol Buffers. */
const TYPE = { version: 0, authenticate: 2, channel_removed: 6, channel: 7, denied: 12 } as const;
const VERSION_1_3 = 0x10300;
const TEXT = 2;
const HEADER_BYTES = 6;
const REQUEST_TIMEOUT_MS = 20_000;

function number(field: number, value: number): Buffer {
  const bytes = [field << 3];
  for (let rest = value; ; rest = Math.floor(rest / 128)) {
    if (rest < 128) return Buffer.from([...bytes, rest]);
    bytes.push((rest % 128) + 128);
  }
}

function text(field: number, value: string): Buffer {
  return Buffer.concat([Buffer.from([(field << 3) + TEXT, value.length]), Buffer.from(value)]);
}

function send(socket: TLSSocket, type: number, ...fields: readonly Buffer[]): void {
  const body = Buffer.concat(fields);
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt16BE(type, 0);
  header.writeUInt32BE(body.length, 2);
  socket.write(Buffer.concat([header, body]));
}

const mumble: TriedProgram = {
  name: "Mumble's server",
  directory: DATA,
  file: `${DATA}/data.sqlite`,
  query: 'select name from channels',
  install(machine_dir, port) {
    const settings = `database=${DATA}/data.sqlite\nhost=127.0.0.1\nport=${port}\nbonjour=False\nautobanAttempts=0\nchannelcountlimit=0\nuname=root\n`;
    writeFileSync(join(machine_dir, 'murmur.ini'), settings);
  },
  run: () => `sh -c 'murmurd -ini murmur.ini -supw secret; exec murmurd -fg -ini murmur.ini'`,
  /** Creates a channel. The server announces it once it is in the database. */
  write(url, name) {
    const { hostname: host, port } = new URL(url);
    return new Promise<void>((resolve, reject) => {
      const socket = connect({ host, port: Number(port), rejectUnauthorized: false });
      const end = (error?: Error): void => {
        socket.destroy();
        if (error === undefined) resolve();
        else reject(error);
      };
      socket.setTimeout(REQUEST_TIMEOUT_MS, () => end(new Error('timeout')));
      socket.on('error', end).on('close', () => end(new Error('the server closed the connection')));
      socket.on('secureConnect', () => {
        send(socket, TYPE.version, number(1, VERSION_1_3), text(2, 'tried'));
        send(socket, TYPE.authenticate, text(1, 'SuperUser'), text(2, 'secret'));
        send(socket, TYPE.channel, number(2, 0), text(3, name));
      });
      let read = Buffer.alloc(0);
      socket.on('data', (piece: Buffer) => {
        read = Buffer.concat([read, piece]);
        while (read.length >= HEADER_BYTES) {
          const length = HEADER_BYTES + read.readUInt32BE(2);
          if (read.length < length) return;
          const body = read.subarray(HEADER_BYTES, length);
          const type = read.readUInt16BE(0);
          if (type === TYPE.denied) return end(new Error(`denied: ${body.toString('latin1')}`));
          if (type === TYPE.channel && body.includes(name)) return end();
          read = read.subarray(length);
        }
      });
    });
  },
};

export default mumble;
