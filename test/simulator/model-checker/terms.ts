import type { AgentIndex, Entry } from '../../../src/core/types/ids.js';
import { Generations } from '../../../src/lab/generations.js';
import type { Item, Slot } from './items.js';

/** How an agent came to lead, and among whom. */
export type Term = Item & { readonly kind: 'reign' };

/** Whose votes count at a round: undefined if nobody has led there. */
export function votersAt(reigns: readonly Term[], round: number): readonly AgentIndex[] | undefined {
  return reigns.find((reign) => reign.round === round)?.voters;
}

/**
 * What must hold of all reigns where voters come and go (spec.md, "Membership changes"): one leader a round (I1), rounds that
 * rise with generations (M), and for each generation the voters that the chosen log names, one of whom comes or goes at a time (N).
 */
export function whyNotInOrder(
  reigns: readonly Term[],
  chosen: readonly Slot[],
  first: readonly number[],
): string | undefined {
  const generations = new Generations(first as AgentIndex[]);
  generations.follow({ get: (entry: Entry) => chosen.find((slot) => slot.entry === entry) });
  for (const reign of reigns) {
    const { by, round, generation, voters } = reign;
    const rival = reigns.find((other) => other.round === round && other !== reign);
    if (rival !== undefined) return `round ${round} has two leaders: ${by} and ${rival.by}`;
    const older = reigns.find((other) => other.round > round && other.generation < generation);
    if (older !== undefined)
      return `round ${older.round} is led among older voters than round ${round}: ${older.voters.join()}, not ${voters.join()}`;
    if (!generations.is(generation, voters))
      return `agent ${by} leads among voters that nobody has agreed on: ${voters.join()}`;
  }
  return undefined;
}
