import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { StandbyReloader, wantedStates } from '../../../src/app/upgrade/standby-reloader.js';
import { agent } from '../../support/make.js';

describe('reloading a standby application', () => {
  it("copies a peer's newer snapshot once the node knows all entries before it", () => {
    const copied: number[] = [];
    let known = 6;
    const reloader = new StandbyReloader({
      kept: () => [],
      saved: () => [{ member: agent(1), entry: entry(7) }],
      known: () => entry(known),
      wanted: () => () => true,
      copy: (least) => {
        copied.push(least);
        return Promise.resolve();
      },
      reload: () => undefined,
      now_ms: () => 0,
      log: () => undefined,
    });
    reloader.poll();
    expect(copied).to.deep.equal([]);
    known = 7;
    reloader.poll();
    expect(copied).to.deep.equal([7]);
  });
});

describe('the snapshots that an application should restart from', () => {
  const active = { version: 'new', from: entry(2608), at: entry(2609) };
  const defaults = {
    is_fresh: false,
    next: undefined,
    run: undefined,
    lacks_state: false,
    skips: [],
    first: entry(0),
  };
  const wanted = (changes: Partial<Parameters<typeof wantedStates>[0]>): number[] | undefined => {
    const kept = [entry(1576), entry(2028)];
    const isWanted = wantedStates({ ...defaults, kept, active_version: active, is_active: true, ...changes });
    return isWanted && [1576, 2028, 2608, 2700].filter((state) => isWanted(entry(state)));
  };

  it('are none for the active version', () => {
    expect(wanted({})).to.equal(undefined);
  });

  it('are those from the activation onwards if the active version has no usable local snapshot', () => {
    expect(wanted({ lacks_state: true })).to.deep.equal([2608, 2700]);
  });

  it('exclude those from before the start of the log', () => {
    expect(wanted({ lacks_state: true, first: entry(2609) })).to.deep.equal([2700]);
  });

  it('are any that are later than the loaded one for a standby version', () => {
    expect(wanted({ is_active: false, run: entry(2028) })).to.deep.equal([2608, 2700]);
  });
});
