/**
 * Lived-in programs have their default storage settings and a large database, as a user would bring them. The
 * benchmark `programs` and `try:keep --mb` run them.
 *
 * A data set is the replicated directory of such a program. The program creates it, `fill` adds generated rows, and
 * the result is cached next to the installed programs. Every run starts from a copy.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fetched } from '../known/support.js';
import { DATA, type TriedProgram } from '../program.js';
import { checksum } from '../sqlite.js';

export const LIVED_IN_NAMES = ['django', 'gitea', 'pocketbase', 'cfssl', 'redis', 'postgresql'];

/** Every data set has the old rows from 1 to this number. */
export const READABLE_ROWS = 200;

/** An SQLite expression for the 1 kB of text in a generated row. */
export const OLD_TEXT = 'hex(randomblob(480))';

export interface LivedInProgram extends TriedProgram {
  readonly front_mode: 'http' | 'tcp';
  /** An SQL query on `file` for the generated rows, which no run changes. */
  readonly old_rows?: string;
  /** Grows the data of a newly installed first machine to `mb` MB. */
  fill(machine_dir: string, mb: number): void | Promise<void>;
  /** Reads a generated row. A program with `connect` has `Connection.readOld` instead. */
  readOld?(url: string, n: number): Promise<unknown>;
}

/** Loads a program whose first machine starts with `mb` MB. Creates the data set unless it is cached. */
export async function loadLivedIn(name: string, mb: number): Promise<LivedInProgram> {
  if (!LIVED_IN_NAMES.includes(name)) {
    throw new Error(`"${name}" has no data set. Choose one of ${LIVED_IN_NAMES.join(', ')}`);
  }
  const { default: program } = (await import(`./${name}.js`)) as { default: LivedInProgram };
  const data_set = fetched('data-sets', `${name}-${mb}`);
  if (!existsSync(data_set)) await createDataSet(program, mb, data_set);
  return {
    ...program,
    async install(machine_dir, port, is_first) {
      await program.install?.(machine_dir, port, false);
      if (is_first) execFileSync('cp', ['-aT', data_set, join(machine_dir, DATA)]);
    },
    check(directory, texts) {
      program.check?.(directory, texts);
      checkOldRows(program, directory, data_set);
    },
  };
}

/** The data set gets its name only when it is complete, so an interrupted run leaves no partial one in the cache. */
async function createDataSet(program: LivedInProgram, mb: number, path: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true });
  const temporary = mkdtempSync(`${path}.partial-`);
  const machine_dir = join(temporary, 'machine');
  try {
    mkdirSync(join(machine_dir, DATA), { recursive: true });
    await program.install?.(machine_dir, 0, true);
    await program.fill(machine_dir, mb);
    renameSync(join(machine_dir, DATA), path);
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
}

function checkOldRows({ file, old_rows }: LivedInProgram, directory: string, data_set: string): void {
  if (file === undefined || old_rows === undefined) return;
  const checksumIn = (root: string): string => checksum(join(root, relative(DATA, file)), old_rows);
  if (checksumIn(directory) !== checksumIn(data_set)) {
    throw new Error(`the generated rows in ${directory} differ from those in ${data_set}`);
  }
}
