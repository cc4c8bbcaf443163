import { expect } from 'chai';
import * as fc from 'fast-check';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { disk } from '../../../src/journal/storage.js';
import { NO_EPOCH } from '../../../src/keep/common/log-entries.js';
import { runSliced } from '../../../src/keep/common/work.js';
import { Contents, DamagedReplicaError } from '../../../src/keep/store/contents.js';
import { loadManifest, saveManifest } from '../../../src/keep/store/manifest.js';
import { decodeRecords, encodeRecords, type ChangeRecord } from '../../../src/keep/store/records.js';
import { Spool } from '../../../src/keep/store/spool.js';
import { Store } from '../../../src/keep/store/store.js';
import { ObjectDirectory } from '../../../src/snapshots/object-directory.js';
import { parseObjectName, parseObjectNames } from '../../../src/snapshots/objects.js';
import { describeTree, itDetecting, Pair, usePair } from '../directory/support.js';
import { loadMutantTests } from '../../support/mutants.js';
import { checksumOfFile } from '../../support/file-checksum.js';

const inode = (id: number, type: 'file' | 'directory' | 'symlink', target = ''): ChangeRecord => ({
  kind: 'inode',
  id,
  type,
  mode: 0o700,
  size: type === 'file' ? 3 : 0,
  mtime_ms: 0,
  target,
});
const name = (parent: number, text: string, id: number): ChangeRecord => ({
  kind: 'name',
  parent,
  name: text,
  id,
});
const chunk = (...records: ChangeRecord[]): string => [...encodeRecords(records)][0] ?? '';

function flipBit(path: string, offset: number): void {
  const fd = fs.openSync(path, 'r+');
  fs.writeSync(fd, Buffer.of(fs.readFileSync(path)[offset]! ^ 1), 0, 1, offset);
  fs.closeSync(fd);
}

describe('keep, directory: the store', function () {
  this.timeout(120_000);
  const newPair = usePair();

  it('rejects transactions that would not leave a tree, without changing it', () => {
    const pair = newPair();
    pair.hold();
    expect(pair.submit(chunk(inode(20, 'file')), true), 'no root').to.equal(false);
    const tree = [
      inode(1, 'directory'),
      inode(20, 'directory'),
      inode(21, 'directory'),
      inode(22, 'symlink', '/'),
    ];
    expect(pair.submit(chunk(...tree, name(1, 'a', 20), name(20, 'b', 21), name(1, 'l', 22)), true)).to.equal(
      true,
    );
    const { table } = pair.primary.replica.store;
    const before = structuredClone([...table.all()]);
    const invalid = {
      dots: [name(1, '..', 22)],
      slash: [name(1, 'x/y', 22)],
      empty: [name(1, '', 22)],
      'link as parent': [inode(23, 'file'), name(22, 'passwd', 23)],
      'two names': [name(1, 'c', 21)],
      cycle: [name(1, 'a', 0), name(21, 'a', 20)],
      root: [name(21, 'r', 1)],
      missing: [name(1, 'm', 99)],
      'other type': [inode(20, 'file')],
      reserved: [inode(3, 'file')],
      'data in a directory': [{ kind: 'data', id: 20, offset: 0, bytes: Buffer.of(1) } as const],
    };
    for (const [why, records] of Object.entries(invalid)) {
      expect(pair.submit(chunk(...records), true), why).to.equal(false);
    }
    expect([...table.all()]).to.deep.equal(before);
    expect(pair.append('{"hold":2,"node":1,"session":1}'), 'an epoch for databases').to.include('over');
  });

  it('gives a snapshot the same spooled chunks before and after they were loaded from one', () => {
    const { top } = newPair();
    const data = (offset: number): ChangeRecord => ({
      kind: 'data',
      id: 20,
      offset,
      bytes: Buffer.alloc(250_000, offset),
    });
    const batches = [[data(1), data(2), data(3)], [], [data(4), inode(20, 'file')], [data(5)]];
    const expected = batches.flatMap((records) => [...encodeRecords(records)]);
    const staged = new Spool(join(top, 'staged'));
    const loaded = new Spool(join(top, 'loaded'));
    for (const records of batches) staged.append(records);
    for (const line of expected) loaded.append(decodeRecords(line));
    for (const spool of [staged, loaded]) {
      expect([...spool.chunks()]).to.deep.equal(expected);
      expect([...spool.metadata()]).to.deep.equal([inode(20, 'file')]);
    }
  });

  it('decodes damaged chunks or rejects them, but never fails otherwise', async () => {
    const valid = Buffer.from(
      chunk(inode(20, 'symlink', 'x'), name(1, 'a', 20), { kind: 'settings', ignore: ['a'] }),
      'base64url',
    );
    await fc.assert(
      fc.property(fc.nat(valid.length - 1), fc.nat(255), fc.nat(valid.length), (at, byte, length) => {
        const bytes = Buffer.from(valid).fill(byte, at, at + 1);
        try {
          decodeRecords(bytes.subarray(0, length).toString('base64url'));
        } catch (error) {
          expect(String(error)).to.include('cannot apply the change');
        }
      }),
      { numRuns: 2_000 },
    );
  });

  it('never writes outside the directory, whatever the log contains', async () => {
    const id = fc.constantFrom(0, 1, 20, 21, 22, 23, 24);
    const text = fc.constantFrom('a', 'b', 'victim', '.paxosd', '..', '../outside', 'a/victim');
    const record = fc.oneof(
      { weight: 4, arbitrary: fc.tuple(id, text, id).map((fields) => name(...fields)) },
      fc.tuple(id, fc.constantFrom('file', 'directory')).map((fields) => inode(...fields)),
      fc
        .tuple(id, fc.constantFrom('..', '../outside', '../outside/victim'))
        .map(([n, to]) => inode(n, 'symlink', to)),
      id.map((n): ChangeRecord => ({ kind: 'data', id: n, offset: 0, bytes: Buffer.from('bad') })),
    );
    /** Each step is likely to be valid: it puts a new inode under a name in the root or in an earlier inode. */
    const step = fc.tuple(
      fc.constantFrom('file', 'directory', 'symlink'),
      fc.nat(3),
      text,
      fc.array(record, { maxLength: 1 }),
    );
    let accepted = 0;
    const property = fc.property(fc.array(step, { minLength: 10, maxLength: 20 }), async (steps) => {
      const pair = new Pair();
      const { replica } = pair;
      try {
        for (const top of [replica.at('../outside'), replica.at('.paxosd')]) {
          fs.mkdirSync(top);
          fs.writeFileSync(join(top, 'victim'), 'old');
        }
        fs.linkSync(replica.at('../outside/victim'), replica.at('victim'));
        fs.symlinkSync('../outside', replica.at('a'));
        const others = (): unknown => ['../outside', '.paxosd'].map((top) => describeTree(replica.at(top)));
        const before = others();
        pair.hold();
        pair.submit(chunk(inode(1, 'directory')), true);
        for (const [i, [type, back, label, more]] of steps.entries()) {
          const parent = back === 0 || back > i ? 1 : 20 + i - back;
          const records = [
            inode(20 + i, type, type === 'symlink' ? '../outside' : ''),
            name(parent, label, 20 + i),
            ...more,
          ];
          if (pair.submit(chunk(...records), true)) accepted++;
          if (i % 2 === 0) await replica.follow();
        }
        await replica.follow();
        expect(others()).to.deep.equal(before);
        expect(fs.readdirSync(replica.at('..')).sort()).to.deep.equal([
          'files',
          'files.paxosd',
          'kept',
          'outside',
        ]);
      } finally {
        await pair.close();
      }
    });
    await fc.assert(property, { numRuns: 40, seed: 1 });
    expect(accepted).to.be.above(60);
  });

  it('maintains checksums through any writes and truncations, also during a verification', async () => {
    const change = fc.tuple(fc.nat(900_000), fc.option(fc.nat(300_000), { freq: 4 }));
    const { top } = newPair();
    const property = fc.property(fc.array(change, { minLength: 1, maxLength: 8 }), async (changes) => {
      const contents = new Contents(top);
      contents.write(20, 0, randomBytes(700_000));
      const verification = contents.verify(20);
      for (const [offset, length] of changes) {
        verification.next();
        if (length === null) contents.truncate(20, offset);
        else contents.write(20, offset, randomBytes(length));
      }
      await runSliced(verification);
      expect(contents.get(20)).to.include(await checksumOfFile(contents.path(20)));
      contents.remove(20);
    });
    await fc.assert(property, { numRuns: 40 });
  });

  it('saves the state at its start, and stays correct, through any changes during and after a snapshot', async () => {
    const change = fc.record({
      id: fc.constantFrom(20, 21),
      kind: fc.constantFrom('write', 'zeros', 'append', 'truncate', 'remove', 'turn', 'save', 'load'),
      offset: fc.nat(1_500_000),
      length: fc.integer({ min: 1, max: 300_000 }),
    });
    const { top } = newPair();
    const changes = fc.array(change, { minLength: 10, maxLength: 25 });
    const property = fc.property(fc.boolean(), changes, async (may_extend_objects, steps) => {
      const directory = fs.mkdtempSync(join(top, 'run-'));
      const store = new Store(join(directory, 'kept'));
      const contents = Object.assign(store.contents, { may_extend_objects });
      let files = new Map<number, Buffer>();
      const saved: { path: string; files: typeof files; written: Promise<void> }[] = [];
      const write = (id: number, offset: number, bytes: Buffer): void => {
        const before = files.get(id) ?? Buffer.alloc(0);
        const after = Buffer.concat([before], Math.max(before.length, offset + bytes.length));
        bytes.copy(after, offset);
        files.set(id, after);
        contents.write(id, offset, bytes);
      };
      const load = async ({ path, files: then, written }: (typeof saved)[number]): Promise<void> => {
        await written;
        store.reset();
        await loadManifest(path, store);
        files = new Map(then);
      };
      const check = async (): Promise<void> => {
        for (const [id, bytes] of files) {
          expect(contents.read(id, Buffer.alloc(contents.sizeOf(id)), 0).equals(bytes)).to.equal(true);
          await runSliced(contents.verify(id));
        }
      };
      for (const id of [20, 21]) write(id, 0, randomBytes(1_200_001));
      for (const { id, kind, offset, length } of [{ ...steps[0]!, kind: 'save' }, ...steps]) {
        const before = files.get(id) ?? Buffer.alloc(0);
        const last = before.subarray(-3);
        contents.entry++;
        if (kind === 'write') write(id, offset, randomBytes(length));
        if (kind === 'zeros') write(id, offset, Buffer.alloc(length));
        if (kind === 'append') {
          write(id, before.length - last.length, Buffer.concat([last, randomBytes(length)]));
        }
        if (kind === 'truncate') files.set(id, Buffer.concat([before, Buffer.alloc(offset)], offset));
        if (kind === 'truncate') contents.truncate(id, offset);
        if (kind === 'remove' && files.delete(id)) contents.remove(id);
        if (kind === 'turn') await turn();
        if (kind === 'load') await load(saved.at(-1)!);
        if (kind !== 'save') continue;
        await saved.at(-1)?.written;
        const path = join(directory, `${saved.length}.app`);
        saved.push({ path, files: new Map(files), ...(await saveManifest(path, store, NO_EPOCH)) });
      }
      await check();
      for (const snapshot of saved.toReversed()) await load(snapshot).then(check);
      store.reset();
      fs.rmSync(directory, { recursive: true });
    });
    await fc.assert(property, { numRuns: 20, seed: 1 });
  });

  it('reports damage if the flush of a snapshot object fails, so that the flush is not repeated', async () => {
    const { top } = newPair();
    const store = new Store(join(top, 'other'));
    store.contents.write(20, 0, Buffer.from('first'));
    const handle = await fs.promises.open(top);
    const prototype = Object.getPrototypeOf(handle) as { sync: () => Promise<void> };
    const { sync } = prototype;
    await handle.close();
    const failure = Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO', syscall: 'fsync' });
    prototype.sync = () => Promise.reject(failure);
    const result = await saveManifest(join(top, '0.app'), store, NO_EPOCH)
      .then(({ written }) => written)
      .catch((error: unknown) => error);
    prototype.sync = sync;
    store.reset();
    expect(result).to.be.instanceOf(DamagedReplicaError);
    expect(fs.readdirSync(join(top, 'objects'))).to.deep.equal([]);
  });

  for (const may_extend_objects of [true, false]) {
    it(`${may_extend_objects ? 'shares' : 'does not share'} an appended file with its snapshot object ${may_extend_objects ? 'in' : 'before'} format 5`, async () => {
      const { top } = newPair();
      const store = new Store(join(top, 'other'));
      const contents = Object.assign(store.contents, { may_extend_objects });
      contents.write(20, 0, Buffer.from('first'));
      const { written } = await saveManifest(join(top, '0.app'), store, NO_EPOCH);
      contents.write(20, 4, Buffer.from('t, second'));
      await written;
      const [object = ''] = fs.readdirSync(join(top, 'objects'));
      const expected = may_extend_objects ? 'first, second' : 'first';
      expect(fs.readFileSync(join(top, 'objects', object), 'utf8')).to.equal(expected);
      const reader = new ObjectDirectory(disk, join(top, 'objects')).reader(parseObjectNames([object]));
      expect(String(await reader.read())).to.equal('first');
      store.reset();
    });
  }

  itDetecting(
    'saves only changed files, and never changes a saved one',
    ['snapshot_object_overwritten'],
    async () => {
      const pair = newPair();
      const objects = join(pair.top, 'snapshots', 'objects');
      for (const file of ['cold', 'hot']) fs.writeFileSync(pair.primary.at(file), randomBytes(10_000));
      await pair.promote();
      const first = await pair.replicated();
      for (let i = 0; i < 3; i++) {
        await pair.replica.replica.save(join(pair.top, 'snapshots', `${i}.app`));
        expect(fs.readdirSync(objects)).to.have.length(2 + i);
        fs.writeFileSync(pair.primary.at('hot'), `write ${i}`, { flag: 'r+' });
        await pair.cut();
      }
      for (const object of fs.readdirSync(objects)) {
        expect(parseObjectName(object)).to.include(await checksumOfFile(join(objects, object)));
      }
      await pair.replica.replica.load(join(pair.top, 'snapshots', '0.app'));
      expect(describeTree(await pair.exported())).to.deep.equal(first);
    },
  );

  it('finds a flipped bit in the store, even after that block was written again, and refuses the promotion', async () => {
    const pair = newPair();
    const { replica } = pair;
    fs.writeFileSync(pair.primary.at('file'), randomBytes(10_000));
    await pair.promote();
    await pair.replicated();
    flipBit(replica.replica.store.contents.path(11), 100);
    fs.writeFileSync(pair.primary.at('file'), 'later', { flag: 'r+' });
    await pair.cut();
    expect(await replica.scrub().catch(String)).to.include('its checksum is wrong');
    expect(await pair.promote(replica).catch(String)).to.include('its checksum is wrong');
    expect(replica.damage).to.not.deep.equal([]);
  });

  it('repairs a file of the directory that differs from the store', async () => {
    const pair = newPair();
    fs.writeFileSync(pair.primary.at('file'), 'contents');
    await pair.promote();
    const expected = await pair.replicated();
    fs.linkSync(pair.replica.at('file'), join(pair.top, 'unwatched'));
    flipBit(join(pair.top, 'unwatched'), 0);
    await pair.promote(pair.replica);
    expect(describeTree(pair.primary.path)).to.deep.equal(expected);
    expect(Object.keys(pair.primary.displaced('before-1'))).to.deep.equal(['file']);
  });
});

await loadMutantTests(import.meta.url);
