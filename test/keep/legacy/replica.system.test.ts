import { expect } from 'chai';
import { linkSync, readFileSync, renameSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ChangesetError } from '../../../src/keep/common/errors.js';
import { REJECTED_FILE, replicaPath, SPOOL_FILE } from '../../../src/keep/legacy/changeset-replica.js';
import {
  EPOCH_FILE,
  Replica,
  readReplicaState,
  watchReplicaState,
} from '../../../src/keep/replica/replica.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { encodeChangeset, formatChangesetChunk, formatChangesetPromotion } from './encoder.js';
import { parseChunk } from '../../../src/keep/common/log-entries.js';

const SESSION = 7;
const PAGE_BYTES = 512;

/** More pages than fit into one chunk. */
const LARGE_PAGES = 2_000;
const HOLD = formatChangesetPromotion({ epoch: 1, node: 1, session: SESSION });

/** Returns a chunk that changes page 1 from one text to another. */
function change(no: number, before: string | undefined, after: string): string {
  const page = (text: string): Buffer => Buffer.alloc(PAGE_BYTES, text.padEnd(PAGE_BYTES));
  const pages = [{ number: 1, before: before === undefined ? undefined : page(before), after: page(after) }];
  const [content] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
  return formatChangesetChunk({
    epoch: 1,
    no,
    is_last: true,
    content: (content ?? Buffer.alloc(0)).toString('base64url'),
  });
}

/** Returns a changeset of two chunks, numbered from `no`. */
function partsOf(no: number): [string, string] {
  const pages = Array.from({ length: LARGE_PAGES }, (_, i) => ({
    number: i + 1,
    before: undefined,
    after: Buffer.alloc(PAGE_BYTES, `${i}`),
  }));
  const parts = [...encodeChangeset({ page_size: PAGE_BYTES, size: LARGE_PAGES, pages })];
  expect(parts).to.have.length(2);
  const [first = '', last = ''] = parts.map((part, i) =>
    formatChangesetChunk({ epoch: 1, no: no + i, is_last: i === 1, content: part.toString('base64url') }),
  );
  return [first, last];
}

describe('keep, the replica of a database', () => {
  const directory = useTempDirectory();

  const text = (): string => readFileSync(replicaPath(directory(), 0), 'latin1').trim();

  /** Starts a new replica, applies the log and returns the responses. */
  function applyEntry(...log: readonly string[]): string[] {
    const replica = new Replica(directory());
    return log.map((value) => replica.handle(value, SESSION, 0));
  }

  const MISMATCHED = [
    HOLD,
    change(1, undefined, 'one two three'),
    change(2, 'another state', 'another start'),
  ];

  it('fails on a changeset that does not apply, and after a restart responds that the epoch has ended', () => {
    expect(() => applyEntry(...MISMATCHED)).to.throw(ChangesetError, 'checksum');
    expect(applyEntry(...MISMATCHED).at(-1)).to.equal('{"over":1,"node":1}');
    expect(text()).to.equal('one two three');
    const next = formatChangesetPromotion({ epoch: 2, node: 2, session: 8 });
    expect(applyEntry(...MISMATCHED, next).at(-1)).to.equal('{"counts":2}');
  });

  it('applies a changeset after a restart if it failed only because the replica was corrupt', () => {
    expect(() => applyEntry(...MISMATCHED)).to.throw(ChangesetError);
    const log = [HOLD, change(1, undefined, 'one two three'), change(2, 'one two three', 'one two four')];
    expect(applyEntry(...log)).to.deep.equal(['{"counts":1}', '{"counts":1}', '{"counts":1}']);
    expect(text()).to.equal('one two four');
  });

  it('resumes from a snapshot taken in the middle of a changeset', async () => {
    const [first, last] = partsOf(2);
    const replica = new Replica(directory());
    for (const value of [HOLD, change(1, undefined, 'one'), first]) replica.handle(value, SESSION, 0);
    const state = join(directory(), 'state');
    await replica.save(state);
    const saved = readFileSync(state);
    const epochs = '{"epoch":1,"node":1,"session":7,"no":2,"unfinished":1,"has_files":true}';
    const head = `${epochs}\n${parseChunk(first)?.content}`;
    expect(saved.readBigUInt64LE()).to.equal(BigInt(head.length));
    expect(saved.toString('latin1', 8).trim()).to.equal(`${head}one`);
    const next = new Replica(directory());
    expect(readReplicaState(directory())).to.equal(undefined);
    await next.load(state);
    expect(readReplicaState(directory())?.epochs).to.include({
      epoch: 1,
      no: 2,
      unfinished: 1,
      has_files: true,
    });
    expect(text()).to.equal('one');
    expect(next.handle(last, SESSION, 0)).to.equal('{"counts":1}');
    expect(readFileSync(replicaPath(directory(), 0)).length).to.equal(LARGE_PAGES * PAGE_BYTES);
  });

  it('publishes a new version of its state, even with the inode and the timestamp of an earlier one', async () => {
    const replica = new Replica(directory());
    replica.handle(HOLD, SESSION, 0);
    const [path, reused, state] = [EPOCH_FILE, 'reused', 'state'].map((name) => join(directory(), name)) as [
      string,
      string,
      string,
    ];
    linkSync(path, reused);
    utimesSync(path, 1, 1);
    const before = readReplicaState(directory())!;
    await replica.save(state);
    await replica.load(state);
    // ext4 reuses inodes at once, and its timestamps may have only whole seconds.
    writeFileSync(reused, readFileSync(path));
    renameSync(reused, path);
    utimesSync(path, 1, 1);
    expect(readReplicaState(directory())!.version).not.to.equal(before.version);
  });

  it('rejects a changeset with an invalid chunk at its last chunk, also after loading a snapshot', async () => {
    const [, last] = partsOf(2);
    const wrong = formatChangesetChunk({ epoch: 1, no: 2, is_last: false, content: 'nonsense' });
    const log = [HOLD, change(1, undefined, 'one'), wrong];
    expect(() => applyEntry(...log, last)).to.throw(ChangesetError, 'its format is invalid');
    const [counts, over] = ['{"counts":1}', '{"over":1,"node":1}'];
    expect(applyEntry(...log, last, last)).to.deep.equal([counts, counts, counts, over, over]);
    const replica = new Replica(directory());
    for (const value of log) replica.handle(value, SESSION, 0);
    await replica.save(join(directory(), 'state'));
    const next = new Replica(directory());
    await next.load(join(directory(), 'state'));
    expect(next.handle(last, SESSION, 0)).to.equal(over);
    expect(text()).to.equal('one');
  });

  it('responds to the last chunk without rereading the spooled ones', () => {
    const [first, last] = partsOf(2);
    const replica = new Replica(directory());
    for (const value of [HOLD, change(1, undefined, 'one'), first]) replica.handle(value, SESSION, 0);
    const parts = join(directory(), SPOOL_FILE);
    renameSync(parts, `${parts}.away`);
    expect(replica.answer(last, SESSION, 0)).to.equal('{"counts":1}');
    renameSync(`${parts}.away`, parts);
    replica.finish();
    expect(readFileSync(replicaPath(directory(), 0))).to.have.length(LARGE_PAGES * PAGE_BYTES);
  });

  it('resumes from a snapshot taken during the initial transfer of several databases', async () => {
    const contents = partsOf(1).map((value) => parseChunk(value)?.content ?? '');
    const small = parseChunk(change(3, undefined, 'small'))?.content ?? '';
    const hold = formatChangesetPromotion({ epoch: 1, node: 1, session: SESSION, files: 2 });
    const values = [
      ...contents.map((content, i) => formatChangesetChunk({ epoch: 1, no: i + 1, is_last: false, content })),
      formatChangesetChunk({ epoch: 1, no: 3, is_last: true, content: small, file: 1 }),
    ];
    const state = join(directory(), 'state');
    for (const saved of [1, 2, 3]) {
      const replica = new Replica(directory());
      for (const value of [hold, ...values.slice(0, saved)]) replica.handle(value, SESSION, 0);
      await replica.save(state);
      const next = new Replica(directory());
      await next.load(state);
      for (const value of values.slice(saved)) {
        expect(next.handle(value, SESSION, 0)).to.equal('{"counts":1}');
      }
      expect(readReplicaState(directory())?.epochs).to.include({ has_files: true, files: 2 });
      const sizes = [0, 1].map((number) => readFileSync(replicaPath(directory(), number)).length);
      expect(sizes).to.deep.equal([LARGE_PAGES * PAGE_BYTES, PAGE_BYTES]);
      rmSync(state);
    }
  });

  it('discards a partial initial database when the next epoch begins', () => {
    const replica = new Replica(directory());
    const [first, last] = partsOf(1);
    for (const value of [HOLD, first]) replica.handle(value, SESSION, 0);
    const next = { epoch: 2, node: 2, session: 8 };
    expect(replica.handle(formatChangesetPromotion(next), next.session, 0)).to.equal('{"counts":2}');
    expect(readFileSync(replicaPath(directory(), 0))).to.have.length(0);
    for (const value of [first, last]) {
      const part = parseChunk(value) ?? expect.fail('no part');
      expect(replica.handle(formatChangesetChunk({ ...part, epoch: 2 }), next.session, 0)).to.equal(
        '{"counts":2}',
      );
    }
    expect(readReplicaState(directory())?.epochs.has_files).to.equal(true);
    expect(readFileSync(replicaPath(directory(), 0))).to.have.length(LARGE_PAGES * PAGE_BYTES);
  });

  it('loads a snapshot of the earlier format, which has all chunks in its header', async () => {
    const [first, last] = partsOf(1);
    const epochs = '{"epoch":1,"node":1,"session":7,"no":1,"unfinished":1,"has_files":false}';
    const head = Buffer.from(`${epochs}\n${parseChunk(first)?.content}`);
    const length = Buffer.alloc(8);
    length.writeBigUInt64LE(BigInt(head.length));
    writeFileSync(join(directory(), 'state'), Buffer.concat([length, head]));
    const replica = new Replica(directory());
    await replica.load(join(directory(), 'state'));
    expect(replica.handle(last, SESSION, 0)).to.equal('{"counts":1}');
    expect(readFileSync(replicaPath(directory(), 0)).length).to.equal(LARGE_PAGES * PAGE_BYTES);
  });

  it('does not treat an unreadable file as missing', () => {
    symlinkSync(REJECTED_FILE, join(directory(), REJECTED_FILE));
    expect(() => new Replica(directory())).to.throw('ELOOP');
  });

  it('requires a replacement if the primary has continued after a changeset that does not apply', () => {
    expect(() => applyEntry(...MISMATCHED)).to.throw(ChangesetError);
    expect(() => applyEntry(...MISMATCHED, change(3, 'another start', 'another end'))).to.throw(
      'paxosd replace',
    );
  });

  it('has no watch if the directory cannot be watched, so that the node polls it', () => {
    const file = join(directory(), 'no folder');
    writeFileSync(file, '');
    expect(watchReplicaState(file, () => undefined)).to.equal(undefined);
  });
});
