import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { libc } from '../../../src/common/linux.js';
import { formatChunk } from '../../../src/keep/common/log-entries.js';
import { encodeRecords, type ChangeRecord } from '../../../src/keep/store/records.js';
import { linkTarget } from '../../../src/process/processes.js';
import { EVERY } from '../../support/depth.js';
import { needsPython } from '../../support/python.js';
import { useSystemFaults } from '../../support/system-faults.js';
import { listStore } from '../capture/listing.js';
import { describeTree, Pair, type Machine } from './support.js';

/** Two pieces of a lazy copy. */
const LARGE = randomBytes(270_000);

/** Runs the code under test with the fault of the trial. Resolves to whether it has reported success. */
type Attempt = (act: () => unknown) => Promise<boolean>;

/** Starts with files of each type on the primary, and replicates them. */
async function populate(pair: Pair): Promise<void> {
  const { primary } = pair;
  fs.mkdirSync(primary.at('directory'));
  fs.writeFileSync(primary.at('large'), LARGE);
  for (const name of ['small', 'directory/inner']) fs.writeFileSync(primary.at(name), name);
  await pair.promote();
  await pair.cut();
}

function change(machine: Machine): void {
  fs.writeFileSync(machine.at('large'), 'overwritten', { flag: 'r+' });
  fs.appendFileSync(machine.at('directory/inner'), 'appended');
  fs.renameSync(machine.at('directory'), machine.at('moved'));
  fs.rmSync(machine.at('small'));
  fs.symlinkSync('large', machine.at('link'));
}

/** Starts another replica process, which replays the log. */
async function restart(pair: Pair, machine: Machine): Promise<void> {
  await machine.service.release();
  machine.replica.store.contents.forget();
  machine.start();
  for (const [entry, value] of pair.log.entries()) machine.replica.handle(value, 1, entry);
}

function describeStore({ replica }: Machine): unknown {
  return [...listStore(replica.store)].map(([path, entry]) => [
    path,
    { ...entry, bytes: entry.bytes.toString('base64') },
  ]);
}

function countInotifyQueues(): number {
  const paths = fs.readdirSync('/proc/self/fd').map((fd) => `/proc/self/fd/${fd}`);
  return paths.filter((path) => linkTarget(path) === 'anon_inode:inotify').length;
}

function chunkOf(...records: ChangeRecord[]): string {
  return [...encodeRecords(records)][0]!;
}

describe('keep, directory: each system call fails in turn', function () {
  this.timeout(3_600_000);
  needsPython();
  const faults = useSystemFaults(libc);

  /** CI fails only one call in `stride`. */
  function itSurvives(
    title: string,
    stride: number,
    trial: (pair: Pair, attempt: Attempt) => Promise<void>,
  ): void {
    it(title, async function () {
      const count = await faults().sweep(
        async (fault) => {
          const queues = countInotifyQueues();
          const pair = new Pair();
          const attempt: Attempt = async (act) => {
            faults().arm(fault);
            try {
              await act();
              return true;
            } catch (error) {
              if (faults().first_failure === undefined || String(error).includes('nvariant')) throw error;
              return false;
            } finally {
              faults().disarm();
            }
          };
          await trial(pair, attempt).finally(() => pair.close());
          expect(countInotifyQueues(), 'inotify queues').to.be.at.most(queues);
        },
        { stride: EVERY ? 1 : stride },
      );
      expect(count).to.be.above(5);
      this.test!.title += ` (${count} faults)`;
    });
  }

  itSurvives('in a cut, which is complete or is rolled back', 61, async (pair, attempt) => {
    await populate(pair);
    const { primary, replica } = pair;
    const before = describeTree(primary.path);
    change(primary);
    const after = describeTree(primary.path);
    const has_result = await attempt(async () => {
      let cut;
      do cut = await primary.service.cut({ has_output: true, is_held: false, paused: [] });
      while (cut.outcome === 'partial');
      faults().disarm();
      for (const chunk of cut.chunks) expect(pair.submit(chunk, true)).to.equal(true);
      if (cut.outcome === 'blocked') await pair.cut();
    });
    await pair.promote(replica);
    expect(describeTree(replica.path)).to.deep.equal(has_result ? after : before);
    expect(await pair.replicated()).to.deep.equal(has_result ? after : before);
  });

  itSurvives('in the store, which is correct or refuses all further use', 19, async (pair, attempt) => {
    await populate(pair);
    const { primary, replica } = pair;
    await primary.service.release();
    await replica.replica.save(join(pair.top, 'snapshot'));
    const saved = describeStore(replica);
    const { table } = primary.replica.store;
    const id = table.child(1, 'large')!;
    const data = { kind: 'data', id, bytes: Buffer.from('new bytes') } as const;
    const chunks = [
      chunkOf({ ...data, offset: 0 }, { ...data, offset: LARGE.length }),
      chunkOf(
        { ...data, offset: 265_000 },
        { kind: 'inode', id, ...table.get(id)!, size: LARGE.length + 5 },
        { kind: 'name', parent: 1, name: 'small', id: 0 },
      ),
    ];
    const first = pair.log.length;
    for (const [i, content] of chunks.entries()) {
      pair.log.push(formatChunk({ epoch: 1, no: primary.replica.epochs.no + 1, is_last: i === 1, content }));
      primary.replica.handle(pair.log.at(-1)!, 1, first + i);
    }
    const apply = (): void => {
      for (const [i, value] of pair.log.slice(first).entries()) replica.replica.handle(value, 1, first + i);
    };
    if (!(await attempt(apply))) {
      expect(apply).to.throw();
      await replica.replica.load(join(pair.top, 'snapshot'));
      expect(describeStore(replica)).to.deep.equal(saved);
      apply();
    }
    await replica.scrub();
    expect(describeStore(replica)).to.deep.equal(describeStore(primary));
  });

  itSurvives('in the saving of a snapshot', 41, async (pair, attempt) => {
    await populate(pair);
    const { primary, replica } = pair;
    await primary.service.release();
    const id = primary.replica.store.table.child(1, 'small')!;
    pair.submit(chunkOf({ kind: 'data', id, offset: 0, bytes: Buffer.from('staged bytes') }), false);
    const save = (): Promise<void> => replica.replica.save(join(pair.top, 'snapshot'));
    if (!(await attempt(save))) await save();
    await replica.replica.load(join(pair.top, 'snapshot'));
    pair.submit(chunkOf({ kind: 'inode', id, ...primary.replica.store.table.get(id)!, size: 12 }), true);
    await replica.scrub();
    expect(describeStore(replica)).to.deep.equal(describeStore(primary));
  });

  itSurvives('in the loading of a snapshot', 19, async (pair, attempt) => {
    await populate(pair);
    const { primary, replica } = pair;
    await primary.service.release();
    await primary.replica.save(join(pair.top, 'snapshot'));
    const load = (): Promise<void> => replica.replica.load(join(pair.top, 'snapshot'));
    if (!(await attempt(load))) await load();
    await replica.scrub();
    expect(describeStore(replica)).to.deep.equal(describeStore(primary));
  });

  itSurvives("in the checkout of a replica, which retains a user's file", 89, async (pair, attempt) => {
    await populate(pair);
    const { primary, replica } = pair;
    await replica.follow();
    change(primary);
    await pair.cut();
    fs.writeFileSync(replica.at('own'), 'only copy');
    if (!(await attempt(() => replica.follow()))) await replica.follow();
    expect(describeTree(replica.path)).to.deep.equal(describeTree(primary.path));
    expect(replica.displaced('before-1')).to.include({ own: 'only copy' });
  });

  /** Promotes the primary again after a crash. After a failure, the next epoch must succeed. */
  async function promoteAgain(pair: Pair, attempt: Attempt): Promise<void> {
    const { primary } = pair;
    await restart(pair, primary);
    const settings = { ...primary.settings, epoch: pair.hold() };
    if (await attempt(() => primary.service.promote(settings))) return;
    expect(await primary.service.promote({ ...primary.settings, epoch: pair.hold() })).to.equal(true);
  }

  itSurvives('in the rollback and promotion of a former primary', 149, async (pair, attempt) => {
    await populate(pair);
    const { primary } = pair;
    const expected = describeTree(primary.path);
    change(primary);
    await promoteAgain(pair, attempt);
    expect(describeTree(primary.path)).to.deep.equal(expected);
    change(primary);
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
  });
});
