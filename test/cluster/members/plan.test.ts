import { expect } from 'chai';
import { agentIndex } from '../../../src/core/types/ids.js';
import type { Member, Membership } from '../../../src/core/types/membership.js';
import { nextStep, whyNotWithout, type HealthLookup } from '../../../src/cluster/members/plan.js';
import { addresses } from '../../support/make.js';

const ADDRESSES = addresses(9);

/** Parses a member from a short form such as `4 joining` or `2 voter leaving 4`. */
function member(text: string): Member {
  const [id, role, leaving, successor] = text.split(' ');
  const one = { id: Number(id), address: ADDRESSES[Number(id) - 1]!, journal: `j${id}`, role } as Member;
  if (leaving === undefined) return one;
  return { ...one, leaving: successor === undefined ? true : Number(successor) };
}

function membership(...texts: string[]): Membership {
  const members = texts.map(member);
  const voters = members.filter(({ role }) => role === 'voter').map(({ id }) => agentIndex(id - 1));
  return { no: 1, generation: 0, next: 10, members, voters };
}

/** All members are reachable except these. */
function unreachable(...ids: number[]): HealthLookup {
  return ({ id }) => ({ answers: !ids.includes(id), journal: ids.includes(id) ? '' : `j${id}` });
}

/** All members are reachable, and these lag. */
function lagging(...ids: number[]): HealthLookup {
  return ({ id }) => ({ answers: true, journal: `j${id}`, is_lagging: ids.includes(id) });
}

/** Returns the roles that the next step logs, or its reason or kind if it logs nothing. */
function step(of: Membership, self: number, healthOf: HealthLookup): string | undefined {
  const next = nextStep(of, self, healthOf);
  if (next?.kind !== 'log') return next?.kind === 'wait' ? next.why : next?.kind;
  return next.list.members.map(({ id, role }) => `${id} ${role}`).join(', ');
}

describe('the next step of a membership change', () => {
  it('is none if no member is joining or leaving', () => {
    expect(step(membership('1 voter', '2 voter', '4 learner'), 1, unreachable())).to.equal(undefined);
  });

  it('promotes a new member once it has caught up and enough other voters are reachable', () => {
    const joining = membership('1 voter', '2 voter', '3 voter', '4 joining');
    expect(step(joining, 1, unreachable(4))).to.match(/^member 4 is catching up with the log; /);
    expect(step(joining, 1, unreachable(3))).to.equal(
      'member 4 becomes a voter when 3 other voters are reachable and up to date; currently: 2',
    );
    expect(step(joining, 1, unreachable())).to.equal('1 voter, 2 voter, 3 voter, 4 voter');
  });

  it('promotes no member while it, or a voter that the next election needs, lags by seconds', () => {
    const joining = membership('1 voter', '2 voter', '3 voter', '4 joining');
    expect(step(joining, 1, lagging(4))).to.match(/^member 4 is catching up with the log; /);
    expect(step(joining, 1, lagging(3))).to.match(/^member 4 becomes a voter when 3 .* Member 3 lags /);
  });

  it('removes a lagging voter before it promotes its replacement', () => {
    const replacing = membership('1 voter', '2 voter', '3 voter leaving 4', '4 joining');
    expect(step(replacing, 1, lagging(3))).to.equal('1 voter, 2 voter, 3 gone, 4 joining');
    expect(step(replacing, 1, lagging(2, 3)), 'another voter lags too').to.match(
      /^member 4 becomes a voter /,
    );
  });

  it('does not remove a voter first only because it has not reported the entries of earlier terms', () => {
    const replacing = membership('1 voter', '2 voter', '3 voter leaving 4', '4 joining');
    const healthOf: HealthLookup = (one) => ({ ...lagging()(one), lacks_inherited: one.id === 3 });
    expect(step(replacing, 1, healthOf)).to.match(/^member 4 becomes a voter /);
  });

  it('removes a lagging voter of five first only if that unblocks its replacement', () => {
    const replacing = membership(
      '1 voter',
      '2 voter',
      '3 voter',
      '4 voter',
      '5 voter leaving 6',
      '6 joining',
    );
    expect(step(replacing, 1, lagging(5))).to.match(/5 voter, 6 voter$/);
    expect(step(replacing, 1, lagging(2, 5))).to.match(/5 gone, 6 joining$/);
    expect(step(replacing, 1, lagging(2, 3, 5))).to.match(/^member 6 becomes a voter /);
  });

  it('retains a replaced voter until its replacement has applied its promotion', () => {
    const replacing = membership('1 voter', '2 voter', '3 voter leaving 4', '4 voter');
    const healthOf: HealthLookup = (one) => ({ ...lagging()(one), is_outdated: one.id === 4 });
    expect(step(replacing, 1, healthOf)).to.match(/^member 4 is still copying /);
    expect(step(replacing, 1, lagging())).to.equal('1 voter, 2 voter, 3 gone, 4 voter');
  });

  it("does not promote a member whose release does not support the log's format", () => {
    const joining = membership('1 voter', '2 voter', '3 voter', '4 joining');
    const healthOf: HealthLookup = (one) => ({
      ...unreachable()(one),
      ...(one.id === 4 && { too_old: 'update it' }),
    });
    expect(step(joining, 1, healthOf)).to.equal('member 4 cannot become a voter: update it');
  });

  it('promotes a second voter in a single-node cluster', () => {
    expect(step(membership('1 voter', '2 joining'), 1, unreachable())).to.equal('1 voter, 2 voter');
  });

  it('waits for the replacement to catch up before it removes the replaced member', () => {
    const replaced = membership('1 voter', '2 voter leaving 4', '3 voter', '4 joining');
    expect(step(replaced, 1, unreachable(2, 4))).to.match(/^member 4 is catching up with the log; /);
    // An unreachable member is removed first, because four voters with one down are less available than two.
    expect(step(replaced, 1, unreachable(2))).to.equal('1 voter, 2 gone, 3 voter, 4 joining');
    // A reachable member stays until its replacement is a voter.
    expect(step(replaced, 1, unreachable())).to.equal('1 voter, 2 voter, 3 voter, 4 voter');
    const both = membership('1 voter', '2 voter leaving 4', '3 voter', '4 voter');
    expect(step(both, 1, unreachable())).to.equal('1 voter, 2 gone, 3 voter, 4 voter');
  });

  it('transfers leadership if the leader itself is leaving', () => {
    const leaving = membership('1 voter leaving', '2 voter', '3 voter');
    expect(step(leaving, 1, unreachable())).to.equal('hand-over');
    expect(step(leaving, 2, unreachable())).to.equal('1 gone, 2 voter, 3 voter');
  });

  it('does not remove a member that the quorum needs, and names the member to start', () => {
    const leaving = membership('1 voter', '2 voter leaving', '3 voter');
    const why =
      'without member 2 the voters are 1 and 3, and 3 does not respond: the cluster would lose its quorum; ' +
      'start 3, or remove it first';
    expect(step(leaving, 1, unreachable(3))).to.equal(why);
    expect(whyNotWithout(leaving, member('2 voter'), unreachable(3))).to.equal(why);
    expect(whyNotWithout(leaving, member('2 voter'), unreachable(2))).to.equal(undefined);
  });
});
