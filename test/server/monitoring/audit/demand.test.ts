import { expect } from 'chai';
import type { Audits } from '../../../../src/app/audit/audits.js';
import type { AuditOutcome } from '../../../../src/app/audit/coordinator.js';
import type { MemberStatus } from '../../../../src/cluster/members/member-list.js';
import { agentIndex, entry } from '../../../../src/core/types/ids.js';
import type { AuditReport, Doubt } from '../../../../src/core/types/message.js';
import { demandAudit } from '../../../../src/server/monitoring/audit/demand.js';
import { listOf } from './members.js';

const ABLE: AuditReport = { is_able: true, applied: entry(0), wants: '', offer: entry(0) };

function outcomeOf(
  is_verified: boolean,
  ...results: AuditOutcome['members'][number]['result'][]
): AuditOutcome {
  return {
    entry: entry(7),
    is_verified,
    members: results.map((result, i) => ({ member: agentIndex(i), result })),
  };
}

/** Returns the result, and that of each member. `third` describes the last member. */
async function resultsOf(
  outcome: Awaited<ReturnType<Audits['demand']>> | undefined,
  third: Partial<MemberStatus> & { readonly audit?: AuditReport | undefined } = {},
): Promise<string> {
  const { result, members } = await demandAudit({
    audits: outcome && { demand: () => Promise.resolve(outcome), report: ABLE },
    list: () => listOf(third),
    peers: { peerState: (peer) => ({ audit: ABLE, ...(peer === 2 && third) }) },
  });
  return `${result}: ${members.map((one) => (one.result === 'uncompared' ? one.reason : one.result)).join(' ')}`;
}

describe('monitoring: an audit on demand', () => {
  const two = outcomeOf(true, 'equal', 'equal');

  it('is equal only if every member except the witnesses was compared', async () => {
    expect(await resultsOf(outcomeOf(true, 'equal', 'equal', 'equal'))).to.equal('equal: equal equal equal');
    expect(await resultsOf(two, { witness: true })).to.equal('equal: equal equal');
    expect(await resultsOf(two)).to.equal('uncompared: equal equal unable');
    expect(await resultsOf(two, { presence: 'silent' })).to.equal('uncompared: equal equal unreachable');
    expect(await resultsOf(two, { audit: undefined })).to.equal('uncompared: equal equal unsupported');
  });

  it('blames no member unless the reference is verified', async () => {
    expect(await resultsOf(outcomeOf(false, 'equal', 'different', 'different'))).to.equal(
      'different: unconfirmed unconfirmed unconfirmed',
    );
    expect(await resultsOf(outcomeOf(true, 'different', 'equal', 'equal'))).to.equal(
      'different: different equal equal',
    );
  });

  it('does not blame a member whose doubt may end in its favour', async () => {
    for (const doubt of [{ stage: 'rebuilding', may_challenge: true }, { stage: 'reproduced' }]) {
      const audit = { ...ABLE, doubt: doubt as Doubt };
      expect(await resultsOf('alone', { audit })).to.equal('different: alone alone unconfirmed');
    }
  });

  it('does not call a leader equal that only matches itself', async () => {
    expect(await resultsOf(outcomeOf(false, 'equal', 'incomparable', 'incomparable'))).to.equal(
      'uncompared: bytes bytes bytes',
    );
    expect(await resultsOf(outcomeOf(false, 'equal', 'damaged'))).to.equal('different: alone damaged unable');
  });

  it('counts a member that is in doubt as different, although it took no part', async () => {
    const audit = { ...ABLE, doubt: { stage: 'rebuilding' } as Doubt };
    expect(await resultsOf(two, { audit })).to.equal('different: equal equal different');
    expect(await resultsOf('interrupted', { audit })).to.match(/^different/);
  });

  it('marks a member that is equal after it has copied the state', async () => {
    const audit = { ...ABLE, doubt: { stage: 'adopted' } as Doubt };
    const { members } = await demandAudit({
      audits: { demand: () => Promise.resolve(two), report: ABLE },
      list: () => listOf({ witness: true }),
      peers: { peerState: () => ({ audit }) },
    });
    expect(members.map(({ has_adopted }) => has_adopted)).to.eql([undefined, true]);
  });

  it('gives the reason if no audit is possible', async () => {
    expect(await resultsOf(undefined)).to.equal('uncompared: unsupported unsupported unsupported');
    expect(await resultsOf('no-save')).to.equal('uncompared: no-save no-save no-save');
    expect(await resultsOf('alone', { audit: { ...ABLE, is_able: false } })).to.match(/: alone .* unable$/);
  });
});
