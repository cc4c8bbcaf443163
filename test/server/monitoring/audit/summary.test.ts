import { expect } from 'chai';
import { auditView } from '../../../../src/server/monitoring/audit/summary.js';
import type { SelfReport } from '../../../../src/server/monitoring/self-report.js';
import { audited, listOf, reportsOf } from './members.js';

const equal = { entry: 2612, age_ms: 8_000 };
const EQUAL = audited({ equal });

const textOf = (...reports: Partial<SelfReport>[]): string | undefined =>
  auditView(listOf(), reportsOf(...reports))?.text;

describe('monitoring: the summary of audits', () => {
  it('gives the entry and the age of the oldest result at that entry, and ignores a witness', () => {
    const older = audited({ equal: { ...equal, age_ms: 60_000 } });
    expect(textOf(EQUAL, older, EQUAL)).to.equal('Equal on all 3 nodes at entry 2,612, 60 s ago.');
    const view = auditView(listOf({ witness: true }), reportsOf(EQUAL, EQUAL, {}));
    expect(view?.equal).to.eql({ ...equal, members: [1, 2] });
    expect(view?.text).to.not.include('Not compared');
  });

  it('names a node that has an earlier result, none, no report, or release 1.1.0', () => {
    const earlier = audited({ equal: { entry: 7, age_ms: 1 } });
    for (const third of [[earlier], [audited()], [], [{}]]) {
      expect(textOf(EQUAL, EQUAL, ...third)).to.match(
        /^Equal on nodes 1 and 2 at .* Not compared .*on node 3/,
      );
    }
  });

  it('claims no equality before an audit, or for a node in doubt', () => {
    expect(textOf(audited(), audited(), audited())).to.equal('Not compared yet.');
    const doubt = audited({
      equal,
      doubt: { stage: 'adopted', entry: 2612, is_response: false, detail: '' },
    });
    const view = auditView(listOf(), reportsOf(audited({ equal, uncompared: 'alone' }), doubt, doubt));
    expect(view?.equal?.members).to.eql([1]);
    expect(view?.text).to.match(/^In doubt on nodes 2 and 3\. Node 1 was equal .* ago\.$/);
  });

  it('gives the remedy for unequal bytes, also after an equal audit', () => {
    const [never, once] = [audited({ uncompared: 'bytes' }), audited({ equal, uncompared: 'bytes' })];
    expect(textOf(never, never, never)).to.match(/^Not compared: .*may have diverged.*digest\.$/);
    expect(textOf(once, once, once)).to.match(/ago\. Not compared now: .*digest\.$/);
  });

  it('gives a leader of release 1.1.0 as the reason for all members', () => {
    const alone = audited({ uncompared: 'alone' });
    expect(textOf({}, alone, alone)).to.match(/^Not compared: [^:]*2\.0\.0 or later\.$/);
  });

  it('is absent if no member takes part in audits', () => {
    expect(textOf({}, {}, {})).to.equal(undefined);
  });

  it("notes a repaired follower, and escapes its file's path", () => {
    const repaired = audited({ set_aside: [{ kind: 'follower', from: 1, to: 5, path: '/a\u001b[2J' }] });
    const notes = auditView(listOf(), reportsOf(EQUAL, repaired))?.notes;
    expect(notes).to.have.length(1);
    expect(notes?.[0]).to.include('node 2').and.not.include('\u001b');
  });
});
