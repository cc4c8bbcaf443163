import { expect } from 'chai';

import { findSuccessor } from '../../../src/backup/continuous/successor.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

/** The timeline of the cluster that has taken over the backup of `node`. */
async function successorOf(node: FakeNode): Promise<string | undefined> {
  return (await findSuccessor(node.archive, await node.cluster(), await node.state()))?.timeline;
}

async function restore(node: FakeNode, how: Parameters<FakeNode['replacement']>[0] = {}): Promise<FakeNode> {
  const restored = await node.replacement(how);
  restored.before = [...node.before, { cluster: 'c'.repeat(32), entry: restored.log.length }];
  return restored;
}

describe('continuous backup: the successor of a cluster', () => {
  const root = useTempDirectory();
  let store: MemoryStore;
  let old: FakeNode;
  let first_ms: number;

  beforeEach(async () => {
    store = new MemoryStore();
    old = new FakeNode(store, root());
    await old.upload();
    first_ms = await old.upload('a');
    await old.upload('b');
  });

  it('is not a restored copy that uploads nothing', async () => {
    (await restore(old)).write('c');
    expect(await successorOf(old)).to.equal(undefined);
  });

  for (const kind of ['of the latest state', 'by --restore-if-empty', 'of an earlier time', 'by recover']) {
    it(`is the result of a restore ${kind}, and never the reverse`, async () => {
      const how = kind === 'of an earlier time' ? { at_ms: first_ms } : {};
      const restored = await restore(old, kind === 'by --restore-if-empty' ? 'automatic' : how);
      if (kind === 'by recover') Object.assign(restored, { timeline: undefined, head: undefined });
      expect(await successorOf(restored)).to.equal(undefined);
      await restored.upload('c');
      expect([await successorOf(old), await successorOf(restored)]).to.deep.equal([
        restored.timeline,
        undefined,
      ]);
    });
  }

  it('is found if the log had no name at the restore point', async () => {
    const restored = await old.replacement({});
    await restored.upload('c');
    expect(await successorOf(old)).to.equal(restored.timeline);
  });

  it('remains after the old cluster has uploaded again, even if that was restored itself', async () => {
    const second = await restore(old);
    await second.upload('c');
    const third = await restore(second);
    await third.upload('d');
    second.restartUploader();
    await second.upload('x');
    expect(second.uploader.conflict).to.include('needs --timeline');
    expect([await successorOf(second), await successorOf(third)]).to.deep.equal([third.timeline, undefined]);
  });

  it('may be restored from a time before the cluster began', async () => {
    const second = await restore(old);
    await second.upload('c');
    const third = await restore(old, { at_ms: first_ms });
    expect(await successorOf(third)).to.equal(undefined);
    await third.upload('d');
    expect([await successorOf(second), await successorOf(third)]).to.deep.equal([third.timeline, undefined]);
  });

  it('is never a replaced cluster that uploads again, although that began later in the log', async () => {
    const second = await restore(old);
    await second.upload('c');
    const third = await restore(old, { at_ms: first_ms });
    await third.upload('d');
    second.restartUploader();
    await second.upload('x');
    expect([await successorOf(second), await successorOf(third)]).to.deep.equal([third.timeline, undefined]);

    const fourth = await restore(third, { name: second.timeline! });
    await fourth.upload('e');
    expect([await successorOf(third), await successorOf(fourth)]).to.deep.equal([fourth.timeline, undefined]);
  });

  it('is found during its first upload, unless the old cluster has continued since', async () => {
    const restored = await restore(old, { at_ms: first_ms });
    store.fault = (operation, key) => (operation === 'put' && key.includes('/log/') ? 'refused' : undefined);
    await restored.upload('c').catch(() => undefined);
    store.fault = () => undefined;
    expect(await successorOf(old))
      .to.be.a('string')
      .and.not.equal(old.timeline);
    await old.upload('x');
    expect(await successorOf(old)).to.equal(undefined);
  });

  it('is gone once its timeline is moved out of the store, and the old cluster then starts another', async () => {
    const copy = await restore(old);
    await copy.upload('test');
    for (const key of store.keys(copy.timeline!)) store.objects.delete(key);
    expect(await successorOf(old)).to.equal(undefined);
    old.restartUploader();
    await old.upload('c');
    expect((await old.restore()).values).to.deep.equal(['a', 'b', 'c']);
  });

  it('leaves no advice to restore an older timeline once it is moved out of the store', async () => {
    old.was_interrupted = true;
    old.restartUploader();
    await old.upload('c');
    old.first = (await old.save()).entry;
    await old.upload('d');
    const copy = await restore(old);
    await copy.upload('test');
    for (const key of store.keys(copy.timeline!)) store.objects.delete(key);
    old.restartUploader();
    const failure = await old.upload('e').catch(String);
    expect(failure).to.include(`timeline ${old.timeline} is missing`).and.not.include('paxosd restore');
  });
});
