/**
 * Chooses the fingerprint with which the members compare their own (docs/design/audits.md).
 *
 * That is normally the leader's, because clients have seen its state. A majority of the voters can outvote it, but
 * not by a mere change of code: a restarted process counts against a proven leader only once it is proven itself.
 */
import type { AnnouncedAudit } from '../../core/types/message.js';
import { compare } from './fingerprint-text.js';

/** The result of one member. */
export interface Vote {
  readonly fingerprint: string;
  readonly is_proven: boolean;
  /** Such a member may agree with the reference, but cannot outvote it. */
  readonly is_in_doubt: boolean;
}

export type Verdict = Pick<AnnouncedAudit, 'reference' | 'is_verified' | 'has_difference'>;

/** `leader` is undefined if the leader has not saved its state. `quorum` is a majority of the voters. */
export function judge(leader: Vote | undefined, followers: readonly Vote[], quorum: number): Verdict {
  const votes = leader === undefined ? followers : [leader, ...followers];
  const reference = chooseReference(leader, followers, quorum);
  const rivals = votes.filter(({ fingerprint }) => compare(fingerprint, reference) === 'different');
  const support = sharing(votes, reference).length;
  const is_ahead = rivals.every(({ fingerprint }) => sharing(votes, fingerprint).length < support);
  return { reference, is_verified: support >= 2 && is_ahead, has_difference: rivals.length > 0 };
}

function sharing(votes: readonly Vote[], fingerprint: string): Vote[] {
  return votes.filter((vote) => compare(vote.fingerprint, fingerprint) === 'equal');
}

function chooseReference(leader: Vote | undefined, followers: readonly Vote[], quorum: number): string {
  const sound = followers.filter(({ is_in_doubt }) => !is_in_doubt);
  const [largest = []] = sound
    .map(({ fingerprint }) => sharing(sound, fingerprint))
    .sort((a, b) => b.length - a.length);
  const common = largest[0]?.fingerprint ?? '';
  const is_majority = largest.length >= Math.max(2, quorum);
  if (leader === undefined) return is_majority || largest.length === followers.length ? common : '';
  const may_outvote = !leader.is_proven || largest.some(({ is_proven }) => is_proven);
  const is_outvoted = is_majority && may_outvote && compare(leader.fingerprint, common) === 'different';
  return is_outvoted ? common : leader.fingerprint;
}
