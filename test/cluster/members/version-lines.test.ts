import { expect } from 'chai';
import type { MemberList, MemberStatus } from '../../../src/cluster/members/member-list.js';
import { versionLines } from '../../../src/cluster/members/version-lines.js';

/** Returns the lines that are shown for voters with these versions. */
function linesFor(
  about: string | null | Partial<Pick<MemberList, 'deciding' | 'unanswered' | 'may_fail'>>,
  ...members: readonly Pick<MemberStatus, 'version' | 'standby' | 'rollout'>[]
): string[] {
  const here = { role: 'voter', presence: 'here', state: '', behind: 0, last_heard_ms_ago: 0 } as const;
  const list: MemberList = {
    ...{ self: 1, leader: 1, answering: members.length, may_fail: 1, change: null, waits_for: null },
    ...(typeof about === 'object' ? (about ?? { deciding: null }) : { deciding: about }),
    members: members.map((member, i) => ({
      ...{ id: i + 1, address: `10.0.0.${i + 1}:7001`, release: null },
      ...here,
      ...member,
    })),
  };
  return versionLines(list);
}

describe('status lines about application versions', () => {
  const [old, next] = [{ version: 'old' }, { version: 'new' }];

  it('shows nothing if all members run the same version', () => {
    expect(linesFor('old', old, old, old)).to.eql([]);
    expect(linesFor(null, old, old, old)).to.eql([]);
  });

  it('lists the members of each version if none is active', () => {
    expect(linesFor(null, old, next, next)).to.eql([
      'Member 1 runs version old of the application and members 2 and 3 run new. If these are the same program, start their nodes with the ' +
        'same --app-version.',
    ]);
  });

  it('names a member with an unknown version, which prevents an activation', () => {
    expect(linesFor(null, {}, old, old)).to.eql([
      'No new application version can become active while the version of member 1 is unknown: upgrade paxosd there, or ' +
        'set --app-version.',
    ]);
    expect(linesFor(null, {}, {}, {}), 'a cluster without an application').to.eql([]);
  });

  it('shows the comparison and the rollout state of a standby version', () => {
    const rollout = { state: 'able', reason: 'it becomes active when 1 more member runs it' } as const;
    expect(linesFor('old', old, old, { ...next, standby: 'matches 3 of 3 responses', rollout })).to.eql([
      'Version old of the application is active.',
      'Version new matches 3 of 3 responses',
      'Version new on member 3 is able to take over: it becomes active when 1 more member runs it',
    ]);
  });

  it('groups members with the same state, and warns if one member alone can serve', () => {
    const blocked = { ...next, standby: '', rollout: { state: 'blocked', reason: 'it crashed' } } as const;
    expect(linesFor({ deciding: 'old', may_fail: 0 }, old, blocked, blocked)).to.eql([
      'Version old of the application is active.',
      'Version new on members 2 and 3 is blocked: it crashed',
      'Only member 1 runs the active version: the service stops if it fails.',
    ]);
  });

  it('explains why no requests are served if no member has the active version', () => {
    const standby_member = {
      ...next,
      standby: 'matches 1 of 2 responses; the first difference is at entry 2',
    };
    const unanswered = 'no member has version old of the application any more. Type: paxosd rewrite 2';
    expect(linesFor({ deciding: 'old', unanswered }, standby_member, standby_member, standby_member)).to.eql([
      'Version old of the application was active until now.',
      'Version new matches 1 of 2 responses; the first difference is at entry 2',
      'Version new on members 1, 2 and 3 is on standby',
      `No requests are served: ${unanswered}`,
    ]);
  });
});
