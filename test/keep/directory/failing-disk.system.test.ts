import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { runSliced } from '../../../src/keep/common/work.js';
import { MAGIC } from '../../../src/keep/sqlite/database-file.js';
import { encodeRecords } from '../../../src/keep/store/records.js';
import { linkTarget } from '../../../src/process/processes.js';
import { needsPython } from '../../support/python.js';
import { useSystemFaults } from '../../support/system-faults.js';
import { query } from './databases.js';
import { useSqlite } from '../support.js';
import { describeTree, usePair, type Pair } from './support.js';

describe('keep, directory: a failing disk', () => {
  needsPython();
  const faults = useSystemFaults();
  const newPair = usePair();
  const sqlite = useSqlite();

  /** Returns a pair that has replicated `bytes` as `file`. */
  async function withFile(bytes: Buffer): Promise<Pair> {
    const pair = newPair();
    await pair.promote();
    fs.writeFileSync(pair.primary.at('file'), bytes);
    await pair.replicated();
    return pair;
  }

  it('ends the epoch if a commit fails after it has taken the data', async () => {
    const pair = newPair();
    await pair.promote();
    const path = pair.primary.at('app.db');
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t(n)');
    await pair.cut();
    await sqlite.program.run(path, 'insert into t values (1)');
    // The comparison reads the store first, and then the encoding of the frames does.
    const only = (call: string, file: string): boolean => call === 'read' && file.includes('/store/');
    faults().arm({ kind: 'ENOMEM', is_lasting: false, skipped: 1, only });
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(await pair.step().then(({ outcome }) => outcome, String)).to.include('ENOMEM');
    }
    expect(await pair.primary.service.isLatest()).to.equal(false);
  });

  it('needs no space to read a file of the store that is being copied', async () => {
    const bytes = randomBytes(2 ** 20);
    const { primary, top } = await withFile(bytes);
    await primary.replica.save(join(top, 'snapshot'));
    const { contents, table } = primary.replica.store;
    const id = table.child(1, 'file')!;
    contents.write(id, 600_000, bytes.subarray(600_000, 600_010).fill(1));
    faults().arm({ kind: 'ENOSPC', is_lasting: true, skipped: 0 });
    expect(contents.read(id, Buffer.alloc(bytes.length - 5), 5).equals(bytes.subarray(5))).to.equal(true);
  });

  /** Fails all reads of the file that is at `path` now, until a test replaces the fault. Returns its inode number. */
  function makeUnreadable(path: string): number {
    const { ino } = fs.statSync(path);
    const only = (call: string, file: string): boolean =>
      call === 'read' && file === path && faults().exempt(() => fs.statSync(path).ino) === ino;
    faults().arm({ kind: 'EIO', is_lasting: true, skipped: 0, only });
    return ino;
  }

  it('does not take a short read for the end of a file', async () => {
    const pair = await withFile(randomBytes(50_000));
    const path = pair.primary.at('file');
    fs.appendFileSync(path, 'more');
    faults().arm({ kind: 'short', is_lasting: true, skipped: 0, only: (_, file) => file === path });
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  for (const finder of ['cut', 'scrub']) {
    it(`ends the epoch if a ${finder} cannot read a file, and restores the file`, async () => {
      const pair = await withFile(randomBytes(50_000));
      const { primary } = pair;
      const expected = await pair.replicated();
      makeUnreadable(primary.at('file'));
      if (finder === 'cut') fs.writeFileSync(primary.at('file'), 'new', { flag: 'r+' });
      else await primary.scrub();
      expect(await pair.step().catch(String)).to.include('file (EIO). Check the disk');
      await pair.promote(pair.replica);
      await primary.follow();
      for (const { path } of pair.machines) expect(describeTree(path)).to.deep.equal(expected);
    });
  }

  it('replaces an unreadable file of a replica before its promotion', async () => {
    const pair = await withFile(randomBytes(50_000));
    const expected = describeTree(pair.primary.path);
    makeUnreadable(pair.replica.at('file'));
    await pair.promote(pair.replica);
    expect(describeTree(pair.primary.path)).to.deep.equal(expected);
  });

  for (const name of ['lock.mdb', 'app.db-shm']) {
    it(`sets an unreadable ${name} aside for a promotion`, async () => {
      const pair = await withFile(Buffer.from('data'));
      fs.writeFileSync(pair.replica.at(name), 'leftover');
      makeUnreadable(pair.replica.at(name));
      await pair.promote(pair.replica);
      expect(pair.primary.displaced('before-1')).to.deep.equal({ [name]: 'leftover' });
    });
  }

  it('replaces an unreadable database before a promotion', async () => {
    const pair = newPair();
    await sqlite.program.runAll(pair.primary.at('app.db'), 'create table t(n)', 'insert into t values (1)');
    await pair.promote();
    await pair.replicated();
    const path = pair.replica.at('app.db');
    const unreadable = makeUnreadable(path);
    await pair.promote(pair.replica);
    expect(fs.statSync(path).ino).to.not.equal(unreadable);
    expect(await query(sqlite.program, pair, path, 'select n from t')).to.deep.equal([1]);
  });

  it('does not replicate damage to a file that the program has written and closed', async () => {
    const pair = await withFile(Buffer.from('damaged'));
    const { primary } = pair;
    while (Date.now() < fs.statSync(primary.at('file')).ctimeMs + 50) await pair.cut();
    await pair.cut();
    // A test cannot change a file without changing its ctime, so it changes the stores instead.
    for (const { store } of pair.machines.map(({ replica }) => replica)) {
      store.contents.write(store.table.child(1, 'file')!, 0, Buffer.from('correct'));
    }
    await primary.scrub();
    expect(await pair.step().catch(String)).to.include('file is damaged');
    await pair.promote(pair.replica);
    await primary.follow();
    expect(fs.readFileSync(primary.at('file'), 'utf8')).to.equal('correct');
    expect(primary.displaced('before-1')).to.deep.equal({ file: 'damaged' });
  });

  for (const is_verified of [false, true]) {
    const verdict = is_verified ? 'damage once it is verified' : 'a missed write until it is verified';
    it(`takes a difference in a database that was compared in part for ${verdict}`, async () => {
      const pair = await withFile(Buffer.alloc(2 ** 20));
      const { primary } = pair;
      const fd = fs.openSync(primary.at('file'), 'r+');
      fs.writeSync(fd, MAGIC);
      while (Date.now() < fs.fstatSync(fd).ctimeMs + 50) await pair.cut();
      await pair.cut();
      // The comparison after the close is narrowed.
      fs.closeSync(fd);
      await pair.cut();
      await pair.cut();
      if (is_verified) await runSliced(primary.service.verifyDatabases());
      for (const { store } of pair.machines.map(({ replica }) => replica)) {
        store.contents.write(store.table.child(1, 'file')!, 5_000, Buffer.from('different'));
      }
      await primary.scrub();
      expect(primary.logged.join().includes('keep-missed')).to.equal(!is_verified);
      if (is_verified) expect(await pair.step().catch(String)).to.include('file is damaged');
      else expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
    });
  }

  for (const kind of ['ENOSPC', 'EDQUOT'] as const) {
    it(`deletes the discarded version of a replicated file after ${kind}, but no other file`, async () => {
      const pair = await withFile(Buffer.from('acknowledged'));
      const { primary } = pair;
      fs.writeFileSync(primary.at('file'), 'not acknowledged');
      fs.writeFileSync(primary.at('new'), 'moved in from another volume');
      await pair.promote(pair.replica);
      const isFull = (): boolean =>
        faults().exempt(() => fs.existsSync(join(primary.state, 'discarded/file')));
      faults().arm({
        kind,
        is_lasting: true,
        skipped: 0,
        only: (call) => call === 'writeBuffer' && isFull(),
      });
      expect(await primary.follow().catch(String)).to.include(kind);
      await primary.follow();
      expect(primary.displaced('discarded')).to.deep.equal({});
      expect(primary.displaced('unreplicated/1')).to.deep.equal({ new: 'moved in from another volume' });
      expect(describeTree(primary.path)).to.deep.equal(describeTree(pair.primary.path));
    });
  }

  for (const [name, damage] of Object.entries({
    deleted: (path: string) => fs.rmSync(path),
    truncated: (path: string) => fs.truncateSync(path, 10),
    altered: (path: string) =>
      fs.writeFileSync(path, fs.readFileSync(path, 'latin1').replace('xxx', 'yyy'), 'latin1'),
  })) {
    it(`does not commit a transaction whose spool was ${name}`, async () => {
      const pair = await withFile(randomBytes(100));
      const { table } = pair.replica.replica.store;
      const id = table.child(1, 'file')!;
      const [staged] = encodeRecords([{ kind: 'data', id, offset: 0, bytes: Buffer.alloc(50, 'x') }]);
      const [last] = encodeRecords([{ kind: 'inode', id, ...table.get(id)! }]);
      pair.submit(staged!, false);
      damage(join(pair.replica.replica_dir, 'spool'));
      expect(() => pair.submit(last!, true)).to.throw('spool is damaged');
    });
  }

  it('retains a file that was moved in, although the disk is too full to record that', async () => {
    const pair = await withFile(Buffer.from('data'));
    const { primary } = pair;
    fs.writeFileSync(primary.at('import'), 'only copy');
    faults().arm({
      kind: 'ENOSPC',
      is_lasting: true,
      skipped: 0,
      only: (_, file) => /import$|marker/.test(file),
    });
    expect(await pair.step()).to.include({ outcome: 'blocked' });
    await pair.promote(pair.replica);
    faults().disarm();
    await primary.follow();
    expect(primary.displaced('before-1')).to.deep.equal({ import: 'only copy' });
  });

  it("omits no bytes that equal a damaged block in the primary's store", async () => {
    const pair = await withFile(Buffer.alloc(4_096, 'old'));
    const { contents, table } = pair.primary.replica.store;
    fs.writeFileSync(contents.path(table.child(1, 'file')!), Buffer.alloc(4_096));
    fs.writeFileSync(pair.primary.at('file'), Buffer.alloc(4_096).fill('new', 0, 100));
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  it('verifies all files of a former primary on which one was unreadable', async () => {
    const pair = await withFile(randomBytes(50_000));
    const { primary } = pair;
    fs.writeFileSync(primary.at('idle'), 'contents');
    await pair.cut();
    const expected = await pair.replicated();
    makeUnreadable(primary.at('file'));
    fs.appendFileSync(primary.at('file'), 'more');
    expect(await pair.step().catch(String)).to.include('EIO');
    makeUnreadable(primary.at('idle'));
    await pair.promote(pair.replica);
    await primary.follow();
    expect(describeTree(primary.path)).to.deep.equal(expected);
  });

  it('sets a new file aside if the cut fails before it has examined the name', async () => {
    const pair = await withFile(Buffer.from('data'));
    const { primary } = pair;
    fs.writeFileSync(primary.at('import'), 'only copy');
    faults().arm({ kind: 'EIO', is_lasting: false, skipped: 0, only: (call) => call === 'open' });
    expect(await pair.step().catch(String)).to.include('EIO');
    await pair.promote(pair.replica);
    await primary.follow();
    expect(primary.displaced('before-1')).to.deep.equal({ import: 'only copy' });
  });

  it('does not take another file at the same path for damage', async () => {
    const pair = newPair();
    const { primary } = pair;
    const bytes = randomBytes(600_000);
    const create = (): void => {
      fs.mkdirSync(primary.at('current'));
      fs.writeFileSync(primary.at('current/file'), bytes);
    };
    create();
    await pair.promote();
    await pair.cut();
    await pair.cut();
    fs.renameSync(primary.at('current'), primary.at('old'));
    bytes.fill(0, 590_000);
    create();
    const isOpen = (): boolean =>
      fs
        .readdirSync('/proc/self/fd')
        .some((fd) => linkTarget(`/proc/self/fd/${fd}`) === primary.at('current/file'));
    const scrub = primary.service.scrubAll();
    while (!isOpen()) expect(scrub.next().done).to.equal(false);
    await pair.cut();
    await pair.cut();
    Array.from(scrub);
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
  });
});
