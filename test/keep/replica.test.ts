import { expect } from 'chai';
import { mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ChangesetError, encodeChangeset } from '../../src/keep/sqlite/changeset.js';
import {
  REPLICA_FILES,
  replicaPath,
  Replica,
  readReplicaState,
  watchReplicaState,
} from '../../src/keep/replica/replica.js';
import { parseChunk, formatHold, formatChunk } from '../../src/keep/common/log-entries.js';

const SESSION = 7;
const PAGE_BYTES = 512;

/** More than fit into one part. */
const LARGE_PAGES = 2_000;
const HOLD = formatHold({ epoch: 1, node: 1, session: SESSION });

/** A change of one page that takes it from one text to another. */
function change(no: number, before: string | undefined, after: string): string {
  const page = (text: string): Buffer => Buffer.alloc(PAGE_BYTES, text.padEnd(PAGE_BYTES));
  const pages = [{ number: 1, before: before === undefined ? undefined : page(before), after: page(after) }];
  const [content] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
  return formatChunk({
    epoch: 1,
    no,
    is_last: true,
    content: (content ?? Buffer.alloc(0)).toString('base64url'),
  });
}

/** A change that comes in two parts, the first with this number. */
function partsOf(no: number): [string, string] {
  const pages = Array.from({ length: LARGE_PAGES }, (_, i) => ({
    number: i + 1,
    before: undefined,
    after: Buffer.alloc(PAGE_BYTES, `${i}`),
  }));
  const parts = [...encodeChangeset({ page_size: PAGE_BYTES, size: LARGE_PAGES, pages })];
  expect(parts).to.have.length(2);
  const [first = '', last = ''] = parts.map((part, i) =>
    formatChunk({ epoch: 1, no: no + i, is_last: i === 1, content: part.toString('base64url') }),
  );
  return [first, last];
}

describe('keep, the copy of a node', () => {
  let folder = '';
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'paxosd-copy-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  const text = (): string => readFileSync(join(folder, REPLICA_FILES.database), 'latin1').trim();

  /** The answers of a new life of the copy. */
  function applyEntry(...log: readonly string[]): string[] {
    const copy = new Replica(folder);
    return log.map((value) => copy.handle(value, SESSION, 0));
  }

  const UNFIT = [HOLD, change(1, undefined, 'one two three'), change(2, 'another state', 'another start')];

  it('begins anew at a change that does not fit, and then says that the epoch is over', () => {
    expect(() => applyEntry(...UNFIT)).to.throw(ChangesetError, 'checksum');
    expect(applyEntry(...UNFIT).at(-1)).to.equal('{"over":1,"node":1}');
    expect(text()).to.equal('one two three');
    const next = formatHold({ epoch: 2, node: 2, session: 8 });
    expect(applyEntry(...UNFIT, next).at(-1)).to.equal('{"counts":2}');
  });

  it('carries a change out that did not fit a copy which somebody had spoilt', () => {
    expect(() => applyEntry(...UNFIT)).to.throw(ChangesetError);
    const log = [HOLD, change(1, undefined, 'one two three'), change(2, 'one two three', 'one two four')];
    expect(applyEntry(...log)).to.deep.equal(['{"counts":1}', '{"counts":1}', '{"counts":1}']);
    expect(text()).to.equal('one two four');
  });

  it('goes on from a saved state, in the middle of a change, too', async () => {
    const [first, last] = partsOf(2);
    const copy = new Replica(folder);
    for (const value of [HOLD, change(1, undefined, 'one'), first]) copy.handle(value, SESSION, 0);
    const state = join(folder, 'state');
    await copy.save(state);
    const saved = readFileSync(state);
    const epochs = '{"epoch":1,"node":1,"session":7,"no":2,"unfinished":1,"has_files":true}';
    const head = `${epochs}\n${parseChunk(first)?.content}`;
    expect(saved.readBigUInt64LE()).to.equal(BigInt(head.length));
    expect(saved.toString('latin1', 8).trim()).to.equal(`${head}one`);
    const next = new Replica(folder);
    expect(readReplicaState(folder)).to.equal(undefined);
    await next.load(state);
    expect(readReplicaState(folder)?.epochs).to.include({ epoch: 1, no: 2, unfinished: 1, has_files: true });
    expect(text()).to.equal('one');
    expect(next.handle(last, SESSION, 0)).to.equal('{"counts":1}');
    expect(readFileSync(join(folder, REPLICA_FILES.database)).length).to.equal(LARGE_PAGES * PAGE_BYTES);
  });

  it('refuses a change at its last part, whichever part is wrong, and wherever the copy has begun', async () => {
    const [, last] = partsOf(2);
    const wrong = formatChunk({ epoch: 1, no: 2, is_last: false, content: 'nonsense' });
    const log = [HOLD, change(1, undefined, 'one'), wrong];
    expect(() => applyEntry(...log, last)).to.throw(ChangesetError, 'its format is invalid');
    const [counts, over] = ['{"counts":1}', '{"over":1,"node":1}'];
    expect(applyEntry(...log, last, last)).to.deep.equal([counts, counts, counts, over, over]);
    const copy = new Replica(folder);
    for (const value of log) copy.handle(value, SESSION, 0);
    await copy.save(join(folder, 'state'));
    const next = new Replica(folder);
    await next.load(join(folder, 'state'));
    expect(next.handle(last, SESSION, 0)).to.equal(over);
    expect(text()).to.equal('one');
  });

  it('answers the last part of a change without reading the others again', () => {
    const [first, last] = partsOf(2);
    const copy = new Replica(folder);
    for (const value of [HOLD, change(1, undefined, 'one'), first]) copy.handle(value, SESSION, 0);
    const parts = join(folder, REPLICA_FILES.parts);
    renameSync(parts, `${parts}.away`);
    expect(copy.answer(last, SESSION, 0)).to.equal('{"counts":1}');
    renameSync(`${parts}.away`, parts);
    copy.finish();
    expect(readFileSync(replicaPath(folder, 0))).to.have.length(LARGE_PAGES * PAGE_BYTES);
  });

  it('goes on from a state that was saved while its databases came for the first time', async () => {
    const contents = partsOf(1).map((value) => parseChunk(value)?.content ?? '');
    const small = parseChunk(change(3, undefined, 'small'))?.content ?? '';
    const hold = formatHold({ epoch: 1, node: 1, session: SESSION, files: 2 });
    const values = [
      ...contents.map((content, i) => formatChunk({ epoch: 1, no: i + 1, is_last: false, content })),
      formatChunk({ epoch: 1, no: 3, is_last: true, content: small, file: 1 }),
    ];
    const state = join(folder, 'state');
    for (const saved of [1, 2, 3]) {
      const copy = new Replica(folder);
      for (const value of [hold, ...values.slice(0, saved)]) copy.handle(value, SESSION, 0);
      await copy.save(state);
      const next = new Replica(folder);
      await next.load(state);
      for (const value of values.slice(saved))
        expect(next.handle(value, SESSION, 0)).to.equal('{"counts":1}');
      expect(readReplicaState(folder)?.epochs).to.include({ has_files: true, files: 2 });
      const sizes = [0, 1].map((number) => readFileSync(replicaPath(folder, number)).length);
      expect(sizes).to.deep.equal([LARGE_PAGES * PAGE_BYTES, PAGE_BYTES]);
      rmSync(state);
    }
  });

  it('begins anew with a database whose first change another epoch has cut off', () => {
    const copy = new Replica(folder);
    const [first, last] = partsOf(1);
    for (const value of [HOLD, first]) copy.handle(value, SESSION, 0);
    const next = { epoch: 2, node: 2, session: 8 };
    expect(copy.handle(formatHold(next), next.session, 0)).to.equal('{"counts":2}');
    expect(readFileSync(replicaPath(folder, 0))).to.have.length(0);
    for (const value of [first, last]) {
      const part = parseChunk(value) ?? expect.fail('no part');
      expect(copy.handle(formatChunk({ ...part, epoch: 2 }), next.session, 0)).to.equal('{"counts":2}');
    }
    expect(readReplicaState(folder)?.epochs.has_files).to.equal(true);
    expect(readFileSync(replicaPath(folder, 0))).to.have.length(LARGE_PAGES * PAGE_BYTES);
  });

  it('goes on from such a state that has all parts in one place, as it was first written', async () => {
    const [first, last] = partsOf(1);
    const epochs = '{"epoch":1,"node":1,"session":7,"no":1,"unfinished":1,"has_files":false}';
    const head = Buffer.from(`${epochs}\n${parseChunk(first)?.content}`);
    const length = Buffer.alloc(8);
    length.writeBigUInt64LE(BigInt(head.length));
    writeFileSync(join(folder, 'state'), Buffer.concat([length, head]));
    const copy = new Replica(folder);
    await copy.load(join(folder, 'state'));
    expect(copy.handle(last, SESSION, 0)).to.equal('{"counts":1}');
    expect(readFileSync(replicaPath(folder, 0)).length).to.equal(LARGE_PAGES * PAGE_BYTES);
  });

  it('takes no file for missing that it cannot read', () => {
    symlinkSync(REPLICA_FILES.unfit, join(folder, REPLICA_FILES.unfit));
    expect(() => new Replica(folder)).to.throw('ELOOP');
  });

  it('is of no use when its holder has heard that such a change counts', () => {
    expect(() => applyEntry(...UNFIT)).to.throw(ChangesetError);
    expect(() => applyEntry(...UNFIT, change(3, 'another start', 'another end'))).to.throw('paxosd replace');
  });

  it('is looked at by the node itself where the system tells nobody of changes', () => {
    const file = join(folder, 'no folder');
    writeFileSync(file, '');
    expect(watchReplicaState(file, () => undefined)).to.equal(undefined);
  });
});
