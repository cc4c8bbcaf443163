import { expect } from 'chai';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeChangeset } from '../../src/keep/sqlite/changeset.js';
import { Replica } from '../../src/keep/replica/replica.js';
import { formatHold, formatChunk } from '../../src/keep/common/log-entries.js';
import { WorkingFiles } from '../../src/keep/program/working-files.js';

const SESSION = 7;

/** Two users who needn't exist. */
const [USER, OTHER] = [65_001, 65_002];

/** A copy of a database with one page, in epoch 1. */
function copyIn(folder: string): Replica {
  const copy = new Replica(folder);
  copy.handle(formatHold({ epoch: 1, node: 1, session: SESSION }), SESSION, 0);
  const page = { number: 1, before: undefined, after: Buffer.alloc(512) };
  const [part] = encodeChangeset({ page_size: 512, size: 1, pages: [page] });
  const content = part?.toString('base64url') ?? '';
  copy.handle(formatChunk({ epoch: 1, no: 1, is_last: true, content }), SESSION, 0);
  return copy;
}

describe('keep, the files of a program', () => {
  let folder = '';
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'paxosd-files-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  it('take the place of what the same cluster has left, with its rights, and of nothing else', async () => {
    const path = join(folder, 'data.db');
    const copy = copyIn(join(folder, 'kept'));
    const place = async (epoch: number, cluster?: string): Promise<string | undefined> => {
      copy.handle(formatHold({ epoch, node: 1, session: SESSION }), SESSION, 0);
      const moved = await new WorkingFiles([path], cluster).replace(join(folder, 'kept'), epoch);
      return moved?.map(({ to }) => to).join();
    };
    const write = (text: string): void => writeFileSync(path, text);
    expect(await place(1)).to.equal('');
    expect(statSync(path).mode & 0o400).to.equal(0o400);
    write('of the cluster');
    chmodSync(path, 0o640);
    expect(await place(2)).to.equal('');
    expect(statSync(path).mode & 0o777).to.equal(0o640);
    write('newer than the backup');
    expect(await place(3, 'restored')).to.equal(`${path}.before-1`);
    write('of the restored one');
    expect(await place(4, 'restored')).to.equal('');
    expect(readdirSync(folder).filter((name) => name.includes('before'))).to.have.length(1);
  });

  it('can lie in folders that nobody has made yet', async () => {
    copyIn(join(folder, 'kept'));
    const paths = ['pb_data/data.db', 'pb_log/auxiliary.db'].map((name) => join(folder, name));
    const files = new WorkingFiles(paths);
    files.unlock(files.lock() ?? expect.fail('somebody has it'));
    expect(await files.replace(join(folder, 'kept'), 1)).to.deep.equal([]);
    expect(readdirSync(join(folder, 'pb_data'))).to.include('data.db');
  });

  const asRoot = process.getuid?.() === 0 ? it : it.skip;
  asRoot('belong to the owner of the folder, or of the database that was there', async () => {
    const [kept, notes] = [join(folder, 'kept'), join(folder, 'notes')];
    mkdirSync(notes);
    chownSync(notes, USER, USER);
    const copy = copyIn(kept);
    const files = new WorkingFiles([join(notes, 'data.db')]);
    for (const [epoch, owner] of [USER, OTHER, OTHER].entries()) {
      copy.handle(formatHold({ epoch: epoch + 1, node: 1, session: SESSION }), SESSION, 0);
      expect(await files.replace(kept, epoch + 1)).to.deep.equal([]);
      expect(statSync(join(notes, 'data.db')).uid).to.equal(owner);
      chownSync(join(notes, 'data.db'), OTHER, OTHER);
    }
  });
});
