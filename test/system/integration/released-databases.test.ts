/** The data that `--keep FILE` has stored (test/journal/released/README.md), and its migration. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect } from 'chai';
import { splitWords } from '../../../src/process/shell-words.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster } from '../../support/cluster.js';
import { firstGroup } from '../../support/patterns.js';
import { eventually, paxosd, runToEnd } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { SqlMachine } from '../../support/sql-machine.js';
import { archivePath, extract } from './released-data/archives.js';

const ARCHIVES = readdirSync(archivePath('')).filter((name) => /-(databases|wal|changeset)\.tar/.test(name));

const GUIDE = '"Migrating from --keep FILE"';

/** Runs a command in the directory of the cluster. */
function run(all: Cluster, words: readonly string[], env = {}): ReturnType<typeof runToEnd> {
  return runToEnd(paxosd(...words), { cwd: all.directory, env });
}

async function succeed(all: Cluster, words: readonly string[], env = {}): Promise<void> {
  const { code, stderr } = await run(all, words, env);
  expect(code, stderr).to.equal(0);
}

/** The digest of each file below a directory, except the lock, in which a reader leaves its pid. */
function digestsOf(top: string): Record<string, string> {
  const files = readdirSync(top, { recursive: true, withFileTypes: true }).filter(
    (one) => one.isFile() && one.name !== 'lock',
  );
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(
    paths.map((path) => [path, createHash('sha256').update(readFileSync(path)).digest('hex')]),
  );
}

/** Checks a database, and returns the first column of a query. */
function column(path: string, sql: string): unknown[] {
  const database = new DatabaseSync(path);
  const valuesOf = (text: string): unknown[] =>
    database
      .prepare(text)
      .all()
      .map((row) => Object.values(row)[0]);
  try {
    expect(valuesOf('pragma integrity_check')).to.deep.equal(['ok']);
    return valuesOf(sql);
  } finally {
    database.close();
  }
}

/** Returns the arguments of the command with which a node refuses to start on a data directory. */
async function refusedStart(all: Cluster, data_dir: string, keep: string): Promise<string[]> {
  const program = ['--run', 'sleep 60', '--keep', keep, '--front', '1=2'];
  const { code, stderr } = await run(all, ['start', '--data-dir', data_dir, ...program]);
  expect(code, stderr).to.equal(2);
  expect(stderr).to.include(GUIDE);
  return splitWords(firstGroup(/^ +paxosd (recover .*)$/m, stderr));
}

describe('integration: the data of --keep FILE', function () {
  this.timeout(TEST_TIMEOUT_MS);
  needsPython();
  const cluster = useClusters();

  async function unpacked(archive: string): Promise<Cluster> {
    const all = await cluster({ nodes: 0 });
    extract(archive, all.directory);
    return all;
  }

  /** Follows the advice of a node, of which neither the refusal nor the command may change a file. */
  async function migrate(all: Cluster, keep: string): Promise<void> {
    const before = digestsOf(all.directory);
    const words = await refusedStart(all, 'data', keep);
    expect(digestsOf(all.directory)).to.deep.equal(before);
    // The variable is that of a container.
    await succeed(all, words, { PAXOSD_DATA_DIR: 'data' });
    expect(digestsOf(all.directory)).to.include(before);
  }

  it('is stored for every release from 0.4.0 to 1.1.0', () => {
    expect(ARCHIVES).to.have.length(14);
  });

  it('is extracted from 0.3.0-sqlite.tar.gz with the command that its node prints', async () => {
    const all = await unpacked('0.3.0-sqlite.tar.gz');
    await migrate(all, 'program/data.db');
    const notes = column(join(all.directory, 'recovered/1.db'), 'select text from notes order by id');
    expect(notes).to.deep.equal(Array.from({ length: 659 }, (_, i) => `note ${i}`));
  });

  for (const archive of ARCHIVES) {
    it(`is extracted from ${archive} with the command that its node prints`, async () => {
      const all = await unpacked(archive);
      await migrate(all, 'program/');
      const length = Number(readFileSync(join(all.directory, 'expected.json'), 'utf8'));
      const rows = Array.from({ length }, (_, i) => i);
      const recovered = join(all.directory, 'recovered');
      expect(readdirSync(recovered)).to.have.members(['data.db', 'second.db']);
      expect(column(join(recovered, 'data.db'), 'select v from t')).to.deep.equal(rows);
      expect(column(join(recovered, 'second.db'), 'select v from u')).to.deep.equal(rows);
    });
  }

  it('is extracted from three members with unequal logs, and starts a new cluster', async () => {
    const all = await unpacked('1.1.0-unequal.tar.gz');
    const words = await refusedStart(all, 'shortest', 'missing.db');
    const alone = await run(all, words);
    expect(alone.code).to.equal(1);
    expect(alone.stderr).to.include('acknowledged requests may be lost').and.include('--accept-loss');
    expect(existsSync(join(all.directory, 'recovered'))).to.equal(false);

    await succeed(all, words.toSpliced(2, 0, 'shorter', 'longest'));
    const next = await cluster({ nodes: 1, starting: [] });
    const [machine] = await SqlMachine.on(next);
    renameSync(join(all.directory, 'recovered/data.db'), machine.database);
    await machine.start();
    // The row 2 was never acknowledged, so a recovery may keep or drop it.
    expect(await machine.rows()).to.deep.oneOf([
      [0, 1],
      [0, 1, 2],
    ]);
  });

  it('has the acknowledged rows in any two of those members, and in one only with --accept-loss', async () => {
    const all = await unpacked('1.1.0-unequal.tar.gz');
    for (const pair of ['shortest shorter', 'shortest longest', 'longest shorter']) {
      await succeed(all, ['recover', ...pair.split(' '), '--database', `${pair}.db`]);
      const rows = column(join(all.directory, `${pair}.db`), 'select v from t');
      expect(rows.slice(0, 2), pair).to.deep.equal([0, 1]);
    }
    const words = ['recover', 'shortest', '--database', 'one.db'];
    const entry = firstGroup(/--accept-loss (\d+)/, (await run(all, words)).stderr);
    await succeed(all, [...words, '--accept-loss', entry]);
    expect(column(join(all.directory, 'one.db'), 'select v from t')).to.deep.equal([0]);
  });

  it('is extracted from a one-off backup', async () => {
    const all = await unpacked('1.1.0-unequal.tar.gz');
    await succeed(all, ['restore', 'backup', '--database', 'notes.db']);
    expect(column(join(all.directory, 'notes.db'), 'select v from t')).to.deep.equal([0]);
  });

  it('runs no program on a node that was restored from it, which names the command', async () => {
    const all = await unpacked('1.1.0-unequal.tar.gz');
    const node = await all.another();
    const [machine] = await SqlMachine.on(all, [node]);
    const target = ['--listen', node.name, '--data-dir', node.directory];
    await succeed(all, ['restore', 'backup', ...target]);
    writeFileSync(machine.database, 'a file of the user');
    await machine.start();
    const command = await eventually(
      'the advice',
      () => /run: paxosd (.*)/.exec(machine.logged('keep-ineligible'))?.[1],
    );
    await machine.notReady(/--keep FILE/);
    await node.process.end('SIGTERM');
    expect(machine.logged('keep-starts')).to.equal('');
    expect(readdirSync(machine.path)).to.deep.equal(['data.db']);
    expect(readFileSync(machine.database, 'utf8')).to.equal('a file of the user');
    await succeed(all, splitWords(command));
    expect(column(join(all.directory, 'recovered/1.db'), 'select v from t')).to.deep.equal([0]);
  });

  it('writes nothing if the flags of recover do not fit', async () => {
    const all = await unpacked('1.1.0-wal.tar.gz');
    const before = digestsOf(all.directory);
    for (const [flags, code, text] of [
      ['--database one.db', 1, 'has replicated 2 databases'],
      ['--database one.db --database program/data.db', 1, 'program/data.db exists'],
      ['--database one.db --database two.db --data-dir new', 2, 'choose either'],
      ['--data-dir new', 2, '--listen'],
    ] as const) {
      const ended = await run(all, ['recover', 'data', ...flags.split(' ')]);
      expect(ended.stderr).to.include(text);
      expect(ended.code, flags).to.equal(code);
    }
    expect(digestsOf(all.directory)).to.deep.equal(before);
  });

  it('is not assumed in a log that has migrated, if the node was killed while replaying it', async () => {
    const [all, other] = [await unpacked('1.1.0-migrated.tar.gz'), await unpacked('1.1.0-wal.tar.gz')];
    const state = 'data/kept/told/epoch.json';
    renameSync(join(other.directory, state), join(all.directory, state));
    writeFileSync(
      join(all.directory, 'node.yaml'),
      'data-dir: data\nrun: sleep 60\nkeep: files\nfront: 1=2\n',
    );
    await succeed(all, ['config', 'check', 'node.yaml']);
    const { stderr } = await run(all, ['recover', 'data', '--database', 'notes.db']);
    expect(stderr).to.include('has replicated a directory');
  });

  it('is reported by config check, as are a file and a second path in --keep', async () => {
    const all = await unpacked('1.1.0-wal.tar.gz');
    for (const [settings, text] of [
      ['data-dir: data\nkeep: program', 'paxosd recover'],
      ['data-dir: new\nkeep: program/data.db', 'is not a directory'],
      ['data-dir: new\nkeep: [program, program/data.db]', 'given 2 times'],
    ]) {
      writeFileSync(join(all.directory, 'node.yaml'), `${settings}\nrun: sleep 60\nfront: 1=2\n`);
      const { code, stderr } = await run(all, ['config', 'check', 'node.yaml']);
      expect(stderr).to.include(text).and.include(GUIDE);
      expect(code).to.equal(2);
    }
  });
});
