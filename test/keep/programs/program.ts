import { pathToFileURL } from 'node:url';
import { join, resolve } from 'node:path';

/** The replicated directory of the known programs, relative to the directory of each machine. */
export const DATA = 'data';

/** Describes how to run and test a program. It is the default export of a module. */
export interface TriedProgram {
  readonly name: string;
  /** The replicated directory, relative to the directory of each machine. If absent, `file` is replicated. */
  readonly directory?: string;
  /** Its SQLite database, if it has one, relative to the directory of each machine. */
  readonly file?: string;
  /** An SQL query on `file` that returns all texts that `write` has written. */
  readonly query?: string;
  /** The command, which runs in `folder`, the directory of its machine, and listens on this loopback port. */
  run(port: number, folder: string): string;
  /** Prepares a machine before anything runs there. Only the first one may get initial data. */
  install?(folder: string, port: number, is_first: boolean): void | Promise<void>;
  /** Logs in, or creates the objects that `write` needs. It is retried until it resolves. */
  begin?(url: string): Promise<unknown>;
  /** Writes the text, and resolves to the argument for `verify` once the program has acknowledged it. */
  write(url: string, text: string, begun: unknown): Promise<unknown>;
  /** Reads the files of an acknowledged write through the program, and rejects if they differ. */
  verify?(url: string, text: string, begun: unknown, written: unknown): Promise<void>;
  /** Runs the program's own consistency check on a copy of a replica's directory, and throws if it fails. */
  check?(directory: string, texts: readonly string[]): void;
}

/** `path` is that of a module, or the name of one in `known`. */
export async function loadProgram(path: string): Promise<TriedProgram> {
  const module = /^[\w-]+$/.test(path) ? join(import.meta.dirname, 'known', `${path}.js`) : resolve(path);
  const { default: program } = (await import(pathToFileURL(module).href)) as {
    default: TriedProgram;
  };
  return program;
}
