/**
 * The bookkeeping of one application connection: the next entry, the outstanding responses and their validity
 * (spec.md, "Applications"). It performs no I/O, so the simulator uses it too.
 *
 * `offer` turns each chosen entry into the message for the application, and `check` matches the response. Up
 * to `MAX_UNANSWERED_ENTRIES` are outstanding, which hides the round trip. No-ops and duplicate requests are
 * not sent.
 *
 * Invariants:
 *
 * - Entries are offered in order and without gaps.
 * - A response is accepted only for the oldest outstanding entry, and only once.
 * - An entry that fires an alarm or ends a call waits for all earlier responses (`mustWait`), because one of
 *   them may cancel it. Every node thus delivers the same events, whatever its timing.
 * - Unexpected or missing responses cannot make the bookkeeping grow without bound.
 */
import { EntryMap } from '../../core/collections/entry-map.js';
import { configurationOf } from '../../core/types/configuration.js';
import { isNoOp, NO_REQUEST, type Decree, type Request } from '../../core/types/decree.js';
import { NO_CLIENT, entry as toEntry, type Entry } from '../../core/types/ids.js';
import { MessageType, type AppResponse, type LogResponse } from '../../core/types/message.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import { systemEntryOf, type SystemEntry } from '../../core/types/system-entry.js';
import type { StoredEntry } from '../../core/types/record.js';
import type { CachedResponse } from '../../core/types/snapshot.js';
import type { LogTime, TimeSource } from './log-time.js';
import type { SnapshotOpener } from '../../net/log/snapshot-stream.js';
import { validateActions, PendingActions } from './pending-actions.js';

/**
 * Window of entries sent to the application without a response. It hides the round trip and bounds the memory
 * held by a hung application.
 */
export const MAX_UNANSWERED_ENTRIES = 256;

/** Number of past outcomes retained, solely to classify unexpected responses. */
const REMEMBERED_OUTCOMES = 4 * MAX_UNANSWERED_ENTRIES;

/** The approximate size of an entry in the journal, in addition to its value. */
const ENTRY_OVERHEAD_BYTES = 128;

/** The log as an application stream needs it. The driver implements this. */
export interface AppSource {
  /** The first readable entry; earlier ones are compacted. */
  first(): Entry;
  /** Every entry below this is chosen, stored locally and applied to the session table. */
  committed(): Entry;
  /** False for no-ops and skipped duplicates (spec.md, "Clients"). */
  isExecuted(entry: Entry, decree: Decree): boolean;
  /**
   * Whether the entry's (id, no) is still in the session table, so that a client may request its response.
   */
  isRemembered(entry: Entry, decree: Decree): boolean;
  /** Whether the log marks this entry as skipped because it crashes the application. By default none is. */
  isMarkedSkipped?(entry: Entry): boolean;
  /**
   * Reads consecutive entries starting at `first`: at least one, and further ones within `limit`. Rejects if
   * the journal cannot be read.
   */
  read(first: Entry, limit: ReadLimit): Promise<readonly StoredEntry[]>;
  /** Like `read`, but returns the entries as encoded LogResponses for a raw stream. */
  readLines(first: Entry, limit: ReadLimit): Promise<LogLines>;
  /** Absent if the cluster time is unavailable to applications. */
  readonly time?: TimeSource;
  readonly openSnapshot?: SnapshotOpener;
  /** A peer receives a snapshot in place of the entries below this one, because an attachment is lost. */
  readonly firstIntact?: () => Entry;
  /** Lazily returns the cached responses from entry `first` to below `end`. Absent if none are cached. */
  readonly responses?: (first: Entry, end: Entry) => Iterable<CachedResponse>;
}

/** Consecutive entries as newline-terminated LogResponses. */
export interface LogLines {
  readonly entries: number;
  readonly bytes: Buffer;
}

export interface ReadLimit {
  readonly entries: number;
  /** Approximate total size of the values. */
  readonly bytes: number;
}

/**
 * The result of validating an AppResponse. All but `answered` are reported and ignored (spec.md,
 * "Applications").
 */
export type AnswerVerdict =
  /** The response is for the expected entry. */
  | { readonly verdict: 'answered' }
  | {
      readonly verdict: 'out-of-order' | 'twice' | 'never-sent' | 'not-awaited';
      readonly text: string;
    }
  /** The response is for the expected entry but requests invalid actions. */
  | { readonly verdict: 'refused'; readonly text: string };

/**
 * The entries that were sent but unanswered when the application crashed. Any of them may be the cause,
 * because buffered responses were lost in the crash.
 */
export interface Suspects {
  readonly first: Entry;
  readonly end: Entry;
}

type StreamSource = Pick<AppSource, 'isExecuted' | 'isRemembered' | 'isMarkedSkipped'>;

/** The parts of a system or configuration entry that concern the application. */
interface SystemContent {
  readonly own: SystemEntry | undefined;
  /** Responses sent to clients for this entry and later ones are no longer valid. */
  readonly void_from: Entry | undefined;
}

const NOTHING: SystemContent = { own: undefined, void_from: undefined };

type EntryOutcome = 'answered' | 'ignored' | 'silent' | 'gap';

export class AppStream {
  #next: Entry;
  readonly #first: Entry;
  readonly #window: number;
  readonly #source: StreamSource;
  readonly #suspects: Suspects | undefined;
  /** Ascending; the first is expected next. At most `#window` elements. */
  readonly #awaited: { readonly entry: Entry; readonly request: Request }[] = [];
  /** Outcomes of recent entries that await no response. At most `REMEMBERED_OUTCOMES` elements. */
  readonly #outcomes = new EntryMap<EntryOutcome>();
  /** Lower bound of the entries in `#outcomes`. */
  #outcomes_from: number;
  readonly #time: LogTime | undefined;
  /** The application's pending alarms and calls. */
  readonly pending_actions: PendingActions;
  /** The approximate size of the entries that the application has received. */
  offered_bytes = 0;
  /** Caches the last result of `#read`. */
  #seen: { readonly entry: Entry; readonly content: SystemContent } | undefined;

  /**
   * `first` is `ClientApp.entry`. With `time`, the application receives the time and may request alarms and
   * calls. `open` lists the actions pending in the loaded snapshot, and `suspects` the range of the last
   * crash.
   */
  constructor(
    first: Entry,
    source: StreamSource,
    window = MAX_UNANSWERED_ENTRIES,
    time?: LogTime,
    open?: Iterable<PendingAction>,
    suspects?: Suspects,
  ) {
    this.#suspects = suspects;
    this.#time = time;
    this.pending_actions = new PendingActions(open, time !== undefined);
    if (time?.has_begun === true) this.pending_actions.onFirstTime(toEntry(0));
    this.#first = first;
    this.#outcomes_from = first;
    this.#next = first;
    this.#source = source;
    this.#window = window;
  }

  /** The first entry that has not been offered yet. */
  get next(): Entry {
    return this.#next;
  }

  /** Number of outstanding responses. */
  get unanswered(): number {
    return this.#awaited.length;
  }

  /** The entry whose response is expected next, if any. */
  get first_unanswered(): Entry | undefined {
    return this.#awaited[0]?.entry;
  }

  /** Whether the window is full. Suspects are sent one at a time, so that a crash identifies its cause. */
  get full(): boolean {
    return this.awaits_suspect || this.#awaited.length >= (this.#isSuspect(this.#next) ? 1 : this.#window);
  }

  /** Whether a suspect has no response yet. No entry, save or read follows it until then. */
  get awaits_suspect(): boolean {
    const { first_unanswered } = this;
    return first_unanswered !== undefined && this.#isSuspect(first_unanswered);
  }

  #isSuspect(entry: Entry): boolean {
    return this.#suspects !== undefined && entry >= this.#suspects.first && entry < this.#suspects.end;
  }

  /** Whether the application needs the time and none has been logged yet. */
  get lacks_time(): boolean {
    return this.#time?.is_known === false;
  }

  /** Whether the application receives the time. */
  get has_time(): boolean {
    return this.#time !== undefined;
  }

  /** The logged time before `next`; undefined if there is none, or the application does not receive it. */
  get time_ms(): number | undefined {
    return this.#time?.has_begun === true ? this.#time.entry_ms : undefined;
  }

  /** Whether the actions requested by all entries before `next` are known. */
  get is_settled(): boolean {
    return this.#time === undefined || this.unanswered === 0;
  }

  /** The actions pending at `next`, to be stored with a snapshot. */
  get open(): readonly PendingAction[] {
    return this.pending_actions.stored;
  }

  /**
   * Whether the entry concerns a pending action and must wait for all earlier responses (spec.md, "Alarms").
   */
  mustWait(stored: StoredEntry): boolean {
    if (this.is_settled) return false;
    const { own, void_from } = this.#read(stored);
    return own?.of !== undefined || void_from !== undefined;
  }

  #read({ entry, decree }: StoredEntry): SystemContent {
    if (decree.id !== NO_CLIENT) return NOTHING;
    if (this.#seen?.entry !== entry) {
      this.#seen = {
        entry,
        content: { own: systemEntryOf(decree), void_from: configurationOf(decree)?.app?.void_from },
      };
    }
    return this.#seen.content;
  }

  /**
   * Consumes entry `next`, which must be chosen, and returns the message for the application, or undefined
   * for a no-op or skipped duplicate. Sets `noset` if no client can request the response and it cannot
   * contain actions.
   */
  offer(stored: StoredEntry): LogResponse | undefined {
    const { entry, decree } = stored;
    if (entry !== this.#next) throw new Error(`entry ${entry} offered instead of ${this.#next}`);
    if (this.full) throw new Error(`entry ${entry} offered with ${this.unanswered} responses outstanding`);
    this.#next = toEntry(entry + 1);
    const { own, void_from } = this.#read(stored);
    if (own !== undefined) return this.#offerSystemEntry(entry, own);
    if (void_from !== undefined) this.pending_actions.markCallsUncertain(void_from);
    if (isNoOp(decree) || !this.#source.isExecuted(entry, decree)) {
      this.#remember(entry, 'gap');
      return undefined;
    }
    this.offered_bytes += ENTRY_OVERHEAD_BYTES + decree.value.length;
    const may_be_silent = this.#time === undefined;
    const noset = may_be_silent && !this.#source.isRemembered(entry, decree);
    const request: Request = { id: decree.id, no: decree.no, noset };
    if (noset) this.#remember(entry, 'silent');
    else this.#awaited.push({ entry, request });
    const response = { type: MessageType.LogResponse, request, entry, value: decree.value };
    return this.#time === undefined ? response : { ...response, time_ms: this.#time.entry_ms };
  }

  /** Consumes a system entry: the time, an alarm or a call result. */
  #offerSystemEntry(entry: Entry, own: SystemEntry): LogResponse | undefined {
    if (this.#time?.has_begun === false) this.pending_actions.onFirstTime(entry);
    this.#time?.pass(own);
    const event = this.#time && this.pending_actions.applySystemEntry(own, this.#time.entry_ms);
    if (event === undefined || this.#source.isMarkedSkipped?.(entry) === true) {
      this.#remember(entry, 'gap');
      return undefined;
    }
    this.#awaited.push({ entry, request: NO_REQUEST });
    this.offered_bytes += ENTRY_OVERHEAD_BYTES + event.value.length;
    const time_ms = this.#time?.entry_ms ?? 0;
    return { type: MessageType.LogResponse, request: NO_REQUEST, entry, ...event, time_ms, later: true };
  }

  /**
   * Validates a response. An out-of-order response is ignored and its entry is no longer awaited, so that it
   * does not block later entries.
   */
  check(response: AppResponse): AnswerVerdict {
    const { entry } = response;
    const is_first = this.#awaited[0]?.entry === entry;
    const index = is_first ? 0 : this.#awaited.findIndex((one) => one.entry === entry);
    const awaited = this.#awaited[index];
    if (awaited === undefined) return this.#checkUnawaited(entry);
    if (!isSameRequest(awaited.request, response.request)) {
      return {
        verdict: 'never-sent',
        text:
          `entry ${entry} was sent with request id ${awaited.request.id}, no ${awaited.request.no}, ` +
          `and answered with id ${response.request.id}, no ${response.request.no}`,
      };
    }
    if (is_first) {
      this.#awaited.shift();
      this.#remember(entry, 'answered');
      return this.#time ? this.#recordActions(response) : { verdict: 'answered' };
    }
    this.#awaited.splice(index, 1);
    this.#remember(entry, 'ignored');
    return {
      verdict: 'out-of-order',
      text: `entry ${entry} was answered before entry ${this.first_unanswered ?? 0}; responses must be in order`,
    };
  }

  #recordActions(response: AppResponse): AnswerVerdict {
    const { entry } = response;
    const text = validateActions(response);
    if (text !== undefined) {
      return { verdict: 'refused', text: `the application's response to entry ${entry} ${text}` };
    }
    const { later = [], call = [] } = response;
    this.pending_actions.answered(entry, { later, call: this.#time?.mayCall(entry) === true ? call : [] });
    return { verdict: 'answered' };
  }

  /** Stops waiting for the next expected response, which arrived but could not be parsed. */
  discardResponse(): void {
    const awaited = this.#awaited.shift();
    if (awaited !== undefined) this.#remember(awaited.entry, 'ignored');
  }

  /** Stops waiting for the responses before that of `entry`, provided that `entry` is awaited. */
  discardBefore(entry: Entry): void {
    if (!this.#awaited.some((one) => one.entry === entry)) return;
    while (this.first_unanswered !== entry) this.discardResponse();
  }

  #checkUnawaited(entry: Entry): AnswerVerdict {
    const outcome = this.#outcomes.get(entry);
    switch (outcome) {
      case 'answered':
      case 'ignored':
        return { verdict: 'twice', text: `entry ${entry} was answered already` };
      case 'silent':
        return {
          verdict: 'not-awaited',
          text: `entry ${entry} was sent with noset, which requests no response`,
        };
      case 'gap':
        return { verdict: 'never-sent', text: `entry ${entry} holds nothing to execute and was not sent` };
      case undefined:
        if (entry >= this.#first && entry < this.#next) {
          return { verdict: 'not-awaited', text: `entry ${entry} is too old` };
        }
        return {
          verdict: 'never-sent',
          text: `entry ${entry} was not sent; this stream began at entry ${this.#first} and continues at ${this.#next}`,
        };
    }
  }

  #remember(entry: Entry, outcome: EntryOutcome): void {
    this.#outcomes.set(entry, outcome);
    this.#outcomes_from = Math.min(this.#outcomes_from, entry);
    while (this.#outcomes.size > REMEMBERED_OUTCOMES) this.#outcomes.delete(toEntry(this.#outcomes_from++));
  }
}

/** An application may omit the request, since `entry` identifies it. If present, it must match. */
function isSameRequest(sent: Request, echoed: Request): boolean {
  return echoed.id === NO_CLIENT || (echoed.id === sent.id && echoed.no === sent.no);
}
