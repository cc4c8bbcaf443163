import type { Acceptances } from '../collections/acceptances.js';
import { EntryMap } from '../collections/entry-map.js';
import { NOTHING_PROMISED, type Promised } from '../types/round.js';

/** The acceptor's durable state (spec.md, "Acceptors"). */
export interface AcceptorState extends Acceptances {
  /** One promise for the entire log. Never decreases, even across crashes. */
  promised: Promised;
  /**
   * The highest generation of voters in which it has promised. It makes no new promises in earlier
   * generations.
   */
  fence: number;
  /** One more than the highest entry ever accepted. */
  length: number;
}

export function newAcceptor(): AcceptorState {
  return { promised: NOTHING_PROMISED, fence: 0, accepted: new EntryMap(), held_length: 0, length: 0 };
}
