/**
 * Restores one database of `--keep FILE` from a store to a new file, with its WAL checkpointed. A rollback
 * journal is written next to it, for SQLite to apply.
 *
 * Both are written under temporary names. The database gets its name last, when it and its journal are
 * durable, so a crash cannot leave an incomplete one. An existing file is not replaced.
 */
import { randomUUID } from 'node:crypto';
import { closeSync, fsyncSync, openSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeFullySync } from '../../common/file-io.js';
import type { Work } from '../../keep/common/work.js';
import { committedBlocks } from '../../keep/sqlite/committed-state.js';
import { inodeOfDatabase, SUFFIXES } from '../../keep/legacy/database-layout.js';
import type { Store } from '../../keep/store/store.js';
import { extractFile, type ExtractOptions } from '../../keep/checkout/extract.js';
import { toBytePath } from '../../keep/fs/paths.js';
import { dropSuperJournal } from '../../keep/checkout/super-journals.js';
import { verifiedChangesetDatabase } from '../../keep/legacy/changeset-inodes.js';
import { flushAndClose, publish, requireAbsent } from '../publish-file.js';

/**
 * `scratch` is a directory for temporary files. `target` and its journal are added to `published` when they
 * appear, for the caller to remove after a failure.
 */
export function* extractDatabase(
  store: Store,
  number: number,
  target: string,
  scratch: string,
  options: ExtractOptions,
  published: string[] = [],
): Work {
  const [main, wal, journal] = SUFFIXES.map((suffix) => inodeOfDatabase(store, number, suffix));
  const files = { main: join(scratch, `database-${number}`), wal: join(scratch, `database-${number}-wal`) };
  const draft = join(dirname(target), `.paxosd-restore-${randomUUID()}`);
  const fd = openSync(draft, 'wx', 0o600);
  try {
    const changeset_path = yield* verifiedChangesetDatabase(store, number);
    if (main !== undefined) closeSync(yield* extractFile(store, main, files.main, options));
    if (wal !== undefined) closeSync(yield* extractFile(store, wal, files.wal, options));
    const source = changeset_path === undefined ? files : { main: changeset_path };
    let offset = 0;
    for (const block of committedBlocks(source)) {
      writeFullySync(fd, block, offset);
      offset += block.length;
      yield;
    }
    fsyncSync(fd);
    if (journal !== undefined && store.table.get(journal)?.size !== 0) {
      const copy = yield* extractFile(store, journal, `${draft}-journal`, {});
      dropSuperJournal(toBytePath(`${draft}-journal`));
      flushAndClose(copy);
      // SQLite would apply the journal to another database of this name.
      requireAbsent(target);
      publish(`${draft}-journal`, `${target}-journal`, published);
    }
    publish(draft, target, published);
  } finally {
    closeSync(fd);
    for (const path of [files.main, files.wal, draft, `${draft}-journal`]) rmSync(path, { force: true });
  }
}
