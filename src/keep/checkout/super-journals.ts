/**
 * During a commit to several attached databases, each rollback journal ends with the absolute path of a
 * super-journal. If SQLite does not find that file, it takes a partly written database for committed
 * (atomiccommit.html, "Multi-file Commit"). The path may not exist on another machine or after a restore, so
 * it is removed from the journals, and SQLite rolls the transaction back. The transaction was not
 * acknowledged, because its end resets the journals.
 */
import { closeSync, fstatSync, fsyncSync, constants } from 'node:fs';
import { readFullySync, writeFullySync } from '../../common/file-io.js';
import type { Store } from '../store/store.js';
import { openFile, PATH_MAX } from '../fs/paths.js';

/** A journal ends with the path, its length, a checksum and these bytes. */
const MAGIC = Buffer.from('d9d505f920a163d7', 'hex');
const TRAILER_BYTES = 8 + MAGIC.length;

/** A super-journal is next to the main database, and has its name with a suffix. */
const SUPER_JOURNAL = /([^/]+)-mj[\dA-F]{9}$/;

/** Returns the inodes of the journals that name a super-journal, unless its deletion has committed them. */
export function interruptedJournals({ table, contents }: Store): Set<number> {
  const directories: ReadonlyMap<string, number>[] = [];
  for (const [, { entries }] of table.all()) if (entries !== undefined) directories.push(entries);
  const exists = (name: string): boolean => directories.some((entries) => entries.has(name));
  const journals = new Set<number>();
  for (const entries of directories) {
    for (const [name, id] of entries) {
      const inode = name.endsWith('-journal') ? table.get(id) : undefined;
      if (inode?.type !== 'file') continue;
      const { size, mode } = inode;
      if (size <= TRAILER_BYTES || !entries.has(name.slice(0, -'-journal'.length))) continue;
      const length = Math.min(size, PATH_MAX + TRAILER_BYTES);
      const end = contents.read(id, Buffer.alloc(length), size - length);
      if (!end.subarray(-MAGIC.length).equals(MAGIC)) continue;
      const [super_journal, main] =
        SUPER_JOURNAL.exec(end.toString('latin1', 0, length - TRAILER_BYTES)) ?? [];
      // SQLite cannot roll back from a read-only journal.
      if (super_journal === undefined || (mode & constants.S_IWUSR) === 0) continue;
      // SQLite commits by deleting the super-journal. Its absence proves that only if the main database, next
      // to which it would be, is replicated.
      const is_committed = !exists(super_journal) && exists(main as string);
      if (!is_committed) journals.add(id);
    }
  }
  return journals;
}

/** Removes the super-journal's path from the journal at the byte path `journal`, if it exists and has one. */
export function dropSuperJournal(journal: string): void {
  const fd = openFile(journal, constants.O_RDWR);
  if (fd === undefined) return;
  try {
    const end = Buffer.alloc(MAGIC.length);
    const offset = fstatSync(fd).size - MAGIC.length;
    if (offset > 0) readFullySync(fd, end, offset);
    if (!end.equals(MAGIC)) return;
    writeFullySync(fd, end.fill(0), offset);
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
