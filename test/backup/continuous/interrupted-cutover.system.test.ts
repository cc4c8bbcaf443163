import { expect } from 'chai';
import { join } from 'node:path';
import { download } from '../../../src/backup/continuous/download.js';
import { chooseRestorePoint, readCatalog } from '../../../src/backup/continuous/restore-point.js';
import { readRecoverySource, startWarning } from '../../../src/backup/recovery-source.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

describe('continuous backup: a snapshot that the previous version saved during a cutover', () => {
  const directory = useTempDirectory();
  let node: FakeNode;
  /** The messages about the damaged objects that a restore has skipped. */
  let skipped: string[];

  beforeEach(async () => {
    skipped = [];
    node = new FakeNode(new MemoryStore(), directory());
    await node.upload('a');
  });

  /** Saves the snapshot of the cutover and an obsolete one, uploads the named ones, and activates a version. */
  async function upgrade(...uploaded: readonly string[]): Promise<void> {
    const { entry } = await node.save();
    await node.upload('b');
    if (uploaded.includes('cutover')) await node.maintain(DAY_MS);
    await node.save();
    await node.upload('c');
    if (uploaded.includes('obsolete')) await node.maintain(DAY_MS);
    node.activate(entry);
    await node.upload('d');
  }

  /** Checks that a restore has every write. Returns why its application could not start, if it could not. */
  async function restoreWarning(): Promise<string | undefined> {
    expect((await node.restore()).values).to.deep.equal(['a', 'b', 'c', 'd']);
    const { archive } = node;
    const copy = join(directory(), 'copy');
    const point = await chooseRestorePoint(archive, await readCatalog(archive), {});
    await download(archive, copy, { ...point, onSkipped: ({ message }) => skipped.push(message) });
    const source = await readRecoverySource(copy);
    await source.close();
    return startWarning(source);
  }

  for (const uploaded of ['none', 'obsolete']) {
    it(`is superseded at once if it is the newest ${uploaded === 'none' ? 'on the node' : 'in the store'}`, async () => {
      await upgrade(uploaded);
      expect(await node.maintenance.isUrgent()).to.equal(true);
      await node.maintain();
      expect(node.maintenance.error).to.equal('');
      expect(await restoreWarning()).to.equal(undefined);
    });
  }

  it('is reported, and retried within seconds, while the application cannot save', async () => {
    await upgrade('obsolete');
    node.can_save = false;
    await node.maintain();
    expect(node.maintenance.error).to.include('has not saved a snapshot yet');
    expect(node.maintenance.interval_ms).to.be.below(5_000);
    node.can_save = true;
    await node.maintain();
    expect(node.maintenance).to.include({ error: '', interval_ms: 60_000 });
    expect(await restoreWarning()).to.equal(undefined);
  });

  it('is neither uploaded nor reported if the store has the snapshot of the cutover', async () => {
    await upgrade('cutover');
    const { bases } = node.uploader.current!.history;
    node.can_save = false;
    await node.maintain(DAY_MS);
    expect(node.maintenance.error).to.equal('');
    expect(node.uploader.current!.history.bases).to.deep.equal(bases);
  });

  it('is not restored if the store has the snapshot of the cutover', async () => {
    await upgrade('cutover', 'obsolete');
    expect(await restoreWarning()).to.equal(undefined);
  });

  it('is restored with a warning if the log between the two snapshots is damaged', async () => {
    await upgrade('cutover', 'obsolete');
    const { bases, path } = node.uploader.current!.history;
    const between = path.find(({ end }) => end === bases.at(-1)!.entry)!;
    node.store.objects.set(between.key, Buffer.from('damaged'));
    expect(await restoreWarning()).to.include('needs a snapshot');
    expect(skipped.join()).to.include(between.key);
  });

  it('is restored with a warning if the snapshot of the cutover is damaged', async () => {
    await upgrade('cutover', 'obsolete');
    const key = node.uploader.current!.history.bases.at(-2)!.key!;
    node.store.objects.set(key, Buffer.from('damaged'));
    expect(await restoreWarning()).to.include('needs a snapshot');
    expect(skipped.join()).to.include(key);
  });
});
