import { expect } from 'chai';
import { closeSync, existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { copyDatabase } from '../../src/cli/commands/copy.js';
import { NODE_LOCK } from '../../src/keep/files/state-directory.js';
import { markerPath, openLocked, rolePath, writeMarker, type Marker } from '../../src/keep/program/marker.js';
import { EVERY } from '../faults/support/mode.js';
import { useSqlite } from '../keep/support.js';
import { paxosd, runToEnd } from '../support/process.js';
import { needsPython } from '../support/python.js';
import { useSystemFaults } from '../support/system-faults.js';

const RUNNING: Marker = {
  journal: 'j',
  epoch: 1,
  entry: 1,
  state: 'running',
  is_only_copy: false,
  lock: 'program.lock',
  excluded: [[], []],
};

describe('paxosd copy of a replicated database', function () {
  this.timeout(120_000);
  needsPython();
  const sqlite = useSqlite();
  const useFaults = useSystemFaults();
  const locks: number[] = [];
  afterEach(() => locks.splice(0).forEach((lock) => closeSync(lock)));

  /** Creates a database in the directory of a primary. A crashed one has released its locks. */
  async function onPrimary(condition: 'running' | 'crashed'): Promise<{ path: string; role: string }> {
    const top = sqlite.path();
    const [path, state_path] = [join(top, 'data.db'), `${top}.paxosd`];
    for (const directory of [top, state_path]) mkdirSync(directory);
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t as select 1');
    writeMarker(rolePath(state_path), RUNNING);
    if (condition === 'running')
      for (const name of [NODE_LOCK, RUNNING.lock]) locks.push(openLocked(join(state_path, name))!);
    return { path, role: rolePath(state_path) };
  }

  async function onReplica(): Promise<string> {
    const path = sqlite.path();
    await sqlite.program.run(path, 'create table t as select 1');
    writeMarker(path, { ...RUNNING, state: 'replica', lock: markerPath(path) });
    locks.push(openLocked(markerPath(path))!);
    return path;
  }

  /** Copies with each fault, and returns the number of successes. Each of them must have the table. */
  async function countCopies(path: string, stride = 1): Promise<number> {
    const faults = useFaults();
    let copies = 0;
    await faults.sweep(
      async (fault) => {
        const target = sqlite.path();
        faults.arm(fault);
        const [{ status }] = await Promise.allSettled([copyDatabase(path, target, false)]);
        faults.disarm();
        if (status === 'rejected') return;
        copies++;
        expect(await sqlite.program.run(target, 'select * from t')).to.deep.equal([[1]]);
        await sqlite.program.close(target);
      },
      { stride },
    );
    return copies;
  }

  it('needs --allow-stale on a crashed primary', async () => {
    const [{ path }, target] = [await onPrimary('crashed'), sqlite.path()];
    const refused = await runToEnd(paxosd('copy', path, target));
    expect([refused.code, existsSync(target)]).to.deep.equal([1, false]);
    expect(refused.stderr).to.include('--allow-stale');
    const allowed = await runToEnd(paxosd('copy', '--allow-stale', path, target));
    expect([allowed.code, existsSync(target)]).to.deep.equal([0, true]);
    expect(allowed.stderr).to.include('may be stale');
  });

  it('is discarded if the epoch changes meanwhile', async () => {
    const [{ path, role }, target] = [await onPrimary('running'), sqlite.path()];
    const copying = copyDatabase(path, target, false);
    writeMarker(role, { ...RUNNING, epoch: 2 });
    expect(await copying.catch(String)).to.include('changed during the copy');
    expect([target, `${target}.part`].filter(existsSync)).to.deep.equal([]);
  });

  it('is refused on a replica and on a crashed primary, whichever system call fails', async () => {
    expect(await countCopies(await onReplica())).to.equal(0);
    expect(await countCopies((await onPrimary('crashed')).path)).to.equal(0);
  });

  it('is correct on a running primary if it succeeds, whichever system call fails', async () => {
    expect(await countCopies((await onPrimary('running')).path, EVERY ? 1 : 7)).to.be.above(0);
  });
});
