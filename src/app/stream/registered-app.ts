import type { ConnectionId, Entry, ReadTicket } from '../../core/types/ids.js';
import type { InvalidResponse } from '../../core/types/invalid-response.js';
import type { AppResponse, ClientApp } from '../../core/types/message.js';
import { fitsLog, textOf, type Value } from '../../core/types/value.js';
import { printable } from '../../common/logging.js';
import type { After } from '../../common/platform.js';
import type { ClientRefusal } from '../../net/clients/client-connection.js';
import { AppFiles } from './app-files.js';
import type { LoadFile } from '../../snapshots/load-file.js';
import { AppReads, passOn, whyNoRead, type SentRead } from './app-reads.js';
import { AppStream, MAX_UNANSWERED_ENTRIES, type AppSource, type Suspects } from './app-stream.js';
import { refusal, type AppProblem } from './app-problem.js';
import { UNREQUESTED_COMMIT, type CheckpointState, type Committer } from './committer.js';
import { NO_HANDLER_FAILURES, withFailure, type HandlerFailures } from './handler-failures.js';
import { HangWatch, type ConnectedStep } from './hang-watch.js';
import type { LogStreamOptions } from './log-stream.js';
import { LogTime } from './log-time.js';
import { countActions, digestOfActions, repeatsCall, type PendingActions } from './pending-actions.js';

/**
 * Time without a response before an application is reported as hung. It equals the default request timeout.
 */
export const APP_HANG_MS = 5000;

export interface ReaderCallbacks {
  /**
   * An application registered and will respond to every entry starting at `first`. `reads` indicates support
   * for read-only requests, and `later` that it wants the time.
   */
  onAttached(first: Entry, reads: boolean, later: boolean): void;
  /**
   * The application detached. `first_unanswered` is its oldest outstanding entry, and `next` the first unsent
   * one. `step` is the one whose response was due, if any.
   */
  onDetached(first_unanswered: Entry | undefined, next: Entry, step?: ConnectedStep['step']): void;
  /** Receives responses in order. The third argument is a digest of the requested actions, or 0. */
  onAnswer(entry: Entry, answer: Value, actions_digest: number): void;
  /** The entry was executed, but its response cannot be delivered (spec.md, "Limits"). */
  onAnswerTooLarge(entry: Entry): void;
  /** The application sent an invalid message while a response was due. */
  onInvalidResponse?(invalid: InvalidResponse): void;
  /** A snapshot save or load started or completed. Not called if the application detaches during one. */
  onBusy?(busy: boolean): void;
  /** The application detached while loading a snapshot. */
  onLoadFailed?(state: LoadFile): void;
  /** Receives the response to a read; undefined if it cannot be delivered. */
  onReadAnswered(ticket: ReadTicket, answer: Value | undefined): void;
  onProblem(problem: AppProblem): void;
}

/** The progress of the registered application. */
export interface AppStreamPosition {
  readonly id: ConnectionId;
  readonly next: Entry;
  /** No response is outstanding for any entry below this. */
  readonly done: Entry;
  readonly unanswered: number;
  /** Present if the application supports snapshots. */
  readonly saves?: { readonly busy: AppFiles['busy'] };
  readonly hanging?: Entry;
  /** See `HangWatch.wait`. */
  readonly wait?: ConnectedStep | undefined;
  /** Its last invalid response. */
  readonly invalid?: InvalidResponse;
  /** Absent until a handler has failed. */
  readonly failures?: HandlerFailures;
}

export interface RegisteredAppOptions {
  /** See `Consumer.subject`. */
  readonly subject: string;
  readonly id: ConnectionId;
  /** The message with which the application registered. */
  readonly message: ClientApp;
  /** The snapshot that it loads, or the checkpoint at which it continues, if any. */
  readonly state: LoadFile | CheckpointState | undefined;
  /** Set if it commits a database on request. */
  readonly committer?: Committer | undefined;
  readonly source: AppSource;
  readonly callbacks: ReaderCallbacks;
  readonly hang_ms: number | undefined;
  /** The range in which the application last crashed. */
  readonly suspects: Suspects | undefined;
  /** Whether the application has stopped reading its input. */
  readonly isStuck: () => boolean;
}

/** Hint for a common mistake: a JSON encoder that capitalizes field names. */
const WITHOUT_TYPE = 'an object without "type" is ignored (field names are lowercase: type, entry, value)';

/** The reason for a rejection may quote the message, and is sent to clients and peers. */
export const MAX_REASON_LENGTH = 200;

/** The watch must not keep the process alive. */
const afterUnreferenced: After = (ms, done) => {
  const timer = setTimeout(done, ms).unref();
  return () => clearTimeout(timer);
};

/** The registered application: tracks the messages sent to it and validates its responses. */
export class RegisteredApp {
  readonly #options: RegisteredAppOptions;
  /** The first entry that it receives. */
  readonly first: Entry;
  readonly files: AppFiles;
  readonly #bookkeeping: AppStream;
  readonly #reads: AppReads;
  /** Undefined unless the application receives the time. */
  readonly #time: LogTime | undefined;
  readonly #watch: HangWatch;
  /** The error in the first invalid message sent in place of the expected response. */
  #fault: string | undefined;
  /** Unlike `#fault`, this outlasts the responses to other requests. */
  #invalid: InvalidResponse | undefined;
  /** The last response whose alarms and calls were discarded. No later message clears it. */
  #discarded: InvalidResponse | undefined;
  #failures = NO_HANDLER_FAILURES;

  constructor(options: RegisteredAppOptions) {
    const { message, state, source, callbacks, suspects, committer } = options;
    this.#options = options;
    this.first = state?.entry ?? message.entry;
    this.files = new AppFiles((busy) => callbacks.onBusy?.(busy));
    const time = message.later === true && source.time ? new LogTime(source.time, state?.time_ms) : undefined;
    this.#time = time;
    this.#bookkeeping = new AppStream(
      this.first,
      source,
      MAX_UNANSWERED_ENTRIES,
      time,
      state?.open,
      suspects,
    );
    committer?.attach(this.#bookkeeping);
    this.#reads = new AppReads(time);
    this.#watch = new HangWatch({
      stream: this.#bookkeeping,
      reads: this.#reads,
      files: this.files,
      committer,
      isStuck: options.isStuck,
      hang_ms: options.hang_ms ?? APP_HANG_MS,
      after: afterUnreferenced,
      onHang: (late) => this.#reportHanging(late),
    });
  }

  get id(): ConnectionId {
    return this.#options.id;
  }

  /** The mode for its `LogStream`. */
  get mode(): LogStreamOptions['mode'] {
    const { committer } = this.#options;
    return { kind: 'app', stream: this.#bookkeeping, files: this.files, reads: this.#reads, committer };
  }

  get reads(): AppReads {
    return this.#reads;
  }

  get state(): AppStreamPosition {
    const { next, first_unanswered: done = next, unanswered } = this.#bookkeeping;
    const saves = this.#options.message.saves === true && { saves: { busy: this.files.busy } };
    const { hanging, wait } = this.#watch;
    const invalid = this.#invalid ?? this.#discarded;
    const state = {
      id: this.id,
      next,
      done,
      unanswered,
      ...(wait && { wait }),
      ...saves,
      ...(invalid && { invalid }),
      ...(this.#failures.count > 0 && { failures: this.#failures }),
    };
    return hanging === undefined ? state : { ...state, hanging: hanging.entry };
  }

  /** Its pending alarms and calls. */
  get pending_actions(): PendingActions {
    return this.#bookkeeping.pending_actions;
  }

  /** Whether a response is outstanding. */
  get #owes(): boolean {
    return this.#bookkeeping.unanswered + this.#reads.unanswered > 0;
  }

  /** Handles rejected input from the application. */
  refused(code: ClientRefusal, why: string): void {
    // An overlong line may be a valid response, and has its own error.
    if (code !== 'line-too-long') this.#noteFault(why);
    this.#options.callbacks.onProblem(refusal(code, why));
    // With alarms or calls, later entries may be blocked until this response is accounted for.
    if (code === 'line-too-long' || this.pending_actions.is_enabled) this.#spendAnswer(code);
  }

  /** Handles an object without a type, which the application may have intended as a response. */
  empty(): void {
    this.#noteFault(WITHOUT_TYPE);
  }

  /** Attributes an invalid message to the response that is due, since responses arrive in order. */
  #noteFault(why: string): void {
    if (!this.#owes || this.#fault !== undefined) return;
    this.#fault = why;
    const { first_unanswered } = this.#bookkeeping;
    const is_read = (this.#reads.due?.next ?? Infinity) <= (first_unanswered ?? Infinity);
    this.#invalid = {
      entry: is_read ? undefined : first_unanswered,
      reason: printable(why, MAX_REASON_LENGTH),
    };
    this.#options.callbacks.onInvalidResponse?.(this.#invalid);
  }

  /** Call with a valid response. If it is the one that was due, the invalid message was only stray output. */
  #forgetInvalid(entry: Entry | undefined): void {
    if (this.#fault !== undefined && this.#invalid?.entry === entry) this.#invalid = undefined;
  }

  /**
   * Treats rejected input as the expected response, since responses arrive in order. The request was executed
   * and its response is lost. Otherwise the entry would block all later ones.
   */
  #spendAnswer(code: ClientRefusal): void {
    const entry = this.#bookkeeping.first_unanswered;
    const read = this.#reads.discardBefore(entry);
    if (read !== undefined) this.#passOn(read, undefined);
    else if (entry === undefined) return;
    else {
      this.#bookkeeping.discardResponse();
      if (code === 'line-too-long') this.#answerTooLarge(entry);
      else this.#options.callbacks.onAnswerTooLarge(entry);
      if (code === 'line-too-long' && this.pending_actions.is_enabled) {
        this.#noteDiscarded(entry);
        this.#reportIgnoredActions(
          { entry },
          'together with the response they exceed the line limit; ' +
            'return less data, or keep it in the application state and pass its key instead',
        );
      }
    }
    this.#onProgress();
  }

  /** Handles a response. Returns false if the application cannot continue and must restart. */
  answer(message: AppResponse): boolean {
    if (message.save !== undefined || message.load !== undefined) return this.#answerFile(message);
    if (message.commit !== undefined) return this.#answerCommit(message);
    if (message.read === true) this.#answerRead(message);
    else this.#answerEntry(message);
    return true;
  }

  #answerFile(message: AppResponse): boolean {
    const fault = this.files.answered(message);
    if (fault === undefined) return true;
    const text = `${this.#options.subject} ${fault}`;
    // An application cannot continue after a failed load.
    const is_lost = this.files.busy === 'loading';
    const cause = is_lost ? { cause: `cannot load its state: ${textOf(message.value)}` } : {};
    this.#options.callbacks.onProblem({ kind: 'state-file', text, ...cause });
    return !is_lost;
  }

  #answerCommit(message: AppResponse): boolean {
    const { committer, callbacks } = this.#options;
    const cause = committer === undefined ? UNREQUESTED_COMMIT : committer.answered(message);
    if (cause === undefined) this.#onProgress();
    else callbacks.onProblem({ kind: 'state-file', text: `the application ${cause}`, cause });
    return cause === undefined;
  }

  #answerEntry(message: AppResponse): void {
    const { callbacks } = this.#options;
    const { entry } = message;
    // The rejected input stood for the expected response, so a response to a later entry is not out of order.
    if (this.#fault !== undefined) this.#bookkeeping.discardBefore(entry);
    const result = this.#bookkeeping.check(message);
    if (result.verdict === 'answered') this.#passEntry(message);
    else if (result.verdict === 'refused') {
      // The entry was executed but has no response, identically on every node.
      callbacks.onAnswerTooLarge(entry);
      this.#noteDiscarded(entry);
      const text = `${result.text}; the response is discarded with all its alarms and calls`;
      callbacks.onProblem({ kind: 'refused', text, entry });
    } else {
      const hint = this.#reads.unanswered > 0 ? '; the response to a read must include "read":true' : '';
      const text = `the application's response is ignored: ${result.text}${hint}`;
      return callbacks.onProblem({ kind: result.verdict, text, entry });
    }
    this.#onProgress();
  }

  #passEntry(message: AppResponse): void {
    const { callbacks } = this.#options;
    const { entry, value } = message;
    this.files.noteResponse(entry);
    this.#forgetInvalid(entry);
    if (message.failed === true) {
      this.#failures = withFailure(this.#failures, message, message.request.id === 0);
    }
    const actions_digest = this.#actionsDigest(message);
    if (fitsLog(value)) callbacks.onAnswer(entry, value, actions_digest);
    else this.#answerTooLarge(entry);
  }

  /** Returns the digest of a response's valid actions. */
  #actionsDigest(message: AppResponse): number {
    if (countActions(message) === 0) return 0;
    // Before the time was logged, responses could not request actions, so only their values are compared.
    if (this.#time?.mayCall(message.entry) === false) return 0;
    if (repeatsCall(message)) this.#reportRepeatedCall(message);
    if (this.pending_actions.is_enabled) return digestOfActions(message);
    this.#noteDiscarded(message.entry);
    this.#reportIgnoredActions(message, 'the application did not set "later" in its ClientApp');
    return 0;
  }

  /**
   * Makes the loss a problem in the status. The calls cannot be reported to the application as `unknown`, because a
   * replay of an existing log must schedule the same actions as before.
   */
  #noteDiscarded(entry: Entry): void {
    this.#discarded = {
      entry,
      reason: "any alarms and calls in it were discarded; the node's log has the cause",
    };
  }

  #reportRepeatedCall({ entry }: AppResponse): void {
    const text =
      `the response to entry ${entry} requests a call with the same name and value more than once, ` +
      'which is one call with one outcome; give each call a distinct value';
    this.#options.callbacks.onProblem({ kind: 'refused', text, entry });
  }

  #reportIgnoredActions({ entry }: Pick<AppResponse, 'entry'>, why: string): void {
    const text = `ignoring the alarms and calls in the response to entry ${entry}: ${why}`;
    this.#options.callbacks.onProblem({ kind: 'refused', text, entry });
  }

  #answerRead(message: AppResponse): void {
    const { due } = this.#reads;
    const read = this.#reads.match(message);
    if (read === undefined) {
      const problem = { kind: 'never-sent', text: whyNoRead(message), entry: message.entry } as const;
      return this.#options.callbacks.onProblem(problem);
    }
    if (read === due) this.#forgetInvalid(undefined);
    if (message.failed === true) this.#failures = withFailure(this.#failures, message, false);
    if (countActions(message) > 0) this.#reportIgnoredActions(message, 'a read cannot have side effects');
    this.#passOn(read, fitsLog(message.value) ? message.value : undefined);
    this.#onProgress();
  }

  #passOn(read: SentRead, answer: Value | undefined): void {
    passOn(read, answer, (ticket, value) => this.#options.callbacks.onReadAnswered(ticket, value));
  }

  #answerTooLarge(entry: Entry): void {
    const text = `the application's response to entry ${entry} is too large; its client receives an error`;
    this.#options.callbacks.onAnswerTooLarge(entry);
    this.#options.callbacks.onProblem({ kind: 'answer-too-large', text, entry });
  }

  /** Handles the application's disconnect. */
  end(): void {
    this.#watch.stop();
    const { callbacks } = this.#options;
    const { step } = this.#watch.due ?? this.files.pending ?? {};
    const unloaded = this.files.end();
    this.#options.committer?.end();
    if (unloaded !== undefined) callbacks.onLoadFailed?.(unloaded);
    callbacks.onDetached(this.#bookkeeping.first_unanswered, this.#bookkeeping.next, step);
  }

  #onProgress(): void {
    this.#watch.onProgress();
    this.#fault = undefined;
  }

  #reportHanging({ step, entry }: ConnectedStep): void {
    const { subject, hang_ms = APP_HANG_MS } = this.#options;
    const what = step === 'entry' ? `entry ${entry}` : `a ${step}`;
    const instead = this.#fault === undefined ? '' : `; it sent an invalid message instead: ${this.#fault}`;
    const text = `${subject} has not answered ${what} for ${hang_ms} ms or more${instead}`;
    this.#options.callbacks.onProblem({ kind: 'hanging', text, entry });
  }
}
