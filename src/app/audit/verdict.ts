/**
 * Chooses the fingerprint with which the members compare their own (docs/design/audits.md).
 *
 * That is the leader's, because clients have seen its state. Followers that agree with each other may merely have
 * read a later time or run changed code, so they outvote only a leader that cannot check itself by a replay.
 */
import type { AnnouncedAudit, Doubt } from '../../core/types/message.js';
import { compare } from './fingerprint-text.js';

/** The result of one member. */
export interface Vote {
  readonly fingerprint: string;
  /** The stage of the member's doubt, if it has one. */
  readonly stage: Doubt['stage'] | undefined;
}

export type Verdict = Pick<AnnouncedAudit, 'reference' | 'is_verified' | 'has_difference'>;

export interface Ballot {
  /** Undefined if the leader has not saved its state. */
  readonly leader: Vote | undefined;
  readonly followers: readonly Vote[];
  /** The members that contest the leader's state, and have no result, as while they rebuild. */
  readonly abstaining: number;
  /** The other voters that run the application and have no result. They might side with a member that differs. */
  readonly absent: number;
  /** Whether an earlier audit has found a difference that none has settled. The member that differed may be absent. */
  readonly is_disputed: boolean;
  /** A majority of the voters. */
  readonly quorum: number;
  /** Whether neither an audit nor a replay supports the leader's state, as after an upgrade from 1.1.0. */
  readonly is_leader_unchecked: boolean;
}

export function judge(ballot: Ballot): Verdict {
  const { leader, followers, abstaining, absent, is_disputed } = ballot;
  const votes = leader === undefined ? followers : [leader, ...followers];
  const reference = chooseReference(ballot);
  const rivals = votes.filter(({ fingerprint }) => compare(fingerprint, reference) === 'different');
  const support = sharing(votes, reference).length;
  const dissent =
    abstaining + Math.max(0, ...rivals.map(({ fingerprint }) => sharing(votes, fingerprint).length));
  const opposition = dissent > 0 || is_disputed ? dissent + absent : 0;
  const is_verified = support >= 2 && support > opposition;
  return { reference, is_verified, has_difference: rivals.length > 0 || (support >= 2 && !is_verified) };
}

function sharing(votes: readonly Vote[], fingerprint: string): Vote[] {
  return votes.filter((vote) => compare(vote.fingerprint, fingerprint) === 'equal');
}

function chooseReference({ leader, followers, quorum, is_leader_unchecked }: Ballot): string {
  const isCounted = ({ stage }: Vote): boolean =>
    stage === undefined ? leader === undefined : stage === 'reproduced' && is_leader_unchecked;
  const counted = followers.filter(isCounted);
  const [largest = []] = counted
    .map(({ fingerprint }) => sharing(counted, fingerprint))
    .sort((a, b) => b.length - a.length);
  const common = largest[0]?.fingerprint ?? '';
  const is_majority = largest.length >= Math.max(2, quorum);
  if (leader === undefined) return is_majority || largest.length === followers.length ? common : '';
  const is_outvoted = is_majority && compare(leader.fingerprint, common) === 'different';
  return is_outvoted ? common : leader.fingerprint;
}
