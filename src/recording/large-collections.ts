import { EntryMap } from '../core/collections/entry-map.js';
import { addKey, newKeyTable, saveKeys } from '../core/collections/key-table.js';
import { ResponseCache } from '../core/collections/response-cache.js';
import type { Session } from '../core/collections/sessions.js';
import type { AgentState } from '../core/state/state.js';
import type { Acceptance } from '../core/collections/acceptances.js';
import type { Decree } from '../core/types/decree.js';
import type { ClientId, Entry } from '../core/types/ids.js';
import type { SavedKey } from '../core/types/snapshot.js';
import { rawValue, type Value } from '../core/types/value.js';

/**
 * The collections of a state that may have hundreds of thousands of items. They are written in parts, on
 * separate lines, so that a node can keep working while it writes a recording.
 */
export interface Large {
  readonly answers: { readonly entry: Entry; readonly value: Value | undefined };
  readonly sessions: readonly [ClientId, Session];
  readonly keys: SavedKey;
  readonly accepted: readonly [Entry, Acceptance];
  readonly chosen: readonly [Entry, Decree];
}

export type LargeName = keyof Large;

/** Items per part. A collection with no more than this stays inline. */
const MAX_PART_ITEMS = 500;

/** Splits a state into the parts of its large collections and the rest. */
export function splitState(state: AgentState): { rest: AgentState; parts: Iterable<[LargeName, unknown[]]> } {
  const { acceptor, learner, clients } = state;
  const { cache } = clients.answers;
  const isLarge = ({ size }: { readonly size: number }): boolean => size > MAX_PART_ITEMS;
  const accepted = isLarge(acceptor.accepted) ? acceptor.accepted : undefined;
  const chosen = isLarge(learner.chosen) ? learner.chosen : undefined;
  const sessions = isLarge(learner.sessions.sessions) ? learner.sessions.sessions : undefined;
  const { keys } = learner.sessions;
  const answers = isLarge(cache) ? cache : undefined;
  const rest: AgentState = {
    ...state,
    acceptor: { ...acceptor, ...(accepted && { accepted: new EntryMap() }) },
    learner: {
      ...learner,
      ...(chosen && { chosen: new EntryMap() }),
      sessions: {
        ...learner.sessions,
        ...(sessions && { sessions: new Map() }),
        ...(keys && { keys: newKeyTable() }),
      },
    },
    clients: {
      ...clients,
      answers: { ...clients.answers, ...(answers && { cache: new ResponseCache() }) },
    },
  };
  function* parts(): Generator<[LargeName, unknown[]], void> {
    if (accepted) yield* inParts('accepted', accepted);
    if (chosen) yield* inParts('chosen', chosen);
    if (sessions) yield* inParts('sessions', sessions);
    if (keys) yield* inParts('keys', saveKeys(keys));
    if (answers) yield* inParts('answers', answersIn(answers, learner.committed));
  }
  return { rest, parts: { [Symbol.iterator]: parts } };
}

function* inParts<Name extends LargeName>(
  name: Name,
  items: Iterable<Large[Name]>,
): Generator<[Name, Large[Name][]], void> {
  let part: Large[Name][] = [];
  for (const item of items) {
    part.push(item);
    if (part.length < MAX_PART_ITEMS) continue;
    yield [name, part];
    part = [];
  }
  if (part.length > 0) yield [name, part];
}

/** The responses to the entries below `end`, each in its cached representation. */
export function* answersIn(cache: ResponseCache, end: Entry): Generator<Large['answers'], void> {
  for (const [entry, value] of cache.below(end)) {
    yield { entry, value: typeof value === 'string' && cache.isRaw(entry) ? rawValue(value) : value };
  }
}

/** Inserts a part into its collection. */
export function restorePart({ acceptor, learner, clients }: AgentState, name: string, part: unknown): void {
  const items = part as never[];
  switch (name) {
    case 'accepted':
      for (const [entry, acceptance] of items as Large['accepted'][]) {
        acceptor.accepted.set(entry, acceptance);
      }
      return;
    case 'chosen':
      for (const [entry, decree] of items as Large['chosen'][]) learner.chosen.set(entry, decree);
      return;
    case 'sessions':
      for (const [id, session] of items as Large['sessions'][]) learner.sessions.sessions.set(id, session);
      return;
    case 'keys':
      learner.sessions.keys ??= newKeyTable();
      for (const key of items as Large['keys'][]) addKey(learner.sessions.keys, key);
      return;
    case 'answers':
      for (const { entry, value } of items as Large['answers'][]) clients.answers.cache.keep(entry, value);
      return;
    default:
      throw new TypeError(`unknown collection ${name}`);
  }
}
