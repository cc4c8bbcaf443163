import { expect } from 'chai';
import {
  judgeRebuild,
  judgeReplay,
  mayOffer,
  nextRepairStep,
  type LeaderView,
  type RepairView,
} from '../../../src/app/audit/repair-step.js';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import type { Doubt } from '../../../src/core/types/message.js';
import type { Finding } from '../../../src/journal/application-metadata.js';

const FINDING: Finding = {
  stage: 'rebuilding',
  entry: entry(10),
  basis: entry(1),
  result: 'sqlite:own:',
  reference: 'sqlite:other:',
  detail: '',
  may_challenge: true,
  is_challenged: false,
};

const REPRODUCED: Doubt = {
  stage: 'reproduced',
  end: entry(10),
  is_response: true,
  result: 'right',
  reference: '',
  may_challenge: true,
  concedes: false,
  needs_state: true,
};

const STATE_REPRODUCED: Doubt = { ...REPRODUCED, is_response: false, result: 'sqlite:right:' };

/** A leader of three voters, whose reachable followers have these doubts. */
function leaderWith(doubts: readonly (Doubt | undefined)[], more: Partial<LeaderView> = {}): LeaderView {
  return {
    peers: doubts,
    quorum: 2,
    checked_to: entry(5),
    has_all_votes: true,
    successor: undefined,
    has_caught_up: true,
    can_rebuild: true,
    ...more,
  };
}

function stepOf(view: Partial<RepairView>): string {
  const sound = { finding: undefined, doubt: undefined, is_as_adopted: false, leader: undefined };
  return nextRepairStep({ ...sound, basis: entry(1), offer: entry(0), ...view }).type;
}

describe('the next step of a repair', () => {
  it('rebuilds the leader to the later entry if the followers have differed in separate audits', () => {
    const later = { ...STATE_REPRODUCED, end: entry(20), result: 'sqlite:later:' };
    const sound = {
      finding: undefined,
      doubt: undefined,
      is_as_adopted: false,
      basis: entry(1),
      offer: entry(0),
    };
    const step = nextRepairStep({ ...sound, leader: leaderWith([STATE_REPRODUCED, later]) });
    expect(step).to.deep.equal({ type: 'concede', challenge: later });
    expect(stepOf({ leader: leaderWith([STATE_REPRODUCED, later], { checked_to: entry(10) }) })).to.equal(
      'wait',
    );
  });

  for (const [title, doubts] of Object.entries({
    'have reproduced different states': [STATE_REPRODUCED, { ...STATE_REPRODUCED, result: 'sqlite:third:' }],
    'have reproduced different responses': [REPRODUCED, { ...REPRODUCED, result: 'third' }],
    'include one whose rebuild has changed its state': [
      STATE_REPRODUCED,
      { ...STATE_REPRODUCED, stage: 'unexplained' },
    ],
    'include one whose rebuild has given the same response': [
      REPRODUCED,
      { ...REPRODUCED, stage: 'unexplained' },
    ],
  } as const)) {
    it(`rebuilds the leader if the followers ${title}`, () => {
      expect(stepOf({ leader: leaderWith(doubts) })).to.equal('concede');
    });
  }

  it('rebuilds the leader if all its followers have reproduced one result', () => {
    expect(stepOf({ leader: leaderWith([REPRODUCED, REPRODUCED]) })).to.equal('concede');
    expect(stepOf({ leader: leaderWith([REPRODUCED]) })).to.equal('concede');
  });

  for (const [title, leader] of Object.entries({
    'a follower agrees with it': leaderWith([REPRODUCED, undefined]),
    'a follower is still rebuilding': leaderWith([REPRODUCED, { ...REPRODUCED, stage: 'rebuilding' }]),
    'the followers have rebuilt from unverified snapshots': leaderWith([
      { ...REPRODUCED, may_challenge: false },
    ]),
    'its state was verified since': leaderWith([REPRODUCED], { checked_to: entry(10) }),
    'it could not set its state aside': leaderWith([REPRODUCED], { can_rebuild: false }),
  })) {
    it(`leaves the leader alone if ${title}`, () => expect(stepOf({ leader })).to.equal('wait'));
  }

  it('voids responses only if the node that has sent them agrees with another', () => {
    const conceding = { ...REPRODUCED, concedes: true };
    expect(stepOf({ doubt: conceding, leader: leaderWith([REPRODUCED]) })).to.equal('rewrite');
    expect(stepOf({ doubt: REPRODUCED, leader: leaderWith([conceding]) })).to.equal('rewrite');
    expect(stepOf({ doubt: REPRODUCED, leader: leaderWith([REPRODUCED, REPRODUCED]) })).to.equal('wait');
    expect(stepOf({ doubt: conceding, leader: leaderWith([]) })).to.equal('wait');
    expect(stepOf({ doubt: REPRODUCED, leader: leaderWith([{ ...conceding, result: 'third' }]) })).to.equal(
      'wait',
    );
  });

  it('voids no response before its sender has had the new result twice', () => {
    for (const stage of ['rebuilding', 'unexplained'] as const) {
      const leader = leaderWith([{ ...REPRODUCED, stage, concedes: true }, REPRODUCED]);
      expect(stepOf({ doubt: REPRODUCED, leader }), stage).to.equal('wait');
    }
  });

  it('voids no response on a chance match with one of two followers', () => {
    const peers = [
      { ...REPRODUCED, concedes: true },
      { ...REPRODUCED, result: 'third' },
    ];
    expect(stepOf({ doubt: REPRODUCED, leader: leaderWith(peers) })).to.equal('wait');
  });

  it('prefers a leader that is not in doubt to a rewrite', () => {
    const leader = leaderWith([REPRODUCED, undefined], { successor: agentIndex(2) });
    expect(stepOf({ doubt: { ...REPRODUCED, concedes: true }, leader })).to.equal('transfer');
  });

  it('adopts only a state that follows the difference, and each one once', () => {
    expect(stepOf({ doubt: REPRODUCED, offer: entry(9) })).to.equal('wait');
    expect(stepOf({ doubt: REPRODUCED, offer: entry(10) })).to.equal('adopt');
    const finding = { ...FINDING, stage: 'adopted', source: entry(10) } as const;
    expect(stepOf({ finding, doubt: REPRODUCED, offer: entry(10) })).to.equal('wait');
  });

  it('takes over with an adopted state only after the entries of earlier terms', () => {
    const adopted = { doubt: REPRODUCED, is_as_adopted: true };
    expect(stepOf({ ...adopted, leader: leaderWith([]) })).to.equal('take-over');
    expect(stepOf({ ...adopted, leader: leaderWith([], { has_caught_up: false }) })).to.equal('wait');
  });

  it('forgets a finding when the log replaces all states, but not on a node that has lost its commit index', () => {
    expect(stepOf({ finding: FINDING, basis: entry(20) })).to.equal('forget');
    expect(stepOf({ finding: FINDING, basis: entry(0) })).to.equal('recheck');
  });
});

describe("the offer of a leader's state", () => {
  it('waits while a follower may show that another state follows from the log', () => {
    expect(mayOffer(entry(12), leaderWith([REPRODUCED]))).to.equal(false);
    expect(mayOffer(entry(12), leaderWith([{ ...REPRODUCED, stage: 'rebuilding' }]))).to.equal(false);
  });

  it('waits for a missing voter if no snapshot of the follower is verified', () => {
    const doubts = [{ ...REPRODUCED, may_challenge: false }];
    expect(mayOffer(entry(12), leaderWith(doubts, { has_all_votes: false }))).to.equal(false);
    expect(mayOffer(entry(12), leaderWith(doubts))).to.equal(true);
  });

  it('waits until an audit has counted the vote of a follower that has just reproduced its state', () => {
    const counted = { ...STATE_REPRODUCED, may_challenge: false };
    expect(mayOffer(entry(12), leaderWith([counted, { ...counted, needs_state: false }]))).to.equal(false);
  });

  it('is made for a verified state, and to a nondeterministic follower', () => {
    expect(mayOffer(entry(12), leaderWith([REPRODUCED], { checked_to: entry(12) }))).to.equal(true);
    expect(mayOffer(entry(12), leaderWith([{ ...REPRODUCED, stage: 'unexplained' }]))).to.equal(true);
  });
});

describe('the outcome of a replay with another response', () => {
  const third = { ...REPRODUCED, result: 'third' };
  const later = { ...third, end: entry(20) };

  for (const [outcome, title, peers] of [
    ['shared', 'the followers have the same', [REPRODUCED, REPRODUCED]],
    ['shared', 'one has the same, and the other has differed later', [REPRODUCED, later]],
    ['undecided', 'one has the same, and the other a third', [REPRODUCED, third]],
    ['undecided', 'both have differed only later', [later, later]],
    ['random', 'both have a third', [third, third]],
  ] as const) {
    it(`is "${outcome}" if ${title}`, () => expect(judgeReplay(REPRODUCED, peers)).to.equal(outcome));
  }

  it('counts a member that has finished since the challenge, and one that has restarted', () => {
    expect(judgeReplay(REPRODUCED, [REPRODUCED, third], [REPRODUCED])).to.equal('undecided');
    expect(judgeReplay(REPRODUCED, [], [REPRODUCED])).to.equal('shared');
  });

  it('is never "shared" if its own responses change', () => {
    expect(judgeReplay({ ...REPRODUCED, stage: 'unexplained' }, [REPRODUCED])).to.equal('undecided');
    expect(judgeReplay({ ...REPRODUCED, stage: 'unexplained' }, [later])).to.equal('random');
  });
});

describe('the outcome of a rebuild', () => {
  it('depends on the second fingerprint', () => {
    expect(judgeRebuild(FINDING, 'sqlite:other:')).to.equal('repaired');
    expect(judgeRebuild(FINDING, 'sqlite:own:')).to.equal('reproduced');
    expect(judgeRebuild(FINDING, 'sqlite:third:')).to.equal('unexplained');
    expect(judgeRebuild(FINDING, '')).to.equal('unexplained');
    expect(judgeRebuild({ ...FINDING, is_challenged: true }, 'sqlite:own:')).to.equal('confirmed');
  });

  it('is a repair if a challenged leader matches any member that has reproduced its state at that entry', () => {
    const challenged = { ...FINDING, is_challenged: true };
    expect(judgeRebuild(challenged, 'sqlite:right:', [undefined, STATE_REPRODUCED])).to.equal('repaired');
    expect(judgeRebuild(challenged, 'sqlite:right:', [{ ...STATE_REPRODUCED, end: entry(9) }])).to.equal(
      'unexplained',
    );
    expect(judgeRebuild(FINDING, 'sqlite:right:', [STATE_REPRODUCED])).to.equal('unexplained');
  });

  it('is a repair if a damaged database has become intact', () => {
    const damaged = { ...FINDING, result: 'damaged', reference: '' };
    expect(judgeRebuild(damaged, 'sqlite:any:')).to.equal('repaired');
    expect(judgeRebuild(damaged, 'damaged')).to.equal('unexplained');
  });
});
