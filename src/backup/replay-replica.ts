import { mkdir, symlink } from 'node:fs/promises';
import { resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describeError } from '../common/errors.js';
import { wasExecuted } from '../core/safety/learner.js';
import { entry as entryOf, NO_CLIENT } from '../core/types/ids.js';
import { textOf } from '../core/types/value.js';
import { linesOf } from '../keep/common/lines.js';
import { SLICE_MS } from '../keep/common/work.js';
import { attachmentsPath } from '../snapshots/attachments.js';
import { REJECTED_FILE } from '../keep/legacy/changeset-replica.js';
import { Replica } from '../keep/replica/replica.js';
import type { OnProgress } from './progress.js';
import type { RecoverySource } from './recovery-source.js';
import { stateIn } from './rehearsal.js';

/**
 * Loads a managed program's snapshot into a new replica in `directory`, and applies the backup's entries. It
 * runs in the calling process and flushes nothing.
 */
export async function replayReplica(
  backup: RecoverySource,
  directory: string,
  onProgress?: OnProgress,
): Promise<Replica> {
  const replica_dir = resolve(directory, 'kept');
  await mkdir(directory, { recursive: true, mode: 0o700 });
  // A replica reads the attachments of the data directory that contains it.
  await symlink(resolve(attachmentsPath(backup.directory)), attachmentsPath(directory));
  const countRejected = (): number => [...linesOf(resolve(replica_dir, REJECTED_FILE))].length;
  // A replica throws at a changeset that fails its check, and its successor skips it, as on a node.
  for (;;) {
    const replica = new Replica(replica_dir);
    const rejected = countRejected();
    try {
      await applyBackup(replica, backup, onProgress);
      return replica;
    } catch (error) {
      replica.store.reset();
      if (countRejected() === rejected) {
        throw new Error(`cannot replay the log: ${describeError(error)}`, { cause: error });
      }
    }
  }
}

async function applyBackup(replica: Replica, backup: RecoverySource, onProgress?: OnProgress): Promise<void> {
  const { learner } = backup.state;
  const snapshot = await stateIn(backup);
  if (snapshot !== undefined) await replica.load(snapshot.file);
  const first = snapshot?.entry ?? entryOf(0);
  let slice_end_ms = 0;
  for await (const batch of backup.entries(first)) {
    for (const { entry, decree } of batch) {
      if (decree.id !== NO_CLIENT && wasExecuted(learner, entry)) {
        replica.answer(textOf(decree.value), decree.id, entry);
      }
      if (performance.now() < slice_end_ms) continue;
      onProgress?.(entry - first, learner.committed - first);
      // Signals are handled only between two turns of the event loop.
      await nextTurn();
      slice_end_ms = performance.now() + SLICE_MS;
    }
  }
  replica.finish();
}
