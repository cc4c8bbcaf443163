import type { Membership } from '../../core/types/membership.js';
import type { Condition } from '../conditions/condition.js';

const AWAITING: Condition = {
  code: 'awaiting-voter',
  text:
    'waiting for a second machine of --join, because writes would be on one disk only. ' +
    'Start the node there, or add --serve-alone',
};

/**
 * Why a cluster that is meant to have several machines admits no client yet. It waits only until its first change
 * of voters, so a cluster that was restored or has shrunk to one voter serves.
 */
export function whyAwaitingVoter(
  { generation, voters }: Membership,
  { awaits_voter }: { readonly awaits_voter?: boolean },
): Condition | undefined {
  return awaits_voter === true && generation === 0 && voters.length === 1 ? AWAITING : undefined;
}
