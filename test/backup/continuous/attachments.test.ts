import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { readBackupKey } from '../../../src/backup/continuous/envelope.js';
import { describeError } from '../../../src/common/errors.js';
import { ATTACHMENTS_FORMAT } from '../../../src/core/types/configuration.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import {
  attachmentsPath,
  MAX_ATTACHMENT_BYTES,
  newAttachmentName,
} from '../../../src/snapshots/attachments.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

const failure = (work: Promise<unknown>): Promise<string> => work.then(() => 'no failure', describeError);

describe('attachments in a continuous backup', () => {
  const directory = useTempDirectory();
  let store: MemoryStore;
  let node: FakeNode;
  const attach = (text: string): Promise<string> => node.attach(Buffer.from(text));
  const stored = (): string[] => store.keys('/attachments/');

  beforeEach(async () => {
    store = new MemoryStore();
    node = new FakeNode(store, directory());
    await node.upload();
  });

  it('stores no segment and reports no progress until the store has all its attachments', async () => {
    const values = [await attach('one'), await attach('three')];
    const [{ uploaded }, segments] = [node.uploader.progress!, store.keys('/log/')];
    store.fault = (_operation, key) => (/attachments\/\d+-5-/.test(key) ? 'refused' : undefined);
    expect(await failure(node.upload(...values))).to.include('cannot put');
    expect([node.uploader.progress?.uploaded, store.keys('/log/')]).to.deep.equal([uploaded, segments]);
    store.fault = () => undefined;
    const { put } = store.requests;
    await node.upload();
    expect(store.requests.put - put, 'the second attachment and the segment').to.equal(2);
    expect((await node.restore()).values).to.deep.equal(values);
  });

  const localPath = (value: string): string =>
    join(attachmentsPath(directory()), (JSON.parse(value) as { part: string }).part);

  it('has the node repair a damaged local one', async () => {
    const value = await attach('one');
    await writeFile(localPath(value), 'two');
    node.repair = () => writeFile(localPath(value), 'one');
    await node.upload(value);
    expect((await node.restore()).values).to.deep.equal([value]);
  });

  it('starts a timeline from a later snapshot if no member has a local one intact', async () => {
    const value = await attach('one');
    await writeFile(localPath(value), 'two');
    expect(await failure(node.upload(value))).to.include(`${localPath(value)} is damaged`);
    expect((await node.restore()).values).to.deep.equal([]);
    await node.upload('a');
    expect(node.uploader.progress?.reason).to.equal('damaged');
    expect((await node.restore()).values).to.deep.equal([value, 'a']);
  });

  it('divides a large upload into segments', async () => {
    const [bytes, values] = [randomBytes(MAX_ATTACHMENT_BYTES), [] as string[]];
    for (let i = 0; i < 3; i++) values.push(await node.attach(bytes));
    await node.upload(...values);
    expect(store.keys('/log/')).to.have.length(1 + 2);
  });

  it("does not inspect an application's values", async () => {
    const value = JSON.stringify({ hold: 1, no: 1, part: newAttachmentName(Buffer.from('one')) });
    await node.upload(value);
    expect([stored(), (await node.restore()).values]).to.deep.equal([[], [value]]);
  });

  it('reveals neither the contents nor the checksum of an encrypted one', async () => {
    await writeFile(join(directory(), 'key'), 'k'.repeat(32));
    store = new MemoryStore();
    node = new FakeNode(store, directory(), await readBackupKey(join(directory(), 'key')));
    const bytes = randomBytes(1 << 18);
    await node.upload(await node.attach(bytes));
    const [key = ''] = stored();
    expect(key).to.not.include(newAttachmentName(bytes).split('.')[1]);
    expect(store.objects.get(key)!.includes(bytes.subarray(100, 116))).to.equal(false);
    expect((await node.restore()).values).to.have.length(1);
  });

  for (const [problem, damage] of [
    ['is missing', (key: string) => node.archive.delete(key)],
    ['does not match its checksum in the log', (key: string) => node.archive.put(key, Buffer.from('two'))],
  ] as const) {
    it(`refuses a restore if one ${problem}, and offers the last intact time`, async () => {
      await node.upload('a');
      await node.upload('b');
      await node.upload(await attach('one'));
      await node.upload('c');
      const [key = ''] = stored();
      await damage(key);
      const message = await failure(node.restore());
      expect(message).to.include(`${key} ${problem}. The backup can be restored up to --at`);
      const at_ms = Date.parse(/--at "(.*)"/.exec(message)![1]!);
      expect((await node.restore({ at_ms })).values).to.deep.equal(['a']);
    });

    for (const has_snapshot of [false, true]) {
      it(`starts a new timeline if verification finds that one ${has_snapshot ? 'after the last snapshot ' : ''}${problem}`, async () => {
        await node.upload('a');
        await node.save();
        if (has_snapshot) store.time_ms += DAY_MS;
        await node.upload(await attach('one'));
        await damage(stored()[0]!);
        await node.maintain();
        expect(node.uploader.progress?.reason).to.equal('damaged');
        expect((await node.restore()).values).to.deep.equal(node.values);
      });
    }
  }

  it('does not resume a timeline whose last segment lacks an attachment', async () => {
    await node.upload(await attach('one'));
    node.restartUploader();
    await node.upload();
    expect(node.uploader.progress?.reason).to.equal('first');
    store.objects.delete(stored()[0]!);
    node.restartUploader();
    await node.upload();
    expect(node.uploader.progress?.reason).to.equal('damaged');
    expect((await node.restore()).values).to.deep.equal(node.values);
  });

  it('raises a timeline of format 1 with the format of the log, so that release 0.4.0 refuses it', async () => {
    const [key = ''] = store.keys('timeline.json');
    const format = async (): Promise<number> => (await node.archive.getJson<{ format: number }>(key)).format;
    await node.archive.putJson(key, { ...(await node.cluster()), reason: 'first', ancestors: [] });
    node.restartUploader();
    await node.upload('a');
    expect(await format()).to.equal(1);
    // Even without an attachment: the replica of release 0.4.0 skips a chunk with a delta.
    node.log_format = ATTACHMENTS_FORMAT;
    store.fault = (_operation, other) => (other.includes('/log/') ? 'refused' : undefined);
    await failure(node.upload('b'));
    expect(await format()).to.equal(2);
  });

  it('expires an attachment only with the last segment that has its entry', async () => {
    node.retain_ms = 1;
    await node.upload(await attach('expired'));
    await node.upload('a');
    store.time_ms += DAY_MS;
    node.write(await attach('before the snapshot, in its segment'));
    await node.save();
    await node.upload('b');
    const [, retained] = stored();
    node.can_save = false;
    for (let day = 0; day < 4; day++) await node.maintain(DAY_MS + 1);
    expect(stored()).to.deep.equal([retained]);
  });
});
