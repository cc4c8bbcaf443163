import type { Message } from '../../../src/core/types/message.js';
import { Violation, Inconclusive } from '../common/check.js';
import { REFUSING } from './steps.js';
import type { Peer } from './peer.js';
import type { AgentHarness, Rounds } from './harness.js';

/** How long to wait for a forbidden message after a later, expected one has arrived. */
export const MUST_NOT_MS = 100;

/** Asserts that no message matching `wrong` has arrived or arrives shortly. */
export async function never(peer: Peer, what: string, wrong: (message: Message) => boolean): Promise<void> {
  const received = await peer.inbox.take(MUST_NOT_MS, ({ message }) => wrong(message));
  if (received !== undefined) throw new Violation(what);
}

/** The fixture of a check with the agent under test and two mock peers. */
export interface Fixture extends Rounds {
  readonly harness: AgentHarness;
  readonly one: Peer;
  readonly other: Peer;
  /** The first unused entry. */
  readonly entry: number;
}

export function withPeers(
  act: (fixture: Fixture) => Promise<void>,
): (harness: AgentHarness) => Promise<void> {
  return async (harness) => {
    const [one, other] = await harness.start();
    if (one === undefined || other === undefined) throw new Inconclusive('there are too few peers');
    for (const peer of harness.peers) peer.behaviour = REFUSING;
    await act({ harness, one, other, entry: harness.entry, ...harness.rounds });
  };
}
