import { expect } from 'chai';
import { BacklogWatch, type BacklogSample } from '../../../src/server/monitoring/backlog-watch.js';

function backlogAfter(seconds: number, sampleAt: (s: number) => BacklogSample | undefined): unknown {
  const watch = new BacklogWatch();
  for (let s = 0; s <= seconds; s++) watch.add(sampleAt(s));
  return watch.backlog;
}

describe('the backlog of an application', () => {
  it('is reported once requests have been queued for ten seconds without a break', () => {
    const sample = (s: number): BacklogSample => ({ committed: 20 * s + 20, done: 20 * s, queued: 50 });
    expect(backlogAfter(9, sample)).to.equal(undefined);
    expect(backlogAfter(10, sample)).to.deep.equal({ entries: 20, queued: 50 });
    expect(backlogAfter(30, (s) => ({ ...sample(s), queued: s % 8 }))).to.equal(undefined);
  });

  it('is reported for a follower that is ten seconds behind, however many entries that is', () => {
    const lagging = (s: number): BacklogSample => ({ committed: 2 * s, done: s, queued: 0 });
    expect(backlogAfter(20, lagging)).to.equal(undefined);
    expect(backlogAfter(21, lagging)).to.deep.equal({ entries: 21, queued: 0 });
    expect(backlogAfter(60, (s) => ({ committed: 1e5 * (s + 1), done: 1e5 * s, queued: 0 }))).to.equal(
      undefined,
    );
  });

  it('is forgotten when the application stops serving', () => {
    expect(backlogAfter(20, (s) => (s === 15 ? undefined : { committed: 9, done: 0, queued: 1 }))).to.equal(
      undefined,
    );
  });
});
