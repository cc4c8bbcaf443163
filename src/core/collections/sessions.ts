import { EntryMap } from './entry-map.js';
import {
  copyKeyTable,
  countKeys,
  findKey,
  newKeyTable,
  recordKey,
  saveKeys,
  type KeyTable,
} from './key-table.js';
import { KEYS_FORMAT } from '../types/configuration.js';
import type { Decree } from '../types/decree.js';
import { isKeyId } from '../types/message.js';
import { MAX_NUMBERS_PER_SESSION, MAX_SESSIONS } from '../types/limits.js';
import type { ClientId, Entry, RequestNumber } from '../types/ids.js';
import type { SavedSession, Snapshot } from '../types/snapshot.js';

/**
 * The exactly-once table (spec.md, "Clients"): maps each request to the entry at which it was executed. It is
 * built only from chosen entries, in log order, so it is identical on all agents at the same commit index.
 */
export interface SessionTable {
  /** Sessions in the order of their last executed entry, oldest first. */
  readonly sessions: Map<ClientId, Session>;
  /**
   * The last key of `sessions`. A client's requests are often consecutive, and moving a key to the end of a
   * Map is expensive.
   */
  latest: ClientId | undefined;
  /** An id at or below this that is not in the table is forgotten, never new. */
  floor: number;
  /**
   * Copy-on-write counter, incremented whenever the table is shared. An older session is copied before it is
   * modified.
   */
  shared: number;
  /** The keyed requests, which never affect a session or the floor. Absent until the log reaches KEYS_FORMAT. */
  keys?: KeyTable;
}

/** Maps the request numbers of a session to their entries. */
export type Numbers = EntryMap<Entry, RequestNumber>;

export interface Session {
  /** The highest executed request numbers. */
  readonly entries: Numbers;
  /** A number at or below this that is not in `entries` is forgotten. Initially −1. */
  floor: number;
  /** The value of `shared` when this object was created. */
  readonly since: number;
}

/**
 * Result of a lookup. `new`: never executed. `executed`: executed at `entry`. `forgotten`: too old to
 * determine. A keyed request is never `forgotten`: once its key is dropped, it is new again.
 */
export type RequestLookup =
  | { readonly kind: 'new' }
  | { readonly kind: 'executed'; readonly entry: Entry; readonly value_digest?: number }
  | { readonly kind: 'forgotten' };

type SavedTable = Pick<Snapshot, 'sessions' | 'floor' | 'keys'>;

const NEW: RequestLookup = { kind: 'new' };
const FORGOTTEN: RequestLookup = { kind: 'forgotten' };

export function newSessionTable(): SessionTable {
  return { sessions: new Map(), latest: undefined, floor: 0, shared: 0 };
}

/** Captures the table for a snapshot. The result can be read later, because sessions are copied on write. */
export function saveTable(table: SessionTable): SavedTable {
  table.shared++;
  const known = [...table.sessions];
  const keys = table.keys && { keys: saveKeys(table.keys) };
  return { floor: table.floor, sessions: { [Symbol.iterator]: () => saved(known) }, ...keys };
}

/** Like `saveTable`, but returns a table, which must not be modified. */
export function shareTable(table: SessionTable): SessionTable {
  table.shared++;
  const keys = table.keys && { keys: copyKeyTable(table.keys) };
  return { ...table, sessions: new Map(table.sessions), ...keys };
}

function* saved(known: readonly (readonly [ClientId, Session])[]): Generator<SavedSession, void> {
  for (const [id, { entries, floor }] of known) yield { id, floor, numbers: [...entries].flat() };
}

export function restoreTable({ sessions, floor, keys }: SavedTable): SessionTable {
  const table = { ...newSessionTable(), floor, ...(keys && { keys: newKeyTable(keys) }) };
  for (const saved of sessions) {
    const session = newSession(table);
    session.floor = saved.floor;
    for (let i = 0; i + 1 < saved.numbers.length; i += 2) {
      session.entries.set(saved.numbers[i] as RequestNumber, saved.numbers[i + 1] as Entry);
    }
    table.sessions.set(saved.id, session);
    table.latest = saved.id;
  }
  return table;
}

/** Call when the log has reached `format`. */
export function applyFormat(table: SessionTable, format: number): void {
  if (format >= KEYS_FORMAT) table.keys ??= newKeyTable();
}

/** Whether the log has executed a request of a client. */
export function hasRequests({ sessions, keys }: SessionTable): boolean {
  return sessions.size > 0 || (keys !== undefined && countKeys(keys) > 0);
}

export function lookUpRequest(table: SessionTable, id: ClientId, no: RequestNumber): RequestLookup {
  if (table.keys !== undefined && isKeyId(id)) {
    const key = findKey(table.keys, { id, no });
    return key === undefined ? NEW : { kind: 'executed', entry: key.entry, value_digest: key.value_digest };
  }
  const session = table.sessions.get(id);
  if (session === undefined) return id <= table.floor ? FORGOTTEN : NEW;
  const entry = session.entries.get(no);
  if (entry !== undefined) return { kind: 'executed', entry };
  return no <= session.floor ? FORGOTTEN : NEW;
}

/** The highest number that a session has executed or forgotten; −1 if there is none. */
export function greatestNumber(table: SessionTable, id: ClientId): number {
  const session = table.sessions.get(id);
  return session === undefined ? -1 : Math.max(session.entries.keys().at(-1) ?? -1, session.floor);
}

/** Whether the session was evicted, so that its client must start a new one. */
export function isForgotten(table: SessionTable, id: ClientId): boolean {
  return !table.sessions.has(id) && id <= table.floor;
}

/** Applies one chosen client entry. Only a `new` request is executed and changes the table. */
export function applyDecree(table: SessionTable, decree: Decree, entry: Entry): RequestLookup {
  const { id, no } = decree;
  if (table.keys === undefined || !isKeyId(id)) return applyRequest(table, id, no, entry);
  const known = lookUpRequest(table, id, no);
  if (known.kind === 'new') recordKey(table.keys, decree, entry);
  return known;
}

/** Like `applyDecree`, for a request of a session. */
export function applyRequest(
  table: SessionTable,
  id: ClientId,
  no: RequestNumber,
  entry: Entry,
): RequestLookup {
  const known = lookUpRequest(table, id, no);
  if (known.kind !== 'new') return known;
  const session = ownSession(table, id);
  if (table.latest !== id) {
    table.sessions.delete(id);
    table.sessions.set(id, session);
    table.latest = id;
  }
  session.entries.set(no, entry);
  if (session.entries.size > MAX_NUMBERS_PER_SESSION) dropLowestNumber(session);
  if (table.sessions.size > MAX_SESSIONS) dropOldestSession(table);
  return NEW;
}

/** Returns a session that is safe to modify, copying or creating it if necessary. */
function ownSession(table: SessionTable, id: ClientId): Session {
  const known = table.sessions.get(id);
  if (known === undefined) return newSession(table);
  if (known.since === table.shared) return known;
  const copy = { entries: known.entries.copy(), floor: known.floor, since: table.shared };
  table.sessions.set(id, copy);
  return copy;
}

function newSession(table: SessionTable): Session {
  return { entries: newNumbers(), floor: -1, since: table.shared };
}

export function newNumbers(numbers: Iterable<readonly [RequestNumber, Entry]> = []): Numbers {
  return new EntryMap<Entry, RequestNumber>(numbers);
}

function dropLowestNumber(session: Session): void {
  // All numbers are above the floor, and most clients count without gaps, so the lowest rarely needs a
  // search.
  const next = (session.floor + 1) as RequestNumber;
  const lowest = session.entries.has(next) ? next : (session.entries.keys()[0] ?? next);
  session.entries.delete(lowest);
  session.floor = lowest;
}

function dropOldestSession(table: SessionTable): void {
  for (const id of table.sessions.keys()) {
    table.sessions.delete(id);
    table.floor = Math.max(table.floor, id);
    return;
  }
}
