import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { raw } from '../../../src/keep/fs/paths.js';
import { describeTree } from '../../keep/directory/support.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { FilesMachine } from '../../support/files-service.js';
import { paxosd, runToEnd } from '../../support/process.js';
import { needsPython } from '../../support/python.js';

/** Without these capabilities, permission bits restrict root like any other owner. */
const CAPABILITIES = '-dac_override,-dac_read_search,-fowner';
const AS_OWNER =
  process.geteuid?.() === 0
    ? ['setpriv', `--bounding-set=${CAPABILITIES}`, `--inh-caps=${CAPABILITIES}`]
    : [];

/** Creates a database whose only table is in its WAL. */
const CREATE_DATABASE = `import os, sqlite3
sqlite3.connect("notes.db").executescript("pragma journal_mode=wal; create table notes (text)")
os._exit(0)`;

describe('integration: the backup of a directory with restrictive modes', function () {
  needsPython();
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('is checked completely, and restored into an empty volume, without leaving temporary files', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [machine] = await FilesMachine.on(all);
    const [store, scratch, volume] = [
      join(all.directory, 'store'),
      join(all.directory, 'tmp'),
      join(all.directory, 'volume'),
    ];
    const archive = join(machine.path, 'archive');
    for (const path of [archive, store, scratch, join(volume, 'lost+found')]) {
      fs.mkdirSync(path, { recursive: true });
    }
    execFileSync('python3', ['-c', CREATE_DATABASE], { cwd: archive });
    fs.rmSync(join(archive, 'notes.db-shm'));
    fs.copyFileSync(join(archive, 'notes.db'), raw(`${archive}/caf\xe9.db`));
    fs.chmodSync(archive, 0o555);
    try {
      await machine.node.start(...machine.flags(), '--backup-to', store);
      await machine.list();
      await machine.upload({});
      await machine.node.kill();
      const run = (...words: string[]): ReturnType<typeof runToEnd> =>
        runToEnd([...AS_OWNER, ...paxosd(...words)], { env: { TMPDIR: scratch } });

      const checked = await run('backup', '--check', store);
      expect(checked.code, checked.stderr).to.equal(0);
      // The third database is the program's own.
      expect(checked.stdout).to.include('3 of 3 databases passed');
      expect(fs.readdirSync(scratch)).to.deep.equal([]);

      const { ino } = fs.statSync(volume);
      const restored = await run('restore', store, '--directory', volume);
      expect(restored.code, restored.stderr).to.equal(0);
      expect(fs.statSync(volume).ino).to.equal(ino);
      fs.rmdirSync(join(volume, 'lost+found'));
      expect(describeTree(join(volume, 'archive'))).to.deep.equal(describeTree(archive));
      expect(fs.readdirSync(volume)).to.deep.equal(fs.readdirSync(machine.path));
      expect((await run('restore', store, '--directory', volume)).stderr).to.include('is not empty');
    } finally {
      execFileSync('chmod', ['-R', 'u+w', machine.path, volume]);
    }
  });
});
