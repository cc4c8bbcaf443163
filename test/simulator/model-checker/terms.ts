import type { AgentIndex, Entry } from '../../../src/core/types/ids.js';
import { Generations } from '../../../tools/lab/generations.js';
import type { Item, Slot } from './items.js';

/** A leadership term and its voters. */
export type Term = Item & { readonly kind: 'reign' };

/** The voters of a round; undefined if it had no leader. */
export function votersAt(reigns: readonly Term[], round: number): readonly AgentIndex[] | undefined {
  return reigns.find((reign) => reign.round === round)?.voters;
}

/**
 * Checks the terms when voters change (spec.md, "Membership changes"): one leader per round (I1); rounds
 * increase with generations (M); and each generation has the voters that the chosen log names, which change
 * one at a time (N).
 */
export function whyNotInOrder(
  reigns: readonly Term[],
  chosen: readonly Slot[],
  first: readonly number[],
): string | undefined {
  const generations = new Generations(first as AgentIndex[]);
  generations.follow({ get: (entry: Entry) => chosen.find((slot) => slot.entry === entry) });
  for (const reign of reigns) {
    const { by, round, generation, voters, is_claim } = reign;
    const rival = reigns.find((other) => other.round === round && other !== reign);
    if (rival !== undefined) return `round ${round} has two leaders: ${by} and ${rival.by}`;
    const older = reigns.find((other) => other.round > round && other.generation < generation);
    if (older !== undefined)
      return `round ${older.round} is led among older voters than round ${round}: ${older.voters.join()}, not ${voters.join()}`;
    if (is_claim !== true && !generations.is(generation, voters))
      return `agent ${by} leads among voters that nobody has agreed on: ${voters.join()}`;
  }
  return undefined;
}
