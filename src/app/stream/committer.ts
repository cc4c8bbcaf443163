/**
 * Chooses the points at which an application commits its database (spec.md, "Checkpoints").
 *
 * The application executes entries in one open transaction. About once a second the node writes a checkpoint,
 * which holds its own part of the state, and has the application commit together with the checkpoint's name,
 * the token. After a restart, the token therefore identifies the entry at which the database stands.
 *
 *     idle ──► preparing ──► draining ──► writing ──► ready ──► sent ──► idle
 *
 * Most of a checkpoint consists of earlier responses. They are written while entries still flow (`preparing`),
 * so clients wait only for the outstanding responses, a short write and the commit.
 *
 * Invariants:
 *
 * - A checkpoint is taken when no response is outstanding, because a response may schedule alarms and calls.
 * - No entry is sent from then until the application has committed, so its database is at exactly that entry.
 * - A checkpoint is durable before its token is sent. If there is none, the token is `NO_CHECKPOINT`.
 * - Only a checkpoint or a `save` replaces the token `EMPTY_DATABASE`. An application that reports it can replay the
 *   log, which is the only way to start in a cluster that has no snapshot.
 * - Each run begins with a commit, which tells the application that this node supports them.
 */
import { NO_REQUEST } from '../../core/types/decree.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType, type AppResponse, type LogResponse } from '../../core/types/message.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import { textOf } from '../../core/types/value.js';
import { Latch } from '../../common/latch.js';
import type { LoadFile } from '../../snapshots/load-file.js';
import type { AppStream } from './app-stream.js';

/** The token of a database that has executed no entry. */
export const EMPTY_DATABASE = 'new';

/**
 * The token of a commit from which the application cannot resume. A fingerprint omits the rows that contain the
 * token, so it must not be a text that an application would store.
 */
export const NO_CHECKPOINT = 'paxosd-no-checkpoint';

/** Completes "the application …". */
export const UNREQUESTED_COMMIT = 'acknowledged a commit that was not requested';

/** The minimum interval of routine commits, and the work that a restart may have to repeat. */
const COMMIT_INTERVAL_MS = 1000;

/** Few entries count as this much log, so that they are committed too, and other connections see them. */
const MIN_LOG_BYTES_PER_MS = 32;

/** A full response cache takes a while to write. This limits checkpoints to a twentieth of the time. */
const INTERVAL_PER_DURATION = 20;

/** The node's part of the state before `entry`, apart from the cached responses. */
export interface CheckpointState {
  readonly entry: Entry;
  /** Whether the application receives the time. If not, `time_ms` has not been tracked. */
  readonly has_time: boolean;
  readonly time_ms?: number | undefined;
  readonly open: readonly PendingAction[];
}

export interface StoredCheckpoint {
  readonly token: string;
  readonly bytes: number;
}

/** How an application that has sent `resume` starts. */
export interface Resumption {
  /** The snapshot that it loads, or the checkpoint at which it continues. Undefined if it starts at entry 0. */
  readonly state: LoadFile | CheckpointState | undefined;
  readonly committer: Committer;
}

export interface CommitterOptions {
  /** The checkpoint from which the application resumes, if any. */
  readonly resumed: StoredCheckpoint | undefined;
  /** Whether a checkpoint of this entry could be used, given the application's role and the log. */
  readonly isUseful: (entry: Entry) => boolean;
  /**
   * Writes the responses below `prepared`, and then the result of `complete`. Resolves to undefined if that is
   * undefined or the write fails. Never rejects.
   */
  readonly write: (
    prepared: Entry,
    complete: () => Promise<CheckpointState | undefined>,
  ) => Promise<StoredCheckpoint | undefined>;
  /** Makes the stream call `step` again. */
  readonly wake: () => void;
  readonly now_ms: () => number;
}

/** What has happened since the last commit. */
export interface CommitBacklog {
  readonly elapsed_ms: number;
  /** The time during which the application had responses outstanding. */
  readonly work_ms: number;
  /** The size of the entries that it has received. */
  readonly log_bytes: number;
  /** The size of the last checkpoint, and the time that it took to write. */
  readonly checkpoint_bytes: number;
  readonly checkpoint_ms: number;
  /** Whether a restart would have to load a snapshot, which a checkpoint would avoid. */
  readonly lacks_checkpoint: boolean;
}

/** Decides on a routine commit. Checkpoints thus cost about as many bytes as the log, unless entries are slow. */
export function isCommitDue(backlog: CommitBacklog): boolean {
  const { elapsed_ms, work_ms, log_bytes, checkpoint_bytes, checkpoint_ms, lacks_checkpoint } = backlog;
  if (elapsed_ms < Math.max(COMMIT_INTERVAL_MS, INTERVAL_PER_DURATION * checkpoint_ms)) return false;
  if (lacks_checkpoint) return true;
  const is_affordable = Math.max(log_bytes, elapsed_ms * MIN_LOG_BYTES_PER_MS) >= checkpoint_bytes;
  return log_bytes > 0 && (is_affordable || work_ms >= COMMIT_INTERVAL_MS);
}

type Stream = Pick<
  AppStream,
  'next' | 'unanswered' | 'first_unanswered' | 'offered_bytes' | 'open' | 'has_time' | 'time_ms'
>;

interface Commit extends StoredCheckpoint {
  readonly entry: Entry;
  /** `AppStream.offered_bytes` at that entry. */
  readonly offered_bytes: number;
}

type Stage =
  | { readonly name: 'idle' | 'preparing' | 'writing' | 'ended' }
  | { readonly name: 'draining'; readonly onDrained: (state: CheckpointState | undefined) => void }
  | { readonly name: 'ready' | 'sent'; readonly commit: Commit };

export class Committer {
  readonly #options: CommitterOptions;
  #stream: Stream | undefined;
  #stage: Stage = { name: 'idle' };
  /** The last commit that the application has acknowledged. */
  #last: Commit | undefined;
  /** The first checkpoint of a run does not wait for the interval. */
  #last_ms = -Infinity;
  #checkpoint_ms = 0;
  #work_ms = 0;
  #polled_ms: number;
  /** Set once `finish` has been called. */
  #finished: Latch | undefined;

  constructor(options: CommitterOptions) {
    this.#options = options;
    this.#polled_ms = options.now_ms();
  }

  /** Call when the application has registered. */
  attach(stream: Stream): void {
    const { next: entry } = stream;
    const { resumed = { token: entry === 0 ? EMPTY_DATABASE : NO_CHECKPOINT, bytes: 0 } } = this.#options;
    this.#stream = stream;
    this.#stage = {
      name: 'ready',
      commit: { token: resumed.token, bytes: resumed.bytes, entry, offered_bytes: 0 },
    };
  }

  /** The entry of the commit whose acknowledgement is outstanding, if any. */
  get pending(): Entry | undefined {
    return this.#stage.name === 'sent' ? this.#stage.commit.entry : undefined;
  }

  /** The token of the last commit that the application has acknowledged. */
  get token(): string | undefined {
    return this.#last?.token;
  }

  /** A read must not precede the first commit, and must not be blamed for a slow one. */
  get holds_reads(): boolean {
    return this.#last === undefined || this.#stage.name === 'sent';
  }

  /** Call at least once a second. */
  poll(): void {
    const { now_ms, isUseful } = this.#options;
    const stream = this.#stream;
    const last = this.#last;
    const interval_ms = now_ms() - this.#polled_ms;
    this.#polled_ms += interval_ms;
    if (stream === undefined || last === undefined || this.#stage.name !== 'idle') return;
    if (stream.unanswered > 0) this.#work_ms += interval_ms;
    if (this.#staysEmpty(stream, false)) return;
    const has_checkpoint = last.bytes > 0 && isUseful(last.entry);
    const is_due = isCommitDue({
      elapsed_ms: this.#polled_ms - this.#last_ms,
      work_ms: this.#work_ms,
      log_bytes: stream.offered_bytes - last.offered_bytes,
      checkpoint_bytes: last.bytes,
      checkpoint_ms: this.#checkpoint_ms,
      lacks_checkpoint: !has_checkpoint && isUseful(stream.next),
    });
    if (is_due) void this.#commit(stream);
  }

  /**
   * Whether the database is still empty at its last commit, and must remain so. A standby that replays the log
   * gets no checkpoint, so after a commit it would need a snapshot, which the previous version may be unable to save.
   */
  #staysEmpty(stream: Stream, is_saving: boolean): boolean {
    if (this.#last?.token !== EMPTY_DATABASE) return false;
    return stream.offered_bytes === 0 || (!is_saving && !this.#options.isUseful(stream.next));
  }

  /**
   * Call before each entry or save request. Returns a commit request to send first, or whether the stream may
   * continue. `is_saving`: a save request is next, which must not find an open transaction.
   */
  step(is_saving: boolean): LogResponse | 'wait' | 'continue' {
    const stream = this.#stream;
    if (stream === undefined) return 'wait';
    const stage = this.#stage;
    const is_required = is_saving || this.#finished !== undefined;
    switch (stage.name) {
      case 'idle':
        if (!is_required) return 'continue';
        if (this.#last?.entry !== stream.next && !this.#staysEmpty(stream, is_saving)) {
          void this.#commit(stream);
          return 'wait';
        }
        this.#finished?.open();
        return is_saving ? 'continue' : 'wait';
      case 'preparing':
        return is_required ? 'wait' : 'continue';
      case 'draining':
        if (stream.unanswered === 0) this.#capture(stream, stage.onDrained);
        return 'wait';
      case 'ready':
        this.#stage = { name: 'sent', commit: stage.commit };
        return requestOf(stage.commit);
      case 'writing':
      case 'sent':
      case 'ended':
        return 'wait';
    }
  }

  #capture(stream: Stream, onDrained: (state: CheckpointState | undefined) => void): void {
    const { next: entry, has_time, time_ms } = stream;
    this.#stage = { name: 'writing' };
    onDrained(this.#options.isUseful(entry) ? { entry, has_time, time_ms, open: stream.open } : undefined);
  }

  /** Never rejects. */
  async #commit(stream: Stream): Promise<void> {
    const { isUseful, write, wake, now_ms } = this.#options;
    this.#stage = { name: 'preparing' };
    const began_ms = now_ms();
    let draining: Promise<CheckpointState | undefined> | undefined;
    let drain_ms = 0;
    const drain = async (): Promise<CheckpointState | undefined> => {
      const from_ms = now_ms();
      draining ??= this.#drain();
      const state = await draining;
      drain_ms += now_ms() - from_ms;
      return state;
    };
    // Without a checkpoint, the responses are not worth writing.
    const stored = await (isUseful(stream.next)
      ? write(stream.first_unanswered ?? stream.next, drain)
      : undefined);
    await drain();
    if (this.#hasEnded()) return;
    this.#checkpoint_ms = now_ms() - began_ms - drain_ms;
    const { next: entry, offered_bytes } = stream;
    const commit = { token: NO_CHECKPOINT, bytes: 0, ...stored, entry, offered_bytes };
    this.#stage = { name: 'ready', commit };
    wake();
  }

  /** Stops the entries, and resolves to the state once all their responses have arrived. */
  #drain(): Promise<CheckpointState | undefined> {
    if (this.#hasEnded()) return Promise.resolve(undefined);
    return new Promise((onDrained) => {
      this.#stage = { name: 'draining', onDrained };
      this.#options.wake();
    });
  }

  #hasEnded(): boolean {
    return this.#stage.name === 'ended';
  }

  /** Handles the response to a commit. If the application cannot continue, completes "the application …". */
  answered({ commit: token, value }: AppResponse): string | undefined {
    const stage = this.#stage;
    if (stage.name !== 'sent' || stage.commit.token !== token) return UNREQUESTED_COMMIT;
    if (textOf(value) !== '') return `cannot commit its database: ${textOf(value)}`;
    if (this.#last !== undefined) this.#last_ms = this.#options.now_ms();
    this.#last = stage.commit;
    this.#work_ms = 0;
    this.#stage = { name: 'idle' };
    return undefined;
  }

  /** Stops the entries for good. Resolves when the application has committed what it may, or has disconnected. */
  finish(): Promise<void> {
    if (this.#last === undefined || this.#hasEnded()) return Promise.resolve();
    this.#finished ??= new Latch();
    this.#options.wake();
    return this.#finished.passed();
  }

  /** Handles a disconnect. */
  end(): void {
    if (this.#stage.name === 'draining') this.#stage.onDrained(undefined);
    this.#stage = { name: 'ended' };
    this.#finished?.open();
  }
}

function requestOf({ entry, token }: Commit): LogResponse {
  return { type: MessageType.LogResponse, request: NO_REQUEST, entry, value: '', commit: token };
}
