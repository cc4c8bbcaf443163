/**
 * Computes an application's state after one entry of a backup, as the file that its `save` writes.
 *
 * The active version loads the newest snapshot before that entry, and executes the rest of the log. The result thus
 * depends on no node's own files, which may have been edited or damaged.
 *
 * Invariants:
 *
 * - Only the active version runs, because another may compute another state from the same entries.
 * - A second run must not contradict the first. A replay of a nondeterministic application gives a state that no
 *   client has seen.
 * - The file appears only when it is complete, and replaces no other.
 */
import { openSync } from 'node:fs';
import { chmod, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppProgram } from '../app/runtime/runner/app-program.js';
import { versionName } from '../app/runtime/version-name.js';
import { printable, type Log } from '../common/logging.js';
import { mayBegin, respectsSkips } from '../core/types/app-version.js';
import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { disk } from '../journal/storage.js';
import { entryOfName } from '../snapshots/files.js';
import { compareStates, type IntactFingerprint } from '../snapshots/fingerprint/comparison.js';
import type { LoadFile } from '../snapshots/load-file.js';
import { readObjectList } from '../snapshots/objects.js';
import { flushAndClose, publish } from './publish-file.js';
import type { RecoverySource } from './recovery-source.js';
import { CLOCK_STEP_MS, loadFileOf } from './rehearsal.js';
import { Replay, type ReplayOptions } from './replay.js';

/** Loading or saving a state of several gigabytes takes minutes. */
const APP_TIMEOUT_MS = 600_000;

const ignore = (): void => undefined;

export interface StateRequest {
  readonly file: string;
  readonly app: string;
  /** The name of the version that `app` runs, if it is not the hash of its files. */
  readonly version: string | undefined;
  /** The last entry to execute. By default it is the last of the backup. */
  readonly entry: number | undefined;
}

export interface ExportedState {
  /** The last entry that it includes. */
  readonly entry: Entry;
  /** Set if the two runs have saved different bytes, which may or may not be different states. */
  readonly is_unverified: boolean;
}

/** `scratch` is on the file system of the file. */
export async function exportState(
  backup: RecoverySource,
  request: StateRequest,
  scratch: string,
  log: Log,
): Promise<ExportedState> {
  const end = endOf(backup, request.entry);
  const state = await startingState(backup, end);
  const program = await activeProgram(backup, request, log);
  const draft = join(scratch, 'state');
  const common = { program, backup, log, began_ms: Date.now(), timeout_ms: APP_TIMEOUT_MS, onAnswer: ignore };
  const first = await Replay.run({ ...common, state, app_dir: join(scratch, 'first') }, async (replay) => {
    if (!replay.saves) {
      throw new Error('--app: the application cannot write its state to a file. Add save and load');
    }
    // A database outside the private directory is not empty in the second run, and only a snapshot can reset it.
    const initial = state ?? (await replay.save(entryOf(0), join(scratch, 'initial')));
    return { initial, saved: await replay.save(end, draft) };
  });
  await rm(join(scratch, 'first'), { recursive: true, force: true });
  if ((await readObjectList(disk, draft)) !== undefined) {
    throw new Error(
      'the application saves snapshot objects, which are not one file. Restore a cluster instead',
    );
  }
  const fingerprint = await first.saved.fingerprint();
  const comparison =
    state?.entry === end
      ? undefined
      : compareStates(fingerprint, await repeat({ ...common, state: first.initial }, end, scratch));
  if (comparison?.outcome === 'different') throw nondeterminism(comparison.where, state);
  await chmod(draft, 0o600);
  flushAndClose(openSync(draft, 'r'));
  publish(draft, request.file);
  return { entry: entryOf(end - 1), is_unverified: comparison?.outcome === 'not-compared' };
}

/** Returns the first entry that the state does not include. */
function endOf({ state: { learner } }: RecoverySource, last: number | undefined): Entry {
  if (learner.committed === 0) throw new Error('there is no state yet, because the log is empty');
  if (last === undefined) return learner.committed;
  if (last < learner.committed) return entryOf(last + 1);
  throw new Error(`--entry: the last entry is ${(learner.committed - 1).toLocaleString('en')}`);
}

/** Resolves to undefined if the application starts at entry 0, without a snapshot. */
async function startingState(backup: RecoverySource, end: Entry): Promise<LoadFile | undefined> {
  const { first, active_version, skips } = backup.state.learner;
  const isUsable = (entry: Entry): boolean =>
    respectsSkips(skips, entry) && (active_version === undefined || mayBegin(active_version, entry));
  const usable = backup.snapshots.filter((name) => isUsable(entryOfName(name)));
  const name = usable.findLast((one) => entryOfName(one) <= end);
  if (name !== undefined) return loadFileOf(backup.directory, name);
  if (first === 0 && isUsable(first)) return undefined;
  const [oldest] = usable;
  if (oldest === undefined) {
    throw new Error('the active version has no snapshot to start from. Use another member or backup');
  }
  throw new Error(
    `--entry: the earliest available state is that after entry ${(entryOfName(oldest) - 1).toLocaleString('en')}. ` +
      'Use an earlier backup, or --at for a continuous one',
  );
}

async function activeProgram(backup: RecoverySource, request: StateRequest, log: Log): Promise<AppProgram> {
  const program = new AppProgram({ command: request.app, version: request.version, log }, () => undefined);
  await program.check();
  const { version } = program.versions;
  const active = backup.state.learner.active_version?.version;
  if (active === undefined || versionName({ version, alias: undefined, active }) === active) return program;
  throw new Error(
    `--app: this is version ${version ?? 'unknown'}, but the active one is ${printable(active)}, and another may compute ` +
      `another state. Give the command of that version, in the node's working directory. If this is the same code, add --app-version ${printable(active)}`,
  );
}

async function repeat(
  options: Omit<ReplayOptions, 'app_dir'>,
  end: Entry,
  scratch: string,
): Promise<IntactFingerprint> {
  await sleep(CLOCK_STEP_MS);
  const saved = await Replay.run(
    { ...options, app_dir: join(scratch, 'second'), is_repeated: true },
    (replay) => replay.save(end, join(scratch, 'repeated')),
  );
  return saved.fingerprint();
}

function nondeterminism(where: string, start: LoadFile | undefined): Error {
  const snapshot =
    start === undefined || start.entry === 0
      ? ''
      : ` A node has saved the state of --entry ${start.entry - 1}, which needs no replay.`;
  return new Error(
    `two replays differ in ${where}, so neither is the state that clients saw. The application is not ` +
      `deterministic; "paxosd conform app -- COMMAND" finds the cause.${snapshot} "paxosd copy" copies a node's SQLite database`,
  );
}
