import { expect } from 'chai';
import { entry } from '../../../src/core/types/ids.js';
import { StandbyReloader, wantedStates } from '../../../src/app/upgrade/standby-reloader.js';
import { agent } from '../../support/make.js';

describe('server, an application that waits begins with the newest state', () => {
  it('as soon as its node knows all that has led to that', () => {
    const copied: number[] = [];
    let known = 6;
    const renewal = new StandbyReloader({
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
    renewal.poll();
    expect(copied).to.deep.equal([]);
    known = 7;
    renewal.poll();
    expect(copied).to.deep.equal([7]);
  });
});

describe('server, states with which an application had better begin', () => {
  const deciding = { version: 'new', from: entry(2608), at: entry(2609) };
  const nothing = { is_fresh: false, next: undefined, life: undefined, lacks_state: false, skips: [] };
  const wanted = (changes: Partial<Parameters<typeof wantedStates>[0]>): number[] | undefined => {
    const kept = [entry(1576), entry(2028)];
    const isWanted = wantedStates({ ...nothing, kept, deciding, decides: true, ...changes });
    return isWanted && [1576, 2028, 2608, 2700].filter((state) => isWanted(entry(state)));
  };

  it('are none if it answers clients', () => {
    expect(wanted({})).to.equal(undefined);
  });

  it('are those of others if its version has taken over without it, and it may begin with none that is here', () => {
    expect(wanted({ lacks_state: true })).to.deep.equal([2608, 2700]);
  });

  it('are later ones if another version decides', () => {
    expect(wanted({ decides: false, life: entry(2028) })).to.deep.equal([2608, 2700]);
  });
});
