import { execFileSync } from 'node:child_process';
import { rename, writeFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { readIdentity } from '../../src/journal/identity.js';
import { Notes } from '../faults/releases/notes.js';
import { itIfEvery } from '../faults/support/mode.js';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../support/cluster.js';
import { PROJECT } from '../support/process.js';
import { needsPython } from '../support/python.js';
import { expectKeys, put, succeed } from '../support/restoring.js';

const STORED_NOTES = Array.from({ length: 659 }, (_, i) => `note ${i}`);

/** Unpacks an archive, and returns a node that has its data directory. */
async function unpack(all: Cluster, name: string): Promise<TestNode> {
  execFileSync('tar', ['-xzf', join(PROJECT, 'test/journal/released', name), '-C', all.folder]);
  const node = await all.another();
  await rename(join(all.folder, 'data'), node.directory);
  return node;
}

/** Starts the node on its free port instead of the stored address. */
const start = (node: TestNode, ...flags: readonly string[]): Promise<void> =>
  node.start('--listen', node.name, ...flags);

async function expectNotes(node: TestNode, notes: Notes): Promise<void> {
  await node.until('the program', ({ ready, kept }) => ready && typeof kept?.runs_on === 'string');
  await notes.write('new');
  expect(await notes.read()).to.deep.equal([...STORED_NOTES, 'new']);
}

describe('integration: data written by release 0.3.0 (test/journal/released/README.md)', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('opens in format 3 with the state and the active version of the application', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-version', 'v2'] });
    const node = await unpack(all, '0.3.0-app.tar.gz');
    expect(await readIdentity(node.directory)).to.include({ format: 3 });
    await start(node);
    await put(all, [node], 'new');
    await expectKeys(all, [node], 'v1', 'v2', 'new');
    expect(await node.status()).to.include({ deciding: 'v2' });
  });

  describe('with a replicated SQLite database', () => {
    needsPython();

    it('opens with its replica and working files', async () => {
      const all = await cluster({ nodes: 0 });
      const node = await unpack(all, '0.3.0-sqlite.tar.gz');
      // The marker identifies the working file by device and inode, which unpacking has changed.
      const database = join(all.folder, 'program/data.db');
      const { dev, ino } = await stat(database);
      await writeFile(`${database}.held`, `${dev} ${ino}\n`);
      const notes = await Notes.install(join(all.folder, 'program'));
      await start(node, ...notes.flags);
      await expectNotes(node, notes);
    });

    itIfEvery('is recovered on a new machine from its snapshot and log', async () => {
      const all = await cluster({ nodes: 0 });
      const { directory } = await unpack(all, '0.3.0-sqlite.tar.gz');
      const notes = await Notes.install(join(all.folder, 'new-machine'));
      const node = await all.another();
      await succeed(node, 'recover', directory, '--listen', node.name, '--data-dir', node.directory);
      await node.start(...notes.flags);
      await expectNotes(node, notes);
    });
  });
});
