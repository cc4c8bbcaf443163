import { expect } from 'chai';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import {
  nextVersionStep,
  type StandbyReport,
  type VersionStep,
  type VoterVersion,
} from '../../../src/app/upgrade/version-step.js';

const READY: StandbyReport = {
  state: entry(7),
  agreed: entry(20),
  is_alike: false,
  loads: true,
  is_fresh: false,
};

/** An application without `save` and `load` whose responses match from the first entry. */
const MATCHING: StandbyReport = { ...READY, state: entry(0), is_alike: true, loads: false };

type Voter = string | readonly [version: string, about: Partial<VoterVersion>];

/** Returns the next step of the first voter, which leads. Voters with an inactive version are standbys. */
function step(active: string, ...voters: readonly Voter[]): VersionStep {
  const all = voters.map((voter, i): VoterVersion => {
    const [version, about] = typeof voter === 'string' ? [voter, {}] : voter;
    const standby = version === active ? undefined : READY;
    return { index: agentIndex(i), is_here: true, is_ineligible: false, version, standby, ...about };
  });
  return nextVersionStep({ version: active, at: entry(1) }, agentIndex(0), all);
}

const WAIT: VersionStep = { kind: 'wait' };

describe('the next step of a version rollout', () => {
  it('starts a cutover exactly when a majority runs the new version', () => {
    const next: VersionStep = { kind: 'take-over', version: 'new' };
    expect(step('old', 'old', 'old', 'new')).to.eql(WAIT);
    expect(step('old', 'old', 'new', 'new')).to.eql(next);
    expect(step('old', 'old', 'old', 'new', 'new', 'new')).to.eql(next);
    expect(step('old', 'old', 'new', 'new', 'third', 'third'), 'three versions').to.eql(WAIT);
    expect(step('old', 'old', 'new', ['new', { is_here: false }])).to.eql(WAIT);
    expect(
      step('old', 'old', 'new', ['new', { standby: undefined }]),
      'a standby that has not started',
    ).to.eql(WAIT);
  });

  it('requires a standby that can load a snapshot or has matched all responses', () => {
    const without = (standby: StandbyReport): VersionStep =>
      step('old', 'old', ['new', { standby }], ['new', { standby }]);
    expect(without(MATCHING)).to.eql({ kind: 'take-over', version: 'new' });
    expect(without({ ...MATCHING, is_alike: false })).to.eql(WAIT);
    expect(without({ ...MATCHING, loads: true, is_blocked: true })).to.eql(WAIT);
  });

  it('transfers leadership to a member that runs the active version', () => {
    expect(step('old', 'new', 'new', 'old')).to.eql({ kind: 'give-way', to: 2 });
    expect(step('old', 'new', 'new', ['old', { is_ineligible: true }])).to.eql(WAIT);
  });

  it('cuts over without the active version only if a majority has matched all responses', () => {
    const matching = { standby: MATCHING };
    expect(step('old', ['new', matching], ['new', matching], 'new')).to.eql({
      kind: 'take-over',
      version: 'new',
    });
    expect(step('old', 'new', 'new', 'new')).to.eql(WAIT);
    expect(step('old', ['new', matching], ['third', matching], ['fourth', matching])).to.eql(WAIT);
  });
});
