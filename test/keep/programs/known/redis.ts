import { execFileSync } from 'node:child_process';
import { connect } from 'node:net';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { contentOf, expectContent, TIMEOUT_MS } from './support.js';

/** Sends one inline command, and resolves to the last line of the reply. */
function command(url: string, line: string): Promise<string> {
  const { hostname: host, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port: Number(port) }).setEncoding('latin1');
    let reply = '';
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy());
    socket.on('error', reject).on('close', () => reject(new Error('the connection was closed')));
    socket.on('data', (chunk: string) => {
      reply += chunk;
      const lines = reply.split('\r\n');
      if (lines.length <= (/^\$\d/.test(reply) ? 2 : 1)) return;
      resolve(lines.at(-2) ?? '');
      socket.destroy();
    });
    socket.write(`${line}\r\n`);
  });
}

const redis: TriedProgram = {
  name: 'Redis',
  directory: DATA,
  // The append-only file is rewritten during a run, and is by then large enough to be read at its tail only.
  run: (port) =>
    `redis-server --bind 127.0.0.1 --port ${port} --dir ${DATA} --appendonly yes --appendfsync always ` +
    '--auto-aof-rewrite-min-size 2mb',
  async write(url, text) {
    const reply = await command(url, `SET ${text} ${contentOf(text)}`);
    if (reply !== '+OK') throw new Error(reply);
  },
  verify: async (url, text) => expectContent(text, await command(url, `GET ${text}`)),
  check: (directory) =>
    void execFileSync('redis-check-aof', [join(directory, 'appendonlydir', 'appendonly.aof.manifest')]),
};

export default redis;
