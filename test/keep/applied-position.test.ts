import { spawn } from 'node:child_process';
import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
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
import { ChangesetError, encodeChangeset, MAX_CHUNK_BYTES } from '../../src/keep/sqlite/changeset.js';
import { REPLICA_FILES, replicaPath, Replica, readReplicaState } from '../../src/keep/replica/replica.js';
import { formatHold, formatChunk } from '../../src/keep/common/log-entries.js';
import { processIdentity, PositionFile } from '../../src/keep/replica/applied-position.js';
import { sparePath } from '../../src/keep/replica/spare-copy.js';

const SESSION = 7;
const PAGE_BYTES = 512;
const HOLD = formatHold({ epoch: 1, node: 1, session: SESSION });

/** A change that has a page hold this text. */
function change(no: number, text: string, is_last = true): string {
  const pages = [{ number: 1, before: undefined, after: Buffer.alloc(PAGE_BYTES, text) }];
  const [part = Buffer.alloc(0)] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
  return formatChunk({ epoch: 1, no, is_last, content: part.toString('base64url') });
}

describe('keep, the copy of a node that starts again', () => {
  let folder = '';
  /** Each node is another process. */
  let node = 1;
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'paxosd-position-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  const database = (): string => replicaPath(folder, 0);
  const text = (): string => readFileSync(database(), 'latin1').slice(0, 3);

  /** Gives the copy so much of this log, from the entry on that it wants. */
  function follow(log: readonly string[], copy = new Replica(folder, `${node}`)): Replica {
    for (const [entry, value] of log.entries())
      if (entry >= copy.first) expect(copy.handle(value, SESSION, entry)).to.equal('{"counts":1}');
    return copy;
  }

  const LOG = [HOLD, change(1, 'one'), change(2, 'two')];

  it('goes on with the files that are there', () => {
    follow(LOG);
    const next = new Replica(folder, `${++node}`);
    expect(next.first).to.equal(3);
    expect(text()).to.equal('two');
    expect(readReplicaState(folder)?.epochs).to.include({ epoch: 1, no: 2, has_files: true });
    follow([...LOG, change(3, 'six')], next);
    expect(text()).to.equal('six');
  });

  it('gets a change again of which it may have a part', () => {
    const copy = follow(LOG.slice(0, 2));
    const { epochs } = readReplicaState(folder) ?? expect.fail('no epoch');
    // As a copy leaves it that is killed while it writes.
    new PositionFile(join(folder, REPLICA_FILES.position), database, `${node}`).note(
      { entry: copy.first + 2, epochs, parts_bytes: 0 },
      true,
    );
    writeFileSync(database(), 'tw', { flag: 'r+' });
    const next = follow(LOG, new Replica(folder, `${++node}`));
    expect(next.first).to.equal(2);
    expect(text()).to.equal('two');
  });

  it('goes on in the middle of a change', () => {
    follow([...LOG, change(3, 'six', false)]);
    const parts = join(folder, REPLICA_FILES.parts);
    const kept = readFileSync(parts);
    // The next part was written, and not noted.
    appendFileSync(parts, 'more\n');
    expect(new Replica(folder, `${++node}`).first).to.equal(4);
    expect(readFileSync(parts).equals(kept)).to.equal(true);
  });

  it('never completes a changeset with the spooled chunks of the next one, wherever a batch is interrupted', () => {
    const page_size = 65_536;
    const size = Math.ceil(MAX_CHUNK_BYTES / page_size);
    // The chunks of the second changeset are longer, so the size of the spool does not reveal the difference.
    const states = [Buffer.alloc(page_size, 1), randomBytes(page_size)];
    const log = [...LOG];
    for (const after of states) {
      const pages = Array.from({ length: size }, (_, i) => ({ number: i + 1, before: undefined, after }));
      for (const [i, part] of [...encodeChangeset({ page_size, size, pages })].entries())
        log.push(
          formatChunk({ epoch: 1, no: log.length, is_last: i > 0, content: part.toString('base64url') }),
        );
    }
    for (let end = LOG.length; end <= log.length; end++) {
      rmSync(folder, { recursive: true });
      const killed = follow(LOG, new Replica(folder, `${++node}`));
      for (let entry = LOG.length; entry < end; entry++) killed.answer(log[entry]!, SESSION, entry);
      expect(follow(log, new Replica(folder, `${++node}`)).first).to.be.at.least(LOG.length);
      expect(readFileSync(database()).equals(Buffer.alloc(size * page_size, states[1]))).to.equal(true);
    }
  });

  it('keeps the twin of its database', () => {
    follow(LOG);
    copyFileSync(database(), sparePath(database()));
    follow([...LOG, change(3, 'six')], new Replica(folder, `${++node}`));
    expect(readFileSync(sparePath(database())).equals(readFileSync(database()))).to.equal(true);
  });

  it('knows a node by its start, too, as all have the same number in a container', () => {
    const startOf = (pid = 0): number => Number(/^\d+ (\d+)$/.exec(processIdentity(pid))?.[1]);
    const later = spawn('sleep', ['60']);
    try {
      expect(startOf(later.pid)).to.be.above(startOf(process.pid));
    } finally {
      later.kill('SIGKILL');
    }
  });

  it('has no use for a twin that was not cut off when its database was', () => {
    follow(LOG);
    writeFileSync(sparePath(database()), Buffer.alloc(2 * PAGE_BYTES, readFileSync(database())));
    follow([...LOG, change(3, 'six')], new Replica(folder, `${++node}`));
    expect(existsSync(sparePath(database()))).to.equal(false);
  });

  it('begins anew if nobody can say that the files are whole', () => {
    const position = join(folder, REPLICA_FILES.position);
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
      follow(LOG, new Replica(folder, `${++node}`));
      spoil();
      expect(new Replica(folder, `${++node}`).first, why).to.equal(0);
      expect(readReplicaState(folder), why).to.equal(undefined);
    }
  });

  it('begins anew after a change that did not fit', () => {
    const copy = follow(LOG);
    const before = Buffer.alloc(PAGE_BYTES, 'another state');
    const after = Buffer.from(before).fill('end', 0, 3);
    const pages = [{ number: 1, before, after }];
    const [part = before] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
    const content = part.toString('base64url');
    const value = formatChunk({ epoch: 1, no: 3, is_last: true, content });
    expect(() => copy.handle(value, SESSION, 3)).to.throw(ChangesetError);
    expect(new Replica(folder, `${++node}`).first).to.equal(0);
  });
});
