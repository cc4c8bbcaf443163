import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { createDirectories, planNodes, type NodePlan } from '../../../src/cli/cluster/cluster-layout.js';
import { deleteDirectories } from '../../../src/cli/cluster/cluster-reset.js';
import { describeError } from '../../../src/common/errors.js';
import { identityPath } from '../../../src/journal/segment.js';
import { lockDirectory } from '../../../src/journal/lock.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('paxosd cluster --reset', () => {
  const directory = useTempDirectory();
  const planOf = (nodes: number): NodePlan[] => planNodes({ nodes, basePort: 7001, dataDir: directory() });
  const inLast = (name: string): string => join(directory(), 'node-7003', name);

  beforeEach(() => createDirectories(planOf(3)));

  async function refusal(nodes = 3): Promise<string> {
    const text = await deleteDirectories(directory(), planOf(nodes)).then(() => 'deleted', describeError);
    expect(existsSync(identityPath(join(directory(), 'node-7001')))).to.equal(true);
    return text;
  }

  it("deletes the nodes' directories, also after an interruption, and nothing beside them", async () => {
    await writeFile(join(directory(), 'notes.txt'), '');
    await mkdir(inLast('app-files'));
    await writeFile(inLast('app-files/bank.db'), '');
    await rm(join(directory(), 'node-7001'), { recursive: true });
    expect(await deleteDirectories(directory(), planOf(3))).to.have.length(2);
    expect(await readdir(directory())).to.deep.equal(['notes.txt']);
  });

  it('deletes nothing if a directory has a file that no node creates', async () => {
    await writeFile(inLast('monday.db'), '');
    expect(await refusal()).to.include('monday.db was not created by the node');
  });

  it('deletes nothing while a node runs', async () => {
    const lock = await lockDirectory(inLast(''));
    expect(await refusal().finally(() => lock.release())).to.include('is in use');
  });

  it('deletes nothing of a cluster with other members', async () => {
    expect(await refusal(1)).to.include('belongs to a cluster of 3');
  });
});
