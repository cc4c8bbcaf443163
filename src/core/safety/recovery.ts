/**
 * Rebuilds an agent from its journal after a restart. Other agents have acted on its promises and votes, so
 * it must return with every one that it sent, and must not use a round again.
 */
import { keepAcceptance } from './acceptor.js';
import { assertInvariant } from '../state/invariants.js';
import { advance, evict, learnChosen } from './learner.js';
import type { JournalRecord } from '../types/record.js';
import { higher } from '../types/round.js';
import type { AgentState } from '../state/state.js';

/**
 * Replays one journal record into the state; records must come in order (spec.md, "Durability"). Recovery
 * makes no decisions, because each record contains its verdict. Throws `InvariantError` if records contradict
 * each other, which a crash cannot cause.
 */
export function recover(agent: AgentState, record: JournalRecord): void {
  const { acceptor, learner, proposer } = agent;
  switch (record.verdict) {
    case 'used':
      assertInvariant(record.round > proposer.used, 'a round is spent once', { round: record.round });
      proposer.used = record.round;
      agent.seen = higher(agent.seen, record.round);
      return;
    case 'promised':
      assertInvariant(record.round > acceptor.promised.round, 'a promise only rises', {
        round: record.round,
      });
      acceptor.promised = { round: record.round, owner: record.owner };
      acceptor.fence = Math.max(acceptor.fence, record.generation ?? 0);
      agent.seen = higher(agent.seen, record.round);
      return;
    case 'accepted':
      keepAcceptance(agent, record.entry, record);
      agent.seen = higher(agent.seen, record.round);
      return;
    case 'learnt':
      learnChosen(learner, record.entry, record.decree);
      return;
    case 'committed':
      return recoverCommitted(agent, record.committed);
  }
}

function recoverCommitted(agent: AgentState, committed: number): void {
  const { acceptor, learner } = agent;
  assertInvariant(committed >= learner.recorded, 'the commit index never goes back', { committed });
  for (let entry = learner.committed; entry < committed; entry = (entry + 1) as typeof entry) {
    const decree = learner.chosen.get(entry) ?? acceptor.accepted.get(entry)?.decree;
    assertInvariant(decree !== undefined, 'a committed entry is in the journal', { entry, committed });
    learnChosen(learner, entry, decree);
  }
  advance(learner);
  learner.recorded = committed as typeof learner.recorded;
  evict(agent);
}
