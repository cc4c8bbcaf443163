import { expect } from 'chai';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { Archive } from '../../../src/backup/continuous/archive.js';
import { DirectoryStore } from '../../../src/object-store/directory-store.js';
import { describeError } from '../../../src/common/errors.js';
import { libc } from '../../../src/common/linux.js';
import { NOTE_FILE, readBackupNote, writeBackupNote } from '../../../src/server/backup/note.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { itSlow } from '../../support/depth.js';
import { useSystemFaults } from '../../support/system-faults.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { SWEEP_TIMEOUT_MS, sweepFaults } from '../fault-sweep.js';
import { FakeNode, MemoryStore } from './fake-node.js';

/** Uploads to a directory. Its `MemoryStore` is only the clock. */
class DirectoryNode extends FakeNode {
  override get archive(): Archive {
    return new Archive(new DirectoryStore(join(this.directory, 'store')), undefined);
  }
}

describe('continuous backup when the nth system call fails', function () {
  this.timeout(SWEEP_TIMEOUT_MS);
  const faults = useSystemFaults(libc);
  const root = useTempDirectory();

  /** A node with a snapshot and an attachment, and an empty store. */
  async function newNode(): Promise<DirectoryNode> {
    await rm(root(), { recursive: true });
    await mkdir(join(root(), 'store'), { recursive: true });
    const node = new DirectoryNode(new MemoryStore(), root());
    node.files.set(1, Buffer.from('a file'));
    node.write('a');
    node.first = (await node.save()).entry;
    node.can_save = false;
    node.write(await node.attach(Buffer.from('an attachment')));
    return node;
  }

  async function expectBackedUp(node: DirectoryNode): Promise<void> {
    expect(await node.restore()).to.deep.equal({ values: node.values, files: node.files });
    expect([node.uploader.progress?.reason, node.uploader.conflict]).to.deep.equal(['first', '']);
  }

  it('reports only restorable uploads, and completes them when the fault ends', () =>
    sweepFaults(faults(), async (fault) => {
      const node = await newNode();
      faults().arm(fault);
      const failure = await node.upload().then(() => undefined, describeError);
      faults().disarm();
      if (failure !== undefined) {
        expect(failure).to.include(fault.kind);
        const restored = await node.restore().then(({ values }) => values, describeError);
        if (typeof restored === 'string') expect(restored).to.include('contains no backup');
        else expect(restored).to.deep.equal(node.values);
        await node.upload('b');
      }
      await expectBackedUp(node);
    }));

  itSlow('does not take a fault for damage while it resumes, merges and verifies', () =>
    sweepFaults(faults(), async (fault) => {
      const node = await newNode();
      await node.upload();
      node.restartUploader();
      const { timeline } = node;
      faults().arm(fault);
      await node.upload('b').catch(() => undefined);
      await node.maintain(DAY_MS);
      faults().disarm();
      node.timeline = timeline;
      await node.upload('c');
      await expectBackedUp(node);
    }),
  );

  for (const name of ['', 'log']) {
    it(`repeats the failed flush of ${name === '' ? 'a new directory' : "an object's name"} before it relies on it`, async () => {
      const store = new DirectoryStore(root());
      const only = (call: string, path: string): boolean => call === 'fsync' && path === join(root(), name);
      faults().arm({ kind: 'EIO', is_lasting: true, skipped: 0, only });
      const put = (): Promise<string> =>
        store.put('log/a', Buffer.from('a'), { if_absent: true }).catch(describeError);
      expect(await put()).to.include('EIO');
      expect(await put()).to.include('EIO');
      expect(await store.list('').then(() => 'listed', describeError)).to.include('EIO');
      faults().disarm();
      expect(await put()).to.be.oneOf(['stored', 'exists']);
    });
  }

  it('does not take an unreadable note for a missing one', async () => {
    const note = { url: 'store', is_stored: true };
    await writeBackupNote(root(), note);
    await faults().sweep(async (fault) => {
      faults().arm(fault);
      const result = await readBackupNote(root()).catch(describeError);
      if (typeof result === 'string') expect(result).to.include(fault.kind);
      else expect(result).to.deep.equal(note);
    });
  });

  it('does not let a cluster with a damaged note replace the backup', async () => {
    await writeFile(join(root(), NOTE_FILE), '{"url');
    expect(await readBackupNote(root())).to.deep.equal({ may_replace: false });
  });
});
