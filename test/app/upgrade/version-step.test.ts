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

/** An application without `save` and `load`, which has answered like the one before from the first entry on. */
const ALIKE: StandbyReport = { ...READY, state: entry(0), is_alike: true, loads: false };

type Voter = string | readonly [version: string, about: Partial<VoterVersion>];

/** What the first of these voters does, which leads. `old` decides; an application of another version waits. */
function step(deciding: string | undefined, ...voters: readonly Voter[]): VersionStep {
  const all = voters.map((voter, i): VoterVersion => {
    const [version, about] = typeof voter === 'string' ? [voter, {}] : voter;
    const standby = version === deciding || deciding === undefined ? undefined : READY;
    return { index: agentIndex(i), is_here: true, is_ineligible: false, version, standby, ...about };
  });
  return nextVersionStep(
    deciding === undefined ? undefined : { version: deciding, at: entry(1) },
    agentIndex(0),
    all,
  );
}

const WAIT: VersionStep = { kind: 'wait' };

describe('server, the next step of versions', () => {
  it('names the first version when all voters run it, and say so', () => {
    expect(step(undefined, 'old', 'old', 'old')).to.eql({ kind: 'name', version: 'old' });
    expect(step(undefined, 'old', 'old', 'new')).to.eql(WAIT);
    expect(step(undefined, 'old', 'old', ['old', { is_here: false }])).to.eql(WAIT);
    expect(step(undefined, 'old', 'old', ['', { version: undefined }]), 'an older release').to.eql(WAIT);
  });

  it('has another version take over as soon as a majority runs it, and not before', () => {
    const next: VersionStep = { kind: 'take-over', version: 'new' };
    expect(step('old', 'old', 'old', 'new')).to.eql(WAIT);
    expect(step('old', 'old', 'new', 'new')).to.eql(next);
    expect(step('old', 'old', 'old', 'new', 'new', 'new')).to.eql(next);
    expect(step('old', 'old', 'new', 'new', 'third', 'third'), 'three versions').to.eql(WAIT);
    expect(step('old', 'old', 'new', ['new', { is_here: false }])).to.eql(WAIT);
    expect(step('old', 'old', 'new', ['new', { standby: undefined }]), 'one that has yet to begin').to.eql(
      WAIT,
    );
  });

  it('needs a version that reads the state, or has answered all alike', () => {
    const without = (standby: StandbyReport): VersionStep =>
      step('old', 'old', ['new', { standby }], ['new', { standby }]);
    expect(without(ALIKE)).to.eql({ kind: 'take-over', version: 'new' });
    expect(without({ ...ALIKE, is_alike: false })).to.eql(WAIT);
    expect(without({ ...ALIKE, loads: true, is_blocked: true })).to.eql(WAIT);
  });

  it('gives way to a member that has the version that decides', () => {
    expect(step('old', 'new', 'new', 'old')).to.eql({ kind: 'give-way', to: 2 });
    expect(step('old', 'new', 'new', ['old', { is_ineligible: true }])).to.eql(WAIT);
  });

  it('goes on without that version only where all answers are alike', () => {
    const alike = { standby: ALIKE };
    expect(step('old', ['new', alike], ['new', alike], 'new')).to.eql({ kind: 'take-over', version: 'new' });
    expect(step('old', 'new', 'new', 'new')).to.eql(WAIT);
    expect(step('old', ['new', alike], ['third', alike], ['fourth', alike])).to.eql(WAIT);
  });
});
