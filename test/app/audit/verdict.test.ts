import { expect } from 'chai';
import { judge, type Vote } from '../../../src/app/audit/verdict.js';

const STAGES: Record<string, Vote['stage']> = { '=': 'reproduced', '!': 'unexplained' };

/** `a` is a vote for the state a, `a=` one that a rebuild has reproduced, and `a!` one that it has not. */
function vote(text: string, kind = 'sqlite'): Vote {
  return { fingerprint: `${kind}:${text[0]}:`, stage: STAGES[text.slice(1)] };
}

/**
 * Returns the reference, and whether it is verified. The leader comes first: `-` has not saved, and `a?` is unchecked.
 * `~` is a member that rebuilds, `_` one that is down, and `x` one that is down and has differed before.
 */
function verdictOf(votes: string, quorum = 2, kind = 'sqlite'): string {
  const [leader = '-', ...followers] = votes.split(' ');
  const own = leader === '-' ? undefined : vote(leader, kind);
  const { reference, is_verified, has_difference } = judge({
    leader: own,
    followers: followers.filter((one) => !'~_x'.includes(one)).map((one) => vote(one, kind)),
    abstaining: followers.filter((one) => one === '~').length,
    absent: followers.filter((one) => '_x'.includes(one)).length,
    is_disputed: followers.includes('x'),
    quorum,
    is_leader_unchecked: leader.endsWith('?'),
  });
  const words = [
    reference.split(':')[1] ?? 'none',
    is_verified && 'verified',
    has_difference && 'difference',
  ];
  return words.filter(Boolean).join(' ');
}

describe('the verdict of an audit', () => {
  for (const [title, votes, expected, quorum] of [
    ['verifies equal states', 'a a a', 'a verified'],
    ["keeps the leader's state against one follower", 'a a b', 'a verified difference'],
    ["keeps the leader's state against a majority", 'b a a', 'b difference'],
    ['leaves a reproduced state to the replay of a checked leader', 'b a= a=', 'b difference'],
    ['lets such a majority outvote an unchecked leader', 'b? a= a=', 'a verified difference'],
    ['counts no follower against it before a rebuild', 'b? a= a', 'b difference'],
    ['counts none that has rebuilt yet another state', 'b? a= a!', 'b difference'],
    ['counts a member in doubt that agrees', 'a a!', 'a verified'],
    ['verifies nothing if all states differ', 'a b c', 'a difference'],
    ['verifies nothing in a pair that differs', 'a b', 'a difference'],
    ['does not let two of five outvote the leader', 'a? b= b=', 'a difference', 3],
    ['verifies nothing in a tie', 'a a b b', 'a difference', 3],
    ['verifies the followers of a leader that has not saved', '- a a', 'a verified'],
    ['has no reference if those followers differ', '- a b', 'none'],
    ['does not verify a single state', 'a', 'a'],
  ] as const) {
    it(title, () => expect(verdictOf(votes, quorum)).to.equal(expected));
  }

  it('finds no difference in unequal bytes', () => {
    expect(verdictOf('b a a', 2, 'bytes')).to.equal('b');
    expect(verdictOf('a a b', 2, 'bytes')).to.equal('a verified');
  });

  it('verifies nothing that a member which differs could overturn together with the absent ones', () => {
    expect(verdictOf('a a b _ _', 3)).to.not.include('verified');
    expect(verdictOf('a a ~ _ _', 3)).to.not.include('verified');
    expect(verdictOf('a a a b _', 3)).to.include('verified');
    expect(verdictOf('a a _ _ _', 3)).to.include('verified');
  });

  it('does not forget a difference while the member that had it is absent', () => {
    expect(verdictOf('a a x _ _', 3)).to.equal('a difference');
    expect(verdictOf('a a a x _', 3)).to.equal('a verified');
    expect(verdictOf('a a x')).to.equal('a verified');
  });

  it('verifies nothing that the rebuilding members could overturn', () => {
    expect(verdictOf('a a ~ ~', 3)).to.not.include('verified');
    expect(verdictOf('a a b ~', 3)).to.not.include('verified');
    expect(verdictOf('a a ~')).to.include('verified');
  });
});
