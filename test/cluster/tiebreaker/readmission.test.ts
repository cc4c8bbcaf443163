import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { ABSENT, armedLeader, PRESENT } from './armed-leader.js';

type Leader = ReturnType<typeof armedLeader>;

/** Lets the leader lose its peer and win through `win`. Returns why the peer, back and current, must wait. */
async function whyNotReadmitAfter(win: (leader: Leader) => Promise<void>): Promise<string | undefined> {
  const leader = armedLeader(PRESENT);
  const { state, tiebreaker, world, claims, events, run } = leader;
  await run(1_000);
  world.peer = ABSENT;
  while (claims.length === 0) await run(100);
  await win(leader);
  await run(100);
  expect(events).to.include('claim');
  const term = state.proposer.term!;
  Object.assign(term, { electorate: { ...term.electorate, is_claim: true } });
  tiebreaker.poll();
  world.peer = { ...PRESENT, committed: entry(100), behind: 0 };
  return tiebreaker.whyNotReadmit({ ...state.learner.membership.members[1]!, demoted_ms: 1 });
}

describe('the winner of a claim', () => {
  it('delays the readmission of its peer if the bucket has responded as usual', async () => {
    const reason = await whyNotReadmitAfter(async ({ claims, run }) => {
      await run(200);
      claims[0]!.resolve('stored');
    });
    expect(reason).to.equal('it must stay reachable for another 10 s');
  });

  it('readmits it at once if the claim has stalled', async () => {
    const reason = await whyNotReadmitAfter(async ({ claims, run }) => {
      await run(1_000);
      claims[0]!.resolve('stored');
    });
    expect(reason).to.equal(undefined);
  });

  it('readmits it at once if an attempt has failed', async () => {
    const reason = await whyNotReadmitAfter(async ({ claims, run }) => {
      claims[0]!.reject(new Error('network unreachable'));
      while (claims.length === 1) await run(100);
      claims[1]!.resolve('stored');
    });
    expect(reason).to.equal(undefined);
  });
});
