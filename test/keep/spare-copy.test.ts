import {
  closeSync,
  constants,
  copyFileSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { writeAt } from '../../src/keep/sqlite/pages.js';
import { MIN_SPARE_BYTES, takeSpare, SpareCopy, sparePath } from '../../src/keep/replica/spare-copy.js';
import { eventually } from '../support/process.js';
import { encodeChangeset, ChangesetCheck, writeChangeset } from '../../src/keep/sqlite/changeset.js';

const PAGE_BYTES = 4_096;
const PAGES = MIN_SPARE_BYTES / PAGE_BYTES;

describe('keep, the spare copy of a large database', () => {
  let directory = '';
  let file = 0;
  let spare: SpareCopy | undefined;
  const path = (name: string): string => join(directory, name);

  beforeEach(function () {
    directory = mkdtempSync(join(tmpdir(), 'paxosd-twin-'));
    writeFileSync(path('data.db'), Buffer.alloc(MIN_SPARE_BYTES, 'page'));
    file = openSync(path('data.db'), 'r+');
    try {
      copyFileSync(path('data.db'), path('shared'), constants.COPYFILE_FICLONE_FORCE);
    } catch {
      return;
    }
    this.skip();
  });
  afterEach(() => {
    spare?.close();
    closeSync(file);
    rmSync(directory, { recursive: true });
  });

  /** Writes a page as a replica does. */
  function change(number: number, text: string): void {
    const page = Buffer.alloc(PAGE_BYTES, text);
    spare?.poll();
    writeAt(file, (number - 1) * page.length, page);
    spare?.write((number - 1) * page.length, page);
  }

  const untilComplete = (): Promise<true> =>
    eventually('the spare copy', () => (existsSync(sparePath(path('data.db'))) ? true : undefined));
  const isEqual = (name: string): boolean => readFileSync(path(name)).equals(readFileSync(path('data.db')));

  it('receives all changes until a promotion takes it, and is then rebuilt', async () => {
    spare = new SpareCopy(path('data.db'), file);
    change(1, 'before');
    await eventually('its beginning', () => (existsSync(path('data.db.twin.part')) ? true : undefined));
    expect(takeSpare(path('data.db'), path('program.db')), 'the spare copy is incomplete').to.equal(false);
    for (const number of [1, PAGES / 2, PAGES, PAGES + 1]) change(number, 'meanwhile');
    await untilComplete();
    change(2, 'afterwards');
    expect(isEqual('data.db.twin')).to.equal(true);
    expect(takeSpare(path('data.db'), path('program.db'))).to.equal(true);
    change(3, 'by the program');
    expect(isEqual('program.db'), 'the promoted file is no longer updated').to.equal(false);
    await untilComplete();
    expect(isEqual('data.db.twin')).to.equal(true);
  });

  it('shrinks with the database', async () => {
    spare = new SpareCopy(path('data.db'), file);
    spare.poll();
    await untilComplete();
    const chunks = [...encodeChangeset({ page_size: PAGE_BYTES, size: 10, pages: [] })];
    const check = new ChangesetCheck(file);
    for (const chunk of chunks) check.take(chunk);
    const change = check.end(chunks);
    writeChangeset(file, change, spare);
    writeChangeset(file, change);
    expect(readFileSync(path('data.db.twin'))).to.have.length(10 * PAGE_BYTES);
  });
});
