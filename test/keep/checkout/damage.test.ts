import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { formatChunk } from '../../../src/keep/common/log-entries.js';
import { ROOT } from '../../../src/keep/store/inode-table.js';
import { encodeRecords } from '../../../src/keep/store/records.js';
import { describeTree, usePair, type Machine, type Pair } from '../directory/support.js';

const FILE_BYTES = 50_000;

describe('keep, directory: the checksum of a copy from the store', () => {
  const newPair = usePair();

  /** Returns a pair whose log has `file`, which the replica has not yet checked out. */
  async function withFile(): Promise<Pair> {
    const pair = newPair();
    await pair.promote();
    fs.writeFileSync(pair.primary.at('file'), randomBytes(FILE_BYTES));
    await pair.cut();
    return pair;
  }

  const idOf = ({ replica }: Machine): number => replica.store.table.child(ROOT, 'file')!;

  function write(path: string, offset: number, bytes: Buffer): void {
    const fd = fs.openSync(path, 'r+');
    fs.writeSync(fd, bytes, 0, bytes.length, offset);
    fs.closeSync(fd);
  }

  function damageStore(machine: Machine, offset: number): void {
    write(machine.replica.store.contents.path(idOf(machine)), offset, Buffer.from('damaged'));
  }

  /** Appends to `file` in a transaction that stays open. */
  function stage(pair: Pair): void {
    const id = idOf(pair.replica);
    const [chunk] = encodeRecords([{ kind: 'data', id, offset: FILE_BYTES, bytes: randomBytes(100) }]);
    expect(pair.submit(chunk!, false)).to.equal(true);
  }

  async function reload({ replica, top }: Pair): Promise<void> {
    await replica.replica.save(join(top, 'snapshot'));
    await replica.replica.load(join(top, 'snapshot'));
  }

  async function expectRebuild(machine: Machine): Promise<void> {
    expect(await machine.follow().catch(String)).to.include('its checksum is wrong');
    expect(machine.damage).to.not.deep.equal([]);
  }

  /** Fails the test at a verification, whose duration depends on the size of the file. */
  function forbidVerification({ replica }: Machine): void {
    replica.store.contents.verify = () => expect.fail('a whole file was verified');
  }

  for (const [place, written, damaged] of [
    ['in the block next to a write', 100, 5_000],
    ['in the block of a write', 100, 2_000],
    ['in written bytes', 100, 100],
    ['in appended bytes', FILE_BYTES, FILE_BYTES + 5_000],
  ] as const) {
    it(`reveals damage ${place}`, async () => {
      const pair = await withFile();
      await pair.replica.follow();
      write(pair.primary.at('file'), written, randomBytes(written < FILE_BYTES ? 100 : 10_000));
      await pair.cut();
      damageStore(pair.replica, damaged);
      await expectRebuild(pair.replica);
    });
  }

  it('reveals damage in a block that the store has patched since', async () => {
    const pair = await withFile();
    await pair.replica.follow();
    damageStore(pair.replica, 2_000);
    write(pair.primary.at('file'), 100, randomBytes(100));
    await pair.cut();
    await expectRebuild(pair.replica);
  });

  for (const is_reloaded of [false, true]) {
    it(`reveals damage during a transaction${is_reloaded ? ' that a snapshot has restored' : ''}`, async () => {
      const pair = await withFile();
      stage(pair);
      if (is_reloaded) await reload(pair);
      damageStore(pair.replica, 2_000);
      expect(await pair.exported().catch(String)).to.include('its checksum is wrong');
      await expectRebuild(pair.replica);
    });
  }

  it('matches after a snapshot has restored a transaction', async () => {
    const pair = await withFile();
    stage(pair);
    await reload(pair);
    await pair.replica.follow();
    forbidVerification(pair.replica);
    await pair.promote();
    write(pair.primary.at('file'), 100, randomBytes(100));
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  it('matches after writes and truncations, without a verification', async () => {
    const pair = await withFile();
    const path = pair.primary.at('file');
    forbidVerification(pair.replica);
    const steps = [
      () => write(path, 4_000, randomBytes(20_000)),
      () => fs.appendFileSync(path, 'end'),
      () => fs.truncateSync(path, 20_001),
      () => write(path, 19_000, Buffer.alloc(3_000)),
      () => write(path, 2 ** 21, randomBytes(5_000)),
      () => fs.truncateSync(path, 8_192),
      () => fs.chmodSync(path, 0o640),
      () => fs.truncateSync(path, 0),
      () => fs.truncateSync(path, 30_000),
    ];
    for (const commits_per_pass of [1, 2, 4]) {
      for (const [i, step] of steps.entries()) {
        step();
        if (i % commits_per_pass > 0) await pair.cut();
        else expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
      }
    }
  });

  it('matches if a pass begins between the response to a commit and its writes', async () => {
    const pair = await withFile();
    const { replica, service } = pair.replica;
    await pair.replica.follow();
    write(pair.primary.at('file'), 100, randomBytes(100));
    await pair.cut();
    forbidVerification(pair.replica);
    const id = idOf(pair.replica);
    const [content] = encodeRecords([{ kind: 'inode', id, ...replica.store.table.get(id)!, size: 1_000 }]);
    const chunk = formatChunk({ epoch: pair.epoch, no: pair.log.length, is_last: true, content: content! });
    replica.answer(chunk, 1, pair.log.length);
    await service.settle();
    expect(fs.statSync(pair.replica.at('file')).size).to.equal(1_000);
  });

  it('replaces the local file if the store is intact', async () => {
    const pair = await withFile();
    const { replica } = pair;
    await replica.follow();
    // A test cannot change a file without changing its ctime, so it changes the stores and the primary instead.
    const bytes = randomBytes(100);
    write(pair.primary.at('file'), 5_000, bytes);
    for (const { store } of pair.machines.map((machine) => machine.replica)) {
      store.contents.write(idOf(replica), 5_000, bytes);
      Object.assign(store.table.get(idOf(replica))!, {
        checksum: store.contents.get(idOf(replica))!.checksum,
      });
    }
    write(pair.primary.at('file'), 100, randomBytes(100));
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
    expect(replica.logged.join()).to.include('keep-damaged');
    expect(replica.damage).to.deep.equal([]);
  });
});
