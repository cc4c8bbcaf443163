import { expect } from 'chai';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { attach, detach } from '../../../src/keep/sqlite/attach.js';
import { backUpDatabase } from '../../../src/keep/sqlite/online-backup.js';
import { openFilesOf } from '../../../src/process/processes.js';
import { EVERY } from '../../support/depth.js';
import { needsPython } from '../../support/python.js';
import { useSystemFaults } from '../../support/system-faults.js';
import { useSqlite } from '../support.js';

const QUERY = 'select hex(v) from t union all select * from pragma_integrity_check';

describe('keep, SQLite files under failing system calls', function () {
  this.timeout(240_000);
  needsPython();
  const sqlite = useSqlite();
  const useFaults = useSystemFaults();

  async function rowsOf(path: string): Promise<unknown> {
    const rows = await sqlite.program.run(path, QUERY);
    await sqlite.program.close(path);
    return rows;
  }

  /**
   * Runs `act` with each fault on a database whose program has crashed, and `verify` if it succeeds. Either way,
   * SQLite must find every commit afterwards, and no descriptor may remain, because it could hold a lock.
   */
  async function sweep<T>(
    mode: 'wal' | 'delete',
    act: (path: string) => T | Promise<T>,
    verify: (path: string, rows: unknown, result: T) => Promise<void> | void,
  ): Promise<void> {
    const [faults, source, program] = [useFaults(), sqlite.path(), sqlite.another()];
    const insert = 'insert into t values (randomblob(3000))';
    await program.runAll(
      source,
      'create table t (v)',
      insert,
      insert,
      `pragma journal_mode=${mode}`,
      insert,
      insert,
    );
    const rows = await program.run(source, QUERY);
    await program.kill();
    await faults.sweep(
      async (fault) => {
        const path = join(fs.mkdtempSync(`${source}.trial`), 'data.db');
        for (const suffix of mode === 'wal' ? ['', '-wal'] : ['']) {
          fs.copyFileSync(source + suffix, path + suffix);
        }
        faults.arm(fault);
        const [outcome] = await Promise.allSettled([Promise.resolve(path).then(act)]);
        faults.disarm();
        if (outcome.status === 'fulfilled') await verify(path, rows, outcome.value);
        else expect(String(outcome.reason)).to.include('injected fault');
        expect(openFilesOf(process.pid)?.filter((one) => one.startsWith(dirname(path)))).to.deep.equal([]);
        expect(await rowsOf(path)).to.deep.equal(rows);
        fs.rmSync(dirname(path), { recursive: true });
      },
      { stride: EVERY ? 1 : 7 },
    );
  }

  for (const mode of ['wal', 'delete'] as const) {
    it(`are copied correctly or not at all (journal_mode=${mode})`, () =>
      sweep(
        mode,
        (path) => backUpDatabase(path, `${path}.copy`),
        async (path, rows) => {
          expect(await rowsOf(`${path}.copy`)).to.deep.equal(rows);
        },
      ));
  }

  it('get a wal-index with every commit when they are attached', () =>
    sweep('wal', attach, async (path, rows, attached) => {
      // SQLite trusts the wal-index while another process has it open.
      expect(await rowsOf(path)).to.deep.equal(rows);
      detach(path, attached);
    }));

  it('are not copied over an earlier copy that still has its temporary name too', async () => {
    const [path, earlier, target] = [sqlite.path(), sqlite.path(), sqlite.path()];
    await sqlite.program.run(path, 'create table t (v)');
    fs.writeFileSync(earlier, 'earlier');
    fs.linkSync(earlier, `${target}.paxosd-part`);
    await backUpDatabase(path, target);
    expect(fs.statSync(earlier).size).to.equal('earlier'.length);
  });
});
