import { expect } from 'chai';
import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { closeSync, copyFileSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { ChangesetCheck, writeChangeset } from '../../src/keep/sqlite/changeset.js';
import type { Changeset } from '../../src/keep/sqlite/captured-changeset.js';
import { WalReader } from '../../src/keep/sqlite/wal-reader.js';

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

/** Applies a changeset to a database file, as a replica does. */
export function applyChange(fd: number, parts: Iterable<Buffer>): void {
  const check = new ChangesetCheck(fd);
  for (const part of parts) check.take(part);
  writeChangeset(fd, check.end(parts));
}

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

/** A captured database, and a replica file to which all its changesets are applied. */
export class ReplicatedDatabase {
  readonly path: string;
  readonly copy: string;
  readonly #copy: number;
  readonly database: WalReader;
  /** The total size of all changesets. */
  bytes = 0;
  changes = 0;

  private constructor(path: string, copy: string, database: WalReader) {
    this.path = path;
    this.copy = copy;
    this.#copy = openSync(copy, 'r+');
    this.database = database;
  }

  /** Starts with an empty replica, so the first changeset is the entire database. */
  static async initial(path: string, copy = `${path}.copy`): Promise<ReplicatedDatabase> {
    closeSync(openSync(copy, 'w'));
    return new ReplicatedDatabase(path, copy, await WalReader.open(path, { is_logged: false }));
  }

  /** Starts with a checkout of the replica, as each epoch does. */
  static async fresh(path: string, copy = `${path}.copy`): Promise<ReplicatedDatabase> {
    for (const end of ['', '-wal', '-shm']) rmSync(path + end, { force: true });
    copyFileSync(copy, path);
    return new ReplicatedDatabase(path, copy, await WalReader.open(path, { is_logged: true }));
  }

  /** Replicates and confirms the new commits. Returns whether there were any. */
  ship(): boolean {
    if (!this.database.poll()) return false;
    const change = this.database.take();
    if (change !== undefined) this.apply(change);
    return change !== undefined;
  }

  apply(change: Changeset): void {
    const parts = [...change.parts];
    applyChange(this.#copy, parts);
    for (const { length } of parts) this.bytes += length;
    this.changes++;
    this.database.confirm(change);
  }

  /** Replicates every 2 ms until `work` settles. */
  async shipWhile<T>(work: Promise<T>): Promise<T> {
    const timer = setInterval(() => this.ship(), 2);
    try {
      return await work;
    } finally {
      clearInterval(timer);
      this.ship();
    }
  }

  close(): void {
    this.database.close();
    closeSync(this.#copy);
  }

  /**
   * Replicates the remaining commits, stops the capture, checkpoints through `program` and compares the
   * files.
   */
  async expectEqual(program: SqlProgram): Promise<void> {
    this.ship();
    this.close();
    const [row = []] = await program.run(this.path, 'pragma wal_checkpoint(truncate)');
    expect(row[0], 'the last checkpoint is busy').to.equal(0);
    expect(
      readFileSync(this.path).equals(readFileSync(this.copy)),
      'the replica equals the database',
    ).to.equal(true);
    expect(await program.run(this.copy, 'pragma integrity_check')).to.deep.equal([['ok']]);
    for (const path of [this.path, this.copy]) await program.close(path);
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
  let directory = '';
  let program: SqlProgram | undefined;
  const others: SqlProgram[] = [];
  let count = 0;
  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'paxosd-keep-'));
    program = new SqlProgram();
  });
  after(async () => {
    for (const one of [program, ...others]) await one?.kill();
    rmSync(directory, { recursive: true, force: true });
  });
  return {
    get directory() {
      return directory;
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
    path: () => join(directory, `${++count}.db`),
  };
}
