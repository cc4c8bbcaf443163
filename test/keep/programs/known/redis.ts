import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { connectByLines, type LineConnection } from './line-protocol.js';

/** Returns the clients' keys and values in one line. */
const LIST =
  "local all = redis.call('keys', 'text-*') " +
  "for i, key in ipairs(all) do all[i] = key .. ' ' .. redis.call('get', key) end " +
  "return redis.status_reply(table.concat(all, ' '))";

export function connect(url: string): Promise<LineConnection> {
  return connectByLines(url, { write: 'MSET', read: `EVAL "${LIST}" 0` });
}

const redis: TriedProgram = {
  name: 'Redis',
  directory: DATA,
  // Each cut compares the append-only file in full. A rewrite from 2 MiB keeps it small, and happens during a run.
  run: (port) =>
    `redis-server --bind 127.0.0.1 --port ${port} --dir ${DATA} --appendonly yes --appendfsync always ` +
    '--auto-aof-rewrite-min-size 2mb',
  connect,
  check: (directory) =>
    void execFileSync('redis-check-aof', [join(directory, 'appendonlydir', 'appendonly.aof.manifest')]),
};

export default redis;
