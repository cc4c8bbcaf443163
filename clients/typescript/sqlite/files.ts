/** Replaces and removes database files. No connection of this process may have them open. */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';

const COMPANIONS = ['-wal', '-shm', '-journal'];

export function defaultPath(): string {
  const directory = process.env['PAXOSD_APP_DIR'];
  if (directory) return join(directory, 'app.db');
  throw new Error(
    'SqliteApp has no directory for its database, because PAXOSD_APP_DIR is not set; ' +
      'start this program with --app on paxosd 2.0 or later, or pass `path`',
  );
}

export function inodeOf(path: string): bigint | undefined {
  return fs.statSync(path, { bigint: true, throwIfNoEntry: false })?.ino;
}

/** The main file goes first, because without its WAL it could seem valid and be corrupt. */
export function removeDatabase(path: string): void {
  for (const suffix of ['', ...COMPANIONS]) fs.rmSync(path + suffix, { force: true });
}

/** Returns the path of a new database beside `path`, which is empty or a copy of a snapshot. */
export function createDraft(path: string, snapshot: string | undefined): string {
  const draft = `${path}.loading`;
  removeDatabase(draft);
  if (snapshot === undefined) return draft;
  fs.copyFileSync(snapshot, draft, fs.constants.COPYFILE_FICLONE);
  fs.chmodSync(draft, 0o600);
  return draft;
}

/** After a power failure, `path` is the old database, the new one or absent. The node handles each case. */
export function installDraft(draft: string, path: string): void {
  flush(draft);
  fs.rmSync(path, { force: true });
  flush(dirname(path));
  removeDatabase(path);
  flush(dirname(path));
  fs.renameSync(draft, path);
  flush(dirname(path));
}

/** Renames a database that must not be used again, and returns its new path. Only the last one is retained. */
export function setAside(path: string): string {
  const damaged = `${path}.damaged`;
  removeDatabase(damaged);
  for (const suffix of ['', ...COMPANIONS]) {
    if (fs.existsSync(path + suffix)) fs.renameSync(path + suffix, damaged + suffix);
  }
  flush(dirname(path));
  return damaged;
}

/** Replaces a small file atomically and durably. */
export function replaceFile(path: string, text: string): void {
  const draft = `${path}.new`;
  fs.writeFileSync(draft, text, { flush: true });
  fs.renameSync(draft, path);
  flush(dirname(path));
}

function flush(path: string): void {
  const fd = fs.openSync(path, 'r');
  try {
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
}
