import { expect } from 'chai';
import { agentIndex } from '../../../src/core/types/ids.js';
import type { Member, Membership } from '../../../src/core/types/membership.js';
import { nextStep, whyNotWithout, type Conditions } from '../../../src/cluster/members/plan.js';
import { addresses } from '../../support/make.js';

const places = addresses(9);

/** `4 joining`, `2 voter leaving 4`: members in short. */
function member(text: string): Member {
  const [id, role, leaving, successor] = text.split(' ');
  const one = { id: Number(id), address: places[Number(id) - 1]!, journal: `j${id}`, role } as Member;
  if (leaving === undefined) return one;
  return { ...one, leaving: successor === undefined ? true : Number(successor) };
}

function membership(...texts: string[]): Membership {
  const members = texts.map(member);
  const voters = members.filter(({ role }) => role === 'voter').map(({ id }) => agentIndex(id - 1));
  return { no: 1, generation: 0, next: 10, members, voters };
}

/** All answer but these. */
function silent(...ids: number[]): Conditions {
  return ({ id }) => ({ answers: !ids.includes(id), journal: ids.includes(id) ? '' : `j${id}` });
}

/** The roles that a step logs, or what it does instead. */
function step(of: Membership, self: number, conditions: Conditions): string | undefined {
  const next = nextStep(of, self, conditions);
  if (next?.kind !== 'log') return next?.kind === 'wait' ? next.why : next?.kind;
  return next.list.members.map(({ id, role }) => `${id} ${role}`).join(', ');
}

describe('the next step of a change', () => {
  it('is none where nobody comes or goes', () => {
    expect(step(membership('1 voter', '2 voter', '4 learner'), 1, silent())).to.equal(undefined);
  });

  it('gives a new member its vote when it has caught up, and enough others answer without it', () => {
    const joining = membership('1 voter', '2 voter', '3 voter', '4 joining');
    expect(step(joining, 1, silent(4))).to.match(/^member 4 is catching up with the log; /);
    expect(step(joining, 1, silent(3))).to.equal(
      'member 4 becomes a voter when 3 other voters are reachable; currently reachable: 2',
    );
    expect(step(joining, 1, silent())).to.equal('1 voter, 2 voter, 3 voter, 4 voter');
  });

  it('gives none to a member of a release that can’t take what the log has', () => {
    const joining = membership('1 voter', '2 voter', '3 voter', '4 joining');
    const conditions: Conditions = (one) => ({
      ...silent()(one),
      ...(one.id === 4 && { too_old: 'update it' }),
    });
    expect(step(joining, 1, conditions)).to.equal('member 4 cannot become a voter: update it');
  });

  it('lets one voter alone take in a second one', () => {
    expect(step(membership('1 voter', '2 joining'), 1, silent())).to.equal('1 voter, 2 voter');
  });

  it('waits for a successor to catch up before the member goes whose place it takes', () => {
    const replaced = membership('1 voter', '2 voter leaving 4', '3 voter', '4 joining');
    expect(step(replaced, 1, silent(2, 4))).to.match(/^member 4 is catching up with the log; /);
    // A dead member goes first: four voters, one of them dead, are worse than two.
    expect(step(replaced, 1, silent(2))).to.equal('1 voter, 2 gone, 3 voter, 4 joining');
    // One that answers stays until the other votes.
    expect(step(replaced, 1, silent())).to.equal('1 voter, 2 voter, 3 voter, 4 voter');
    const both = membership('1 voter', '2 voter leaving 4', '3 voter', '4 voter');
    expect(step(both, 1, silent())).to.equal('1 voter, 2 gone, 3 voter, 4 voter');
  });

  it('is for another leader where the leader itself is to go', () => {
    const leaving = membership('1 voter leaving', '2 voter', '3 voter');
    expect(step(leaving, 1, silent())).to.equal('hand-over');
    expect(step(leaving, 2, silent())).to.equal('1 gone, 2 voter, 3 voter');
  });

  it('removes nobody without whom nothing could be logged, and says whom to bring back', () => {
    const leaving = membership('1 voter', '2 voter leaving', '3 voter');
    const why =
      'without member 2 the voters are 1 and 3, and 3 does not respond: the cluster would lose its quorum; ' +
      'start 3, or remove it first';
    expect(step(leaving, 1, silent(3))).to.equal(why);
    expect(whyNotWithout(leaving, member('2 voter'), silent(3))).to.equal(why);
    expect(whyNotWithout(leaving, member('2 voter'), silent(2))).to.equal(undefined);
  });
});
