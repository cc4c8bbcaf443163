import { execFileSync } from 'node:child_process';
import { chmodSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DATA, type Connection, type Row, type TriedProgram } from '../program.js';
import { requireDriver, TIMEOUT_MS } from './support.js';

/** The part of the `pg` package that is used here. */
interface Client {
  connect(): Promise<void>;
  query(query: {
    text: string;
    values?: unknown[];
    rowMode: 'array';
    query_timeout: number;
  }): Promise<{ rows: Row[] }>;
  on(event: 'error', listener: () => void): void;
  end(): Promise<void>;
}

const { Client } = requireDriver('pg') as { Client: new (options: object) => Client };

/** The newest of Debian's installations. */
export const BIN = `/usr/lib/postgresql/${Math.max(...readdirSync('/usr/lib/postgresql').map(Number))}/bin`;

/** PostgreSQL refuses to run as root. */
const IS_ROOT = process.getuid?.() === 0;
export const AS_USER = IS_ROOT ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups'] : [];

export const INITDB_FLAGS = ['--auth=trust', '--username=postgres', '--no-locale', '--no-sync'];

/** The small `max_wal_size` keeps a spread checkpoint in progress, which overwrites pages of the growing table. */
const SETTINGS = [
  'listen_addresses=127.0.0.1',
  'unix_socket_directories=',
  'min_wal_size=2MB',
  'max_wal_size=6MB',
  'checkpoint_warning=0',
  // Cancels the bulk insert when its client disconnects.
  'client_connection_check_interval=500',
];

/** Clients insert into `notes`. `BULK_INSERT` moves their rows to `loading`, and from there to `archive`. */
const SCHEMA = `create table if not exists notes (text text unique, value text);
create table if not exists loading (like notes);
create table if not exists archive (like notes including indexes);
create extension if not exists amcheck`;

/** Longer than the usual time between two kills, so that they hit a file that has grown without a pause. */
const BULK_MS = 90_000;

/**
 * Extends a new table file by one page every 10 ms, for `BULK_MS`. The clients' rows are mixed in, so
 * acknowledged data depends on pages that a checkpoint overwrites while the file grows. The filler rows have no text.
 */
const BULK_INSERT = `do $$
declare
  deadline timestamptz := clock_timestamp() + interval '${BULK_MS} ms';
begin
  insert into archive select * from loading where text is not null;
  truncate loading;
  commit;
  while clock_timestamp() < deadline loop
    with moved as (delete from notes returning *) insert into loading select * from moved;
    insert into loading (value)
      select repeat(md5(n::text), 32) || case when n % 7 = 0 then pg_sleep(0.01)::text else '' end
      from generate_series(1, 350) n;
    set local synchronous_commit = off;
    commit;
  end loop;
end $$`;

const ALL_ROWS = 'table notes union all table archive union all select * from loading where text is not null';

/** Runs one of PostgreSQL's programs on the data directory of a machine. */
export function runTool(machine_dir: string, tool: string, flags: readonly string[] = []): void {
  const command = [...AS_USER, `${BIN}/${tool}`, ...flags, join(machine_dir, DATA)];
  execFileSync('env', [`HOME=${machine_dir}`, ...command], { cwd: machine_dir, stdio: 'pipe' });
}

export async function connect(
  url: string,
): Promise<Connection & { query(text: string, values?: unknown[], timeout_ms?: number): Promise<Row[]> }> {
  const { hostname: host, port } = new URL(url);
  const client = new Client({
    host,
    port,
    user: 'postgres',
    database: 'postgres',
    ssl: false,
    connectionTimeoutMillis: TIMEOUT_MS,
  });
  // An error between two queries is reported by the next one.
  client.on('error', () => undefined);
  await client.connect();
  const query = async (text: string, values?: unknown[], query_timeout = TIMEOUT_MS): Promise<Row[]> =>
    (await client.query({ text, values, rowMode: 'array', query_timeout })).rows;
  return {
    query,
    async write(rows) {
      const columns = [rows.map(([text]) => text), rows.map(([, value]) => value)];
      await query('insert into notes select * from unnest($1::text[], $2::text[])', columns);
    },
    async read() {
      // TRUNCATE is not MVCC-safe, so the lock precedes the snapshot.
      await query('begin');
      await query('lock table loading in access share mode');
      const rows = await query(ALL_ROWS);
      await query('commit');
      return rows;
    },
    async background() {
      await query(BULK_INSERT, [], BULK_MS + TIMEOUT_MS);
    },
    async check() {
      for (const index of ['notes_text_key', 'archive_text_key']) {
        await query('select bt_index_parent_check($1, heapallindexed => true)', [index]);
      }
      for (const table of ['notes', 'loading', 'archive']) {
        const [damage] = await query('select blkno, msg from verify_heapam($1)', [table]);
        if (damage !== undefined) throw new Error(`verify_heapam of ${table}: block ${damage.join(': ')}`);
      }
    },
    close: () => void client.end(),
  };
}

const postgresql: TriedProgram = {
  name: 'PostgreSQL',
  directory: DATA,
  // It names a process and shared memory of one machine.
  ignored: ['postmaster.pid'],
  install(machine_dir, _, is_first) {
    const data = join(machine_dir, DATA);
    chmodSync(data, 0o700);
    if (IS_ROOT) {
      chmodSync(dirname(machine_dir), 0o711);
      execFileSync('chown', ['postgres:', data]);
    }
    // Each cut compares the current WAL segment in full, so it has the minimum size.
    if (is_first) runTool(machine_dir, 'initdb', [...INITDB_FLAGS, '--wal-segsize=1', '--data-checksums']);
  },
  run: (port) =>
    [...AS_USER, `${BIN}/postgres -D ${DATA} -p ${port}`, ...SETTINGS.map((one) => `-c ${one}`)].join(' '),
  async begin(url) {
    const connection = await connect(url);
    await connection.query(SCHEMA).finally(() => connection.close());
  },
  connect,
};

export default postgresql;
