import { expect } from 'chai';
import { entry, type Entry } from '../../../src/core/types/ids.js';
import type { StoredSnapshot } from '../../../src/snapshots/snapshots.js';
import { SnapshotSelector } from '../../../src/cluster/snapshots/snapshot-selector.js';

/** Returns a selector with two snapshots, and the list of its selections. */
function saved(): { readonly states: SnapshotSelector; readonly chosen: Entry[] } {
  const all = [10, 20].map((at) => {
    return { name: `s${at}`, entry: entry(at), app_file: `s${at}.app`, app_bytes: 1, answers: [] };
  });
  const chosen: Entry[] = [];
  const newestLoadable = (isWanted: (snapshot: StoredSnapshot) => boolean = () => true) =>
    Promise.resolve(all.findLast(isWanted));
  const states = new SnapshotSelector(
    { newestLoadable } as never,
    () => undefined,
    (at) => chosen.push(at),
  );
  return { states, chosen };
}

describe('the snapshot from which an application starts (spec.md, "Snapshots")', () => {
  it('is the newest, the previous after three failures, none after six, and then the newest again', async () => {
    const { states, chosen } = saved();
    const files: (string | undefined)[] = [];
    for (let run = 0; run < 8; run++) {
      const state = await states.choose();
      files.push(state?.file);
      if (state !== undefined) states.failed(state);
    }
    const [newest, older] = ['s20.app', 's10.app'];
    expect(files).to.deep.equal([newest, newest, newest, older, older, older, undefined, newest]);
    expect(chosen).to.deep.equal([20, 20, 20, 10, 10, 10, 20]);
  });

  it('stays the newest one for a standby version', async () => {
    const { states } = saved();
    for (let run = 0; run < 5; run++) {
      const state = await states.choose(undefined, false);
      expect(state?.file).to.equal('s20.app');
      states.failed(state!);
    }
  });

  it('stays the newest one if the application exited for another reason', async () => {
    const { states } = saved();
    for (let run = 0; run < 5; run++) expect((await states.choose())?.file).to.equal('s20.app');
  });
});
