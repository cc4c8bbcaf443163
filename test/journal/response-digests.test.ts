import { expect } from 'chai';
import { mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { entry } from '../../src/core/types/ids.js';
import { ResponseDigests } from '../../src/journal/response-digests.js';
import { disk } from '../../src/journal/storage.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { MemoryStorage } from './memory-storage.js';

describe('journal, response digests', () => {
  const directory = useTempDirectory();
  const notes: string[] = [];
  const open = (): Promise<ResponseDigests> =>
    ResponseDigests.open(disk, directory(), (_level, code) => void notes.push(code));

  beforeEach(() => {
    notes.length = 0;
  });

  it('keeps digests across a restart, except those that were cut', async () => {
    const first = await open();
    for (let at = 0; at < 3_000; at++) first.set(entry(at), at % 7);
    await first.write();
    first.set(entry(2), 99);
    first.cut(entry(2_500));
    await first.close();
    const second = await open();
    const known = [1, 2, 3, 7, 2_499, 2_500, 2_999, 9_000_000].map((at) => second.get(entry(at)));
    expect(known).to.deep.equal([1, 99, 3, 0, 2_499 % 7, 0, 0, 0]);
    expect(second.end).to.be.within(2_495, 2_500);
    expect(notes).to.deep.equal([]);
  });

  it('bounds the file size and keeps the newest digests', async () => {
    const record = await open();
    for (const at of [5, 1_000_000, 3_000_000, 6]) record.set(entry(at), at);
    await record.close();
    expect((await stat(join(directory(), 'answers'))).size).to.be.at.most(4 * 1024 * 1024);
    const again = await open();
    expect(again.get(entry(3_000_000))).to.equal(3_000_000);
    expect(again.end).to.equal(3_000_001);
    again.set(entry(3_000_000 + 1024 * 1021), 8);
    expect(again.get(entry(3_000_000))).to.equal(0);
  });

  it('opens its file once under concurrent calls', async () => {
    const record = await open();
    record.set(entry(1), 5);
    await Promise.all([record.prepare(), record.write()]);
    expect(notes).to.deep.equal([]);
    await record.close();
    expect((await open()).get(entry(1))).to.equal(5);
  });

  it('leaves no file open if it is closed while opening', async () => {
    const storage = new MemoryStorage();
    const record = await ResponseDigests.open(storage, directory(), () => undefined);
    const prepared = record.prepare();
    await record.close();
    await prepared;
    expect(storage.open_files).to.deep.equal([]);
  });

  it('treats digests in corrupt blocks as unknown', async () => {
    const record = await open();
    for (let at = 0; at < 3_000; at++) record.set(entry(at), 5);
    await record.close();
    const path = join(directory(), 'answers');
    const bytes = await readFile(path);
    bytes.writeUInt8(1, 5_000);
    await writeFile(path, bytes.subarray(0, -1));
    const again = await open();
    expect([0, 1_500, 2_999].map((at) => again.get(entry(at)))).to.deep.equal([5, 0, 0]);
  });

  it('logs once and does not throw if the file cannot be written', async () => {
    const record = await open();
    await mkdir(join(directory(), 'answers'));
    for (const at of [1, 2]) {
      record.set(entry(at), 5);
      await record.write();
    }
    await record.close();
    expect(notes).to.deep.equal(['answer-record']);
  });
});
