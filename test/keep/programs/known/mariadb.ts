import { execFileSync } from 'node:child_process';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { DATA, type Connection, type Row, type TriedProgram } from '../program.js';
import { requireDriver, TIMEOUT_MS } from './support.js';

/** The part of the `mysql2` package that is used here. */
interface Client {
  query(query: { sql: string; values?: unknown[]; timeout: number }): Promise<[Row[]]>;
  on(event: 'error', listener: () => void): void;
  end(): Promise<void>;
}

const driver = requireDriver('mysql2/promise') as { createConnection(options: object): Promise<Client> };

/**
 * Each cut compares the redo log in full, so it has the minimum size, which also keeps InnoDB flushing pages. I/O has
 * the defaults: O_DIRECT, and io_uring or else Linux AIO.
 */
const flagsFor = (machine_dir: string): string[] => [
  '--no-defaults',
  `--datadir=${join(machine_dir, DATA)}`,
  `--user=${userInfo().username}`,
  '--innodb-log-file-size=4M',
  '--skip-name-resolve',
];

const SCHEMA =
  'create table if not exists test.notes (id serial, text varchar(64) unique, value text) engine = InnoDB';

/** Extends the clients' table by 50 kB. Its rows have no text. */
const BULK_INSERT = 'insert into test.notes (value) select repeat(md5(seq), 32) from test.seq_1_to_50';
const BULK_PAUSE_MS = 200;

async function connect(url: string): Promise<Connection & { query(sql: string): Promise<unknown> }> {
  const { hostname: host, port } = new URL(url);
  const client = await driver.createConnection({
    host,
    port,
    user: 'root',
    connectTimeout: TIMEOUT_MS,
    rowsAsArray: true,
  });
  // An error between two queries is reported by the next one.
  client.on('error', () => undefined);
  const query = async (sql: string, values?: unknown[]): Promise<Row[]> =>
    (await client.query({ sql, values, timeout: TIMEOUT_MS }))[0];
  return {
    query,
    async write(rows) {
      await query('insert into test.notes (text, value) values ?', [rows]);
    },
    read: () => query('select text, value from test.notes where text is not null'),
    background: () => query(BULK_INSERT).then(() => pause(BULK_PAUSE_MS)),
    async check() {
      const result = (await query('check table test.notes extended')).join('\n');
      if (result !== 'test.notes,check,status,OK') throw new Error(`check table: ${result}`);
    },
    close: () => void client.end().catch(() => undefined),
  };
}

const mariadb: TriedProgram = {
  name: 'MariaDB',
  directory: DATA,
  // The temporary tablespace, which each start creates again.
  ignored: ['ibtmp1'],
  install(machine_dir, _, is_first) {
    if (!is_first) return;
    const flags = [...flagsFor(machine_dir), '--auth-root-authentication-method=normal'];
    execFileSync('mariadb-install-db', flags, { env: { ...process.env, HOME: machine_dir }, stdio: 'pipe' });
  },
  run(port, machine_dir) {
    const local = [`--socket=${machine_dir}/mariadb.sock`, `--pid-file=${machine_dir}/mariadb.pid`];
    const flags = [...flagsFor(machine_dir), ...local, '--bind-address=127.0.0.1', `--port=${port}`];
    return `/usr/sbin/mariadbd ${flags.map((flag) => `'${flag}'`).join(' ')}`;
  },
  async begin(url) {
    const connection = await connect(url);
    await connection.query(SCHEMA).finally(() => connection.close());
  },
  connect,
};

export default mariadb;
