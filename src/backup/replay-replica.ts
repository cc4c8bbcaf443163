import { mkdir, readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { entry as entryOf } from '../core/types/ids.js';
import { AppProgram } from '../app/runtime/runner/app-program.js';
import { aboutReplica } from '../cluster/members/program-status.js';
import type { RecoverySource } from './recovery-source.js';
import { newProcess, runUntilDone, sourceOf, stateIn } from './rehearsal.js';

/** Loading a snapshot of many gigabytes is a single step. */
const TIMEOUT_MS = 3_600_000;

/** The file in which a replica records each changeset that has failed its check (`REPLICA_FILES.unfit`). */
const REJECTED_CHANGESETS = 'unfit';

const ignore = (): void => undefined;

/**
 * Runs a managed program's replica as an ordinary application: it loads the backup's snapshot, applies all
 * entries and saves a snapshot. `command` lacks the replica's directory. Resolves to that directory and to
 * the snapshot file, which are both in `directory`.
 */
export async function replayReplica(
  backup: RecoverySource,
  command: string,
  directory: string,
  onProgress: (done: number, total: number) => void = ignore,
): Promise<{ readonly replica: string; readonly snapshot: string }> {
  const [replica, snapshot] = [resolve(directory, 'kept'), resolve(directory, 'snapshots', 'replayed.app')];
  await mkdir(join(directory, 'snapshots'), { recursive: true, mode: 0o700 });
  const state = await stateIn(backup);
  const { committed: end } = backup.state.learner;
  const from = state?.entry ?? entryOf(0);
  const quoted = `'${replica.replaceAll("'", String.raw`'\''`)}'`;
  const program = new AppProgram({ command: `${command} ${quoted}`, flag: 'replica', log: ignore }, ignore);
  /** The line in which the replica reports why it exits. */
  let reported: string | undefined;
  const log: Log = (_level, code, text) => {
    if (code === 'app-output' && /Error: |is damaged/.test(text)) reported ??= text;
  };
  const replay: Parameters<typeof runUntilDone>[0] = (done, fail) => {
    // The entries are withheld until the save is requested, because a save cannot be placed in the past.
    let released = from;
    const onAttached = (): void => {
      process.save(end, snapshot).then(done, fail);
      released = end;
      process.wake();
    };
    const source = sourceOf(backup, () => released, Date.now());
    const take = (entry: number): void => onProgress(entry - from, end - from);
    const process = newProcess(
      { program, source, state, take, fail, onAttached },
      { timeout_ms: TIMEOUT_MS, log },
      // Verification runs at a low priority, so the start may be slow on a busy machine.
      { connect_ms: TIMEOUT_MS },
    );
    return [process];
  };
  // A replica exits at a changeset that fails its check, and skips it in the next run, as on a node.
  for (let rejected = ''; ;) {
    try {
      await runUntilDone(replay);
      return { replica, snapshot };
    } catch (error) {
      const before = rejected;
      rejected = await readFile(join(replica, REJECTED_CHANGESETS), 'utf8').catch(() => before);
      if (rejected === before)
        throw new Error(`cannot replay the log: ${reported ?? aboutReplica(describeError(error))}`, {
          cause: error,
        });
      reported = undefined;
    }
  }
}
