import known, { AS_USER, BIN, connect, INITDB_FLAGS, runTool } from '../known/postgresql.js';
import { DATA } from '../program.js';
import { runStandalone } from '../standalone.js';
import type { LivedInProgram } from './data-sets.js';

/** Eight rows fill a page. */
const ROWS_PER_MB = 950;

/** For a statement that reads or writes all generated rows. */
const SCAN_TIMEOUT_MS = 600_000;

const VALUE = 'repeat(md5(n::text), 30)';

const DAMAGED_ROW = `select n from generate_series(1, (table history_rows)) n left join history using (n)
  where value is distinct from ${VALUE} limit 1`;

/** Has the default WAL segments of 16 MiB, and the default checkpoints. */
const postgresql: LivedInProgram = {
  ...known,
  front_mode: 'tcp',
  async install(machine_dir, port, is_first) {
    await known.install?.(machine_dir, port, false);
    if (is_first) runTool(machine_dir, 'initdb', INITDB_FLAGS);
  },
  run: (port) =>
    [...AS_USER, `${BIN}/postgres -D ${DATA} -h 127.0.0.1 -p ${port} -c unix_socket_directories=`].join(' '),
  async fill(machine_dir, mb) {
    const rows = Math.round(mb * ROWS_PER_MB);
    const statements = [
      `create table history_rows as select ${rows}`,
      `create table history as select n, ${VALUE} as value from generate_series(1, ${rows}) n`,
      'alter table history add primary key (n)',
      // Otherwise autovacuum would rewrite every page during a run.
      'vacuum (freeze, analyze) history',
    ];
    await runStandalone(postgresql, machine_dir, async (url) => {
      const connection = await connect(url);
      try {
        for (const statement of statements) await connection.query(statement, [], SCAN_TIMEOUT_MS);
      } finally {
        connection.close();
      }
    });
    // The bulk load leaves as much recycled WAL as data, which slow growth would not.
    runTool(machine_dir, 'pg_resetwal');
  },
  async connect(url) {
    const connection = await connect(url);
    return {
      ...connection,
      background: undefined,
      readOld: (n) => connection.query('select value from history where n = $1', [n]),
      async check() {
        await connection.check?.();
        const [damaged] = await connection.query(DAMAGED_ROW, [], SCAN_TIMEOUT_MS);
        if (damaged !== undefined) throw new Error(`the generated row ${damaged[0]} is missing or differs`);
      },
    };
  },
};

export default postgresql;
