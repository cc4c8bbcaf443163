import type { ConnectionId, Entry, ReadTicket } from '../../core/types/ids.js';
import type { AppResponse, ClientApp } from '../../core/types/message.js';
import { fitsLog, textOf, type Value } from '../../core/types/value.js';
import type { ClientRefusal } from '../clients/client-connection.js';
import { AppFiles, type LoadFile } from './app-files.js';
import { AppReads, passOn, whyNoRead, type SentRead } from './app-reads.js';
import { AppStream, MAX_UNANSWERED_ENTRIES, type AppSource, type Suspects } from './app-stream.js';
import { refusal, type AppProblem } from './app-problem.js';
import { watchForHang, type Outstanding } from './hang-watch.js';
import type { LogStreamOptions } from './log-stream.js';
import { LogTime } from './log-time.js';
import { countActions, digestOfActions, type PendingActions } from './pending-actions.js';

/** How long an application may leave everything unanswered before it is reported: a client's own patience. */
export const APP_HANG_MS = 5000;

export interface ReaderCallbacks {
  /**
   * An application is there and will answer for every entry from `first` on; and reads, if it has said so. `later`: it wants to be told
   * the time.
   */
  onAttached(first: Entry, reads: boolean, later: boolean): void;
  /** It left; `firstUnanswered` is the entry whose answer was due, if any was, and `next` the first that it hadn't been sent. */
  onDetached(firstUnanswered: Entry | undefined, next: Entry): void;
  /** The answer for an entry that was sent, in order. `wishes`: a digest of what it wishes; 0: nothing. */
  onAnswer(entry: Entry, answer: Value, wishes: number): void;
  /** The entry was executed, and its answer can't be passed on (spec.md, "Limits"). */
  onAnswerTooLarge(entry: Entry): void;
  /** It reads or writes its state, or is done with that. Not called when it leaves meanwhile. */
  onBusy?(busy: boolean): void;
  /** It left, or had to, while it was loading its state. */
  onLoadFailed?(state: LoadFile): void;
  /** The answer to a read; undefined if it can't be passed on. */
  onReadAnswered(ticket: ReadTicket, answer: Value | undefined): void;
  onTrouble(trouble: AppProblem): void;
}

/** What is known of an application that is there. */
export interface AppState {
  readonly id: ConnectionId;
  readonly next: Entry;
  /** Every entry below this has been answered, or isn't to be. */
  readonly done: Entry;
  readonly unanswered: number;
  /** Whether it can write its state, and what it does with that now; absent: it can't. */
  readonly saves?: { readonly busy: AppFiles['busy'] };
  readonly hanging?: Entry;
}

export interface RegisteredAppOptions {
  readonly id: ConnectionId;
  /** By which it has asked for the log. */
  readonly message: ClientApp;
  /** With which it begins; undefined: it has one of its own, or none. */
  readonly state: LoadFile | undefined;
  readonly source: AppSource;
  readonly callbacks: ReaderCallbacks;
  readonly hang_ms: number | undefined;
  /** Where it died last. */
  readonly suspects: Suspects | undefined;
  /** Whether it leaves unread what it was sent. */
  readonly isStuck: () => boolean;
}

/** What an answer looks like whose encoder wrote the names as its own language does. */
const WITHOUT_TYPE =
  'an object without "type", which says nothing (names are in small letters: type, entry, value)';

/** The application while it is there: what it was sent, and what its answers are worth. */
export class RegisteredApp {
  readonly #options: RegisteredAppOptions;
  /** The first entry that it gets. */
  readonly first: Entry;
  readonly files: AppFiles;
  readonly #bookkeeping: AppStream;
  readonly #reads: AppReads;
  /** Undefined: it isn't told the time. */
  readonly #time: LogTime | undefined;
  readonly #watch: NodeJS.Timeout;
  /** The entry at which it was reported hanging, until it moves on. */
  #hanging: Entry | undefined;
  /** What is wrong with the first thing that it has sent in place of the answer that is due. */
  #fault: string | undefined;

  constructor(options: RegisteredAppOptions) {
    const { message, state, source, callbacks, suspects } = options;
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
    this.#reads = new AppReads(time);
    this.#watch = this.#watchIt();
  }

  get id(): ConnectionId {
    return this.#options.id;
  }

  /** How its stream selects what it is sent. */
  get mode(): LogStreamOptions['mode'] {
    return { kind: 'app', stream: this.#bookkeeping, files: this.files, reads: this.#reads };
  }

  get reads(): AppReads {
    return this.#reads;
  }

  get state(): AppState {
    const { next, firstUnanswered: done = next, unanswered } = this.#bookkeeping;
    const saves = this.#options.message.saves === true && { saves: { busy: this.files.busy } };
    const state = { id: this.id, next, done, unanswered, ...saves };
    return this.#hanging === undefined ? state : { ...state, hanging: this.#hanging };
  }

  /** What it has wished and not heard of yet. */
  get wishes(): PendingActions {
    return this.#bookkeeping.wishes;
  }

  /** Whether an answer is awaited. */
  get #owes(): boolean {
    return this.#bookkeeping.unanswered + this.#reads.unanswered > 0;
  }

  /** Something that it has sent was refused, for the reason `why`. */
  refused(code: ClientRefusal, why: string): void {
    if (this.#owes) this.#fault ??= why;
    this.#options.callbacks.onTrouble(refusal(code, why));
    // What comes next for an application that hears later may have to wait for that answer.
    if (code === 'line-too-long' || this.wishes.is_heard) this.#spendAnswer(code);
  }

  /** An object came that says nothing. An application that owes an answer may take it for one. */
  empty(): void {
    if (this.#owes) this.#fault ??= WITHOUT_TYPE;
  }

  /**
   * Answers come in order, so where an application owes one, what was refused was that one: executed, and lost. Without this
   * the entry would stay due, and with it all that come later.
   */
  #spendAnswer(code: ClientRefusal): void {
    const entry = this.#bookkeeping.firstUnanswered;
    const read = this.#reads.forfeitBefore(entry);
    if (read !== undefined) this.#passOn(read, undefined);
    else if (entry === undefined) return;
    else {
      this.#bookkeeping.forfeit();
      if (code === 'line-too-long') this.#answerTooLarge(entry);
      else this.#options.callbacks.onAnswerTooLarge(entry);
    }
    this.#onProgress();
  }

  /** It has answered. False: it can't go on, and has to begin anew. */
  answer(message: AppResponse): boolean {
    if (message.save !== undefined || message.load !== undefined) return this.#answerFile(message);
    if (message.read === true) this.#answerRead(message);
    else this.#answerEntry(message);
    return true;
  }

  #answerFile(message: AppResponse): boolean {
    const text = this.files.answered(message);
    if (text === undefined) return true;
    // Without its state it can't go on.
    const isLost = this.files.busy === 'loading';
    const cause = isLost ? { cause: `can't load its state: ${textOf(message.value)}` } : {};
    this.#options.callbacks.onTrouble({ kind: 'state-file', text, ...cause });
    return !isLost;
  }

  #answerEntry(message: AppResponse): void {
    const { callbacks } = this.#options;
    const { entry } = message;
    // What was refused was the answer for what was due: one for a later entry doesn't come before its turn.
    if (this.#fault !== undefined) this.#bookkeeping.forfeitBefore(entry);
    const result = this.#bookkeeping.check(message);
    if (result.verdict === 'answered') this.#passEntry(message);
    else if (result.verdict === 'refused') {
      // It was executed, and there is no answer: on every node alike.
      callbacks.onAnswerTooLarge(entry);
      callbacks.onTrouble({ kind: 'refused', text: `${result.text}: none of that counts`, entry });
    } else {
      const hint = this.#reads.unanswered > 0 ? '; the answer to a read says "read":true' : '';
      const text = `the application's answer is ignored: ${result.text}${hint}`;
      return callbacks.onTrouble({ kind: result.verdict, text, entry });
    }
    this.#onProgress();
  }

  #passEntry(message: AppResponse): void {
    const { callbacks } = this.#options;
    const { entry, value } = message;
    const wishes = this.#wishesIn(message);
    if (fitsLog(value)) callbacks.onAnswer(entry, value, wishes);
    else this.#answerTooLarge(entry);
  }

  /** A digest of what an answer wishes. */
  #wishesIn(message: AppResponse): number {
    if (countActions(message) === 0) return 0;
    // Whoever answered clients before the log had the time could wish nothing: what they were told is the answer alone.
    if (this.#time?.mayCall(message.entry) === false) return 0;
    if (this.wishes.is_heard) return digestOfActions(message);
    this.#reportVain(message, 'only an application that says "later" in its ClientApp hears something later');
    return 0;
  }

  #reportVain({ entry }: AppResponse, why: string): void {
    const text = `what the application wishes in an answer for entry ${entry} counts for nothing: ${why}`;
    this.#options.callbacks.onTrouble({ kind: 'refused', text, entry });
  }

  #answerRead(message: AppResponse): void {
    const read = this.#reads.match(message);
    if (read === undefined) {
      const trouble = { kind: 'never-sent', text: whyNoRead(message), entry: message.entry } as const;
      return this.#options.callbacks.onTrouble(trouble);
    }
    if (countActions(message) > 0) this.#reportVain(message, 'a read changes nothing');
    this.#passOn(read, fitsLog(message.value) ? message.value : undefined);
    this.#onProgress();
  }

  #passOn(read: SentRead, answer: Value | undefined): void {
    passOn(read, answer, (ticket, value) => this.#options.callbacks.onReadAnswered(ticket, value));
  }

  #answerTooLarge(entry: Entry): void {
    const text = `the application's answer for entry ${entry} is too large to be passed on; its client is told`;
    this.#options.callbacks.onAnswerTooLarge(entry);
    this.#options.callbacks.onTrouble({ kind: 'answer-too-large', text, entry });
  }

  /** It is gone. */
  end(): void {
    clearInterval(this.#watch);
    const { callbacks } = this.#options;
    const unloaded = this.files.end();
    if (unloaded !== undefined) callbacks.onLoadFailed?.(unloaded);
    callbacks.onDetached(this.#bookkeeping.firstUnanswered, this.#bookkeeping.next);
  }

  #onProgress(): void {
    this.#hanging = undefined;
    this.#fault = undefined;
  }

  /** Reports an application that owed the same answer, or left the same bytes unread, for a whole interval. */
  #watchIt(): NodeJS.Timeout {
    const { hang_ms = APP_HANG_MS, isStuck } = this.#options;
    const owed = (): Outstanding | undefined => {
      if (this.files.busy !== undefined) return undefined;
      const due = this.#bookkeeping.firstUnanswered ?? (isStuck() ? this.#bookkeeping.next : undefined);
      return { due, read: this.#reads.due?.read, read_entry: this.#reads.due?.entry };
    };
    return watchForHang(hang_ms, owed, (late) => {
      if (late === undefined) this.#hanging = undefined;
      else if (this.#hanging === undefined) this.#reportHanging(late);
    });
  }

  #reportHanging(entry: Entry): void {
    this.#hanging = entry;
    const { hang_ms = APP_HANG_MS } = this.#options;
    const instead = this.#fault === undefined ? '' : `; what it sent instead can't be taken: ${this.#fault}`;
    const text = `the application has not answered entry ${entry} for ${hang_ms} ms or more${instead}`;
    this.#options.callbacks.onTrouble({ kind: 'hanging', text, entry });
  }
}
