import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { runToEnd } from '../support/process.js';
import { useTempDirectory } from '../support/temp-directory.js';

/**
 * Executes SQL from JSON lines with Python's sqlite3, as an ordinary program that is unaware of the
 * replication.
 */
const INTERPRETER = `
import json, sqlite3, sys
connections = {}
for line in sys.stdin:
    path, name, timeout, sql = json.loads(line)
    try:
        if sql is None:
            connections.pop((path, name)).close()
            rows = []
        else:
            if (path, name) not in connections:
                connections[path, name] = sqlite3.connect(path, timeout=timeout, isolation_level=None, uri=path.startswith("file:"))
            rows = connections[path, name].execute(sql).fetchall()
        print(json.dumps({"rows": rows}), flush=True)
    except sqlite3.Error as error:
        print(json.dumps({"error": str(error)}), flush=True)
`;

/** The default busy timeout of a connection. */
const BUSY_TIMEOUT_S = 20;

interface SqlResult {
  readonly rows?: unknown[][];
  readonly error?: string;
}

/** A process that runs SQL on named connections. */
export class SqlProgram {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #waiting: ((result: SqlResult) => void)[] = [];

  constructor() {
    this.#child = spawn('python3', ['-c', INTERPRETER], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#child.stdin.on('error', () => {});
    createInterface(this.#child.stdout).on('line', (line) =>
      this.#waiting.shift()?.(JSON.parse(line) as SqlResult),
    );
    this.#child.once('close', () => {
      for (const result of this.#waiting.splice(0)) result({ error: 'the program has exited' });
    });
  }

  #request(path: string, name: string, sql: string | null, timeout: number): Promise<SqlResult> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#child.stdin.write(`${JSON.stringify([path, name, timeout, sql])}\n`);
    });
  }

  /** Returns the rows of a statement, or rejects with SQLite's error message. */
  async run(
    path: string,
    sql: string,
    { name = 'first', timeout_s = BUSY_TIMEOUT_S } = {},
  ): Promise<unknown[][]> {
    const { rows, error } = await this.#request(path, name, sql, timeout_s);
    if (rows === undefined) throw new Error(`${sql}: ${error}`);
    return rows;
  }

  /** Runs the statements in order. */
  async runAll(path: string, ...statements: readonly string[]): Promise<void> {
    for (const sql of statements) await this.run(path, sql);
  }

  /** Closes a connection cleanly. */
  async close(path: string, name = 'first'): Promise<void> {
    const { error } = await this.#request(path, name, null, 0);
    if (error !== undefined) throw new Error(error);
  }

  async kill(): Promise<void> {
    const is_over = this.#child.exitCode !== null || this.#child.signalCode !== null;
    const over = is_over ? undefined : new Promise((resolve) => this.#child.once('close', resolve));
    this.#child.kill('SIGKILL');
    await over;
  }
}

/** The SQLite fixture of a suite. */
interface Sqlite {
  readonly directory: string;
  /** The program shared by all tests. */
  readonly program: SqlProgram;
  /** Starts another program, which is killed after the suite. */
  another(): SqlProgram;
  /** Returns the path for a new database. */
  path(): string;
}

export function useSqlite(): Sqlite {
  const directory = useTempDirectory('suite');
  let program: SqlProgram | undefined;
  const others: SqlProgram[] = [];
  let count = 0;
  before(() => {
    program = new SqlProgram();
  });
  after(async () => {
    for (const one of [program, ...others]) await one?.kill();
  });
  return {
    get directory() {
      return directory();
    },
    get program() {
      if (program === undefined) throw new Error('The program is available only while tests run.');
      return program;
    },
    another() {
      const other = new SqlProgram();
      others.push(other);
      return other;
    },
    path: () => join(directory(), `${++count}.db`),
  };
}

/** Exceeds its limit on the file size while a commit to two databases writes the second one. */
const CRASH_IN_COMMIT = `
import resource, signal, sqlite3, sys
signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, 100_000))
db = sqlite3.connect(sys.argv[1])
db.execute("attach ? as other", [sys.argv[2]])
db.executescript("begin; update t set v = 'b'; update other.t set v = randomblob(200000); commit")`;

export async function crashInCommit(...databases: string[]): Promise<void> {
  await runToEnd(['python3', '-c', CRASH_IN_COMMIT, ...databases]);
}
