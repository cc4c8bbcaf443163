import { nameOf } from '../core/types/address.js';
import type { Decree } from '../core/types/decree.js';
import { entry as entryOf, NO_ROUND, type Entry } from '../core/types/ids.js';
import { isMarkedSkipped, wasExecuted } from '../core/safety/learner.js';
import type { StoredEntry } from '../core/types/record.js';
import { lookUpRequest } from '../core/collections/sessions.js';
import type { AgentState } from '../core/state/state.js';
import type { Journal } from '../journal/journal.js';
import type { AppSource, ReadLimit } from './stream/app-stream.js';
import { MessageWriter } from '../wire/bytes/message-writer.js';
import { RelayedLines } from '../wire/bytes/relay.js';

/**
 * Serves chosen entries to applications, log readers and lagging agents: from memory if possible, otherwise
 * from disk.
 */
export function logSource(
  state: AgentState,
  journal: Pick<Journal, 'readRange' | 'readInto'>,
  openSnapshot?: AppSource['openSnapshot'],
): AppSource {
  const { learner } = state;
  /** Limits a read to chosen entries, because the journal also contains entries that are only accepted. */
  const withinChosen = (first: Entry, { entries, bytes }: ReadLimit): ReadLimit => ({
    entries: Math.min(entries, learner.committed - first),
    bytes,
  });
  const writer = new MessageWriter(nameOf(state.config.agents, state.config.self));
  return {
    first: () => learner.first,
    ...(openSnapshot && { openSnapshot }),
    committed: () => learner.committed,
    isExecuted: (entry) => wasExecuted(learner, entry),
    isRemembered: (entry, decree) => isWanted(state, entry, decree),
    isMarkedSkipped: (entry) => isMarkedSkipped(learner, entry),
    responses: (first, end) => state.clients.answers.cache.below(end, first),
    read: async (first, limit) => {
      const kept = fromMemory(state, first, limit);
      if (kept.length > 0) return kept;
      return journal.readRange(first, withinChosen(first, limit));
    },
    readLines: async (first, limit) => {
      const chosen = withinChosen(first, limit);
      const lines = new RelayedLines(writer, chosen.entries * LINE_BYTES);
      const kept = fromMemory(state, first, limit);
      for (const stored of kept) if (lines.bytes.length < limit.bytes) lines.take(stored);
      if (kept.length === 0) await journal.readInto(first, chosen, lines);
      return lines;
    },
  };
}

/** Estimated size of a typical encoded entry. */
const LINE_BYTES = 256;

/** Whether a client is waiting for the response to this entry or may still request it. */
function isWanted(state: AgentState, entry: Entry, decree: Decree): boolean {
  if (state.clients.answers.waiters.has(entry)) return true;
  const known = lookUpRequest(state.learner.sessions, decree.id, decree.no);
  return known.kind === 'executed' && known.entry === entry;
}

function fromMemory(state: AgentState, first: Entry, limit: ReadLimit): StoredEntry[] {
  const { learner } = state;
  const found: StoredEntry[] = [];
  if (first < learner.retained) return found;
  let bytes = 0;
  for (
    let e: number = first;
    e < learner.committed && found.length < limit.entries && bytes < limit.bytes;
    e++
  ) {
    const decree = learner.chosen.get(entryOf(e));
    if (decree === undefined) break;
    found.push({ entry: entryOf(e), round: NO_ROUND, decree });
    bytes += decree.value.length;
  }
  return found;
}
