import { lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../../src/keep/store/inode-table.js';
import type { Store } from '../../../src/keep/store/store.js';

export interface Entry {
  /** Equal for the hard links of a file. */
  readonly id: number;
  readonly kind: 'file' | 'directory' | 'symlink';
  readonly mode: number;
  readonly mtime_ms: number;
  /** For a symbolic link, its target. */
  readonly bytes: Buffer;
}

/** By path, relative to the program's working directory. */
export type Listing = ReadonlyMap<string, Entry>;

/** The name of the replicated directory in the program's working directory. */
export const REPLICATED = 'files';

/** Lists the committed state, which a failover would restore. */
export function listStore({ table, contents }: Store): Listing {
  const listing = new Map<string, Entry>();
  const visit = (path: string, id: number): void => {
    const { type: kind, mode, mtime_ms, size, target, entries } = table.get(id)!;
    const bytes = kind === 'file' ? contents.read(id, Buffer.allocUnsafe(size), 0) : Buffer.from(target);
    listing.set(path, { id, kind, mode, mtime_ms, bytes });
    for (const [name, child] of entries ?? []) visit(`${path}/${name}`, child);
  };
  visit(REPLICATED, ROOT);
  return listing;
}

/** Lists the program's own files. This causes events, so it must follow the last cut. */
export function listDirectory(top: string): Listing {
  const listing = new Map<string, Entry>();
  const visit = (path: string): void => {
    const full = join(top, path);
    const stats = lstatSync(full);
    const kind = stats.isFile() ? 'file' : stats.isDirectory() ? 'directory' : 'symlink';
    const bytes =
      kind === 'file' ? readFileSync(full) : Buffer.from(kind === 'symlink' ? readlinkSync(full) : '');
    listing.set(path, { id: stats.ino, kind, mode: stats.mode & 0o777, mtime_ms: stats.mtimeMs, bytes });
    if (kind === 'directory') for (const name of readdirSync(full)) visit(`${path}/${name}`);
  };
  visit(REPLICATED);
  return listing;
}

export function below(listing: Listing, home: string): Listing {
  return new Map([...listing].filter(([path]) => `${path}/`.startsWith(`${home}/`)));
}
