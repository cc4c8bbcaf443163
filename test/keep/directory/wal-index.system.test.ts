import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { needsPython } from '../../support/python.js';
import { query } from './databases.js';
import { useSqlite } from '../support.js';
import { describeTree, usePair } from './support.js';

const SLOW_RECOVERY = `
import mmap, struct
file = open('app.db-shm', 'w+b')
file.truncate(32768)
index = mmap.mmap(file.fileno(), 0)
input('mapped')
index[:4] = struct.pack('I', 3007000)
input('recovered')`;

describe('keep, directory: the wal-index', () => {
  needsPython();
  const newPair = usePair();
  const sqlite = useSqlite();

  for (const has_cut of [false, true]) {
    it(`hides no commit by restarting its counter, ${has_cut ? 'with' : 'without'} a cut after the crash`, async () => {
      const pair = newPair();
      const { program } = sqlite;
      const path = pair.primary.at('app.db');
      await program.runAll(path, 'pragma journal_mode=wal', 'create table jobs(n)', 'create table orders(n)');
      await program.close(path);
      await pair.promote();
      const worker = sqlite.another();
      await worker.run(path, 'insert into jobs values (1)');
      await pair.cut();
      // This opens the file, but not yet the wal-index.
      await program.run(path, 'pragma busy_timeout');
      await worker.kill();
      if (has_cut) {
        utimesSync(`${path}-wal`, 1, 1);
        await pair.cut();
      }
      await program.runAll(
        path,
        'insert into orders values (1)',
        'pragma wal_checkpoint(truncate)',
        'insert into jobs values (2)',
      );
      await pair.cut();
      const copy = join(await pair.exported(), 'app.db');
      expect(await query(program, pair, copy, 'select n from orders')).to.deep.equal([1]);
    });
  }

  for (const mode of ['delete', 'wal']) {
    it(`is not confused with a user's file next to a database in ${mode} mode`, async () => {
      const pair = newPair();
      const path = pair.primary.at('app.db');
      await pair.promote();
      await sqlite.program.runAll(
        path,
        'pragma locking_mode=exclusive',
        `pragma journal_mode=${mode}`,
        'create table t(n)',
      );
      for (const text of ['', 'an upload']) {
        writeFileSync(`${path}-shm`, text);
        expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
      }
    });
  }

  it('is left out only while it has its header and its WAL', async () => {
    const pair = newPair();
    const program = sqlite.another();
    const path = pair.primary.at('app.db');
    await pair.promote();
    writeFileSync(`${path}-shm`, '');
    expect(await pair.replicated()).to.have.property('/app.db-shm');
    await program.runAll(path, 'pragma journal_mode=wal', 'create table t(n)');
    expect(await pair.replicated()).to.not.have.property('/app.db-shm');
    await program.kill();
    rmSync(`${path}-wal`);
    await pair.cut();
    writeFileSync(`${path}-shm`, 'an upload');
    expect(await pair.replicated()).to.deep.equal(describeTree(pair.primary.path));
  });

  it("is not confused with a user's short file on a replica", async () => {
    const pair = newPair();
    await pair.promote();
    writeFileSync(pair.replica.at('note-shm'), 'yes');
    await pair.replicated();
    expect(pair.replica.displaced('before-1')).to.deep.equal({ 'note-shm': 'yes' });
  });

  it('is dropped by a cut without output, when a recovery writes its header through a mapping', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    for (const name of ['app.db', 'app.db-wal']) writeFileSync(primary.at(name), '');
    const child = spawn('python3', ['-uc', SLOW_RECOVERY], { cwd: primary.path });
    pair.pids = [child.pid!];
    await once(child.stdout, 'data');
    expect(await pair.replicated()).to.have.property('/app.db-shm');
    child.stdin.write('\n');
    await once(child.stdout, 'data');
    pair.request = { has_output: false };
    expect(await pair.replicated()).to.not.have.property('/app.db-shm');
    expect(primary.logged.join()).to.not.include('app.db-shm');
  });
});
