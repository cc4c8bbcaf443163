import type { AgentIndex, Entry } from '../../../../src/core/types/ids.js';
import { Generations } from '../../../../tools/lab/generations.js';
import type { Item, Slot } from './items.js';

/** A leadership term and its voters. */
export type Term = Item & { readonly kind: 'term-start' };

/** The voters of a round; undefined if it had no leader. */
export function votersAt(terms: readonly Term[], round: number): readonly AgentIndex[] | undefined {
  return terms.find((term) => term.round === round)?.voters;
}

/**
 * Checks the terms when voters change (spec.md, "Membership changes"): one leader per round (I1); rounds
 * increase with generations (M); and each generation has the voters that the chosen log names, which change
 * one at a time (N).
 */
export function whyNotInOrder(
  terms: readonly Term[],
  chosen: readonly Slot[],
  first: readonly number[],
): string | undefined {
  const generations = new Generations(first as AgentIndex[]);
  generations.follow({ get: (entry: Entry) => chosen.find((slot) => slot.entry === entry) });
  for (const term of terms) {
    const { by, round, generation, voters, is_claim } = term;
    const rival = terms.find((other) => other.round === round && other !== term);
    if (rival !== undefined) return `round ${round} has two leaders: ${by} and ${rival.by}`;
    const older = terms.find((other) => other.round > round && other.generation < generation);
    if (older !== undefined) {
      return `round ${older.round} is led among older voters than round ${round}: ${older.voters.join()}, not ${voters.join()}`;
    }
    if (is_claim !== true && !generations.is(generation, voters)) {
      return `agent ${by} leads among voters that the log has not chosen: ${voters.join()}`;
    }
  }
  return undefined;
}
