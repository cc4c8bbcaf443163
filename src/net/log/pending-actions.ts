import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { Heap } from '../../core/collections/heap.js';
import type { Entry } from '../../core/types/ids.js';
import { MAX_SCHEDULED_ACTIONS } from '../../core/types/limits.js';
import type { AppResponse, LogResponse } from '../../core/types/message.js';
import { mutants } from '../../core/types/mutants.js';
import {
  BEGUN_BEFORE,
  isAlarm,
  type PendingCall,
  type PendingAction,
} from '../../core/types/pending-action.js';
import type { SystemEntry } from '../../core/types/system-entry.js';
import { fitsLog } from '../../core/types/value.js';

/** What an answer wishes. */
export type RequestedActions = Pick<AppResponse, 'later' | 'call'>;

/** What the program hears of a wish. */
export type Heard = { readonly value: string } & Pick<LogResponse, 'called' | 'outcome' | 'answer'>;

/** Digits of the hash in the name of a wish. */
const HASH_DIGITS = 16;

interface Deadline {
  readonly at_ms: number;
  /** Of those at the same time, the one that was wished first comes first. */
  readonly order: number;
  readonly wish: PendingAction;
}

/**
 * What is open for a program: its alarms and its calls (spec.md, "Alarms"). This follows from the log, and from the answers
 * of the program, so it is the same on every node and in each life of the program.
 */
export class PendingActions {
  /** By key, in the order in which they were wished. */
  readonly #open = new Map<string, PendingAction>();
  /** The key of each alarm by its value: there is one of each. */
  readonly #alarms = new Map<string, string>();
  readonly #calls = new Map<string, PendingCall>();
  /** Also has those that were closed or moved meanwhile. */
  #deadlines = newDeadlines();
  #wished = 0;

  /**
   * `open`: what was open when the state was saved with which the program begins. `is_heard`: whether it hears of them. Else they stay open
   * for another version.
   */
  constructor(
    open: Iterable<PendingAction> = [],
    readonly is_heard = true,
  ) {
    for (const wish of open) this.#add(wish);
  }

  get open(): ReadonlyMap<string, PendingAction> {
    return this.#open;
  }

  /** When the first deadline is; undefined: there is none. */
  get next_ms(): number | undefined {
    this.#dropClosed();
    return this.#deadlines.first?.at_ms;
  }

  /** When the first alarm rings; undefined: none is open. Calls have deadlines, too. */
  get next_alarm_ms(): number | undefined {
    this.#dropClosed();
    const { first } = this.#deadlines;
    if (first === undefined || isAlarm(first.wish)) return first?.at_ms;
    let next_ms: number | undefined;
    for (const key of this.#alarms.values()) {
      const wish = this.#open.get(key);
      if (wish !== undefined) next_ms = Math.min(next_ms ?? Infinity, deadlineOf(wish));
    }
    return next_ms;
  }

  /** How many deadlines are kept: more than are open, and not many more. */
  get deadlines(): number {
    return this.#deadlines.size;
  }

  /** Those that are calls, by key. */
  get calls(): ReadonlyMap<string, PendingCall> {
    return this.#calls;
  }

  /** How many alarms are open, without calls. */
  get alarms(): number {
    return this.#alarms.size;
  }

  /** The first ones whose time has come, in the order of their times; and when the next one's time comes, unless there are more. */
  due(now_ms: number, most: number): { readonly due: readonly PendingAction[]; readonly next_ms?: number } {
    const found: Deadline[] = [];
    while (found.length < most && (this.next_ms ?? Infinity) <= now_ms) {
      const first = this.#deadlines.pop();
      if (first !== undefined) found.push(first);
    }
    const { next_ms } = this;
    for (const deadline of found) this.#deadlines.push(deadline);
    return { due: found.map(({ wish }) => wish), ...(next_ms !== undefined && { next_ms }) };
  }

  /** The program has answered this entry. */
  answered(entry: Entry, wishing: RequestedActions): void {
    for (const { value, at_ms = 0 } of wishing.later ?? []) {
      this.#close(this.#alarms.get(value));
      if (at_ms > 0) this.#add({ key: keyOf(entry, '', value), value, at_ms });
    }
    for (const { name, value, until_ms } of wishing.call ?? []) {
      const key = keyOf(entry, name, value);
      this.#close(key);
      this.#add({ key, value, name, ...(until_ms !== undefined && { until_ms }) });
    }
  }

  /**
   * An entry of the log is about a wish, and the program has answered all entries before. `time_ms`: the greatest time that is logged up to
   * there. Returns what the program hears; undefined: the entry doesn't count, or says only that a call begins.
   */
  hear({ of = '', outcome, answer, begins }: SystemEntry, time_ms: number): Heard | undefined {
    const wish = this.#open.get(of);
    if (wish === undefined) return undefined;
    if (begins !== undefined) {
      this.#begin(wish, begins);
      return undefined;
    }
    const isDue = deadlineOf(wish) <= time_ms || mutants.rings_early;
    if (isAlarm(wish)) {
      if (outcome !== undefined || !isDue) return undefined;
      if (!mutants.own_entry_counts_twice) this.#close(of);
      return { value: wish.value };
    }
    if (outcome === undefined && !isDue) return undefined;
    this.#close(of);
    return {
      ...{ value: wish.value, called: wish.name, outcome: outcome ?? 'unknown' },
      ...(answer !== undefined && { answer }),
    };
  }

  /**
   * Another version of the program has answered clients from this entry on, and what it had called is unknown. So nobody is called for what
   * this one wishes there.
   */
  doubt(from: Entry): void {
    for (const call of [...this.#calls.values()])
      if (entryOf(call.key) >= from) this.#add({ ...call, begun: BEGUN_BEFORE });
  }

  #begin(wish: PendingAction, begun: number): void {
    // The round that said so first may have made the call.
    if (isAlarm(wish) || wish.begun !== undefined) return;
    this.#add({ ...wish, begun });
  }

  #add(wish: PendingAction): void {
    this.#open.set(wish.key, wish);
    if (isAlarm(wish)) this.#alarms.set(wish.value, wish.key);
    else this.#calls.set(wish.key, wish);
    const at_ms = deadlineOf(wish);
    if (at_ms < Infinity) this.#deadlines.push({ at_ms, order: this.#wished++, wish });
  }

  #close(key: string | undefined): void {
    const wish = key === undefined ? undefined : this.#open.get(key);
    if (wish === undefined) return;
    this.#open.delete(wish.key);
    if (isAlarm(wish)) this.#alarms.delete(wish.value);
    else this.#calls.delete(wish.key);
    // An alarm that is moved again and again leaves one behind each time.
    if (this.#deadlines.size > 2 * this.#open.size + MAX_CLOSED) this.#tidy();
  }

  #isOpen({ wish }: Deadline): boolean {
    return this.#open.get(wish.key) === wish;
  }

  #dropClosed(): void {
    const deadlines = this.#deadlines;
    while (deadlines.first !== undefined && !this.#isOpen(deadlines.first)) deadlines.pop();
  }

  #tidy(): void {
    const before = this.#deadlines;
    this.#deadlines = newDeadlines();
    for (let one = before.pop(); one !== undefined; one = before.pop())
      if (this.#isOpen(one)) this.#deadlines.push(one);
  }
}

/** Deadlines of closed wishes that are kept without looking whether they are worth it. */
const MAX_CLOSED = 256;

function newDeadlines(): Heap<Deadline> {
  return new Heap((a, b) => a.at_ms < b.at_ms || (a.at_ms === b.at_ms && a.order < b.order));
}

/** When an alarm is to be heard, or a call is taken for `unknown`; Infinity: never. */
export function deadlineOf(wish: PendingAction): number {
  return isAlarm(wish) ? wish.at_ms : (wish.until_ms ?? Infinity);
}

/** The order of wishes in an answer doesn't matter to that, nor what else is wished there. */
function keyOf(entry: Entry, name: string, value: string): string {
  const hash = createHash('sha256').update(`${name}\0${value}`).digest('hex');
  return `${entry}.${hash.slice(0, HASH_DIGITS)}`;
}

/** The entry whose answer had the wish of this name. */
function entryOf(key: string): number {
  return Number.parseInt(key, 10);
}

export function countActions({ later = [], call = [] }: RequestedActions): number {
  return later.length + call.length;
}

/** Why an answer can't be taken for what it wishes, as in "the answer …"; undefined: it can. */
export function validateActions(wishing: RequestedActions): string | undefined {
  const count = countActions(wishing);
  if (count > MAX_SCHEDULED_ACTIONS)
    return `wishes for ${count} things, and may wish for ${MAX_SCHEDULED_ACTIONS}`;
  const { later = [], call = [] } = wishing;
  const isTooLarge = [...later, ...call].some(({ value }) => !fitsLog(value));
  return isTooLarge ? 'wishes for something whose value is too large' : undefined;
}

/** The same for answers that wish the same, in whatever order; 0 if they wish nothing. */
export function digestOfActions({ later = [], call = [] }: RequestedActions): number {
  if (later.length + call.length === 0) return 0;
  // Of two wishes about the same alarm or call, the later one counts.
  const last = new Map<string, string>();
  for (const { value, at_ms = 0 } of later) last.set(`\0${value}`, JSON.stringify([value, at_ms]));
  for (const { name, value, until_ms } of call)
    last.set(`${name}\0${value}`, JSON.stringify([name, value, until_ms ?? null]));
  return crc32([...last.values()].sort().join('\n'));
}
