import { pathToFileURL } from 'node:url';
import { join, resolve } from 'node:path';

/** The replicated directory of the known programs, relative to the directory of each machine. */
export const DATA = 'data';

/** A text that is unique in the run, and its value. */
export type Row = readonly [text: string, value: string];

/** A persistent connection of one client. It has at most one request in progress, and is closed after an error. */
export interface Connection {
  /** Resolves once the program has acknowledged all rows. */
  write(rows: readonly Row[]): Promise<void>;
  /** Reads all rows. */
  read(): Promise<readonly Row[]>;
  /** Reads one of the rows that a data set has from the start (`lived-in`). */
  readOld?(n: number): Promise<unknown>;
  /** One step of additional load, such as a bulk insert. A separate client repeats it. `close` must abort a long step. */
  background?(): Promise<void>;
  /** Runs the program's own consistency check, and rejects if it fails. */
  check?(): Promise<void>;
  close(): void;
}

/** Describes how to run and test a program. It is the default export of a module, and has `write` or `connect`. */
export interface TriedProgram {
  readonly name: string;
  /** The replicated directory, relative to the directory of each machine. */
  readonly directory: string;
  /** Its SQLite database, if it has one, relative to the directory of each machine. */
  readonly file?: string;
  /** An SQL query on `file` that returns all texts that `write` has written. */
  readonly query?: string;
  /** Paths for `--keep-ignore`, without wildcards, relative to `directory`. */
  readonly ignored?: readonly string[];
  /** The command, which runs in `machine_dir` and listens on this loopback port. */
  run(port: number, machine_dir: string): string;
  /** Prepares a machine before anything runs there. Only the first one may get initial data. */
  install?(machine_dir: string, port: number, is_first: boolean): void | Promise<void>;
  /** Logs in, or creates the objects that `write` needs. It is retried until it resolves. */
  begin?(url: string): Promise<unknown>;
  /** Writes the text, and resolves to the argument for `verify` once the program has acknowledged it. */
  write?(url: string, text: string, context: unknown): Promise<unknown>;
  /** Replaces `write` and `verify` for high write rates. All rows are then verified after every failover. */
  connect?(url: string): Promise<Connection>;
  /** Reads the files of an acknowledged write through the program, and rejects if they differ. */
  verify?(url: string, text: string, context: unknown, written: unknown): Promise<void>;
  /** Runs the program's own consistency check on a copy of a replica's directory, and throws if it fails. */
  check?(directory: string, texts: readonly string[]): void;
}

/** `path` is that of a module, or the name of one in `known`. */
export async function loadProgram(path: string): Promise<TriedProgram> {
  const module = /^[\w-]+$/.test(path) ? join(import.meta.dirname, 'known', `${path}.js`) : resolve(path);
  const { default: program } = (await import(pathToFileURL(module).href)) as {
    default: TriedProgram;
  };
  if ((program.write === undefined) === (program.connect === undefined)) {
    throw new Error(`the module of ${program.name} must have either "write" or "connect"`);
  }
  return program;
}
