/**
 * On busy cores, the capture can be preempted anywhere for as long as a program needs to commit, disconnect and connect
 * again. These tests repeat a cut, and let the program take several such steps before each of its system calls in turn.
 */
import { expect } from 'chai';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { FRAME, frameOffset } from '../../../src/keep/sqlite/wal-frames.js';
import { FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';
import { needsPython } from '../../support/python.js';
import { listStore, REPLICATED } from '../capture/listing.js';
import { startProgram } from './stepped-program.js';
import { usePair, type Pair } from './support.js';
import { useFixedWalIndexStamp } from './wal-index-stamp.js';

/** Each row has its own page. The journal tracker applies only to the large database. */
const ROWS = { small: 40, large: 280 };
const PAGE_BYTES = 4096;

const sql = (script: string): string => `db.executescript('${script}')`;
const connect = (options: string): string =>
  `db = sqlite3.connect('file:db?${options}', uri=True, isolation_level=None); ${sql('select count(*) from sqlite_master')}`;

/** A commit changes a different page each time, so that a later one cannot repair a miss. */
const STEPS = {
  commit: `db.execute('update items set body = randomblob(3000) where rowid = ?', [next(keys)])`,
  checkpoint: sql('pragma wal_checkpoint'),
  truncate: sql('pragma wal_checkpoint(truncate)'),
  reconnect: `db.close(); ${connect('')}`,
  'reconnect with psow=0': `db.close(); ${connect('psow=0')}`,
  // A read-only connection cannot checkpoint, so closing it last leaves the files as a crash does.
  'abandon the WAL': `writer = db; ${connect('mode=ro')}; writer.close(); db.close()`,
  'connect a reader': connect('mode=ro'),
  disconnect: 'db.close()',
  'limit the WAL': sql('pragma journal_size_limit=0'),
  'enable sync': sql('pragma synchronous=full'),
  'disable sync': sql('pragma synchronous=off'),
  'leave WAL mode': sql('pragma journal_mode=delete'),
  'enter WAL mode': sql('pragma journal_mode=wal'),
};
type Steps = readonly (keyof typeof STEPS)[];

const BEFORE_CUT: readonly Steps[] = [
  ['commit', 'checkpoint'],
  ['commit', 'checkpoint', 'commit'],
  ['commit', 'reconnect', 'commit'],
];
const DURING_CUT: readonly Steps[] = [
  ['reconnect'],
  ['commit', 'reconnect', 'commit', 'checkpoint'],
  ['commit', 'truncate'],
  ['limit the WAL', 'commit', 'checkpoint', 'commit', 'checkpoint'],
  ['leave WAL mode', 'commit', 'enter WAL mode', 'commit'],
];

/** Cuts, and runs `act` before the system call with this index. Returns false if the cut makes fewer. */
async function cutWithPreemption(pair: Pair, index: number, act: () => void): Promise<boolean> {
  const { openSync, readSync, fstatSync, lstatSync } = fs;
  const originals = { openSync, readSync, fstatSync, lstatSync };
  let calls = 0;
  for (const [name, original] of Object.entries(originals)) {
    const counted = (...args: unknown[]): unknown => {
      if (calls++ === index) act();
      return Reflect.apply(original, fs, args);
    };
    Object.assign(fs, { [name]: counted });
  }
  syncBuiltinESMExports();
  try {
    await pair.cut();
    return calls > index;
  } finally {
    Object.assign(fs, originals);
    syncBuiltinESMExports();
  }
}

async function expectReplicated(pair: Pair, moment: string, name = 'db'): Promise<void> {
  await pair.cut();
  const stored = listStore(pair.replica.replica.store).get(`${REPLICATED}/${name}`)!.bytes;
  const local = fs.readFileSync(pair.primary.at(name));
  expect(stored.equals(local), `the store has ${name} ${moment}`).to.equal(true);
}

describe('keep, directory: a database in WAL mode loses no page', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  needsPython();
  const cleanUps: (() => void)[] = [];
  afterEach(() => cleanUps.splice(0).forEach((cleanUp) => cleanUp()));
  const newPair = usePair();
  const fixStamp = useFixedWalIndexStamp();

  async function start(pair: Pair, rows: number): Promise<(steps: Steps) => void> {
    await pair.promote();
    const run = startProgram(pair, cleanUps);
    run(`import itertools; keys = itertools.cycle(range(1, ${rows})); ${connect('')}`);
    const numbers = `with n(i) as (select 1 union all select i + 1 from n limit ${rows})`;
    run(sql(`create table items as ${numbers} select randomblob(3000) as body from n`));
    run(STEPS['enter WAL mode']);
    return (steps) => run(steps.map((step) => STEPS[step]).join('; '));
  }

  async function sweep(rows: number, before: Steps, during: Steps): Promise<void> {
    const pair = newPair();
    const take = await start(pair, rows);
    let index = 0;
    for (let is_preempted = true; is_preempted; index++) {
      take(['reconnect', 'commit', 'commit']);
      await pair.cut();
      take(before);
      is_preempted = await cutWithPreemption(pair, index, () => take(during));
      await expectReplicated(pair, `after a preemption at call ${index}`);
    }
    expect(index).to.be.above(10);
  }

  for (const [size, rows] of Object.entries(ROWS)) {
    for (const before of BEFORE_CUT) {
      for (const during of DURING_CUT) {
        const is_first = size === 'small' && before === BEFORE_CUT[0] && during === DURING_CUT[0];
        const title = `${size}; before a cut: ${before.join(', ')}; during it: ${during.join(', ')}`;
        (is_first ? it : itSlow)(title, () => sweep(rows, before, during));
      }
    }
  }

  it('if one commit is truncated, and the next repeats its commit frame as padding', async () => {
    const pair = newPair();
    const take = await start(pair, ROWS.small);
    take(['reconnect with psow=0', 'disable sync', 'commit', 'commit', 'commit']);
    fixStamp(pair.primary.at('db-shm'));
    await pair.cut();
    take(['commit', 'truncate', 'enable sync', 'commit']);
    await expectReplicated(pair, 'after the reset');
  });

  it('if a writer has overwritten the page number of an unseen frame, but not yet its salts', async () => {
    const pair = newPair();
    const take = await start(pair, ROWS.small);
    take(['reconnect', 'commit', 'commit']);
    fixStamp(pair.primary.at('db-shm'));
    await pair.cut();
    take(['commit', 'checkpoint', 'commit', 'commit']);
    // The kernel can preempt a write between two pages of its cache. This imitates the result.
    const wal = fs.readFileSync(pair.primary.at('db-wal'));
    wal.writeUInt32BE(ROWS.small, frameOffset(3, PAGE_BYTES) + FRAME.page);
    fs.writeFileSync(pair.primary.at('db-wal'), wal, { flag: 'r+' });
    await expectReplicated(pair, 'after the reset');
  });

  it('if the database is restored beside an abandoned WAL, and opened before the next cut', async () => {
    const pair = newPair();
    const take = await start(pair, ROWS.small);
    const backup = fs.readFileSync(pair.primary.at('db'));
    take(['commit', 'reconnect', 'commit']);
    await pair.cut();
    take(['abandon the WAL']);
    fs.writeFileSync(pair.primary.at('db'), backup);
    take(['reconnect', 'commit']);
    await expectReplicated(pair, 'after the restore');
  });

  it('if a checkpoint precedes the crash, and the restore still has the database open at the cut', async () => {
    const pair = newPair();
    const take = await start(pair, ROWS.small);
    const backup = fs.readFileSync(pair.primary.at('db'));
    take(['commit', 'reconnect', 'commit']);
    fixStamp(pair.primary.at('db-shm'));
    await pair.cut();
    take(['checkpoint', 'abandon the WAL']);
    const fd = fs.openSync(pair.primary.at('db'), 'r+');
    cleanUps.push(() => fs.closeSync(fd));
    fs.writeSync(fd, backup);
    await expectReplicated(pair, 'during the restore');
  });

  it('if a restore spans a cut, and a connection opens before the restore closes the database', async () => {
    const pair = newPair();
    const take = await start(pair, ROWS.small);
    const backup = fs.readFileSync(pair.primary.at('db'));
    take(['commit', 'reconnect', 'commit', 'abandon the WAL']);
    const fd = fs.openSync(pair.primary.at('db'), 'r+');
    cleanUps.push(() => fs.closeSync(fd));
    await pair.cut();
    fs.writeSync(fd, backup);
    take(['reconnect', 'commit']);
    await expectReplicated(pair, 'after the restore');
  });

  it('if the only connection at the cut before a restore is read-only', async () => {
    const pair = newPair();
    const take = await start(pair, ROWS.small);
    const backup = fs.readFileSync(pair.primary.at('db'));
    take(['commit', 'reconnect', 'commit', 'abandon the WAL', 'connect a reader']);
    const fd = fs.openSync(pair.primary.at('db'), 'r+');
    cleanUps.push(() => fs.closeSync(fd));
    await pair.cut();
    take(['disconnect']);
    fs.writeSync(fd, backup);
    take(['reconnect', 'commit']);
    await expectReplicated(pair, 'after the restore');
  });

  for (const [state, flags] of Object.entries({ 'no writer': 'r', 'a writer': 'r+' })) {
    it(`if a cut falls within the restore of an abandoned WAL, and the database has ${state}`, async () => {
      const pair = newPair();
      const take = await start(pair, ROWS.small);
      take(['reconnect', 'commit', 'commit', 'commit']);
      await pair.cut();
      take(['abandon the WAL']);
      const fd = fs.openSync(pair.primary.at('db'), flags);
      cleanUps.push(() => fs.closeSync(fd));
      const path = pair.primary.at('db-wal');
      const backup = fs.readFileSync(path);
      fs.writeFileSync(path, backup.subarray(0, PAGE_BYTES));
      await pair.cut();
      fs.appendFileSync(path, backup.subarray(PAGE_BYTES));
      take(['reconnect', 'commit']);
      await expectReplicated(pair, 'after the restore', 'db-wal');
    });
  }
});
