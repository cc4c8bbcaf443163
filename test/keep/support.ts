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

/** Runs SQL from lines of JSON with the SQLite of Python: an ordinary program that knows nothing of who follows it. */
const INTERPRETER = `
import json, sqlite3, sys
connections = {}
for line in sys.stdin:
    path, name, timeout, sql = json.loads(line)
    try:
        if sql is None:
            connections.pop((path, name)).close()
            answer = []
        else:
            if (path, name) not in connections:
                connections[path, name] = sqlite3.connect(path, timeout=timeout, isolation_level=None, uri=path.startswith("file:"))
            answer = connections[path, name].execute(sql).fetchall()
        print(json.dumps({"rows": answer}), flush=True)
    except sqlite3.Error as error:
        print(json.dumps({"error": str(error)}), flush=True)
`;

/** Gives a copy of a database a change, as a node does. */
export function applyChange(fd: number, parts: Iterable<Buffer>): void {
  const check = new ChangesetCheck(fd);
  for (const part of parts) check.take(part);
  writeChangeset(fd, check.end(parts));
}

/** The patience of SQLite in a program that is used to waiting. */
const PATIENT_S = 20;

interface Answer {
  readonly rows?: unknown[][];
  readonly error?: string;
}

/** A program that has databases open. */
export class SqlProgram {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #waiting: ((answer: Answer) => void)[] = [];

  constructor() {
    this.#child = spawn('python3', ['-c', INTERPRETER], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#child.stdin.on('error', () => {});
    createInterface(this.#child.stdout).on('line', (line) =>
      this.#waiting.shift()?.(JSON.parse(line) as Answer),
    );
    this.#child.once('close', () => {
      for (const answer of this.#waiting.splice(0)) answer({ error: 'the program has ended' });
    });
  }

  #ask(path: string, name: string, sql: string | null, timeout: number): Promise<Answer> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#child.stdin.write(`${JSON.stringify([path, name, timeout, sql])}\n`);
    });
  }

  /** The rows that a statement gives; rejects with SQLite's own words. */
  async run(path: string, sql: string, { name = 'first', timeout_s = PATIENT_S } = {}): Promise<unknown[][]> {
    const { rows, error } = await this.#ask(path, name, sql, timeout_s);
    if (rows === undefined) throw new Error(`${sql}: ${error}`);
    return rows;
  }

  /** The statements of a list, one after another. */
  async runAll(path: string, ...statements: readonly string[]): Promise<void> {
    for (const sql of statements) await this.run(path, sql);
  }

  /** Closes a connection as a program does that ends in order. */
  async close(path: string, name = 'first'): Promise<void> {
    const { error } = await this.#ask(path, name, null, 0);
    if (error !== undefined) throw new Error(error);
  }

  async kill(): Promise<void> {
    const isOver = this.#child.exitCode !== null || this.#child.signalCode !== null;
    const over = isOver ? undefined : new Promise((resolve) => this.#child.once('close', resolve));
    this.#child.kill('SIGKILL');
    await over;
  }
}

/** A database that is followed, and the copy that all its changes are applied to, as another machine would do it. */
export class Followed {
  readonly path: string;
  readonly copy: string;
  readonly #copy: number;
  readonly database: WalReader;
  /** Bytes of all changes. */
  bytes = 0;
  changes = 0;

  private constructor(path: string, copy: string, database: WalReader) {
    this.path = path;
    this.copy = copy;
    this.#copy = openSync(copy, 'r+');
    this.database = database;
  }

  /** From the beginning: the copy is empty, and the first change is the whole database. */
  static async whole(path: string, copy = `${path}.copy`): Promise<Followed> {
    closeSync(openSync(copy, 'w'));
    return new Followed(path, copy, await WalReader.open(path, { is_logged: false }));
  }

  /** From a copy of the copy, as each epoch begins. */
  static async fresh(path: string, copy = `${path}.copy`): Promise<Followed> {
    for (const end of ['', '-wal', '-shm']) rmSync(path + end, { force: true });
    copyFileSync(copy, path);
    return new Followed(path, copy, await WalReader.open(path, { is_logged: true }));
  }

  /** Takes what was committed, and has it confirmed at once. Whether there was anything. */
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

  /** Ships every few ms until `work` is done. */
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

  /** Ships what is left, stops following, and compares: `program` has all copied into the database file for that. */
  async expectEqual(program: SqlProgram): Promise<void> {
    this.ship();
    this.close();
    const [row = []] = await program.run(this.path, 'pragma wal_checkpoint(truncate)');
    expect(row[0], 'the last checkpoint is busy').to.equal(0);
    expect(readFileSync(this.path).equals(readFileSync(this.copy)), 'the copy is the same').to.equal(true);
    expect(await program.run(this.copy, 'pragma integrity_check')).to.deep.equal([['ok']]);
    for (const path of [this.path, this.copy]) await program.close(path);
  }
}

/** What the tests of a suite have. */
interface Sqlite {
  readonly folder: string;
  /** A program that is there for all tests. */
  readonly program: SqlProgram;
  /** Starts one more, which ends with the suite at the latest. */
  another(): SqlProgram;
  /** For a new database. */
  path(): string;
}

export function useSqlite(): Sqlite {
  let folder = '';
  let program: SqlProgram | undefined;
  const others: SqlProgram[] = [];
  let count = 0;
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'paxosd-keep-'));
    program = new SqlProgram();
  });
  after(async () => {
    for (const one of [program, ...others]) await one?.kill();
    rmSync(folder, { recursive: true, force: true });
  });
  return {
    get folder() {
      return folder;
    },
    get program() {
      if (program === undefined) throw new Error('The program is there in tests only.');
      return program;
    },
    another() {
      const other = new SqlProgram();
      others.push(other);
      return other;
    },
    path: () => join(folder, `${++count}.db`),
  };
}
