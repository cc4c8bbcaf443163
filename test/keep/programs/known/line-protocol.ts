import { connect } from 'node:net';
import { join } from 'node:path';
import { PROJECT } from '../../../support/process.js';
import type { Connection, Row } from '../program.js';
import { TIMEOUT_MS } from './support.js';

/** The directory of the small servers around embedded databases. */
export const SERVERS = join(PROJECT, 'test/keep/programs/known/servers');

/** The request lines of a server. Each reply is one line, which starts with `+` on success. */
export interface Commands {
  /** Is followed by texts and values, separated by spaces. */
  readonly write: string;
  /** Returns all texts and values in the same form. */
  readonly read: string;
}

export interface LineConnection extends Connection {
  /** Sends any request whose reply is one line, and resolves to that line. */
  request(line: string): Promise<string>;
}

/** Connects to one of the `SERVERS`, or to Redis. */
export function connectByLines(
  url: string,
  commands: Commands = { write: 'PUT', read: 'LIST' },
): Promise<LineConnection> {
  const { hostname: host, port } = new URL(url);
  const socket = connect({ host, port: Number(port), noDelay: true }).setEncoding('latin1');
  const chunks = socket[Symbol.asyncIterator]() as AsyncIterator<string, undefined>;
  // An error between two requests is reported by the next one.
  socket.on('error', () => undefined);
  const request = async (line: string): Promise<string> => {
    const timer = setTimeout(() => socket.destroy(new Error('the request timed out')), TIMEOUT_MS);
    try {
      socket.write(`${line}\r\n`);
      for (let reply = ''; ;) {
        const { value: chunk } = await chunks.next();
        if (chunk === undefined) throw new Error('the connection was closed');
        reply += chunk;
        if (!chunk.endsWith('\n')) continue;
        if (!reply.startsWith('+')) throw new Error(reply.trim());
        return reply.slice(1).trim();
      }
    } finally {
      clearTimeout(timer);
    }
  };
  return Promise.resolve({
    request,
    async write(rows) {
      await request(`${commands.write} ${rows.flat().join(' ')}`);
    },
    async read() {
      const pairs = (await request(commands.read)).matchAll(/(\S+) (\S+)/g);
      return Array.from(pairs, ([, text = '', value = '']): Row => [text, value]);
    },
    close: () => void socket.destroy(),
  });
}
