import { createHash } from 'node:crypto';
import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';

export interface Listing {
  /** The type, mode and contents of each relative path. */
  readonly files: ReadonlyMap<string, string>;
  /** The relative paths of the SQLite databases. */
  readonly databases: readonly string[];
}

/** The shared memory of SQLite and LMDB, which paxosd never replicates. */
const ALWAYS_IGNORED = /-shm$|(^|\/)lock\.mdb$/;

/** Describes a directory independently of paxosd. Throws if a file disappears meanwhile. */
export function listDirectory(directory: string, ignored: readonly string[] = []): Listing {
  const files = new Map<string, string>();
  const databases: string[] = [];
  const visit = (path: string): void => {
    if (ignored.includes(path)) return;
    const full = join(directory, path);
    const stats = lstatSync(full);
    const mode = (stats.mode & 0o777).toString(8);
    if (stats.isSymbolicLink()) files.set(path, `link to ${readlinkSync(full)}`);
    else if (stats.isDirectory()) {
      files.set(path, `directory ${mode}`);
      for (const name of readdirSync(full)) visit(join(path, name));
    } else if (stats.isFile() && !ALWAYS_IGNORED.test(path)) {
      const bytes = readFileSync(full);
      if (bytes.toString('latin1', 0, 15) === 'SQLite format 3') databases.push(path);
      const hash = createHash('sha256').update(bytes).digest('hex').slice(0, 16);
      files.set(path, `file ${mode}, ${bytes.length} bytes, ${hash}`);
    }
  };
  for (const name of readdirSync(directory)) visit(name);
  return { files, databases };
}

/** Removes databases and their logs, whose pages a replica may divide differently between the two files. */
export function withoutDatabases({ files, databases }: Listing): Listing {
  const isDatabase = (path: string): boolean => databases.includes(path.replace(/-wal$/, ''));
  return { files: new Map([...files].filter(([path]) => !isDatabase(path))), databases: [] };
}

export function differences(one: Listing, other: Listing): string[] {
  return [...new Set([...one.files.keys(), ...other.files.keys()])]
    .filter((path) => one.files.get(path) !== other.files.get(path))
    .map((path) => `${path}: ${one.files.get(path) ?? 'absent'} or ${other.files.get(path) ?? 'absent'}`);
}
