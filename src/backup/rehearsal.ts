import { mkdtemp, rm } from 'node:fs/promises';
import { join, resolve as absolutePath } from 'node:path';
import { wasExecuted } from '../core/safety/learner.js';
import { isObsolete } from '../core/types/app-version.js';
import { NO_REQUEST } from '../core/types/decree.js';
import { clientId, entry as entryOf, type Entry } from '../core/types/ids.js';
import { MessageType } from '../core/types/message.js';
import { textOf } from '../core/types/value.js';
import { describeError } from '../common/errors.js';
import { disk } from '../journal/storage.js';
import { AppProcess, type AppProcessCallbacks } from '../app/runtime/runner/app-process.js';
import type { Log } from '../common/logging.js';
import type { LoadFile } from '../snapshots/load-file.js';
import type { AppSource } from '../app/stream/app-stream.js';
import type { AppProblem } from '../app/stream/app-problem.js';
import { Committer, EMPTY_DATABASE } from '../app/stream/committer.js';
import { differenceAt } from '../app/runtime/divergence/response-check.js';
import { AppProgram } from '../app/runtime/runner/app-program.js';
import type { Comparisons } from '../app/runtime/divergence/standby.js';
import { appPath, entryOfName, nodePath, readNodePart } from '../snapshots/files.js';
import { removeOnSignal } from './cleanup-on-signal.js';
import { SnapshotRoundTrip, type RoundTripResult } from './snapshot-round-trip.js';
import type { RecoverySource } from './recovery-source.js';
import { temporaryDirectory } from '../common/utilities.js';

/** The most entries by which one application may run ahead of the other. */
const MAX_LEAD_ENTRIES = 4096;

/** A short timeout for responses must leave time for the start of an interpreter or a virtual machine. */
const MIN_STEP_TIMEOUT_MS = 10_000;

const USED_DATABASE = 'the replay starts at entry 0, but its database is not empty. Run it where it has none';

export interface RehearsalOptions {
  readonly backup: RecoverySource;
  /** The commands of the new and the current version. */
  readonly app: string;
  readonly against: string;
  /** The timeout for one response. */
  readonly timeout_ms: number;
  readonly log: Log;
}

export interface Rehearsal extends Comparisons {
  /** The entry of the snapshot from which both versions started, or 0 without one. */
  readonly from: Entry;
  /** Absent if the new version does not save snapshots. */
  readonly round_trip?: RoundTripResult & { readonly asked?: string | undefined };
}

/**
 * Replays the requests of a backup against two local applications, and compares their responses. Rejects if
 * either fails to finish.
 */
export async function rehearse(options: RehearsalOptions): Promise<Rehearsal> {
  const { backup, app, against, log } = options;
  const state = await stateIn(backup);
  const from = state?.entry ?? entryOf(0);
  const last = lastRequest(backup, from);
  if (last === undefined) return { from, compared: 0, different: 0 };
  const programs = [
    new AppProgram({ command: against, flag: '--against', log }, () => undefined),
    new AppProgram({ command: app, log }, () => undefined),
  ] as const;
  for (const program of programs) await program.check();
  const answers = new Answers(from);
  const directory = await mkdtemp(absolutePath(temporaryDirectory(), 'paxosd-rehearse-'));
  const cancelCleanup = removeOnSignal(directory);
  const round_trip_check = new SnapshotRoundTrip(join(directory, 'state'), from, last, state);
  try {
    await run(programs, options, { state, last, answers, round_trip_check });
  } finally {
    await rm(directory, { recursive: true, force: true });
    cancelCleanup();
  }
  const requestAt = async (entry: Entry): Promise<string | undefined> => {
    const [stored] = await backup.read(entry, { entries: 1, bytes: 1 });
    return stored && textOf(stored.decree.value);
  };
  const { compared, different, first } = answers;
  const { found } = round_trip_check;
  const round_trip = found?.first ? { ...found, asked: await requestAt(found.first.entry) } : found;
  const result = { from, compared, different, ...(round_trip && { round_trip }) };
  if (first === undefined) return result;
  const request = await requestAt(first.entry);
  return {
    ...result,
    first: { ...differenceAt(first.entry, first.now), asked: request, told: first.before },
  };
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
  if (name === undefined) return undefined;
  const contents = await readNodePart(disk, nodePath(directory, name));
  if (typeof contents === 'string') throw new Error(`the snapshot ${name} is damaged: ${contents}`);
  const { time_ms, open } = contents.snapshot;
  return { entry: entryOfName(name), file: absolutePath(appPath(directory, name)), time_ms, open };
}

/** Returns the last executed entry at or after `from`, if any. */
function lastRequest({ state: { learner } }: RecoverySource, from: Entry): Entry | undefined {
  for (let entry = learner.committed - 1; entry >= from; entry--) {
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

interface Part {
  readonly state: LoadFile | undefined;
  readonly last: Entry;
  readonly answers: Answers;
  readonly round_trip_check: SnapshotRoundTrip;
}

interface ProcessPart {
  readonly program: AppProgram;
  readonly source: AppSource;
  readonly state: LoadFile | undefined;
  readonly take: (entry: Entry, answer: string) => void;
  readonly fail: (error: Error) => void;
  /** Called when the application requests the log. */
  readonly onAttached?: () => void;
}

function newProcess(
  { program, source, state, take, fail, onAttached = () => undefined }: ProcessPart,
  { timeout_ms: hang_ms, log }: Pick<RehearsalOptions, 'timeout_ms' | 'log'>,
): AppProcess {
  const { command } = program;
  if (command === undefined) throw new Error('a rehearsal needs commands');
  const { flag = '--app' } = command;
  let timer: NodeJS.Timeout | undefined;
  // A rehearsal never resumes, so it writes no checkpoints. Commits only keep the transaction small.
  const committer = new Committer({
    resumed: undefined,
    isUseful: () => false,
    write: () => Promise.resolve(undefined),
    wake: () => process.wake(),
    now_ms: () => performance.now(),
  });
  const process: AppProcess = new AppProcess({
    command,
    log,
    timing: { hang_ms, step_timeout_ms: Math.max(hang_ms, MIN_STEP_TIMEOUT_MS) },
    source,
    // An application with its own database must load the snapshot too.
    chooseState: () => Promise.resolve(state),
    resume: (token) =>
      state === undefined && token !== EMPTY_DATABASE
        ? Promise.reject(new Error(USED_DATABASE))
        : Promise.resolve({ state, committer }),
    callbacks: {
      ...NO_CLIENTS,
      onAttached,
      // No other timeout covers saving and loading.
      onBusy: (busy) => {
        clearTimeout(timer);
        const hang = (): void =>
          fail(
            new Error(
              `${flag}: the application was still ${process.status.busy ?? 'busy with'} its snapshot after ${hang_ms} ms`,
            ),
          );
        if (busy) timer = setTimeout(hang, hang_ms);
      },
      onDetached: () => clearTimeout(timer),
      onAnswer: (entry, answer) => {
        committer.poll();
        take(entry, textOf(answer));
      },
      onAnswerTooLarge: (entry) => take(entry, 'a response that exceeds the size limit'),
      onProblem: (problem) => {
        // A slow step is only a warning. If it reaches its timeout, an exit follows.
        if (['answer-too-large', 'stalled', 'never-connected'].includes(problem.kind)) return;
        fail(new Error(`${flag}: ${describeProblem(problem, process.status.last_end)}`));
      },
    },
  });
  return process;
}

/** Runs both versions to the last entry, then a new process of the new version from its halfway snapshot. */
async function run(
  programs: readonly [AppProgram, AppProgram],
  options: RehearsalOptions,
  { state, last, answers, round_trip_check }: Part,
): Promise<void> {
  const { backup } = options;
  const began_ms = Date.now();
  await runUntilDone((resolve, fail) => {
    const begin = (no: 0 | 1): AppProcess => {
      const other = no === 0 ? 1 : 0;
      const committed = (): Entry => entryOf(Math.min(last + 1, answers.done[other] + MAX_LEAD_ENTRIES));
      const source = sourceOf(backup, committed, began_ms);
      const take = (entry: Entry, answer: string): void => {
        answers.take(no, entry, answer);
        if (no === 1) round_trip_check.keep(entry, answer);
        processes[other].wake();
        poll();
      };
      const part = { program: programs[no], source, state, take, fail };
      if (no === 0) return newProcess(part, options);
      return newProcess(
        { ...part, ...savingHalfway(part, round_trip_check, () => processes[1], poll) },
        options,
      );
    };
    const poll = (): void => {
      if (Math.min(...answers.done) > last && !round_trip_check.is_saving) resolve();
    };
    const processes = [begin(0), begin(1)] as const;
    return processes;
  });
  const { state: saved } = round_trip_check;
  if (saved === undefined) return;
  await runUntilDone((resolve, fail) => {
    const take = (entry: Entry, answer: string): void => {
      round_trip_check.compare(entry, answer);
      if (entry === last) resolve();
    };
    const source = sourceOf(backup, () => entryOf(last + 1), began_ms);
    return [newProcess({ program: programs[1], source, state: saved, take, fail }, options)];
  });
}

/** Returns the hooks that make an application save a snapshot halfway, if it supports snapshots. */
function savingHalfway(
  { source, fail }: Pick<ProcessPart, 'source' | 'fail'>,
  round_trip_check: SnapshotRoundTrip,
  process: () => AppProcess,
  onSaved: () => void,
): Pick<ProcessPart, 'source' | 'onAttached'> {
  const read: AppSource['read'] = async (first, limit) => {
    const batch = await source.read(first, limit);
    round_trip_check.pass(batch);
    return batch;
  };
  const onAttached = (): void => {
    if (!process().status.saves) return;
    round_trip_check
      .save((entry, file) => process().save(entry, file))
      .then(onSaved, (error: unknown) => {
        // `onProblem` reports an exit in more detail.
        if (process().status.state === 'connected') {
          fail(new Error(`--app: cannot save a snapshot halfway through the log: ${describeError(error)}`));
        }
      });
  };
  return { source: { ...source, read }, onAttached };
}

/** Runs processes until `resolve` or `fail` is called, then stops them. */
async function runUntilDone(
  begin: (resolve: () => void, fail: (error: Error) => void) => readonly AppProcess[],
): Promise<void> {
  let processes: readonly AppProcess[] = [];
  const over = new Promise<void>((resolve, reject) => {
    processes = begin(resolve, reject);
  });
  try {
    for (const process of processes) process.start();
    await over;
  } finally {
    await Promise.all(processes.map((process) => process.stop()));
  }
}

/** `end` describes the application's last exit. */
function describeProblem({ kind, text, entry }: AppProblem, end: string): string {
  if (kind !== 'exited') return text;
  return `the program ${end}${entry === undefined ? '' : ` while processing entry ${entry.toLocaleString('en')}`}`;
}

/** Presents the log of a backup as a node presents its log to the application. */
function sourceOf(backup: RecoverySource, committed: () => Entry, began_ms: number): AppSource {
  const { learner } = backup.state;
  // The log may predate the cluster time. Both versions must still receive the same time.
  const time_ms = learner.time?.now_ms ?? began_ms;
  return {
    time: { logged: learner.time ?? { began_ms, now_ms: began_ms }, time_ms, problem: undefined },
    committed,
    first: () => learner.first,
    isExecuted: (entry) => wasExecuted(learner, entry),
    isRemembered: () => true,
    read: (first, limit) => backup.read(first, limit),
    readLines: () => Promise.reject(new Error('only a node has readers of its log')),
  };
}

/** The session id for an application that opens a session. */
const SESSION = clientId(1);

/** A rehearsal has no clients and no reads. */
const NO_CLIENTS: Omit<AppProcessCallbacks, 'onAnswer' | 'onAnswerTooLarge' | 'onProblem'> = {
  onAttached: () => undefined,
  onDetached: () => undefined,
  onReadAnswered: () => undefined,
  onClientEnded: () => undefined,
  onClientClosed: () => undefined,
  onClientMessage: (connection, { type }) => {
    // An application may open a session like a client.
    if (type === MessageType.ClientConnectRequest) {
      connection.send({ type: MessageType.ClientConn, request: { ...NO_REQUEST, id: SESSION } });
    } else connection.refuse('not-allowed', 'requests are not accepted during a rehearsal', NO_REQUEST);
  },
};
