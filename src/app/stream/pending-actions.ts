/**
 * An application's pending alarms and outbound calls (spec.md, "Alarms").
 *
 * A response requests an action (`answered`), which gets a key from the entry and its contents. When an alarm
 * is due or a call has ended, the leader logs a system entry with that key. `applySystemEntry` then removes
 * the action, and returns the event for the application.
 *
 * Invariants:
 *
 * - The pending actions derive only from the log and the application's responses, so they are identical on
 *   every node and in every run. This file reads no clock.
 * - An action yields at most one event. A system entry for an action that is no longer pending has none, so a
 *   leader may log one twice.
 * - If a replay may differ from the original run, its calls are marked as begun, because they may already
 *   have been made under other keys.
 * - A million actions may be pending, so only `stored` and the rare `markCallsUncertain` visit them all.
 */
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { SegmentedMap } from '../../common/segmented-map.js';
import { SLICE_ITEMS } from '../../common/slices.js';
import { Heap, type HeapElement } from '../../core/collections/heap.js';
import type { Entry } from '../../core/types/ids.js';
import { MAX_LARGE_VALUE_COST, MAX_SCHEDULED_ACTIONS } from '../../core/types/limits.js';
import type { AppResponse, LogResponse } from '../../core/types/message.js';
import {
  BEGUN_BEFORE,
  entryOfKey,
  isAlarm,
  type PendingCall,
  type PendingAction,
} from '../../core/types/pending-action.js';
import type { SystemEntry } from '../../core/types/system-entry.js';
import { costOf, fitsLog } from '../../core/types/value.js';

/** The alarms and calls that a response requests. */
export type RequestedActions = Pick<AppResponse, 'later' | 'call'>;

/** The event that the application receives when an alarm fires or a call completes. */
export type ActionEvent = { readonly value: string } & Pick<LogResponse, 'called' | 'outcome' | 'answer'>;

/** Number of hash digits in an action's key. */
const HASH_DIGITS = 16;

/** Approximate memory of an action in addition to its texts. */
const ACTION_OVERHEAD_BYTES = 256;

/** The actions that one response requested, retained while any of its calls is pending. */
interface ResponseActions {
  readonly keys: ReadonlySet<string>;
  pending_calls: number;
}

interface Deadline extends HeapElement {
  readonly at_ms: number;
  /** Breaks ties in request order. */
  readonly order: number;
  readonly action: PendingAction;
}

export class PendingActions {
  /** By key, in request order. */
  readonly #open = new SegmentedMap<string, PendingAction>();
  /** By value. There is at most one alarm per value. */
  readonly #alarms = new SegmentedMap<string, Deadline>();
  readonly #calls = new SegmentedMap<string, PendingCall>();
  /** By entry. Only responses of this run are included, because a snapshot omits completed actions. */
  readonly #responses = new SegmentedMap<number, ResponseActions>();
  #bytes = 0;
  /** By key, for the calls that have one. */
  readonly #call_deadlines = new SegmentedMap<string, Deadline>();
  readonly #alarm_heap = new Heap(isEarlier);
  readonly #call_heap = new Heap(isEarlier);
  /** The remainder of `open`, until `loadMore` has reached its end. */
  #unloaded: Iterator<PendingAction> | undefined;
  #sequence = 0;
  /** The first time entry, once this run has reached it; 0 if the loaded snapshot is later. */
  #first_time = Infinity;

  /**
   * `open` lists the actions pending in the loaded snapshot. If `is_enabled` is false, this application does
   * not receive their events, and they stay pending for another version. Nothing else may be called until `loadMore`
   * has returned true.
   */
  constructor(
    open: Iterable<PendingAction> = [],
    readonly is_enabled = true,
  ) {
    this.#unloaded = open[Symbol.iterator]();
    this.loadMore();
  }

  get is_loaded(): boolean {
    return this.#unloaded === undefined;
  }

  /** Indexes a slice of the snapshot's actions, and returns `is_loaded`. */
  loadMore(): boolean {
    for (let count = 0; this.#unloaded !== undefined && count < SLICE_ITEMS; count++) {
      const next = this.#unloaded.next();
      if (next.done === true) this.#unloaded = undefined;
      else this.#add(next.value);
    }
    return this.is_loaded;
  }

  get open(): ReadonlyMap<string, PendingAction> {
    return this.#open;
  }

  onFirstTime(entry: Entry): void {
    this.#first_time = entry;
  }

  /** Whether the action belongs to an entry before the first time entry (spec.md, "Calls"). */
  precedesTime(key: string): boolean {
    return entryOfKey(key) < this.#first_time;
  }

  /**
   * The actions for a snapshot. A run that starts after the first time entry cannot tell which entries
   * precede that, so their unstarted calls are stored as possibly made.
   */
  get stored(): PendingAction[] {
    const actions = this.#open.toArray();
    if (this.#first_time === Infinity) return actions;
    // They are in the order of their entries.
    for (const [i, action] of actions.entries()) {
      if (!this.precedesTime(action.key)) break;
      if (!isAlarm(action)) actions[i] = { ...action, begun: action.begun ?? BEGUN_BEFORE };
    }
    return actions;
  }

  /** The size of all pending actions, which `--max-pending-bytes` limits. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The earliest deadline, if any. */
  get next_ms(): number | undefined {
    return this.#earliest?.at_ms;
  }

  get #earliest(): Deadline | undefined {
    const alarm = this.#alarm_heap.first;
    const call = this.#call_heap.first;
    return alarm === undefined || (call !== undefined && isEarlier(call, alarm)) ? call : alarm;
  }

  #heapOf({ action }: Deadline): Heap<Deadline> {
    return isAlarm(action) ? this.#alarm_heap : this.#call_heap;
  }

  /** The time of the earliest alarm, ignoring call deadlines. */
  get next_alarm_ms(): number | undefined {
    return this.#alarm_heap.first?.at_ms;
  }

  /** Number of stored deadlines. */
  get deadlines(): number {
    return this.#alarm_heap.size + this.#call_heap.size;
  }

  /** Pending calls by key. */
  get calls(): ReadonlyMap<string, PendingCall> {
    return this.#calls;
  }

  /** Number of pending alarms. */
  get alarms(): number {
    return this.#alarms.size;
  }

  /** Returns up to `most` due actions in deadline order, and the next deadline after those. */
  due(now_ms: number, most: number): { readonly due: readonly PendingAction[]; readonly next_ms?: number } {
    const found: Deadline[] = [];
    while (found.length < most) {
      const first = this.#earliest;
      if (first === undefined || first.at_ms > now_ms) break;
      this.#heapOf(first).remove(first);
      found.push(first);
    }
    const { next_ms } = this;
    for (const deadline of found) this.#heapOf(deadline).push(deadline);
    return { due: found.map(({ action }) => action), ...(next_ms !== undefined && { next_ms }) };
  }

  /** Records the actions requested by the response to `entry`. */
  answered(entry: Entry, requested: RequestedActions): void {
    const keys: string[] = [];
    for (const { value, at_ms = 0 } of requested.later ?? []) {
      this.#close(this.#alarms.get(value)?.action.key);
      if (at_ms === 0) continue;
      const key = keyOf(entry, '', value);
      keys.push(key, ...this.#vacate(entry, key, value));
      this.#add({ key, value, at_ms });
    }
    const before = this.#calls.size;
    for (const { name, value, until_ms } of requested.call ?? []) {
      const key = keyOf(entry, name, value);
      keys.push(key, ...this.#vacate(entry, key, value));
      this.#close(key);
      this.#add({ key, value, name, ...(until_ms !== undefined && { until_ms }) });
    }
    const pending_calls = this.#calls.size - before;
    if (pending_calls > 0) this.#responses.set(entry, { keys: new Set(keys), pending_calls });
  }

  /**
   * Moves an action with another value away from `key`, and returns its new key. The hash sees every lone surrogate
   * as U+FFFD, so distinct values can collide. The later action gets the key, because existing logs refer to it so.
   */
  #vacate(entry: Entry, key: string, value: string): string[] {
    const other = this.#open.get(key);
    if (other === undefined || other.value === value) return [];
    const moved = keyOf(entry, `\0${isAlarm(other) ? '' : other.name}`, JSON.stringify(other.value));
    this.#close(key);
    this.#close(moved);
    this.#add({ ...other, key: moved });
    return [moved];
  }

  /**
   * Applies a system entry about an action. All earlier entries must have been answered, and `time_ms` is the
   * latest time logged so far. Returns the event for the application, or undefined if the entry is invalid or
   * only marks the start of a call.
   */
  applySystemEntry(
    { of = '', outcome, answer, begins }: SystemEntry,
    time_ms: number,
  ): ActionEvent | undefined {
    const action = this.#open.get(of);
    if (action === undefined) {
      this.#checkReplay(of);
      return undefined;
    }
    if (begins !== undefined) {
      this.#begin(action, begins);
      return undefined;
    }
    const is_due = deadlineOf(action) <= time_ms;
    if (isAlarm(action)) {
      if (outcome !== undefined || !is_due) return undefined;
      this.#close(of);
      return { value: action.value };
    }
    if (outcome === undefined && !is_due) return undefined;
    this.#close(of);
    return {
      value: action.value,
      called: action.name,
      outcome: outcome ?? 'unknown',
      ...(answer !== undefined && { answer }),
    };
  }

  /**
   * Marks calls requested at or after `from` as possibly made, so that they are not made again. Another
   * version answered those entries, and its calls are unknown.
   */
  markCallsUncertain(from: Entry): void {
    for (const key of this.#calls.keys()) if (entryOfKey(key) >= from) this.#markUncertain(key);
  }

  /**
   * If the log refers to an action that the response in this run did not request, the original response was
   * different. Its calls may have been made under other keys, so none of this response's calls may be made.
   */
  #checkReplay(logged: string): void {
    const response = this.#responses.get(entryOfKey(logged));
    if (response === undefined || response.keys.has(logged)) return;
    for (const key of response.keys) this.#markUncertain(key);
    this.#responses.delete(entryOfKey(logged));
  }

  #markUncertain(key: string): void {
    const call = this.#calls.get(key);
    if (call !== undefined) this.#add({ ...call, begun: BEGUN_BEFORE });
  }

  #begin(action: PendingAction, begun: number): void {
    // Keep the first round that started the call, since it may have made it.
    if (isAlarm(action) || action.begun !== undefined) return;
    this.#add({ ...action, begun });
  }

  #add(action: PendingAction): void {
    if (!this.#open.has(action.key)) this.#bytes += sizeOf(action);
    this.#open.set(action.key, action);
    if (!isAlarm(action)) this.#calls.set(action.key, action);
    this.#removeDeadline(action);
    const at_ms = deadlineOf(action);
    if (at_ms === Infinity) return;
    const deadline = { at_ms, order: this.#sequence++, action, heap_index: 0 };
    if (isAlarm(action)) this.#alarms.set(action.value, deadline);
    else this.#call_deadlines.set(action.key, deadline);
    this.#heapOf(deadline).push(deadline);
  }

  #removeDeadline(action: PendingAction): void {
    const deadlines = isAlarm(action) ? this.#alarms : this.#call_deadlines;
    const id = isAlarm(action) ? action.value : action.key;
    const deadline = deadlines.get(id);
    if (deadline === undefined) return;
    deadlines.delete(id);
    this.#heapOf(deadline).remove(deadline);
  }

  #close(key: string | undefined): void {
    const action = key === undefined ? undefined : this.#open.get(key);
    if (action === undefined) return;
    this.#open.delete(action.key);
    this.#bytes -= sizeOf(action);
    this.#removeDeadline(action);
    if (!isAlarm(action)) this.#closeCall(action.key);
  }

  #closeCall(key: string): void {
    this.#calls.delete(key);
    const response = this.#responses.get(entryOfKey(key));
    if (response === undefined) return;
    response.pending_calls--;
    if (response.pending_calls === 0) this.#responses.delete(entryOfKey(key));
  }
}

function isEarlier(a: Deadline, b: Deadline): boolean {
  return a.at_ms < b.at_ms || (a.at_ms === b.at_ms && a.order < b.order);
}

/** Returns when an alarm fires or a call's outcome becomes `unknown`; Infinity if never. */
export function deadlineOf(action: PendingAction): number {
  return isAlarm(action) ? action.at_ms : (action.until_ms ?? Infinity);
}

/** An action's key is independent of its position and of other actions in the response. */
function keyOf(entry: Entry, name: string, value: string): string {
  const hash = createHash('sha256').update(`${name}\0${value}`).digest('hex');
  return `${entry}.${hash.slice(0, HASH_DIGITS)}`;
}

function sizeOf(action: PendingAction): number {
  const name = isAlarm(action) ? '' : action.name;
  return ACTION_OVERHEAD_BYTES + Buffer.byteLength(action.value) + Buffer.byteLength(name);
}

/** Whether a response requests the same call more than once. The repetitions are one call. */
export function repeatsCall({ call = [] }: RequestedActions): boolean {
  return call.length > 1 && new Set(call.map(({ name, value }) => `${name}\0${value}`)).size < call.length;
}

export function countActions({ later = [], call = [] }: RequestedActions): number {
  return later.length + call.length;
}

/**
 * Returns an error if the requested actions exceed a limit. The text completes "the response …". Replay
 * applies these limits again, so changing them changes the pending actions of existing logs.
 */
export function validateActions(requested: RequestedActions): string | undefined {
  const count = countActions(requested);
  if (count > MAX_SCHEDULED_ACTIONS) {
    return `requests ${count} alarms and calls; the limit is ${MAX_SCHEDULED_ACTIONS}`;
  }
  const { later = [], call = [] } = requested;
  const oversized = [...later, ...call].find(({ value }) => !fitsLog(value));
  if (oversized === undefined) return undefined;
  return (
    `requests ${'name' in oversized ? 'a call' : 'an alarm'} whose value has size ${costOf(oversized.value)}, ` +
    `which exceeds the limit of ${MAX_LARGE_VALUE_COST} ` +
    '(keep the data in the application state and pass its key instead)'
  );
}

/** Returns an order-independent digest of the requested actions, or 0 if there are none. */
export function digestOfActions({ later = [], call = [] }: RequestedActions): number {
  if (later.length + call.length === 0) return 0;
  // The last request for the same alarm or call wins.
  const last = new Map<string, string>();
  for (const { value, at_ms = 0 } of later) last.set(`\0${value}`, JSON.stringify([value, at_ms]));
  for (const { name, value, until_ms } of call) {
    last.set(`${name}\0${value}`, JSON.stringify([name, value, until_ms ?? null]));
  }
  return crc32([...last.values()].sort().join('\n'));
}
