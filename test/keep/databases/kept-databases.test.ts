import { expect } from 'chai';
import {
  appendFileSync,
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { useSystemFaults } from '../../support/system-faults.js';
import { formatChunk, formatPromotion } from '../../../src/keep/common/log-entries.js';
import { replicaPath } from '../../../src/keep/legacy/changeset-replica.js';
import { NO_UPGRADE } from '../../../src/keep/legacy/mixed-cluster.js';
import { KeptDatabases } from '../../../src/keep/databases/node/kept-databases.js';
import { freshnessOf } from '../../../src/keep/program/files/freshness.js';
import { writeMarker } from '../../../src/keep/program/locks/marker.js';
import type { ControlClient, Methods } from '../../../src/keep/replica/control.js';
import { stampAt } from '../../../src/keep/sqlite/paths.js';
import { needsPython } from '../../support/python.js';
import { usePair, type Machine } from '../directory/support.js';
import { encodeChangeset } from '../legacy/encoder.js';
import { useSqlite } from '../support.js';
import { databaseOf, promote, query, withDatabases } from './support.js';
import { markerPath } from '../../../src/keep/common/reserved-names.js';
import { readDirectoryMarker } from '../../../src/keep/fs/directory-marker.js';

describe("keep, a node's view of the databases of --keep FILE", function () {
  needsPython();
  const [sqlite, newPair] = [useSqlite(), usePair()];
  const views: KeptDatabases[] = [];
  afterEach(() => {
    for (const view of views.splice(0)) view.close();
  });

  function viewOf({ service, replica_dir }: Machine, databases: readonly string[]): KeptDatabases {
    const request = (method: keyof Methods, body: never): Promise<unknown> => service[method](body);
    const view = new KeptDatabases({
      databases,
      is_shared: false,
      replica_dir,
      control: { request } as unknown as ControlClient,
      cluster: () => ({ journal: 'j', entry: 0 }),
      isOwn: () => true,
      isAlone: () => false,
      epoch: () => 1,
      log: () => undefined,
    });
    views.push(view);
    return view;
  }

  const useFaults = useSystemFaults();

  it('does not pass for a running primary if its marker cannot be updated, and repeats the update', async () => {
    const { primary } = withDatabases(newPair());
    const path = databaseOf(primary);
    const view = viewOf(primary, [path]);
    const lock = view.lock()!;
    view.record('running');
    useFaults().arm({
      kind: 'ENOSPC',
      is_lasting: true,
      skipped: 0,
      only: (call) => call.startsWith('write'),
    });
    view.record('unconfirmed');
    useFaults().disarm();
    expect((await freshnessOf(path, 0)).type).to.equal('unknown');
    view.record('unconfirmed');
    expect((await freshnessOf(path, 0)).type).to.equal('stale');
    closeSync(lock);
  });

  const CHANGES: Record<string, (link: string, path: string) => void> = {
    'its marker was deleted': (_, path) => rmSync(markerPath(path)),
    'a symbolic link was changed': (link, path) => {
      rmSync(link);
      symlinkSync(`${path}2`, link);
    },
  };
  for (const [title, change] of Object.entries(CHANGES)) {
    it(`lets paxosd copy refuse on a replica, and work after its promotion, if ${title}`, async () => {
      const pair = withDatabases(newPair());
      const { replica } = pair;
      const link = replica.at('link.db');
      await sqlite.program.run(databaseOf(pair.primary), 'create table t (v)');
      await promote(pair);
      symlinkSync(databaseOf(replica), link);
      const view = viewOf(replica, [link]);
      await view.poll(true, []);
      change(link, view.paths[0]!);
      await view.poll(true, []);
      expect((await freshnessOf(link, 0)).type).to.equal('replica');
      change(link, view.paths[0]!);
      const lock = view.lock()!;
      view.record('running');
      expect((await freshnessOf(link, 0)).type).to.equal('current');
      closeSync(lock);
    });
  }

  for (const end of ['superseded', 'stopped'] as const) {
    it(`sets aside the user's database if a link is changed back to it before ${end}`, async () => {
      const pair = withDatabases(newPair());
      const { replica } = pair;
      const [link, path] = [replica.at('link.db'), databaseOf(replica)];
      const view = viewOf(replica, [link]);
      const linkTo = (target: string): void => {
        rmSync(link, { force: true });
        symlinkSync(target, link);
      };
      const follow = (): Promise<void> => view.poll(true, []).then(() => replica.service.settle());
      await sqlite.program.run(databaseOf(pair.primary), 'create table t (v)');
      await promote(pair);
      linkTo(path);
      await follow();
      await replica.service.release();
      // The node left this path long ago.
      const marker = { ...readDirectoryMarker(`${path}.paxosd`), periods: [[0, 1]] };
      writeFileSync(`${path}.paxosd/marker`, JSON.stringify(marker));
      linkTo(`${path}2`);
      await view.promote(pair.epoch + 1, { needs_fence: false, modes: [] });
      await sqlite.program.run(path, `insert into t values ('of the user')`);
      await sqlite.program.close(path);
      linkTo(path);
      await view.endEpoch(end, false);
      await follow();
      expect(existsSync(`${path}.discarded`), 'the file that the next one replaces').to.equal(false);
      const rows = await query(sqlite.program, pair, `${path}.before-1`, 'select v from t');
      expect(rows).to.deep.equal(['of the user']);
    });
  }

  it('ends the epoch if a link is changed before the first database exists', async () => {
    const pair = withDatabases(newPair());
    const { primary } = pair;
    const link = primary.at('current');
    symlinkSync(dirname(databaseOf(primary)), link);
    primary.filter = { ...primary.filter!, configured_paths: [join(link, basename(databaseOf(primary)))] };
    await pair.promote();
    await primary.service.inspect({ pin: [] });
    rmSync(link);
    mkdirSync(link);
    expect(await primary.service.inspect({ pin: [] }).then(String, String)).to.include(
      'moved, deleted or replaced',
    );
  });

  describe('at the shutdown of a primary', () => {
    /** Whether the next checkout may discard the file, instead of setting it aside. */
    function isCovered(path: string): boolean {
      const changed_ms = Math.floor(statSync(path).ctimeMs);
      const { periods } = readDirectoryMarker(`${path}.paxosd`)!;
      return periods.some(([since_ms, until_ms]) => since_ms <= changed_ms && changed_ms <= until_ms);
    }

    /** Replicates a commit in the WAL, calls `change` without a further cut, and stops. Returns the database. */
    async function stopAfter(
      change: (path: string, other: string) => void,
      second?: string,
    ): Promise<string> {
      const pair = withDatabases(newPair());
      const [path, other] = [databaseOf(pair.primary), `${pair.top}/other.db`];
      await sqlite.program.runAll(
        other,
        'create table other (v)',
        'insert into other values (zeroblob(99999))',
      );
      await sqlite.program.run(path, 'create table t (v)');
      for (const one of [path, other]) await sqlite.program.close(one);
      const empty = second === undefined ? [] : [join(dirname(path), second)];
      for (const one of empty) writeFileSync(one, '');
      const view = viewOf(pair.primary, [path, ...empty]);
      pair.hold();
      await view.promote(pair.epoch, NO_UPGRADE);
      await pair.primary.service.inspect({ pin: [0] });
      await pair.cut();
      await sqlite.program.run(path, 'insert into t values (1)');
      await sqlite.program.close(path);
      await pair.cut();
      view.record('unconfirmed');
      change(path, other);
      await view.endEpoch('stopped', false);
      return path;
    }

    it('checkpoints the database', async () => {
      const path = await stopAfter(() => undefined);
      expect(existsSync(`${path}-wal`)).to.equal(false);
      expect(await sqlite.program.run(path, 'select v from t')).to.deep.equal([[1]]);
    });

    for (const [title, change] of Object.entries({ copied: copyFileSync, moved: renameSync })) {
      it(`does not write the WAL into a file that was ${title} over it`, async () => {
        let bytes = Buffer.alloc(0);
        const path = await stopAfter((database, other) => {
          bytes = readFileSync(other);
          change(other, database);
        });
        expect(readFileSync(path).equals(bytes)).to.equal(true);
        expect(isCovered(path)).to.equal(false);
      });
    }

    it('covers its checkpoint with the marker, although a second database is empty', async () => {
      const path = await stopAfter(() => undefined, 'empty.db');
      expect(isCovered(path)).to.equal(true);
    });
  });

  for (const is_logged of [true, false]) {
    const when = is_logged ? 'its replica was behind' : 'it had unacknowledged commits';
    it(`starts after a shutdown of release 0.4.0 that left a WAL while ${when}`, async () => {
      const pair = withDatabases(newPair());
      const [path, program] = [databaseOf(pair.primary), sqlite.another()];
      const [content] = encodeChangeset({
        page_size: 512,
        size: 1,
        pages: [{ number: 1, before: undefined, after: Buffer.alloc(512, 1) }],
      });
      pair.append(formatPromotion({ epoch: 1, node: 1, session: 1 }));
      pair.append(formatChunk({ epoch: 1, no: 1, is_last: true, content: content!.toString('base64url') }));
      await program.runAll(path, 'pragma journal_mode=wal', 'create table t (v)');
      await program.kill();
      copyFileSync(path, replicaPath(pair.primary.replica_dir, 0));
      const file = { stamp: stampAt(path), is_logged };
      const marker = { journal: 'j', epoch: 1, entry: 1, is_only_copy: false, lock: markerPath(path), file };
      writeMarker(path, { ...marker, state: 'stopped' });
      const view = viewOf(pair.primary, [path]);
      expect(await view.check()).to.equal(undefined);
      // A reader would also change the main file, by checkpointing the unacknowledged commits.
      appendFileSync(path, 'changed');
      expect((await view.check())?.includes('was modified') === true).to.equal(is_logged);
    });
  }
});
