import { expect } from 'chai';
import {
  classify,
  firstUnconfirmedRead,
  frontierOf,
  type ResponseReport,
} from '../../../src/app/common/evidence.js';
import { entry } from '../../../src/core/types/ids.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

const report = (from: number, more: Partial<ResponseReport> = {}): ResponseReport => ({
  ...{ unanswered_from: entry(from), is_reachable: true, is_current: true, may_respond: false },
  ...more,
});

describe('the evidence about responses', () => {
  it('has the highest report as its frontier', () => {
    expect(frontierOf([report(3), report(7), report(5)])).to.equal(7);
  });

  it('has no frontier unless every report counts', () => {
    const faults = [
      { unanswered_from: undefined },
      { is_reachable: false },
      { is_current: false },
      { may_respond: true },
    ];
    for (const fault of faults) expect(frontierOf([report(3), report(7, fault)])).to.equal(undefined);
  });

  it('puts an entry without a digest in doubt, unless it is beyond the frontier', () => {
    expect([4, 5].map((at) => classify(at, 0, entry(5)))).to.eql(['in-doubt', 'unanswered']);
    expect(classify(9, 0, undefined)).to.equal('in-doubt');
    expect(classify(9, 77, entry(5))).to.equal('answered');
  });

  it('does not confirm reads by a replay, if the version could load a snapshot instead', () => {
    const replay = { loads: true, reads: true, first_answered: entry(4) };
    const replays = [replay, { ...replay, loads: false }, { ...replay, reads: false }];
    expect(replays.map(firstUnconfirmedRead)).to.eql([4, undefined, undefined]);
  });

  itWithMutants('reveals the mutants that trust an outdated report or a replay', () => {
    expect(
      withMutant('absent_report_counts', () => frontierOf([report(3, { is_reachable: false })])),
    ).to.equal(3);
    expect(
      withMutant('earlier_report_counts', () => frontierOf([report(3, { is_current: false })])),
    ).to.equal(3);
    const replay = { loads: true, reads: true, first_answered: entry(4) };
    expect(withMutant('replay_confirms_reads', () => firstUnconfirmedRead(replay))).to.equal(undefined);
  });
});

await loadMutantTests(import.meta.url);
