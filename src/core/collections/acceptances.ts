import type { Decree } from '../types/decree.js';
import type { EntryMap } from './entry-map.js';
import type { AgentIndex, Entry, Round } from '../types/ids.js';
import { MAX_HELD_ENTRIES, MAX_HELD_LENGTH } from '../types/limits.js';

export interface Acceptance {
  /** At most `promised.round`: nothing is accepted below the promise, and accepting raises it. */
  readonly round: Round;
  readonly owner: AgentIndex;
  readonly decree: Decree;
}

/** The acceptances that an acceptor holds in memory. */
export interface Acceptances {
  /** From the learner's `retained` on; sparse. */
  readonly accepted: EntryMap<Acceptance>;
  /** Total length of the values in it. */
  held_length: number;
}

export function keep(held: Acceptances, entry: Entry, acceptance: Acceptance): void {
  held.held_length += acceptance.decree.value.length - lengthAt(held, entry);
  held.accepted.set(entry, acceptance);
}

/** Evicts an acceptance from memory. It remains in the journal. */
export function forget(held: Acceptances, entry: Entry): void {
  held.held_length -= lengthAt(held, entry);
  held.accepted.delete(entry);
}

/** Whether the memory limit is reached, which can happen during a long catch-up. */
export function isFull({ accepted, held_length }: Acceptances): boolean {
  return accepted.size >= MAX_HELD_ENTRIES || held_length >= MAX_HELD_LENGTH;
}

function lengthAt({ accepted }: Acceptances, entry: Entry): number {
  const held = accepted.get(entry);
  return held === undefined ? 0 : held.decree.value.length;
}
