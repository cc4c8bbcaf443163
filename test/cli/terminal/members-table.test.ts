import { expect } from 'chai';
import { membersText } from '../../../src/cli/terminal/members-table.js';
import { asTyped } from '../../../src/cli/terminal/shell.js';
import type { MemberList, MemberStatus } from '../../../src/cluster/members/member-list.js';

/**
 * Returns the notes below the table for members with these application versions (undefined if not reported).
 */
function below(versions: readonly (string | undefined)[], unreachable?: number): string[] {
  const members = versions.map((version, i): MemberStatus => {
    const place = { id: i + 1, address: `10.0.0.${i + 1}:7001`, role: 'voter' } as const;
    const presence = unreachable === i + 1 ? 'silent' : 'here';
    const status = { presence, state: 'follows', behind: 0, last_heard_ms_ago: 0, release: '0.3.0' } as const;
    return { ...place, ...status, ...(version !== undefined && { version }) };
  });
  const around = { answering: versions.length, may_fail: 1, change: null, waits_for: null };
  const lines = membersText({ self: 1, leader: 1, members, ...around } satisfies MemberList, false).split(
    '\n',
  );
  return lines.slice(versions.length + 2, -1);
}

describe('the members table', () => {
  it('lists the application version of each member if they differ', () => {
    expect(below(['3f2a91c0', '3f2a91c0', '77ab03c1'])).to.deep.equal([
      'Members 1 and 2 run version 3f2a91c0 of the application and member 3 runs 77ab03c1. ' +
        'If these are the same program, start their nodes with the same --app-version.',
    ]);
    expect(below(['a', 'b', 'c'])[0]).to.match(
      /^Member 1 runs version a of the application, member 2 runs b and member 3 runs c\./,
    );
    // The text comes from another node.
    expect(below(['a', 'a', '\u001b[2J'])[0]).to.include('runs \\u{1b}[2J.');
  });

  it("completes the command of a pair with the caller's credentials", () => {
    const command = 'paxosd replace 2 HOST:PORT --ask 10.0.0.1:7001 --as FILE';
    const pair = { state: 'alone', text: 'Member 1 runs alone.', command } as const;
    const list = { self: 1, leader: 1, answering: 1, may_fail: 0, change: null, waits_for: null };
    const text = asTyped(membersText({ ...list, members: [], pair }, true), 'ops.client');
    expect(text).to.include('--ask 10.0.0.1:7001 --as ops.client');
  });

  it('moves a long member state below the table', () => {
    const state = 'follows; its application crashes repeatedly at entry 7: it exited with code 1';
    const member = { id: 2, address: '10.0.0.2:7001', role: 'voter', presence: 'here', state } as const;
    const list = { self: 1, leader: 1, answering: 1, may_fail: 0, change: null, waits_for: null };
    const members = [{ ...member, behind: 0, last_heard_ms_ago: 0, release: '0.3.0' }];
    expect(
      membersText({ ...list, members }, false)
        .split('\n')
        .slice(1, -1),
    ).to.deep.equal([
      '2     10.0.0.2:7001  follower  reachable; see below  0              0.3.0',
      '1 of 1 voters is reachable: the cluster tolerates no failure.',
      'Member 2: its application crashes repeatedly at entry 7: it exited with code 1',
    ]);
  });

  it('names the primary, and reports the fault tolerance only while the program runs', () => {
    const common = {
      role: 'voter',
      presence: 'here',
      behind: 0,
      last_heard_ms_ago: 0,
      release: '0.7.0',
    } as const;
    const linesWith = (first: Partial<MemberStatus>): string[] => {
      const members = [1, 2, 3].map((id) => ({
        ...common,
        id,
        address: `n${id}:1`,
        state: 'follows',
        ...(id === 1 && first),
      }));
      const list = { self: 1, leader: 2, members, answering: 3, may_fail: 1, change: null, waits_for: null };
      return membersText({ ...list, has_program: true }, false).split('\n');
    };
    expect(linesWith({ runs_program: true, state: 'follows; runs the program; leaves' })).to.deep.equal([
      'NODE  ADDRESS  ROLE             STATE              LAG (ENTRIES)  RELEASE',
      '1     n1:1     primary          reachable; leaves  0              0.7.0',
      '2     n2:1     replica, leader  reachable          0              0.7.0',
      '3     n3:1     replica          reachable          0              0.7.0',
      '3 of 3 voters are reachable: the cluster tolerates 1 failure.',
      '',
    ]);
    for (const first of [{}, { program: { health: 'starting', pid: 7 } }]) {
      expect(linesWith(first)[4]).to.include('3 of 3 voters are reachable, but the program is not running');
    }
  });

  it('omits the version note if all reported versions are equal or none is reported', () => {
    for (const versions of [
      ['a', 'a', 'a'],
      [undefined, undefined, undefined],
      ['a', undefined, 'a'],
    ]) {
      expect(below(versions), String(versions)).to.deep.equal([]);
    }
    // The last version that an unreachable member reported may be stale.
    expect(below(['a', 'a', 'b'], 3)).to.deep.equal([]);
  });
});
