import { expect } from 'chai';
import { Differences } from '../../../src/app/upgrade/differences.js';
import { entry } from '../../../src/core/types/ids.js';
import { ApplicationMetadata } from '../../../src/journal/application-metadata.js';
import { DIRECTORY, newDisk } from '../../journal/support.js';

describe('versions whose responses differ', () => {
  const newLearner = () => ({ active_version: { version: 'v1', at: entry(1) } });
  const newDifferences = (
    learner: ReturnType<typeof newLearner>,
    note: Pick<ApplicationMetadata, 'blocked' | 'keep'> = { blocked: undefined, keep: async () => {} },
  ): Differences => new Differences(learner, note, () => undefined);

  it('stores the blocked versions for their activation, even while an earlier one is replayed', async () => {
    const storage = await newDisk();
    const note = await ApplicationMetadata.open(storage, DIRECTORY);
    const latest = { version: 'v2', at: entry(9) };
    const before = newDifferences({ active_version: latest }, note);
    before.merge({ at: latest.at, differing: 'v3 v4', accepted: '' });
    before.accept('v4');
    await note.keep({});

    const learner = newLearner();
    const after = newDifferences(learner, await ApplicationMetadata.open(storage, DIRECTORY));
    expect(after.awaitsAcceptance('v3')).to.equal(false);
    after.add('v2');
    learner.active_version = latest;
    expect(['v2', 'v3', 'v4'].filter((version) => after.awaitsAcceptance(version))).to.eql(['v3']);
  });

  it('blocks only that version, on every node, until it is accepted on one', () => {
    const [one, other] = [newDifferences(newLearner()), newDifferences(newLearner())];
    one.add('v2');
    other.merge(one.report);
    expect(['v2', 'v3'].map((version) => other.awaitsAcceptance(version))).to.eql([true, false]);
    other.accept('v3');
    expect(other.awaitsAcceptance('v2')).to.equal(true);
    other.accept('v2');
    one.merge(other.report);
    expect(one.awaitsAcceptance('v2')).to.equal(false);
  });

  it('ends an acceptance with the next activation, even if a peer still reports it', () => {
    const learner = newLearner();
    const differences = newDifferences(learner);
    differences.accept('v2');
    const { report } = differences;
    learner.active_version = { version: 'v3', at: entry(9) };
    differences.merge(report);
    differences.add('v2');
    expect(differences.awaitsAcceptance('v2')).to.equal(true);
  });
});
