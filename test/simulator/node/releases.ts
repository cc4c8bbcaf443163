import { MessageType, type PeerMessage } from '../../../src/core/types/message.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { fitsDatagram } from '../../../src/core/types/value.js';

/** Counts what has to wait until all nodes run today's release. */
export const REFUSED = 'refused while a node is of the first release';

/** Whether the first release takes a message: it knows no large value, and a vote has to name the value that was proposed. */
export function isForOlder({ proposer }: AgentState, message: PeerMessage): boolean {
  if (message.type === MessageType.AcceptRequest) return fitsDatagram(message.value);
  if (message.type !== MessageType.Accepted) return true;
  const proposed = proposer.reign?.in_flight.get(message.entry)?.decree;
  return proposed === undefined || proposed.value === '' || message.value !== '';
}

/** Whether members have come or gone, or do now: the first release would count by those that the cluster began with. */
export function hasChanged({ config, learner: { membership }, proposer }: AgentState): boolean {
  const isOther = membership.generation > 0 || membership.next > config.agents.length + 1;
  return isOther || (proposer.reign?.configures ?? 0) > membership.no;
}
