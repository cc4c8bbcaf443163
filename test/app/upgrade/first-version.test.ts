import { expect } from 'chai';
import {
  awaitsName,
  beginUnifying,
  firstName,
  stepUnifying,
} from '../../../src/app/upgrade/first-version.js';
import type { LocalApp, UnifyingPhase, View } from '../../../src/app/upgrade/state.js';
import { entry } from '../../../src/core/types/ids.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { initialCluster, viewOf, type Setting } from './explorer/world.js';

const SETTING: Setting = {
  is_everywhere: true,
  is_replaced: false,
  lacks_member: true,
  may_crash: false,
  is_done: false,
  requests: 1,
};

/** The proposal of a leader whose log has its first request. One of the three voters is absent. */
function nameIn(change: Partial<View> = {}, app: Partial<LocalApp> = {}): ReturnType<typeof firstName> {
  const view = viewOf(initialCluster(SETTING), SETTING, 0);
  return firstName({
    ...view,
    active: undefined,
    app: { ...view.app, applied: entry(0), ...app },
    ...change,
  });
}

const PROVISIONAL = { version: 'old', is_provisional: true };

describe('the name of the first version', () => {
  it("is the leader's, although a voter is absent", () => {
    expect(nameIn()).to.eql({ version: 'old' });
  });

  it('waits for the first request, a confirmed version, and members that can read it', () => {
    expect(nameIn({ committed: entry(0) })).to.equal(undefined);
    expect(nameIn({}, { is_confirmed: false })).to.equal(undefined);
    expect(nameIn({ can_name: false })).to.equal(undefined);
  });

  it('waits for all voters in a cluster with a managed program', () => {
    expect(nameIn({ has_versions: false })).to.equal(undefined);
  });

  it('is provisional if an application that can save may have executed entries', () => {
    expect(nameIn({ inherited: 1 })).to.eql(PROVISIONAL);
    expect(nameIn({}, { applied: entry(1) })).to.eql(PROVISIONAL);
    expect(nameIn({ inherited: 1 }, { saves: false })).to.eql({ version: 'old' });
    expect(nameIn({ inherited: 1 }, { applied: undefined }), 'before it has connected').to.equal(undefined);
  });

  itWithMutants('reveals the mutant name_is_final_at_once', () => {
    expect(withMutant('name_is_final_at_once', () => nameIn({ inherited: 1 }))).not.to.eql(PROVISIONAL);
  });
});

describe('the replacement of a provisional name', () => {
  const cluster = initialCluster(SETTING);
  const { state } = cluster.machines[0]!;

  function viewWith(lacks_time: boolean): View {
    const view = viewOf(cluster, SETTING, 0);
    const active = { version: 'old', is_provisional: true, at: entry(0) } as const;
    return { ...view, active, app: { ...view.app, lacks_time } };
  }

  it('begins only after the first time entry, if the application waits for that', () => {
    const begin = (view: View): string | undefined =>
      beginUnifying(state, view, view.round!)?.state.phase.name;
    expect(begin(viewWith(false))).to.equal('draining');
    expect(begin(viewWith(true))).to.equal(undefined);
  });

  it('ends its pause if a restarted application waits for the first time entry', () => {
    const round = cluster.round;
    const phase: UnifyingPhase = {
      purpose: 'unify',
      name: 'draining',
      round,
      version: 'old',
      is_paused: true,
    };
    const next = (view: View): string =>
      stepUnifying({ ...state, phase, calls: 'drained' }, phase, { type: 'poll' }, view).state.phase.name;
    expect(next(viewWith(false))).to.equal('draining');
    expect(next(viewWith(true))).to.equal('serving');
  });
});

describe('an application whose log names no version', () => {
  const OWN = { version: 'v1', leader: undefined, is_unsupported: false };

  it('waits if its node or the leader will name one', () => {
    expect(awaitsName(OWN)).to.equal(true);
    expect(awaitsName({ ...OWN, leader: { version: 'v2' } })).to.equal(true);
  });

  it('does not wait if no name can be expected', () => {
    expect(awaitsName({ ...OWN, version: undefined })).to.equal(false);
    expect(awaitsName({ ...OWN, is_unsupported: true })).to.equal(false);
    expect(awaitsName({ ...OWN, leader: { version: undefined } })).to.equal(false);
  });
});

await loadMutantTests(import.meta.url);
