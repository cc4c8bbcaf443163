import { EntryMap } from '../../core/collections/entry-map.js';
import { configurationOf } from '../../core/types/configuration.js';
import { isNoOp, NO_REQUEST, type Decree, type Request } from '../../core/types/decree.js';
import { NO_CLIENT, entry as toEntry, type Entry } from '../../core/types/ids.js';
import { MessageType, type AppResponse, type LogResponse } from '../../core/types/message.js';
import { mutants } from '../../core/types/mutants.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import { systemEntryOf, type SystemEntry } from '../../core/types/system-entry.js';
import type { StoredEntry } from '../../core/types/record.js';
import type { LogTime, TimeSource } from './log-time.js';
import type { OpenSnapshot } from './snapshot-stream.js';
import { validateActions, PendingActions } from './pending-actions.js';

/**
 * Entries that an application has been sent and has not answered. Enough to hide the way to the application and
 * back; few enough that one which hangs holds no more than 256 values.
 */
export const MAX_UNANSWERED_ENTRIES = 256;

/**
 * Past entries whose fate is remembered, only so that a wrong answer can be called by its right name. Four windows.
 */
const REMEMBERED_FATES = 4 * MAX_UNANSWERED_ENTRIES;

/** What the stream of an application is made of. The driver gives it. */
export interface AppSource {
  /** The first entry that can be read: those before it are compacted. */
  first(): Entry;
  /** Every entry below this is chosen, known here and folded into the session table. */
  committed(): Entry;
  /** Whether this entry is executed: false for no-ops and for skipped duplicates (spec.md, "Clients"). */
  isExecuted(entry: Entry, decree: Decree): boolean;
  /** Whether the (id, no) of this entry is still in the session table, so that somebody may ask for its answer. */
  isRemembered(entry: Entry, decree: Decree): boolean;
  /** Whether the log says that nobody executes this entry, as it ends the application; absent: it says so of none. */
  isPassedOver?(entry: Entry): boolean;
  /**
   * Consecutive entries from `first` on: at least one, and no more than `limit` allows beyond that one. Rejects when
   * the journal can't be read.
   */
  read(first: Entry, limit: ReadLimit): Promise<readonly StoredEntry[]>;
  /** The same entries, each as the LogResponse in which this node passes it on as it was chosen. */
  readLines(first: Entry, limit: ReadLimit): Promise<LogLines>;
  /** Absent: nobody is told the time. */
  readonly time?: TimeSource;
  /** The snapshot of this name, or else the newest, if it is of `entry` at least; undefined if there is none. */
  openSnapshot?(name: string, entry: Entry): Promise<OpenSnapshot | undefined>;
}

/** Consecutive entries, each as a LogResponse: one line of JSON, with its newline. */
export interface LogLines {
  readonly entries: number;
  readonly bytes: Buffer;
}

export interface ReadLimit {
  readonly entries: number;
  /** Of the values, about. */
  readonly bytes: number;
}

/** What an AppResponse is worth. All but `answered` are to be reported and ignored (spec.md, "Applications"). */
export type AnswerVerdict =
  /** It answers the entry whose turn it was. */
  | { readonly verdict: 'answered' }
  | {
      readonly verdict: 'out-of-order' | 'twice' | 'never-sent' | 'not-awaited';
      readonly text: string;
    }
  /** It is for the right entry, and can't count as an answer for what it wishes. */
  | { readonly verdict: 'refused'; readonly text: string };

/**
 * Where an application has died: from the first entry that it hadn't answered up to the first that it hadn't been sent. Any of them may be
 * the cause, as answers that it held back have died with it.
 */
export interface Suspects {
  readonly first: Entry;
  readonly end: Entry;
}

type StreamSource = Pick<AppSource, 'isExecuted' | 'isRemembered' | 'isPassedOver'>;

/** What an entry of the agents' own says of the application. */
interface OfAgents {
  readonly own: SystemEntry | undefined;
  /** What clients were told about this entry and later ones doesn't hold any more. */
  readonly void_from: Entry | undefined;
}

const NOTHING: OfAgents = { own: undefined, void_from: undefined };

type Fate = 'answered' | 'ignored' | 'silent' | 'gap';

/**
 * The bookkeeping of one application connection, without input and output: which entry is streamed next, which
 * answers are awaited, and what an answer is worth (spec.md, "Applications"). Its memory is bounded whatever the
 * application does.
 */
export class AppStream {
  /** The first entry that has not been offered yet. */
  #next: Entry;
  readonly #first: Entry;
  readonly #window: number;
  readonly #source: StreamSource;
  readonly #suspects: Suspects | undefined;
  /** In ascending order; the first is the one whose turn it is. At most `#window`. */
  readonly #awaited: { readonly entry: Entry; readonly request: Request }[] = [];
  /** The latest entries that are no longer awaited, or never were. At most REMEMBERED_FATES. */
  readonly #fates = new EntryMap<Fate>();
  /** None of them is before this. */
  #fates_from: number;
  readonly #time: LogTime | undefined;
  /** What the application has wished and not heard of yet. */
  readonly wishes: PendingActions;
  /** What was looked at last. */
  #seen: { readonly entry: Entry; readonly says: OfAgents } | undefined;

  /**
   * `first` is the entry from which the application wants the log: `ClientApp.entry`. `time`: it is told the time, and may wish to hear
   * something later. `open`: what was open when the state was saved that it begins with. `suspects`: where it died last.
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
    this.wishes = new PendingActions(open, time !== undefined);
    this.#first = first;
    this.#fates_from = first;
    this.#next = first;
    this.#source = source;
    this.#window = window;
  }

  /** The first entry that has not been offered yet. */
  get next(): Entry {
    return this.#next;
  }

  /** How many answers are awaited. */
  get unanswered(): number {
    return this.#awaited.length;
  }

  /** The entry whose answer is due next; undefined when nothing is awaited. */
  get firstUnanswered(): Entry | undefined {
    return this.#awaited[0]?.entry;
  }

  /** Whether no entry may be offered until an answer comes. Suspects are offered one by one, so that the right one is blamed. */
  get full(): boolean {
    const { first, end } = this.#suspects ?? { first: 0, end: 0 };
    const isSuspect = this.#next >= first && this.#next < end;
    return this.#awaited.length >= (isSuspect ? 1 : this.#window);
  }

  /** Whether the application has to be told the time, and the log doesn't say it yet. */
  get lacks_time(): boolean {
    return this.#time?.is_known === false;
  }

  /** Whether what the application has wished is known of all entries before `next`. */
  get is_settled(): boolean {
    return this.#time === undefined || this.unanswered === 0;
  }

  /** What is open at `next`, to be saved with the state of the application. */
  get open(): readonly PendingAction[] {
    return mutants.wishes_not_saved ? [] : [...this.wishes.open.values()];
  }

  /** Whether an entry is about a wish, and so has to wait until all before it are answered (spec.md, "Alarms"). */
  mustWait(stored: StoredEntry): boolean {
    if (this.is_settled || mutants.due_before_answers) return false;
    const { own, void_from } = this.#read(stored);
    return own?.of !== undefined || void_from !== undefined;
  }

  #read({ entry, decree }: StoredEntry): OfAgents {
    if (decree.id !== NO_CLIENT) return NOTHING;
    if (this.#seen?.entry !== entry)
      this.#seen = {
        entry,
        says: { own: systemEntryOf(decree), void_from: configurationOf(decree)?.app?.void_from },
      };
    return this.#seen.says;
  }

  /**
   * Takes the entry `next`, which must be chosen, and returns what the application is sent for it: nothing for a
   * no-op or a skipped duplicate. `noset` is set where nobody can ask for the answer any more, unless the answer may wish something.
   */
  offer(stored: StoredEntry): LogResponse | undefined {
    const { entry, decree } = stored;
    if (entry !== this.#next) throw new Error(`entry ${entry} offered in the place of ${this.#next}`);
    if (this.full) throw new Error(`entry ${entry} offered with ${this.unanswered} answers awaited`);
    this.#next = toEntry(entry + 1);
    const { own, void_from } = this.#read(stored);
    if (own !== undefined) return this.#offerOwn(entry, own);
    if (void_from !== undefined) this.wishes.doubt(void_from);
    if (isNoOp(decree) || !this.#source.isExecuted(entry, decree)) {
      this.#remember(entry, 'gap');
      return undefined;
    }
    const mayBeSilent = this.#time === undefined || mutants.silent_entries_unanswered;
    const noset = mayBeSilent && !this.#source.isRemembered(entry, decree);
    const request: Request = { id: decree.id, no: decree.no, noset };
    if (noset) this.#remember(entry, 'silent');
    else this.#awaited.push({ entry, request });
    const response = { type: MessageType.LogResponse, request, entry, value: decree.value };
    return this.#time === undefined ? response : { ...response, time_ms: this.#time.entry_ms };
  }

  /** The time, or what comes of a wish. */
  #offerOwn(entry: Entry, own: SystemEntry): LogResponse | undefined {
    this.#time?.pass(own);
    const heard = this.#time && this.wishes.hear(own, this.#time.entry_ms);
    if (heard === undefined || this.#source.isPassedOver?.(entry) === true) {
      this.#remember(entry, 'gap');
      return undefined;
    }
    this.#awaited.push({ entry, request: NO_REQUEST });
    const time_ms = this.#time?.entry_ms ?? 0;
    return { type: MessageType.LogResponse, request: NO_REQUEST, entry, ...heard, time_ms, later: true };
  }

  /**
   * Checks an answer. Only `answered` counts. An answer that comes before its turn is spent: the entry isn't awaited
   * any more, so that one such answer doesn't hold up all that come after it.
   */
  check(response: AppResponse): AnswerVerdict {
    const { entry } = response;
    const isFirst = this.#awaited[0]?.entry === entry;
    const index = isFirst ? 0 : this.#awaited.findIndex((one) => one.entry === entry);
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
    if (isFirst) {
      this.#awaited.shift();
      this.#remember(entry, 'answered');
      return this.#time ? this.#takeWishes(response) : { verdict: 'answered' };
    }
    this.#awaited.splice(index, 1);
    this.#remember(entry, 'ignored');
    return {
      verdict: 'out-of-order',
      text: `entry ${entry} was answered before entry ${this.firstUnanswered ?? 0}; answers must come in order`,
    };
  }

  #takeWishes(response: AppResponse): AnswerVerdict {
    const { entry } = response;
    const text = validateActions(response);
    if (text !== undefined)
      return { verdict: 'refused', text: `what the application has answered to entry ${entry} ${text}` };
    const { later = [], call = [] } = response;
    this.wishes.answered(entry, { later, call: this.#time?.mayCall(entry) === true ? call : [] });
    return { verdict: 'answered' };
  }

  /** Gives up the answer that is due next: it has come, and could not be read. */
  forfeit(): void {
    const awaited = this.#awaited.shift();
    if (awaited !== undefined) this.#remember(awaited.entry, 'ignored');
  }

  /** Gives up the answers that are due before that of `entry`, if that is awaited at all. */
  forfeitBefore(entry: Entry): void {
    if (!this.#awaited.some((one) => one.entry === entry)) return;
    while (this.firstUnanswered !== entry) this.forfeit();
  }

  #checkUnawaited(entry: Entry): AnswerVerdict {
    const fate = this.#fates.get(entry);
    switch (fate) {
      case 'answered':
      case 'ignored':
        return { verdict: 'twice', text: `entry ${entry} was answered already` };
      case 'silent':
        return {
          verdict: 'not-awaited',
          text: `entry ${entry} was sent with noset, which asks for no answer`,
        };
      case 'gap':
        return { verdict: 'never-sent', text: `entry ${entry} holds nothing to execute and was not sent` };
      case undefined:
        if (entry >= this.#first && entry < this.#next) {
          return { verdict: 'not-awaited', text: `entry ${entry} is long past` };
        }
        return {
          verdict: 'never-sent',
          text: `entry ${entry} was not sent; this stream began at entry ${this.#first} and goes on at ${this.#next}`,
        };
    }
  }

  #remember(entry: Entry, fate: Fate): void {
    this.#fates.set(entry, fate);
    this.#fates_from = Math.min(this.#fates_from, entry);
    while (this.#fates.size > REMEMBERED_FATES) this.#fates.delete(toEntry(this.#fates_from++));
  }
}

/** An application may leave the request out, as `entry` says enough; one that sends it must send the right one. */
function isSameRequest(sent: Request, echoed: Request): boolean {
  return echoed.id === NO_CLIENT || (echoed.id === sent.id && echoed.no === sent.no);
}
