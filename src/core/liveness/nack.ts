import { acceptedRoundValue } from '../safety/acceptor.js';
import { nameOf } from '../types/address.js';
import { NO_REQUEST } from '../types/decree.js';
import { liveLeader } from './election.js';
import { entry as entryOf, NO_ROUND, round, type AgentIndex } from '../types/ids.js';
import { MessageType, type AcceptRequest, type Heartbeat, type Prepare } from '../types/message.js';
import type { Outbox } from '../state/outbox.js';
import { higher } from '../types/round.js';
import type { AgentState } from '../state/state.js';

/**
 * Rejects a message. The Nack reports the promise, the acceptance at the message's entry and the current
 * leader (spec.md, "Acceptors").
 */
export function sendNack(
  agent: AgentState,
  out: Outbox,
  to: AgentIndex,
  refused: Prepare | AcceptRequest | Heartbeat,
): void {
  const leader = liveLeader(agent);
  const name = leader === undefined ? undefined : nameOf(agent.config.agents, leader);
  const { generation } = agent.learner.membership;
  const is_beat = refused.type === MessageType.Heartbeat;
  const entry = is_beat ? entryOf(0) : refused.entry;
  out.persistCommitted();
  out.send(to, {
    type: MessageType.Nack,
    request: is_beat ? NO_REQUEST : refused.request,
    entry,
    round: refused.round,
    roundvalue: is_beat ? acceptedNowhere() : acceptedRoundValue(agent, entry),
    // 0 carries no information. An agent that has promised nothing yet sends it.
    promised: higher(agent.acceptor.promised.round, round(0)),
    leaderaddress: name?.address ?? '',
    leaderport: name?.port ?? '',
    ...(generation > 0 && { generation }),
  });
}

function acceptedNowhere() {
  return { round: NO_ROUND, value: '', request: NO_REQUEST };
}
