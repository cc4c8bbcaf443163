import { createHash, randomBytes } from 'node:crypto';
import { eventually } from '../../../support/process.js';
import type { LineConnection } from '../known/line-protocol.js';
import known, { connect } from '../known/redis.js';
import { DATA, type Row } from '../program.js';
import { runStandalone } from '../standalone.js';
import type { LivedInProgram } from './data-sets.js';

const ROWS_PER_MB = 1_000;

/** A request line may have 64 KiB. */
const BATCH_ROWS = 50;

const READ = "return {ok = redis.call('get', KEYS[1])}";
const IS_REWRITING =
  "return {ok = string.match(redis.call('info', 'persistence'), 'aof_rewrite_in_progress:(.)')}";
const CHECK =
  "for n = 1, tonumber(redis.call('get', 'old-count')) do local value = redis.call('get', 'old-' .. n) or '' " +
  "if redis.sha1hex(value:sub(41)) ~= value:sub(1, 40) then return {err = 'old-' .. n .. ' differs'} end end " +
  "return {ok = 'OK'}";

/** The value begins with the checksum of its remainder. */
function oldRow(n: number): Row {
  const text = randomBytes(470).toString('hex');
  return [`old-${n}`, createHash('sha1').update(text).digest('hex') + text];
}

/**
 * Redis rewrites its append-only file whenever that has doubled, from 64 MiB. Waiting for each rewrite divides the
 * rows between the base file and the incremental file as slow growth would.
 */
async function addRows(connection: LineConnection, count: number): Promise<void> {
  const isRewritten = async (): Promise<true | undefined> =>
    (await connection.request(`EVAL "${IS_REWRITING}" 0`)) === '0' || undefined;
  // The shutdown would otherwise write a second copy of the data, as dump.rdb.
  await connection.request('CONFIG SET save "" appendfsync no');
  for (let first = 1; first <= count; first += BATCH_ROWS) {
    await connection.write(Array.from({ length: BATCH_ROWS }, (_, i) => oldRow(first + i)));
    await eventually('the end of the rewrite', isRewritten);
  }
  await connection.write([['old-count', String(count)]]);
}

const redis: LivedInProgram = {
  ...known,
  front_mode: 'tcp',
  // Without `appendfsync always`, Redis may respond before it writes, and `kill -9` loses data without paxosd too.
  run: (port) =>
    `redis-server --bind 127.0.0.1 --port ${port} --dir ${DATA} --appendonly yes --appendfsync always`,
  fill: (machine_dir, mb) =>
    runStandalone(redis, machine_dir, async (url) => {
      const connection = await connect(url);
      await addRows(connection, mb * ROWS_PER_MB).finally(() => connection.close());
    }),
  async begin(url) {
    const connection = await connect(url);
    await connection.request('TYPE old-count').finally(() => connection.close());
  },
  async connect(url) {
    const connection = await connect(url);
    return {
      ...connection,
      readOld: (n) => connection.request(`EVAL "${READ}" 1 old-${n}`),
      async check() {
        await connection.request(`EVAL "${CHECK}" 0`);
      },
    };
  },
};

export default redis;
