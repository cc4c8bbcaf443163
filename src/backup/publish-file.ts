/** Gives a complete file its final name, without replacing another. */
import { closeSync, fsyncSync, lstatSync, openSync, renameSync } from 'node:fs';
import { dirname } from 'node:path';
import { hasCode } from '../common/errors.js';
import { KeepError } from '../keep/common/errors.js';
import { tryLink } from '../keep/store/copy.js';

/** Prefers a hard link, which never replaces a file, to a rename. Some file systems have no hard links. */
export function publish(draft: string, target: string, published: string[] = []): void {
  if (!tryLink(draft, target)) {
    requireAbsent(target);
    renameSync(draft, target);
  }
  published.push(target);
  try {
    flushAndClose(openSync(dirname(target), 'r'));
  } catch (error) {
    // A directory that is writable but not readable cannot be flushed.
    if (!hasCode(error, 'EACCES')) throw error;
  }
}

export function requireAbsent(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) {
    throw new KeepError('exists', `${path} exists. Choose another name, or move it away`);
  }
}

export function flushAndClose(fd: number): void {
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
