import { MessageType, type PeerMessage } from '../../../../src/core/types/message.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { fitsDatagram } from '../../../../src/core/types/value.js';

/** The counter for features that are refused until all nodes are upgraded. */
export const REFUSED = 'refused while a node is a basic member';

/**
 * Whether a basic member accepts a message. It supports neither large values nor votes that omit their
 * value.
 */
export function isForOlder({ proposer }: AgentState, message: PeerMessage): boolean {
  if (message.type === MessageType.AcceptRequest) return fitsDatagram(message.value);
  if (message.type !== MessageType.Accepted) return true;
  const proposed = proposer.term?.in_flight.get(message.entry)?.decree;
  return proposed === undefined || proposed.value === '' || message.value !== '';
}

/**
 * Whether the members have changed or are changing. A basic member would count votes among the founding
 * members.
 */
export function hasChanged({ config, learner: { membership }, proposer }: AgentState): boolean {
  const is_other = membership.generation > 0 || membership.next > config.agents.length + 1;
  return is_other || (proposer.term?.configures ?? 0) > membership.no;
}
