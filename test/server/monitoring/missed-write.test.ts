import { expect } from 'chai';
import { memberList } from '../../../src/cluster/members/member-list.js';
import { keptStatus } from '../../../src/cluster/program/program-status.js';
import { Stats } from '../../../src/keep/stats.js';
import { problemsOf } from '../../../src/server/monitoring/problems.js';
import { readReport } from '../../../src/server/monitoring/self-report.js';
import { NOTHING_REPORTED } from '../../../src/cluster/members/peer-state.js';
import { OneAgent } from '../../support/one-agent.js';

const ABOUT = { program: 'notes', file: 'files/', wal_bytes: 0, epoch: 1, unkept: [] };
const PRESENT = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0, behind: 0 };

/** The texts that member 1 shows for the report of member 2. */
function reported(stats: Stats): string[] {
  const kept = keptStatus(stats.report(ABOUT, '/nonexistent'), [], 2, () => null);
  const problems = problemsOf({
    list: memberList(new OneAgent(0, 3).lead().state, () => PRESENT, undefined),
    reports: new Map([[2, readReport(JSON.stringify({ member: 2, kept }))!]]),
    refusalOf: () => undefined,
    leader_timeout_ms: 400,
    has_key: false,
  });
  return problems.filter(({ code }) => code === 'write-missed').map(({ text }) => text);
}

describe('a write that only verification has found', () => {
  it('is a problem on every member, also after a restart of the program', () => {
    const stats = new Stats(() => undefined);
    expect(reported(stats)).to.deep.equal([]);
    stats.log('error', 'keep-missed', 'app.db had a change');
    stats.started();
    expect(reported(stats)).to.deep.equal(['On node 2, app.db had a change.']);
  });
});
