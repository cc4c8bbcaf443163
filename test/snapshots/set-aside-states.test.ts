import { expect } from 'chai';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { entry } from '../../src/core/types/ids.js';
import { disk } from '../../src/journal/storage.js';
import { snapshotsPath } from '../../src/snapshots/files.js';
import { SetAsideStates, type StateKind } from '../../src/snapshots/set-aside-states.js';
import { useTempDirectory } from '../support/temp-directory.js';

describe('the states that repairs have set aside', () => {
  const directory = useTempDirectory();

  async function addAll(...kinds: readonly StateKind[]): Promise<SetAsideStates> {
    const states = new SetAsideStates(disk, directory());
    await mkdir(snapshotsPath(directory()));
    for (const [i, kind] of kinds.entries()) {
      const draft = join(directory(), 'draft');
      await writeFile(draft, `state ${i}`);
      await states.add(draft, { kind, from: entry(0), to: entry(i + 8) });
    }
    return states;
  }

  it("are bounded, and a follower's never displaces a leader's", async () => {
    const { states } = await addAll('leader', 'leader', 'leader', 'leader', 'leader', 'follower', 'follower');
    const names = ['leader-0-9', 'leader-0-10', 'leader-0-11', 'leader-0-12', 'follower-0-14'];
    expect(states.map(({ path }) => basename(path, '.differing'))).to.deep.equal(names);
    expect(await readFile(states[0]!.path, 'utf8')).to.equal('state 1');
  });

  it('are found after a restart, until the operator deletes them', async () => {
    await addAll('leader');
    const restarted = new SetAsideStates(disk, directory());
    await restarted.refresh();
    expect(restarted.states).to.have.length(1);
    await rm(restarted.states[0]!.path);
    await restarted.refresh();
    expect(restarted.states).to.deep.equal([]);
  });
});
