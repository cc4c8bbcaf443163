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

export interface Ballot {
  /** Undefined if the leader has not saved its state. */
  readonly leader: Vote | undefined;
  readonly followers: readonly Vote[];
  /** The members that contest the leader's state, and cannot vote while they rebuild. */
  readonly abstaining: number;
  /** A majority of the voters; `Infinity` if the leader must not be outvoted. */
  readonly quorum: number;
}

export function judge({ leader, followers, abstaining, quorum }: Ballot): Verdict {
  const votes = leader === undefined ? followers : [leader, ...followers];
  const reference = chooseReference(leader, followers, quorum);
  const rivals = votes.filter(({ fingerprint }) => compare(fingerprint, reference) === 'different');
  const support = sharing(votes, reference).length;
  const opposition =
    abstaining + Math.max(0, ...rivals.map(({ fingerprint }) => sharing(votes, fingerprint).length));
  const is_verified = support >= 2 && support > opposition;
  return { reference, is_verified, has_difference: rivals.length > 0 || (support >= 2 && !is_verified) };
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
