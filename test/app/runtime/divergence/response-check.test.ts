import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { ResponseCheck, differenceAt } from '../../../../src/app/runtime/divergence/response-check.js';
import { digestOf } from '../../../../src/app/runtime/divergence/digests.js';
import { MemoryRecord } from '../memory-record.js';

/** An application that clients were answered by, `told` of it where that is known, and another life of it for each row. */
function lives(told: readonly (string | undefined)[], ...all: readonly (readonly string[])[]): ResponseCheck {
  const record = new MemoryRecord();
  told.forEach((answer, i) => record.set(entry(i), answer === undefined ? 0 : digestOf(answer)));
  const check = new ResponseCheck(record);
  for (const life of all) {
    check.begin(entry(0));
    life.forEach((answer, i) => check.verify(entry(i), answer));
  }
  return check;
}

describe('server, an application held against what clients were answered', () => {
  const told = ['a', 'b', 'c'];

  it('has nothing against one that answers alike, whatever it says to what nobody was told', () => {
    const check = lives(told, [...told, 'new'], [...told, 'newer']);
    expect(check).to.deep.include({ verdict: undefined, mayAnswer: true, difference: undefined });
    expect(lives(['a', undefined, 'c'], ['a', 'anything', 'c']).verdict).to.equal(undefined);
  });

  it('has one answer again that differs, and bars another program', () => {
    const once = lives(told, ['a', 'x', 'y']);
    expect(once.difference).to.deep.equal(differenceAt(entry(1), 'x'));
    expect(once).to.deep.include({ verdict: 'suspected', mayAnswer: false });
    const twice = lives(told, ['a', 'x', 'y'], ['a', 'x', 'y']);
    expect(twice).to.deep.include({ verdict: 'changed', mayAnswer: false });
    twice.begin(entry(0));
    expect(twice.mayAnswer, 'a third life of it').to.equal(false);
  });

  it('notices one that answers nothing, or wishes something, where the other didn’t', () => {
    expect(lives(['a', ''], ['a', 'x']).verdict).to.equal('suspected');
    expect(lives(['a', 'x'], ['a', '']).verdict).to.equal('suspected');
    const record = new MemoryRecord();
    record.set(entry(0), digestOf('', 7));
    const check = new ResponseCheck(record);
    expect(check.verify(entry(0), '', 7)).to.equal(undefined);
    expect(check.verify(entry(0), '')).to.equal('suspected');
  });

  it('lets one go on that answers otherwise each time', () => {
    for (const second of [
      ['a', 'z', 'y'],
      ['w', 'x', 'y'],
    ]) {
      const check = lives(told, ['a', 'x', 'y'], second);
      expect(check).to.deep.include({ verdict: 'unsteady', mayAnswer: true });
    }
    const odd = lives(told, ['a', 'x', 'c'], ['a', 'b', 'x'], ['x', 'b', 'c']);
    expect(odd, 'alike now and then').to.deep.include({ verdict: 'unsteady', mayAnswer: true });
  });

  it('forgets it where the application was mended, or begins behind the difference', () => {
    expect(lives(told, ['a', 'x', 'c'], told).difference).to.equal(undefined);
    const check = lives(told, ['a', 'x', 'c'], ['a', 'x', 'c']);
    check.begin(entry(2));
    expect(check).to.deep.include({ verdict: undefined, mayAnswer: true, difference: undefined });
  });
});
