import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { FileReader } from '../../../src/keep/capture/file-reader.js';
import { stopStamp } from '../../../src/keep/capture/program-files.js';
import { WalTracker } from '../../../src/keep/capture/journals/wal-tracker.js';
import { FrameChain } from '../../../src/keep/sqlite/frame-chain.js';
import { WalIndex } from '../../../src/keep/sqlite/wal-index.js';
import { eventually } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { startProgram } from './stepped-program.js';
import { usePair, type Pair } from './support.js';
import { useFixedWalIndexStamp } from './wal-index-stamp.js';

/** Occupies the thread, so that the capture's slice or request ends. */
function spend(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

describe('keep, directory: writes at chosen steps of a cut', () => {
  needsPython();
  const cleanUps: (() => void)[] = [];
  afterEach(() => cleanUps.splice(0).forEach((cleanUp) => cleanUp()));
  const newPair = usePair();

  /** Runs `act` once, after the next call of a method that `isMeant` accepts has returned. */
  function after<T extends object>(
    target: T,
    name: keyof T,
    act: () => void,
    isMeant = (_: never): boolean => true,
  ): void {
    const method = target[name] as (...args: unknown[]) => unknown;
    const restore = (): void => void Object.assign(target, { [name]: method });
    function* finish(work: Generator): Generator {
      const result: unknown = yield* work;
      act();
      return result;
    }
    cleanUps.push(restore);
    Object.assign(target, {
      [name](...args: unknown[]) {
        const result = method.apply(this, args);
        if (!isMeant(args[0] as never)) return result;
        restore();
        if (Symbol.iterator in Object(result)) return finish(result as Generator);
        act();
        return result;
      },
    });
  }

  it('replicates a commit whose connection closes while only checkpointed pages are being compared', async () => {
    const pair = newPair();
    await pair.promote();
    const run = startProgram(pair, cleanUps);
    run(`db = sqlite3.connect('db', isolation_level=None)`);
    run(`db.executescript('pragma journal_mode=wal; create table a(n); create table b(n)')`);
    for (const script of [
      'pragma wal_checkpoint(truncate); insert into b values(0)',
      'insert into b values(1)',
    ]) {
      run(`db.executescript('${script}')`);
      await pair.cut();
    }
    run(`db.executescript('insert into b values(2); pragma wal_checkpoint')`);
    // The poll makes the capture probe the database for writers again.
    after(WalTracker.prototype, 'scan', () => {
      setImmediate(() => void pair.poll());
      spend(10);
    });
    after(WalTracker.prototype, 'checkpointed', () =>
      run(`db.execute('insert into a values(7)'); db.close()`),
    );
    await pair.cut();
    await pair.cut();
    run(`assert sqlite3.connect('db').execute('select n from a').fetchall() == [(7,)]`);
    run(`rows = sqlite3.connect('${await pair.exported()}/db').execute('select n from a').fetchall()`);
    run(`open('../rows', 'w').write(str(rows))`);
    expect(fs.readFileSync(pair.primary.at('../rows'), 'utf8')).to.equal('[(7,)]');
  });

  it('does not compare a database at the first commit to its empty WAL', async () => {
    const pair = newPair();
    await pair.promote();
    const run = startProgram(pair, cleanUps);
    const open = `db = sqlite3.connect('db', isolation_level=None)`;
    run(`${open}; db.executescript('pragma journal_mode=wal; create table a(n)'); db.close()`);
    run(`${open}; db.execute('select * from a').fetchall()`);
    for (let i = 0; i < 2; i++) await pair.cut();
    let is_compared = false;
    const isDatabase = ({ path }: { path: string }): boolean => path.endsWith('/db');
    after(FileReader.prototype, 'compareFile', () => (is_compared = true), isDatabase);
    run(`db.execute('insert into a values(1)')`);
    await pair.cut();
    expect(is_compared).to.equal(false);
    run(`db.executescript('pragma wal_checkpoint; insert into a values(2)')`);
    await pair.cut();
    run(
      `assert sqlite3.connect('${await pair.exported()}/db').execute('select sum(n) from a').fetchall() == [(3,)]`,
    );
  });

  describe('compares only the checkpointed pages of a database', () => {
    const fixStamp = useFixedWalIndexStamp();
    const isWal = ({ path }: { path: string }): boolean => path.endsWith('-wal');

    /** `race` must insert a row into each of the tables `a`, `b` and `c`, by the end of the next cut. */
    function itNarrows(title: string, race: (pair: Pair, sql: (script: string) => void) => unknown): void {
      it(title, async () => {
        const pair = newPair();
        await pair.promote();
        const run = startProgram(pair, cleanUps);
        const sql = (script: string): void => run(`db.executescript('${script}')`);
        run(`db = sqlite3.connect('db', isolation_level=None)`);
        sql('create table pad as select randomblob(2000000); pragma journal_mode=wal');
        for (const table of ['a', 'b', 'c']) {
          sql(`create table ${table}(n)`);
          fixStamp(pair.primary.at('db-shm'));
          await pair.cut();
        }
        const { contents } = pair.primary.replica.store;
        const [database] = [...contents.all()].find(([, { size }]) => size > 2_000_000)!;
        await race(pair, sql);
        let is_padding_read = false;
        const read = contents.read.bind(contents);
        contents.read = (id, buffer, offset) => {
          is_padding_read ||= id === database && offset === 2 ** 20;
          return read(id, buffer, offset);
        };
        for (let i = 0; i < 2; i++) await pair.cut();
        expect(is_padding_read).to.equal(false);
        const copy = `sqlite3.connect('${await pair.exported()}/db')`;
        run(`assert ${copy}.execute('select count(*) from a, b, c').fetchall() == [(1,)]`);
      });
    }

    itNarrows('if the WAL is reset while it is read', (_, sql) => {
      sql('insert into a values(1)');
      const reset = (): void =>
        sql('insert into b values(1); pragma wal_checkpoint; insert into c values(1)');
      after(FileReader.prototype, 'compare', reset, isWal);
    });

    itNarrows('if consecutive commits of the same page surround a reset', (_, sql) => {
      sql('insert into a values(1); update a set n = 2; insert into b values(1); pragma wal_checkpoint');
      sql('insert into c values(1); update c set n = 2');
    });

    itNarrows('if a reset has changed the wal-index but not yet the WAL', (pair, sql) => {
      const path = pair.primary.at('db-wal');
      sql('insert into a values(1); insert into b values(1); pragma wal_checkpoint');
      const before = fs.readFileSync(path);
      sql('insert into c values(1)');
      const reset = fs.readFileSync(path);
      fs.writeFileSync(path, before, { flag: 'r+' });
      const complete = (): void => fs.writeFileSync(path, reset, { flag: 'r+' });
      after(WalIndex.prototype, 'refresh', () => after(WalIndex.prototype, 'refresh', complete));
    });

    itNarrows('if an attempt is abandoned while it reads the WAL', async (pair, sql) => {
      sql('insert into a values(1)');
      process.kill(pair.pids[0]!, 'SIGSTOP');
      await eventually('the stop', () => stopStamp(pair.pids));
      let is_reading = false;
      after(FrameChain.prototype, 'add', () => {
        is_reading = true;
        spend(60);
      });
      const request = { has_output: true, paused: pair.pids, is_held: false };
      await eventually(
        'the scan',
        async () => (await pair.primary.service.cut(request), is_reading || undefined),
      );
      process.kill(pair.pids[0]!, 'SIGCONT');
      sql('insert into b values(1); pragma wal_checkpoint; insert into c values(1)');
    });

    itNarrows('if scrubbing reads it during a checkpoint', async (pair, sql) => {
      sql('insert into a values(1); insert into b values(1)');
      for (let i = 0; i < 2; i++) await pair.cut();
      sql('pragma wal_checkpoint; insert into c values(1)');
      Array.from(pair.primary.service.scrubAll());
    });
  });

  it('compares a mapped file again if the program was resumed and stopped between two requests', async () => {
    const pair = newPair();
    await pair.promote();
    const run = startProgram(pair, cleanUps);
    const pause = async (): Promise<void> => {
      process.kill(pair.pids[0]!, 'SIGSTOP');
      await eventually('the stop', () => stopStamp(pair.pids));
    };
    run(
      `fd = os.open('map', os.O_RDWR | os.O_CREAT); os.write(fd, b'0'); view = mmap.mmap(fd, 1); view[0] = 49`,
    );
    await pair.cut();
    await pause();
    after(
      FileReader.prototype,
      'compareFile',
      () => spend(60),
      ({ path }: { path: string }) => path.endsWith('/map'),
    );
    const request = { has_output: true, paused: pair.pids, is_held: false };
    expect(await pair.primary.service.cut(request)).to.include({ outcome: 'partial', needs_pause: true });
    process.kill(pair.pids[0]!, 'SIGCONT');
    run('view[0] = 50');
    await pause();
    let cut;
    do cut = await pair.primary.service.cut(request);
    while (cut.outcome !== 'complete');
    for (const chunk of cut.chunks) pair.submit(chunk, true);
    expect(fs.readFileSync(join(await pair.exported(), 'map'), 'utf8')).to.equal('2');
  });

  for (const [bytes, outcome, program] of [
    [100_000, 'partial', 'no program'],
    [1, 'blocked', 'no program'],
    [1, 'blocked', 'a program with a mapping'],
  ] as const) {
    it(`is ${outcome} after seconds in which another process adds ${bytes} bytes during each round (${program})`, async () => {
      const pair = newPair();
      const { primary } = pair;
      await pair.promote();
      if (program !== 'no program') {
        startProgram(
          pair,
          cleanUps,
        )(`fd = os.open('map', os.O_RDWR | os.O_CREAT); os.write(fd, b'0'); view = mmap.mmap(fd, 1)`);
        await pair.cut();
      }
      fs.writeFileSync(primary.at('copy'), '');
      const append = (): void => {
        fs.appendFileSync(primary.at('copy'), Buffer.alloc(bytes, 1));
        spend(60);
        after(FileReader.prototype, 'compareFile', append);
      };
      after(FileReader.prototype, 'compareFile', append);
      let cut;
      for (let rounds = 0; rounds < 60 && cut?.outcome !== 'blocked'; rounds++) cut = await pair.step();
      expect(cut?.outcome).to.equal(outcome);
    });
  }
});
