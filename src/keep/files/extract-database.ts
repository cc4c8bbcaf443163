import { closeSync, fsyncSync, openSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Work } from '../common/work.js';
import { committedBlocks } from '../sqlite/committed-state.js';
import { writeAt } from '../sqlite/pages.js';
import { inodeOfDatabase, SUFFIXES } from '../store/database-layout.js';
import { databaseInode } from '../store/inode-table.js';
import type { Store } from '../store/store.js';
import { extractFile, type ExtractOptions } from './extract.js';
import { toBytePath } from './paths.js';
import { dropSuperJournal } from './super-journals.js';

/**
 * Writes a database of `--keep FILE` to the new file `target`, with its WAL checkpointed. A rollback journal is
 * written next to it, for SQLite to apply. `scratch` is a directory for temporary files.
 */
export function* extractDatabase(
  store: Store,
  number: number,
  target: string,
  scratch: string,
  options: ExtractOptions,
): Work {
  const [main, wal, journal] = SUFFIXES.map((suffix) => inodeOfDatabase(store, number, suffix));
  const files = { main: join(scratch, `database-${number}`), wal: join(scratch, `database-${number}-wal`) };
  const fd = openSync(target, 'wx', 0o600);
  try {
    // During an epoch for changesets, the table is empty.
    const is_changeset = store.table.size === 0 && store.contents.sizeOf(databaseInode(number)) > 0;
    if (is_changeset) yield* store.contents.verify(databaseInode(number));
    if (main !== undefined) closeSync(yield* extractFile(store, main, files.main, options));
    if (wal !== undefined) closeSync(yield* extractFile(store, wal, files.wal, options));
    let offset = 0;
    for (const block of committedBlocks(
      is_changeset ? { main: store.contents.path(databaseInode(number)) } : files,
    )) {
      writeAt(fd, offset, block);
      offset += block.length;
      yield;
    }
    fsyncSync(fd);
    if (journal === undefined || store.table.get(journal)?.size === 0) return;
    const copy = yield* extractFile(store, journal, `${target}-journal`, {});
    dropSuperJournal(toBytePath(`${target}-journal`));
    fsyncSync(copy);
    closeSync(copy);
  } catch (error) {
    rmSync(target);
    throw error;
  } finally {
    closeSync(fd);
    for (const path of Object.values(files)) rmSync(path, { force: true });
  }
}
