import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import type { PeerState } from '../../../src/cluster/members/peer-state.js';
import { bucketDigest } from '../../../src/cluster/tiebreaker/pair-status.js';
import { entry } from '../../../src/core/types/ids.js';
import { armedLeader, PRESENT } from './armed-leader.js';

describe("the tiebreaker's status", () => {
  it('recovers within seconds from a claim that fails after the peer has returned', async () => {
    const { tiebreaker, world, claims, run } = armedLeader({
      ...PRESENT,
      is_present: false,
      idle_ms: 60_000,
    });
    await run(2_000);
    expect(claims).to.have.length(1);
    world.peer = PRESENT;
    await run(200);
    claims[0]!.reject(new Error('connection reset'));
    await turn();
    expect(tiebreaker.report.problem).to.include('connection reset');
    await run(3_000);
    expect(tiebreaker.report.problem).to.equal('');
  });

  it('delays a readmission until the member has the entries before its demotion', async () => {
    const { state, tiebreaker, world, run } = armedLeader({ ...PRESENT, committed: entry(7), behind: 2 });
    state.learner.committed = entry(9);
    const demoted = { ...state.learner.membership.members[1]!, demoted_ms: 1 };
    await run(200);
    expect(tiebreaker.whyNotReadmit(demoted)).to.include('entry 7');
    // Later entries do not count, because a member under load always lacks some.
    state.learner.committed = entry(20);
    world.peer = { ...PRESENT, committed: entry(9), behind: 11 };
    await run(200);
    expect(tiebreaker.whyNotReadmit(demoted)).to.equal(undefined);
  });

  const ABSENCES: Record<string, Partial<PeerState>> = {
    unreachable: { is_present: false },
    stopping: { ineligible: { code: 'stopping', text: '' } },
    'its disk was full': { ineligible: { code: 'disk-full', text: '' } },
    'receiving a snapshot': { ineligible: { code: 'snapshot-receiving', text: '' } },
  };
  for (const [name, absence] of Object.entries(ABSENCES)) {
    it(`delays a readmission until the member has the entries that it missed while ${name}`, async () => {
      const { state, tiebreaker, world, run } = armedLeader({ ...PRESENT, ...absence });
      const { membership } = state.learner;
      const demoted = { ...membership.members[1]!, role: 'joining', demoted_ms: 1 } as const;
      state.learner.membership = { ...membership, members: [membership.members[0]!, demoted] };
      await run(200);
      state.learner.committed = entry(20);
      await run(200);
      world.peer = { ...PRESENT, committed: entry(15), behind: 5 };
      await run(200);
      expect(tiebreaker.whyNotReadmit(demoted) ?? '').to.include('entry 15');
      world.peer = { ...PRESENT, committed: entry(20), behind: 0 };
      expect(tiebreaker.whyNotReadmit(demoted)).to.equal(undefined);
    });
  }

  it('is unprotected while --backup-sync would block the survivor', async () => {
    const report = { bucket: bucketDigest('s3://test'), problem: '', claimed: 0 };
    const { tiebreaker, run } = armedLeader(
      { ...PRESENT, tiebreaker: report },
      { syncProblem: () => 'the backup is failing' },
    );
    await run(200);
    expect(tiebreaker.status?.state).to.equal('unprotected');
    expect(tiebreaker.status?.text).to.include(
      'the backup is failing, and a node that runs alone waits for it',
    );
  });

  it('does not recommend --tiebreaker for a witness, which refuses that flag', async () => {
    const { tiebreaker, run } = armedLeader({ ...PRESENT, witness: true });
    await run(200);
    expect(tiebreaker.status).to.include({
      state: 'unprotected',
      advice: 'Add a member that runs the program.',
    });
  });
});
