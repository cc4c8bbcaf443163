/**
 * Replays a backup against an application before it is deployed.
 *
 * The first run executes the log beside the current version, whose responses it is compared with. It saves its
 * state halfway and at the end. The second run repeats each half as another node would: at a later time, from
 * a snapshot, with other commit points, and with a crash. It must give the same responses and states.
 *
 * Two versions may store the same data differently, so a difference between their states is only reported.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { join, resolve as absolutePath } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { wasExecuted } from '../core/safety/learner.js';
import { isObsolete } from '../core/types/app-version.js';
import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { textOf } from '../core/types/value.js';
import { disk } from '../journal/storage.js';
import type { Log } from '../common/logging.js';
import type { LoadFile } from '../snapshots/load-file.js';
import { differenceAt } from '../app/runtime/divergence/response-check.js';
import { AppProgram } from '../app/runtime/runner/app-program.js';
import type { Comparisons } from '../app/runtime/divergence/standby.js';
import { appPath, entryOfName, nodePath, readNodePart } from '../snapshots/files.js';
import {
  compareStates,
  type IntactFingerprint,
  type StateComparison,
} from '../snapshots/fingerprint/comparison.js';
import { removeOnSignal } from './cleanup-on-signal.js';
import { Replay, type ReplayOptions, type SavedState } from './replay.js';
import { SnapshotRoundTrip, type Mismatch } from './snapshot-round-trip.js';
import type { RecoverySource } from './recovery-source.js';
import { temporaryDirectory } from '../common/utilities.js';

/** The most entries by which one application may run ahead of the other. */
const MAX_LEAD_ENTRIES = 4096;

/** The pause between the runs, in which a clock with a resolution of one second advances. */
export const CLOCK_STEP_MS = 1100;

/** The second run commits after every entry, unless that would take more flushes than this in one half. */
const MAX_COMMITS = 1000;

/** Limits the transaction that is open at the crash. */
const MAX_LOST_ENTRIES = 1000;

export interface RehearsalOptions {
  readonly backup: RecoverySource;
  /** The commands of the new and the current version. Without the latter, the new one is only run twice. */
  readonly app: string;
  readonly against?: string;
  /** The timeout for one response. */
  readonly timeout_ms: number;
  readonly log: Log;
}

/** How the second run of the new version compares with its first. */
export interface SecondRun {
  /** The entry of the snapshot that it loaded halfway. Absent if the application does not save snapshots. */
  readonly at?: Entry;
  /** Whether it committed a database at other entries, and was restarted. */
  readonly has_database: boolean;
  /** The first response that differs. */
  readonly first?: Mismatch & { readonly asked?: string | undefined };
  /** The worse result of the two halves, and the entry at which that half ended. Present with `at`. */
  readonly states?: StateComparison & { readonly entry: Entry };
}

export interface Rehearsal extends Comparisons {
  /** The entry of the snapshot from which both versions started, or 0 without one. */
  readonly from: Entry;
  /** Compares the final states of the two versions, if both have saved theirs. */
  readonly versions?: StateComparison;
  readonly second_run?: SecondRun;
}

/** What all processes of a rehearsal share. */
interface Plan extends Pick<
  ReplayOptions,
  'program' | 'backup' | 'began_ms' | 'timeout_ms' | 'log' | 'state'
> {
  readonly from: Entry;
  readonly last: Entry;
  readonly directory: string;
  readonly round_trip: SnapshotRoundTrip;
}

/** The entries from the snapshot `state` to below `end`, and the state that the first run had after them. */
interface Half {
  readonly state: LoadFile;
  readonly end: Entry;
  readonly expected: IntactFingerprint;
}

/** Rejects if an application fails to finish. */
export async function rehearse(options: RehearsalOptions): Promise<Rehearsal> {
  const { backup, app, against, timeout_ms, log } = options;
  const state = await stateIn(backup);
  const from = state?.entry ?? entryOf(0);
  const last = lastRequest(backup, from, backup.state.learner.committed);
  if (last === undefined) return { from, compared: 0, different: 0 };
  const current =
    against === undefined
      ? undefined
      : new AppProgram({ command: against, flag: '--against', log }, () => undefined);
  const program = new AppProgram({ command: app, log }, () => undefined);
  await current?.check();
  await program.check();
  const answers = new Answers(from);
  const round_trip = new SnapshotRoundTrip(from, last, state?.time_ms);
  const directory = await mkdtemp(absolutePath(temporaryDirectory(), 'paxosd-rehearse-'));
  const cancelCleanup = removeOnSignal(directory);
  const plan = {
    program,
    backup,
    began_ms: Date.now(),
    timeout_ms,
    log,
    state,
    from,
    last,
    directory,
    round_trip,
  };
  const found = await runTwice(plan, current, answers).finally(async () => {
    await rm(directory, { recursive: true, force: true });
    cancelCleanup();
  });
  const { compared, different, first } = answers;
  const result = { from, compared, different, ...found };
  if (first === undefined) return result;
  const asked = await requestAt(backup, first.entry);
  return { ...result, first: { ...differenceAt(first.entry, first.now), asked, told: first.before } };
}

async function requestAt(backup: RecoverySource, entry: Entry): Promise<string | undefined> {
  const [stored] = await backup.read(entry, { entries: 1, bytes: 1 });
  return stored && textOf(stored.decree.value);
}

/**
 * Returns the oldest snapshot since the current version became active. Undefined means that both versions
 * replay the log from the start, as they would on a node.
 */
export async function stateIn({
  directory,
  snapshots,
  state,
}: RecoverySource): Promise<LoadFile | undefined> {
  const { first, active_version } = state.learner;
  const least = Math.max(first, active_version?.from ?? 0);
  if (least === 0) return undefined;
  const isUsable = (entry: Entry): boolean => entry >= least && !isObsolete(active_version, entry);
  const name = snapshots.find((one) => isUsable(entryOfName(one))) ?? snapshots.at(-1);
  return name === undefined ? undefined : loadFileOf(directory, name);
}

export async function loadFileOf(directory: string, name: string): Promise<LoadFile> {
  const contents = await readNodePart(disk, nodePath(directory, name));
  if (typeof contents === 'string') throw new Error(`the snapshot ${name} is damaged: ${contents}`);
  const { time_ms, open } = contents.snapshot;
  return { entry: entryOfName(name), file: absolutePath(appPath(directory, name)), time_ms, open };
}

/** Returns the last executed entry from `from` to below `end`, if any. */
function lastRequest({ state: { learner } }: RecoverySource, from: Entry, end: Entry): Entry | undefined {
  for (let entry = end - 1; entry >= from; entry--) {
    if (wasExecuted(learner, entryOf(entry))) return entryOf(entry);
  }
  return undefined;
}

/** Compares the responses of the current version (0) and the new version (1). */
class Answers {
  /** Responses that the other version has not yet produced. */
  readonly #waiting = new Map<Entry, string>();
  /** For each version, the first entry without a response. */
  readonly done: [Entry, Entry];
  compared = 0;
  different = 0;
  first: { readonly entry: Entry; readonly before: string; readonly now: string } | undefined;

  constructor(from: Entry) {
    this.done = [from, from];
  }

  take(program: 0 | 1, entry: Entry, answer: string): void {
    this.done[program] = entryOf(entry + 1);
    const other = this.#waiting.get(entry);
    if (other === undefined) return void this.#waiting.set(entry, answer);
    this.#waiting.delete(entry);
    this.compared++;
    if (other === answer) return;
    this.different++;
    const [before, now] = program === 1 ? [other, answer] : [answer, other];
    this.first ??= { entry, before, now };
  }
}

async function runTwice(
  plan: Plan,
  current: AppProgram | undefined,
  answers: Answers,
): Promise<Pick<Rehearsal, 'versions' | 'second_run'>> {
  const { backup, last, round_trip } = plan;
  const { saved, current_state, has_database } = await runFirst(plan, current, answers);
  // The current version has been compared with every response, and there is no state to compare.
  if (saved === undefined && current !== undefined) return {};
  const clock_step = sleep(CLOCK_STEP_MS);
  const finish = async (more?: Pick<SecondRun, 'at' | 'states'>): Promise<SecondRun> => {
    const { first } = round_trip;
    return {
      has_database,
      ...more,
      ...(first && { first: { ...first, asked: await requestAt(backup, first.entry) } }),
    };
  };
  if (saved === undefined) {
    await clock_step;
    const onAnswer = round_trip.compare.bind(round_trip);
    const app_dir = await emptyAppDirectory(plan);
    await Replay.run({ ...plan, app_dir, onAnswer }, (replay) => replay.executeThrough(last));
    return { second_run: await finish() };
  }
  const { initial, halfway, final } = saved;
  const final_state = await consume(final);
  const first_half = { state: initial, end: halfway.entry, expected: await halfway.fingerprint() };
  const state = { entry: halfway.entry, file: halfway.file, open: halfway.open, time_ms: round_trip.time_ms };
  await clock_step;
  const earlier = await repeat(plan, first_half);
  const later = await repeat(plan, { state, end: final.entry, expected: final_state });
  const states = earlier.outcome === 'different' || later.outcome === 'equal' ? earlier : later;
  const versions = current_state && { versions: compareStates(current_state, final_state) };
  return { ...versions, second_run: await finish({ at: halfway.entry, states }) };
}

/** Returns the private directory of the new version, without the files of an earlier run. */
async function emptyAppDirectory({ directory }: Plan): Promise<string> {
  const path = join(directory, 'app-files');
  await rm(path, { recursive: true, force: true });
  return path;
}

interface FirstRun {
  readonly has_database: boolean;
  /** Undefined if the new version does not save snapshots. */
  readonly saved:
    | { readonly initial: LoadFile; readonly halfway: SavedState; readonly final: SavedState }
    | undefined;
  readonly current_state: IntactFingerprint | undefined;
}

async function runFirst(plan: Plan, program: AppProgram | undefined, answers: Answers): Promise<FirstRun> {
  const { last, directory, round_trip } = plan;
  const next: Replay = new Replay({
    ...plan,
    app_dir: await emptyAppDirectory(plan),
    ...(program && { ceiling: () => answers.done[0] + MAX_LEAD_ENTRIES }),
    onRead: (batch) => round_trip.pass(batch),
    onAnswer: (entry, answer) => {
      round_trip.keep(entry, answer);
      if (current === undefined) answers.compared++;
      else answers.take(1, entry, answer);
      current?.wake();
    },
  });
  const current =
    program &&
    new Replay({
      ...plan,
      program,
      app_dir: join(directory, 'current-app-files'),
      ceiling: () => answers.done[1] + MAX_LEAD_ENTRIES,
      onAnswer: (entry, answer) => {
        answers.take(0, entry, answer);
        next.wake();
      },
    });
  try {
    const [, saved] = await Promise.all([
      current?.start().then(() => current.executeThrough(last)),
      next.start().then(() => executeAndSave(next, plan)),
    ]);
    // The new version may be the fix for a `save` that fails.
    const current_state =
      saved !== undefined && current?.saves === true
        ? await current
            .save(saved.final.entry, join(directory, 'current'))
            .then(consume)
            .catch(() => undefined)
        : undefined;
    return { has_database: next.has_database, saved, current_state };
  } finally {
    await Promise.all([current?.stop(), next.stop()]);
  }
}

async function executeAndSave(replay: Replay, plan: Plan): Promise<FirstRun['saved']> {
  const { state, from, last, directory, round_trip } = plan;
  if (!replay.saves) {
    await replay.executeThrough(last);
    return undefined;
  }
  const file = join(directory, 'initial');
  const initial = state ?? { entry: from, file, open: (await replay.save(from, file)).open };
  // The later entries overlap a save in the background, which must not include them.
  const [halfway] = await Promise.all([
    replay.save(round_trip.at, join(directory, 'halfway')),
    replay.executeThrough(last),
  ]);
  return { initial, halfway, final: await replay.save(entryOf(last + 1), join(directory, 'final')) };
}

/** Returns the fingerprint of a snapshot, and frees its space. */
async function consume({ file, fingerprint }: SavedState): Promise<IntactFingerprint> {
  const result = await fingerprint();
  await rm(file);
  return result;
}

/** Runs one half of the second run. */
async function repeat(plan: Plan, { state, end, expected }: Half): Promise<NonNullable<SecondRun['states']>> {
  const { backup, directory, round_trip } = plan;
  const last = lastRequest(backup, state.entry, end);
  if (last === undefined) return { outcome: 'equal', entry: end };
  const stride = Math.ceil((end - state.entry) / MAX_COMMITS);
  const commitsAt = (entry: Entry): boolean => entry % stride === 0;
  const last_commit = Math.max(Math.ceil((state.entry + last) / 2), last - MAX_LOST_ENTRIES);
  const app_dir = await emptyAppDirectory(plan);
  const options = {
    ...plan,
    app_dir,
    state,
    is_repeated: true,
    onAnswer: round_trip.compare.bind(round_trip),
  };
  const save = (replay: Replay): Promise<SavedState> => replay.save(end, join(directory, `repeated-${end}`));
  const untilCrash = (entry: Entry): boolean =>
    entry === last_commit || (entry < last_commit && commitsAt(entry));
  const result = await Replay.run({ ...options, commitsAt: untilCrash }, async (replay) => {
    await replay.executeThrough(last);
    return replay.has_database ? replay : save(replay);
  });
  const saved =
    result instanceof Replay
      ? await Replay.run({ ...options, commitsAt, predecessor: result }, save)
      : result;
  return { ...compareStates(expected, await consume(saved)), entry: end };
}
