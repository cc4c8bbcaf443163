/**
 * The rules under which one of two voters continues alone (spec.md, "Tiebreaker", which numbers them from
 * T1).
 *
 * A majority of two voters is both, so either one has accepted every value that they chose together. One may
 * therefore continue alone, provided that the other cannot. A claim in a bucket, which at most one of them
 * obtains, decides which. The node obtains the claim; every other condition is checked here, in the step that
 * promises.
 */
import type { LeaderState } from '../state/proposer-state.js';
import type { AgentState } from '../state/state.js';
import { configurationOf, type ConfigurationEntry } from '../types/configuration.js';
import type { Decree } from '../types/decree.js';
import { idOfAgent, type AgentIndex } from '../types/ids.js';
import { votersOf, type Membership } from '../types/membership.js';
import { sameTiebreaker } from '../types/tiebreaker.js';

type ClaimContext = Pick<AgentState, 'config' | 'learner' | 'acceptor'>;

export type ClaimRefusal = 'not-one-of-two' | 'not-armed' | 'pending-change';

/** Why this agent must not use a claim of its current generation; undefined if it may (T2 and T4). */
export function whyNoClaim(agent: ClaimContext): ClaimRefusal | undefined {
  const { membership, is_membership_ahead } = agent.learner;
  const { self } = agent.config;
  if (membership.voters.length !== 2 || !membership.voters.includes(self) || is_membership_ahead) {
    return 'not-one-of-two';
  }
  if (!isEligible(membership, self)) return 'not-armed';
  return hasPendingChange(agent) ? 'pending-change' : undefined;
}

/**
 * T2: whether a voter holds every entry that earlier generations chose. Being a voter is not enough, because
 * the previous leader may still be choosing entries without it.
 */
export function isEligible({ tiebreaker }: Membership, voter: AgentIndex): boolean {
  if (tiebreaker === undefined) return false;
  const was_sole = tiebreaker.sole === idOfAgent(voter);
  return tiebreaker.armed === true || was_sole;
}

/**
 * T4: whether an entry that this agent holds but has not applied may have let others continue without it.
 * Such an entry may be chosen without this agent knowing.
 */
function hasPendingChange({ config, learner, acceptor }: ClaimContext): boolean {
  const { membership, committed, chosen } = learner;
  const isChange = (decree: Decree): boolean => {
    const { list, tiebreaker } = configurationOf(decree) ?? {};
    if (tiebreaker && membership.tiebreaker && !sameTiebreaker(tiebreaker, membership.tiebreaker)) {
      return true;
    }
    const voters = list && votersOf(list.members).join();
    return voters !== undefined && voters !== membership.voters.join() && voters !== String(config.self);
  };
  for (const [entry, { decree }] of acceptor.accepted) {
    if (entry >= committed && isChange(decree)) return true;
  }
  for (const [entry, decree] of chosen) if (entry >= committed && isChange(decree)) return true;
  return false;
}

/**
 * Whether a term may log this entry. A claim term only makes its leader the sole voter (T5), and two voters
 * keep their tiebreaker (T1).
 */
export function mayLog(
  { config, learner }: ClaimContext,
  { electorate }: LeaderState,
  { list, tiebreaker }: ConfigurationEntry,
): boolean {
  const { voters, tiebreaker: logged } = learner.membership;
  if (electorate.is_claim === true) {
    if (list === undefined || tiebreaker !== undefined) return false;
    return votersOf(list.members).join() === String(config.self);
  }
  if (tiebreaker === undefined) return true;
  return (
    list === undefined && (voters.length !== 2 || logged === undefined || sameTiebreaker(logged, tiebreaker))
  );
}
