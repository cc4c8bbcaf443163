import { expect } from 'chai';
import { judge, type Vote } from '../../../src/app/audit/verdict.js';

/** `a` is a proven vote for the state a, `a?` an unproven one, and `a!` one of a member in doubt. */
function vote(text: string, kind = 'sqlite'): Vote {
  return {
    fingerprint: `${kind}:${text[0]}:`,
    is_proven: !text.endsWith('?'),
    is_in_doubt: text.endsWith('!'),
  };
}

/** Returns the reference, and whether it is verified. `-` stands for a leader that has not saved, and `~` for a member that rebuilds. */
function verdictOf(votes: string, quorum = 2, kind = 'sqlite'): string {
  const [leader = '-', ...followers] = votes.split(' ');
  const own = leader === '-' ? undefined : vote(leader, kind);
  const { reference, is_verified, has_difference } = judge({
    leader: own,
    followers: followers.filter((one) => one !== '~').map((one) => vote(one, kind)),
    abstaining: followers.filter((one) => one === '~').length,
    quorum,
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
    ['lets a majority outvote the leader', 'b a a', 'a verified difference'],
    ['needs only one proven process among that majority', 'b a? a', 'a verified difference'],
    ['does not let restarted processes outvote a proven leader', 'b a? a?', 'b difference'],
    ['lets them outvote a leader that has restarted too', 'b? a? a?', 'a verified difference'],
    ['does not let members in doubt outvote the leader', 'b a! a', 'b difference'],
    ['counts a member in doubt that agrees', 'a a!', 'a verified'],
    ['verifies nothing if all states differ', 'a b c', 'a difference'],
    ['verifies nothing in a pair that differs', 'a b', 'a difference'],
    ['does not let two of five outvote the leader', 'a b b', 'a difference', 3],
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

  it('verifies nothing that the rebuilding members could overturn', () => {
    expect(verdictOf('a a ~ ~', 3)).to.not.include('verified');
    expect(verdictOf('a a b ~', 3)).to.not.include('verified');
    expect(verdictOf('a a ~')).to.include('verified');
  });

  it('never outvotes a leader that has run alone', () => {
    expect(verdictOf('a? b b', Infinity)).to.equal(verdictOf('a b? b?'));
  });
});
