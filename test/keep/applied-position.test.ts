import { spawn } from 'node:child_process';
import { expect } from 'chai';
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ChangeError, encodeChange } from '../../src/keep/sqlite/changeset.js';
import { COPY_FILES, copyPath, KeptCopy, readCopyState } from '../../src/keep/replica/replica.js';
import { writeHold, writePart } from '../../src/keep/common/log-entries.js';
import { lifeOf, PositionFile } from '../../src/keep/replica/applied-position.js';
import { twinOf } from '../../src/keep/replica/spare-copy.js';

const SESSION = 7;
const PAGE_BYTES = 512;
const HOLD = writeHold({ epoch: 1, node: 1, session: SESSION });

/** A change that has a page hold this text. */
function change(no: number, text: string, is_last = true): string {
  const pages = [{ number: 1, before: undefined, after: Buffer.alloc(PAGE_BYTES, text) }];
  const [part = Buffer.alloc(0)] = encodeChange({ page_size: PAGE_BYTES, size: 1, pages });
  return writePart({ epoch: 1, no, is_last, content: part.toString('base64url') });
}

describe('keep, the copy of a node that starts again', () => {
  let folder = '';
  /** Each node is another process. */
  let node = 1;
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'paxosd-position-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  const database = (): string => copyPath(folder, 0);
  const text = (): string => readFileSync(database(), 'latin1').slice(0, 3);

  /** Gives the copy so much of this log, from the entry on that it wants. */
  function follow(log: readonly string[], copy = new KeptCopy(folder, `${node}`)): KeptCopy {
    for (const [entry, value] of log.entries())
      if (entry >= copy.first) expect(copy.handle(value, SESSION, entry)).to.equal('{"counts":1}');
    return copy;
  }

  const LOG = [HOLD, change(1, 'one'), change(2, 'two')];

  it('goes on with the files that are there', () => {
    follow(LOG);
    const next = new KeptCopy(folder, `${++node}`);
    expect(next.first).to.equal(3);
    expect(text()).to.equal('two');
    expect(readCopyState(folder)?.epochs).to.include({ epoch: 1, no: 2, has_files: true });
    follow([...LOG, change(3, 'six')], next);
    expect(text()).to.equal('six');
  });

  it('gets a change again of which it may have a part', () => {
    const copy = follow(LOG.slice(0, 2));
    const { epochs } = readCopyState(folder) ?? expect.fail('no epoch');
    // As a copy leaves it that is killed while it writes.
    new PositionFile(join(folder, COPY_FILES.position), database, `${node}`).note(
      { entry: copy.first + 2, epochs, parts_bytes: 0 },
      true,
    );
    writeFileSync(database(), 'tw', { flag: 'r+' });
    const next = follow(LOG, new KeptCopy(folder, `${++node}`));
    expect(next.first).to.equal(2);
    expect(text()).to.equal('two');
  });

  it('goes on in the middle of a change', () => {
    follow([...LOG, change(3, 'six', false)]);
    const parts = join(folder, COPY_FILES.parts);
    const kept = readFileSync(parts);
    // The next part was written, and not noted.
    appendFileSync(parts, 'more\n');
    expect(new KeptCopy(folder, `${++node}`).first).to.equal(4);
    expect(readFileSync(parts).equals(kept)).to.equal(true);
  });

  it('keeps the twin of its database', () => {
    follow(LOG);
    copyFileSync(database(), twinOf(database()));
    follow([...LOG, change(3, 'six')], new KeptCopy(folder, `${++node}`));
    expect(readFileSync(twinOf(database())).equals(readFileSync(database()))).to.equal(true);
  });

  it('knows a node by its start, too, as all have the same number in a container', () => {
    const startOf = (pid = 0): number => Number(/^\d+ (\d+)$/.exec(lifeOf(pid))?.[1]);
    const later = spawn('sleep', ['60']);
    try {
      expect(startOf(later.pid)).to.be.above(startOf(process.pid));
    } finally {
      later.kill('SIGKILL');
    }
  });

  it('has no use for a twin that was not cut off when its database was', () => {
    follow(LOG);
    writeFileSync(twinOf(database()), Buffer.alloc(2 * PAGE_BYTES, readFileSync(database())));
    follow([...LOG, change(3, 'six')], new KeptCopy(folder, `${++node}`));
    expect(existsSync(twinOf(database()))).to.equal(false);
  });

  it('begins anew if nobody can say that the files are whole', () => {
    const position = join(folder, COPY_FILES.position);
    const spoilt: Record<string, () => void> = {
      'somebody has written into the database': () => writeFileSync(database(), 'x', { flag: 'r+' }),
      'it is another file': () => {
        copyFileSync(database(), `${database()}.new`);
        renameSync(`${database()}.new`, database());
      },
      'the machine has started anew': () => {
        const note = JSON.parse(readFileSync(position, 'utf8')) as object;
        writeFileSync(position, JSON.stringify({ ...note, boot: 'another' }));
      },
      'the note is cut off': () => truncateSync(position, 99),
      'the node is the same, and its copy has ended': () => node--,
    };
    for (const [why, spoil] of Object.entries(spoilt)) {
      follow(LOG, new KeptCopy(folder, `${++node}`));
      spoil();
      expect(new KeptCopy(folder, `${++node}`).first, why).to.equal(0);
      expect(readCopyState(folder), why).to.equal(undefined);
    }
  });

  it('begins anew after a change that did not fit', () => {
    const copy = follow(LOG);
    const before = Buffer.alloc(PAGE_BYTES, 'another state');
    const after = Buffer.from(before).fill('end', 0, 3);
    const pages = [{ number: 1, before, after }];
    const [part = before] = encodeChange({ page_size: PAGE_BYTES, size: 1, pages });
    const content = part.toString('base64url');
    const value = writePart({ epoch: 1, no: 3, is_last: true, content });
    expect(() => copy.handle(value, SESSION, 3)).to.throw(ChangeError);
    expect(new KeptCopy(folder, `${++node}`).first).to.equal(0);
  });
});
