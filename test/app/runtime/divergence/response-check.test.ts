import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { ResponseCheck, differenceAt } from '../../../../src/app/runtime/divergence/response-check.js';
import { digestOf } from '../../../../src/app/runtime/divergence/digests.js';
import { MemoryRecord } from '../memory-record.js';

/** Checks one application run per list in `all` against the responses `sent`, where undefined means unknown. */
function checkRuns(
  sent: readonly (string | undefined)[],
  ...all: readonly (readonly string[])[]
): ResponseCheck {
  const record = new MemoryRecord();
  sent.forEach((response, i) => record.set(entry(i), response === undefined ? 0 : digestOf(response)));
  const check = new ResponseCheck(record);
  for (const run of all) {
    check.begin(entry(0));
    run.forEach((response, i) => check.verify(entry(i), response));
  }
  return check;
}

describe('checking responses against recorded digests', () => {
  const sent = ['a', 'b', 'c'];

  it('accepts matching responses, and any response for an entry without a digest', () => {
    const check = checkRuns(sent, [...sent, 'new'], [...sent, 'newer']);
    expect(check).to.deep.include({ verdict: undefined, may_answer: true, difference: undefined });
    expect(checkRuns(['a', undefined, 'c'], ['a', 'anything', 'c']).verdict).to.equal(undefined);
  });

  it('suspects the first difference, and blocks the application if a second run repeats it', () => {
    const once = checkRuns(sent, ['a', 'x', 'y']);
    expect(once.difference).to.deep.equal(differenceAt(entry(1), 'x'));
    expect(once).to.deep.include({ verdict: 'suspected', may_answer: false });
    const twice = checkRuns(sent, ['a', 'x', 'y'], ['a', 'x', 'y']);
    expect(twice).to.deep.include({ verdict: 'changed', may_answer: false });
    twice.begin(entry(0));
    expect(twice.may_answer, 'a third run').to.equal(false);
  });

  it('detects a difference in an empty response or in the requested actions', () => {
    expect(checkRuns(['a', ''], ['a', 'x']).verdict).to.equal('suspected');
    expect(checkRuns(['a', 'x'], ['a', '']).verdict).to.equal('suspected');
    const record = new MemoryRecord();
    record.set(entry(0), digestOf('', 7));
    const check = new ResponseCheck(record);
    expect(check.verify(entry(0), '', 7)).to.equal(undefined);
    expect(check.verify(entry(0), '')).to.equal('suspected');
  });

  it('blocks an application whose responses differ between runs', () => {
    for (const second of [
      ['a', 'z', 'y'],
      ['w', 'x', 'y'],
    ]) {
      const check = checkRuns(sent, ['a', 'x', 'y'], second);
      expect(check).to.deep.include({ verdict: 'nondeterministic', may_answer: false });
    }
    const odd = checkRuns(sent, ['a', 'x', 'c'], ['a', 'b', 'x'], ['x', 'b', 'c']);
    expect(odd, 'some responses match').to.deep.include({ verdict: 'nondeterministic', may_answer: false });
  });

  it('suspects again if the replay differs at an entry that the first run has not executed', () => {
    const check = checkRuns(sent);
    check.begin(entry(2));
    check.verify(entry(2), 'y');
    for (const verdict of ['suspected', 'changed']) {
      check.begin(entry(0));
      expect(check.verify(entry(1), 'x')).to.equal(verdict);
    }
  });

  it('clears the verdict when a later run matches or starts after the differing entry', () => {
    expect(checkRuns(sent, ['a', 'x', 'c'], sent).difference).to.equal(undefined);
    const check = checkRuns(sent, ['a', 'x', 'c'], ['a', 'x', 'c']);
    check.begin(entry(2));
    expect(check).to.deep.include({ verdict: undefined, may_answer: true, difference: undefined });
  });
});
