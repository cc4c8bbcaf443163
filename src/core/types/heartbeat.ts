import type { Address } from './address.js';
import { entry, type Entry, type Round } from './ids.js';
import { MessageType, type Heartbeat } from './message.js';

/** Builds the Heartbeat of the given leader, with its commit notification. */
export function heartbeatOf(
  { address, port }: Address,
  round: Round,
  committed: Entry = entry(0),
): Heartbeat {
  return { type: MessageType.Heartbeat, leaderaddress: address, leaderport: port, round, committed };
}

/** Whether a message names `agent` as the leader. */
export function names(
  { leaderaddress, leaderport }: Pick<Heartbeat, 'leaderaddress' | 'leaderport'>,
  agent: Address,
): boolean {
  return agent.address === leaderaddress && agent.port === leaderport;
}
