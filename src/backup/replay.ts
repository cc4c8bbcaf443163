/**
 * One process of an application that replays the log of a backup, under the code with which a node runs it.
 * The caller releases the entries in steps, so that the process cannot pass an entry at which it must save.
 * Every wait rejects once the process has failed.
 */
import { randomUUID } from 'node:crypto';
import { isMarkedSkipped, wasExecuted } from '../core/safety/learner.js';
import { NO_REQUEST } from '../core/types/decree.js';
import { clientId, entry as entryOf, type Entry } from '../core/types/ids.js';
import { MessageType } from '../core/types/message.js';
import type { PendingAction } from '../core/types/pending-action.js';
import type { StoredEntry } from '../core/types/record.js';
import { textOf } from '../core/types/value.js';
import { describeError } from '../common/errors.js';
import { Latch } from '../common/latch.js';
import type { Log } from '../common/logging.js';
import { AppProcess, type AppProcessCallbacks } from '../app/runtime/runner/app-process.js';
import type { AppProgram } from '../app/runtime/runner/app-program.js';
import { whyDatabaseIsUsed, whyFilesAreLive } from '../app/runtime/shared-files.js';
import type { AppProblem } from '../app/stream/app-problem.js';
import type { AppSource } from '../app/stream/app-stream.js';
import { Committer, type CheckpointState, type Resumption } from '../app/stream/committer.js';
import type { IntactFingerprint } from '../snapshots/fingerprint/comparison.js';
import { fingerprintOf } from '../snapshots/fingerprint/fingerprint.js';
import type { LoadFile } from '../snapshots/load-file.js';
import type { RecoverySource } from './recovery-source.js';

/** A short timeout for responses must leave time for the start of an interpreter or a virtual machine. */
const MIN_STEP_TIMEOUT_MS = 10_000;

export interface ReplayOptions {
  readonly program: AppProgram;
  /** The private directory of the process. It is empty, or that of `predecessor`. */
  readonly app_dir: string;
  readonly backup: RecoverySource;
  /** The cluster time if the log has none. */
  readonly began_ms: number;
  /** The timeout for one response. */
  readonly timeout_ms: number;
  readonly log: Log;
  /** The snapshot that the process loads. Without one, it starts at entry 0. */
  readonly state: LoadFile | undefined;
  /** Whether an earlier process of this rehearsal has filled its database, which `state` then replaces. */
  readonly is_repeated?: boolean;
  /** The process resumes from the last commit of this one, if its database has that. */
  readonly predecessor?: Replay;
  /** Selects the entries before which it commits. By default it commits about once a second, as on a node. */
  readonly commitsAt?: (entry: Entry) => boolean;
  /** Holds back the entries from this one on, although they are released. Call `wake` when it rises. */
  readonly ceiling?: () => number;
  readonly onRead?: (batch: readonly StoredEntry[]) => void;
  readonly onAnswer: (entry: Entry, answer: string) => void;
}

export interface SavedState {
  readonly entry: Entry;
  readonly file: string;
  readonly open: readonly PendingAction[];
  readonly fingerprint: () => Promise<IntactFingerprint>;
}

type CommitStream = Parameters<Committer['attach']>[0];

/** Adds commits at chosen entries, by treating each like a `save`, which a commit always precedes. */
class ScheduledCommitter extends Committer {
  commitsAt: ReplayOptions['commitsAt'];
  #stream: CommitStream | undefined;

  override attach(stream: CommitStream): void {
    this.#stream = stream;
    super.attach(stream);
  }

  override step(is_saving: boolean): ReturnType<Committer['step']> {
    return super.step(
      is_saving || (this.#stream !== undefined && this.commitsAt?.(this.#stream.next) === true),
    );
  }
}

export class Replay {
  readonly #options: ReplayOptions;
  readonly #flag: string;
  readonly #process: AppProcess;
  readonly #committer: ScheduledCommitter;
  /** The token of all its commits. It is unique, so that a fingerprint can omit it. */
  readonly #token = randomUUID();
  /** The state at the last commit, unless that is `options.state`. */
  #checkpoint: CheckpointState | undefined;
  #has_database = false;
  #released: Entry;
  #last_answered = -1;
  #awaited: { readonly entry: Entry; readonly answered: Latch } | undefined;
  #busy_timer: NodeJS.Timeout | undefined;
  readonly #attached = new Latch();
  readonly #failure = Promise.withResolvers<never>();

  /** Runs `action` once the process has requested the log, and then stops the process. */
  static async run<T>(options: ReplayOptions, action: (replay: Replay) => Promise<T>): Promise<T> {
    const replay = new Replay(options);
    try {
      await replay.start();
      return await action(replay);
    } finally {
      await replay.stop();
    }
  }

  constructor(options: ReplayOptions) {
    const { command } = options.program;
    if (command === undefined) throw new Error('a rehearsal needs commands');
    this.#options = options;
    this.#flag = command.flag ?? '--app';
    this.#released = options.state?.entry ?? entryOf(0);
    // A failure matters only to a later wait.
    this.#failure.promise.catch(() => undefined);
    const stored = { token: this.#token, bytes: 1 };
    this.#committer = new ScheduledCommitter({
      resumed: stored,
      isUseful: () => true,
      write: async (_prepared, complete) => {
        this.#checkpoint = (await complete()) ?? this.#checkpoint;
        return stored;
      },
      wake: () => this.wake(),
      now_ms: () => performance.now(),
    });
    this.#committer.commitsAt = options.commitsAt;
    let first_check: Promise<void> | undefined;
    const { timeout_ms: hang_ms, log } = options;
    this.#process = new AppProcess({
      command,
      directory: { path: options.app_dir },
      log,
      timing: { hang_ms, step_timeout_ms: Math.max(hang_ms, MIN_STEP_TIMEOUT_MS) },
      source: this.#source(),
      admit: () => {
        if (first_check !== undefined) return undefined;
        first_check = this.#checkFiles(0);
        return first_check;
      },
      admitFiles: (first) => this.#checkFiles(first),
      // An application with its own database must load the snapshot too.
      chooseState: (first) => this.#checkFiles(first).then(() => this.#stateFor(first)),
      resume: (token) => this.#checkFiles(0, token).then(() => this.#resume(token)),
      callbacks: this.#callbacks(),
    });
  }

  /** Whether it supports snapshots. */
  get saves(): boolean {
    return this.#process.status.saves;
  }

  /** Whether it commits a database on request. */
  get has_database(): boolean {
    return this.#has_database;
  }

  /** Resolves when the process has requested the log. */
  start(): Promise<void> {
    this.#process.start();
    return this.#unlessFailed(this.#attached.passed());
  }

  /** Ends the process without a commit, so a database loses its open transaction. */
  stop(): Promise<void> {
    return this.#process.stop();
  }

  wake(): void {
    this.#process.wake();
  }

  /** Lets the process execute the entries below `end`. */
  release(end: Entry): void {
    this.#released = entryOf(Math.max(this.#released, end));
    this.wake();
  }

  /** Resolves when the process has responded to the request at `entry`. */
  executeThrough(entry: Entry): Promise<void> {
    const answered = new Latch();
    this.#awaited = { entry, answered };
    if (this.#last_answered >= entry) answered.open();
    this.release(entryOf(entry + 1));
    return this.#unlessFailed(answered.passed());
  }

  /** Saves the state below `entry`. Later entries may be released once this has been called. */
  async save(entry: Entry, file: string): Promise<SavedState> {
    const subject = `snapshot at entry ${entry.toLocaleString('en')}`;
    const saved = this.#process.save(entry, file).catch((error: unknown) => {
      // `onProblem` reports an exit in more detail.
      if (this.#process.status.state === 'connected') {
        this.#fail(`cannot save a ${subject}: ${describeError(error)}`);
      }
      return this.#failure.promise;
    });
    this.release(entry);
    const { open, digest } = await this.#unlessFailed(saved);
    const options = { digest, token: this.#token };
    const fingerprint = async (): Promise<IntactFingerprint> => {
      const found = await fingerprintOf(file, options);
      if (found.kind !== 'damaged') return found;
      throw new Error(`${this.#flag}: its ${subject} is a damaged database: ${found.reason}`);
    };
    return { entry, file, open, fingerprint };
  }

  #unlessFailed<T>(promise: Promise<T>): Promise<T> {
    return Promise.race([this.#failure.promise, promise]);
  }

  #fail(text: string): void {
    this.#failure.reject(new Error(`${this.#flag}: ${text}`));
  }

  /**
   * Checks the files of a process that has requested the log from `first`, or presented `token`. Never resolves after
   * a refusal, because the process must receive nothing until it is stopped.
   */
  async #checkFiles(first: number, token?: string): Promise<void> {
    const { pid } = this.#process.status;
    const has_files = first > 0 || token !== undefined;
    const live = pid === undefined ? undefined : await whyFilesAreLive(pid, has_files).catch(describeError);
    const conflict =
      live ?? (this.#options.is_repeated === true ? undefined : whyDatabaseIsUsed(first, token));
    if (conflict !== undefined) await new Promise(() => this.#fail(conflict));
  }

  /** A snapshot of entry 0 serves only to empty a database. A new node would start without it. */
  #stateFor(first: number, token?: string): LoadFile | undefined {
    const { state } = this.#options;
    return state?.entry === 0 && whyDatabaseIsUsed(first, token) === undefined ? undefined : state;
  }

  #resume(token: string): Resumption {
    const { predecessor } = this.#options;
    const committer = this.#committer;
    this.#has_database = true;
    if (predecessor === undefined || predecessor.#token !== token) {
      return { state: this.#stateFor(0, token), committer };
    }
    const { entry = entryOf(0), time_ms, open = [] } = this.#options.state ?? {};
    const state = predecessor.#checkpoint ?? {
      entry,
      has_time: time_ms !== undefined,
      time_ms,
      open: [...open],
    };
    this.#released = state.entry;
    return { state, committer };
  }

  #callbacks(): AppProcessCallbacks {
    const { timeout_ms, commitsAt } = this.#options;
    return {
      ...NO_CLIENTS,
      onAttached: () => this.#attached.open(),
      // No other timeout covers saving and loading.
      onBusy: (busy) => {
        clearTimeout(this.#busy_timer);
        const hang = (): void => {
          const step = this.#process.status.busy ?? 'busy with';
          this.#fail(`the application was still ${step} its snapshot after ${timeout_ms} ms`);
        };
        if (busy) this.#busy_timer = setTimeout(hang, timeout_ms);
      },
      onDetached: () => clearTimeout(this.#busy_timer),
      onAnswer: (entry, answer) => {
        if (commitsAt === undefined) this.#committer.poll();
        this.#take(entry, textOf(answer));
      },
      onAnswerTooLarge: (entry) => this.#take(entry, 'a response that exceeds the size limit'),
      onProblem: (problem) => {
        // A slow step is only a warning. If it reaches its timeout, an exit follows.
        if (['answer-too-large', 'stalled', 'never-connected'].includes(problem.kind)) return;
        this.#fail(describeProblem(problem, this.#process.status.last_end));
      },
    };
  }

  #take(entry: Entry, answer: string): void {
    this.#last_answered = entry;
    this.#options.onAnswer(entry, answer);
    if (this.#awaited !== undefined && entry >= this.#awaited.entry) this.#awaited.answered.open();
  }

  /** Presents the log of the backup as a node presents its log to the application. */
  #source(): AppSource {
    const { backup, began_ms, ceiling, onRead } = this.#options;
    const { learner } = backup.state;
    // The log may predate the cluster time. All processes must still receive the same time.
    const time_ms = learner.time?.now_ms ?? began_ms;
    return {
      time: { logged: learner.time ?? { began_ms, now_ms: began_ms }, time_ms, problem: undefined },
      committed: () => entryOf(Math.min(this.#released, ceiling?.() ?? Infinity)),
      first: () => learner.first,
      isExecuted: (entry) => wasExecuted(learner, entry),
      isRemembered: () => true,
      isMarkedSkipped: (entry) => isMarkedSkipped(learner, entry),
      read: async (first, limit) => {
        const batch = await backup.read(first, limit);
        onRead?.(batch);
        return batch;
      },
      readLines: () => Promise.reject(new Error('only a node has readers of its log')),
    };
  }
}

/** `end` describes the application's last exit. */
function describeProblem({ kind, text, entry }: AppProblem, end: string): string {
  if (kind !== 'exited') return text;
  return `the program ${end}${entry === undefined ? '' : ` while processing entry ${entry.toLocaleString('en')}`}`;
}

/** The session id for an application that opens a session. */
const SESSION = clientId(1);

/** A rehearsal has no clients and no reads. */
const NO_CLIENTS: Pick<
  AppProcessCallbacks,
  'onReadAnswered' | 'onClientEnded' | 'onClientClosed' | 'onClientMessage'
> = {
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
