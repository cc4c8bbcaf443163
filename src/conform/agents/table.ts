import type { Message } from '../../core/types/message.js';
import { Broken, Untold } from '../common/check.js';
import { REFUSING } from './moves.js';
import type { Peer } from './peer.js';
import type { AgentHarness, Rounds } from './harness.js';

/** How long to wait for a forbidden message after a later, expected one has arrived. */
export const MUST_NOT_MS = 100;

/** Asserts that no message matching `wrong` has arrived or arrives shortly. */
export async function never(peer: Peer, what: string, wrong: (message: Message) => boolean): Promise<void> {
  const heard = await peer.heard.take(MUST_NOT_MS, ({ message }) => wrong(message));
  if (heard !== undefined) throw new Broken(what);
}

/** The fixture of a check with the agent under test and two mock peers. */
export interface Table extends Rounds {
  readonly harness: AgentHarness;
  readonly one: Peer;
  readonly other: Peer;
  /** The first unused entry. */
  readonly entry: number;
}

export function among(act: (table: Table) => Promise<void>): (harness: AgentHarness) => Promise<void> {
  return async (harness) => {
    const [one, other] = await harness.start();
    if (one === undefined || other === undefined) throw new Untold('there are too few peers');
    for (const peer of harness.peers) peer.habits = REFUSING;
    await act({ harness, one, other, entry: harness.entry, ...harness.rounds });
  };
}
