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
import { awaitTick } from '../../src/keep/files/file-system.js';
import { ChangesetError, encodeChangeset, MAX_CHUNK_BYTES } from '../../src/keep/sqlite/changeset.js';
import { REPLICA_FILES, replicaPath, Replica, readReplicaState } from '../../src/keep/replica/replica.js';
import { formatPromotion, formatChunk } from '../../src/keep/common/log-entries.js';
import { processIdentity, PositionFile } from '../../src/keep/replica/applied-position.js';
import { sparePath } from '../../src/keep/replica/spare-copy.js';

const SESSION = 7;
const PAGE_BYTES = 512;
const HOLD = formatPromotion({ epoch: 1, node: 1, session: SESSION });

/** Returns a chunk that fills page 1 with `text`. */
function change(no: number, text: string, is_last = true): string {
  const pages = [{ number: 1, before: undefined, after: Buffer.alloc(PAGE_BYTES, text) }];
  const [part = Buffer.alloc(0)] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
  return formatChunk({ epoch: 1, no, is_last, content: part.toString('base64url') });
}

describe('keep, a replica after a node restart', () => {
  let directory = '';
  /** The identity of the node process. Incrementing it simulates a restart. */
  let node = 1;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'paxosd-position-'))));
  afterEach(() => rmSync(directory, { recursive: true }));

  const database = (): string => replicaPath(directory, 0);
  const text = (): string => readFileSync(database(), 'latin1').slice(0, 3);

  /** Applies `log` to the replica, starting at the first entry that it needs. */
  function follow(log: readonly string[], replica = new Replica(directory, `${node}`)): Replica {
    for (const [entry, value] of log.entries())
      if (entry >= replica.first) expect(replica.handle(value, SESSION, entry)).to.equal('{"counts":1}');
    return replica;
  }

  const LOG = [HOLD, change(1, 'one'), change(2, 'two')];

  it('resumes from its existing files', () => {
    follow(LOG);
    const next = new Replica(directory, `${++node}`);
    expect(next.first).to.equal(3);
    expect(text()).to.equal('two');
    expect(readReplicaState(directory)?.epochs).to.include({ epoch: 1, no: 2, has_files: true });
    follow([...LOG, change(3, 'six')], next);
    expect(text()).to.equal('six');
  });

  it('reapplies a changeset that may be partly written', () => {
    const replica = follow(LOG.slice(0, 2));
    const { epochs } = readReplicaState(directory) ?? expect.fail('no epoch');
    // The state of a replica that was killed during a write.
    new PositionFile(join(directory, REPLICA_FILES.position), database, `${node}`).note(
      { entry: replica.first + 2, epochs, parts_bytes: 0 },
      true,
    );
    writeFileSync(database(), 'tw', { flag: 'r+' });
    const next = follow(LOG, new Replica(directory, `${++node}`));
    expect(next.first).to.equal(2);
    expect(text()).to.equal('two');
  });

  it('resumes in the middle of a multi-chunk changeset', () => {
    follow([...LOG, change(3, 'six', false)]);
    const parts = join(directory, REPLICA_FILES.parts);
    const kept = readFileSync(parts);
    // The next chunk was spooled, but the position was not updated.
    appendFileSync(parts, 'more\n');
    expect(new Replica(directory, `${++node}`).first).to.equal(4);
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
      rmSync(directory, { recursive: true });
      const killed = follow(LOG, new Replica(directory, `${++node}`));
      for (let entry = LOG.length; entry < end; entry++) killed.answer(log[entry]!, SESSION, entry);
      expect(follow(log, new Replica(directory, `${++node}`)).first).to.be.at.least(LOG.length);
      expect(readFileSync(database()).equals(Buffer.alloc(size * page_size, states[1]))).to.equal(true);
    }
  });

  it('keeps its spare copy up to date', () => {
    follow(LOG);
    copyFileSync(database(), sparePath(database()));
    follow([...LOG, change(3, 'six')], new Replica(directory, `${++node}`));
    expect(readFileSync(sparePath(database())).equals(readFileSync(database()))).to.equal(true);
  });

  it('identifies a node process by its start time too, because pids repeat in containers', () => {
    const startOf = (pid = 0): number => Number(/^\d+ (\d+)$/.exec(processIdentity(pid))?.[1]);
    const later = spawn('sleep', ['60']);
    try {
      expect(startOf(later.pid)).to.be.above(startOf(process.pid));
    } finally {
      later.kill('SIGKILL');
    }
  });

  it('discards a spare copy that was not truncated with its database', () => {
    follow(LOG);
    writeFileSync(sparePath(database()), Buffer.alloc(2 * PAGE_BYTES, readFileSync(database())));
    follow([...LOG, change(3, 'six')], new Replica(directory, `${++node}`));
    expect(existsSync(sparePath(database()))).to.equal(false);
  });

  it('restarts from entry 0 if the integrity of its files cannot be proved', () => {
    const position = join(directory, REPLICA_FILES.position);
    const faults: Record<string, () => void> = {
      'the database was modified': () => writeFileSync(database(), 'x', { flag: 'r+' }),
      'the database was replaced': () => {
        copyFileSync(database(), `${database()}.new`);
        renameSync(`${database()}.new`, database());
      },
      'the machine has rebooted': () => {
        const note = JSON.parse(readFileSync(position, 'utf8')) as object;
        writeFileSync(position, JSON.stringify({ ...note, boot: 'another' }));
      },
      'the position file is truncated': () => truncateSync(position, 99),
      'only the replica process has exited': () => node--,
    };
    for (const [why, inject] of Object.entries(faults)) {
      follow(LOG, new Replica(directory, `${++node}`));
      // With coarse timestamps, a change within the same tick leaves the modification time as it is.
      awaitTick();
      inject();
      expect(new Replica(directory, `${++node}`).first, why).to.equal(0);
      expect(readReplicaState(directory), why).to.equal(undefined);
    }
  });

  it('restarts from entry 0 after a changeset that did not apply', () => {
    const replica = follow(LOG);
    const before = Buffer.alloc(PAGE_BYTES, 'another state');
    const after = Buffer.from(before).fill('end', 0, 3);
    const pages = [{ number: 1, before, after }];
    const [part = before] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
    const content = part.toString('base64url');
    const value = formatChunk({ epoch: 1, no: 3, is_last: true, content });
    expect(() => replica.handle(value, SESSION, 3)).to.throw(ChangesetError);
    expect(new Replica(directory, `${++node}`).first).to.equal(0);
  });
});
