import { existsSync, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { rename, rm, writeFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { readIdentity } from '../../../src/journal/identity.js';
import { itSlow } from '../../support/depth.js';
import { describeRows } from '../faults/support/rows.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { FilesMachine, type Listing } from '../../support/files-service.js';
import { MINIO } from '../../support/minio.js';
import { NotesMachine } from '../../support/notes-machine.js';
import { installMachine } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { expectKeys, put, succeed } from '../../support/restoring.js';
import { extract } from './released-data/archives.js';
import { rows as pair } from './released-data/pair.js';
import { TwoDatabases } from './released-data/two-databases.js';

const STORED_NOTES = Array.from({ length: 659 }, (_, i) => `note ${i}`);

/** Unpacks an archive, and returns a node that has its data directory. */
async function unpack(all: Cluster, name: string): Promise<TestNode> {
  extract(name, all.directory);
  const node = await all.another();
  await rename(join(all.directory, 'data'), node.directory);
  return node;
}

/** Starts the node on its free port instead of the stored address. */
const start = (node: TestNode, ...flags: readonly string[]): Promise<void> =>
  node.start('--listen', node.name, ...flags);

async function expectNotes(node: TestNode, notes: NotesMachine): Promise<void> {
  await node.until('the program', ({ ready, kept }) => ready && typeof kept?.runs_on === 'string');
  await notes.write('new');
  expect(await notes.read()).to.deep.equal([...STORED_NOTES, 'new']);
}

describe('integration: data written by release 0.3.0 (test/journal/released/README.md)', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('opens in format 3 with the state and the active version of the application', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-version', 'v2'] });
    const node = await unpack(all, '0.3.0-app.tar.gz');
    expect(await readIdentity(node.directory)).to.include({ format: 3 });
    await start(node);
    await put(all, [node], 'new');
    await expectKeys(all, [node], 'v1', 'v2', 'new');
    expect(await node.status()).to.include({ deciding: 'v2' });
  });

  describe('with a replicated SQLite database', () => {
    needsPython();

    it('opens with its replica and working files', async () => {
      const all = await cluster({ nodes: 0 });
      const node = await unpack(all, '0.3.0-sqlite.tar.gz');
      // The marker identifies the working file by device and inode, which unpacking has changed.
      const database = join(all.directory, 'program/data.db');
      const { dev, ino } = await stat(database);
      await writeFile(`${database}.held`, `${dev} ${ino}\n`);
      const notes = await installMachine(NotesMachine, node, join(all.directory, 'program'));
      await start(node, ...notes.flags());
      await expectNotes(node, notes);
    });

    itSlow('is recovered on a new machine from its snapshot and log', async () => {
      const all = await cluster({ nodes: 0 });
      const { directory } = await unpack(all, '0.3.0-sqlite.tar.gz');
      const node = await all.another();
      const [notes] = await NotesMachine.on(all, [node]);
      await succeed(node, 'recover', directory, '--listen', node.name, '--data-dir', node.directory);
      await notes.start();
      await expectNotes(node, notes);
    });
  });
});

/** Expects the contents of an archive with a directory, and that the program can add to them. */
async function expectDirectory(all: Cluster, machine: FilesMachine): Promise<void> {
  const expected = JSON.parse(readFileSync(join(all.directory, 'expected.json'), 'utf8')) as Listing;
  const at = (name: string): string => join(machine.path, name);
  expect(await machine.list()).to.deep.equal(expected);
  expect(readlinkSync(at('symlink'))).to.equal('secret');
  expect(statSync(at('hardlink')).ino).to.equal(statSync(at('secret')).ino);
  expect(statSync(at('secret')).mode & 0o777).to.equal(0o640);
  expect(readdirSync(at('empty'))).to.deep.equal([]);
  await machine.upload(expected.uploads);
  expect(await machine.list()).to.deep.equal(expected);
}

describe('integration: a directory replicated by release 0.4.0 (test/journal/released/README.md)', function () {
  this.timeout(TEST_TIMEOUT_MS);
  needsPython();
  const cluster = useClusters();

  it('opens with its working files, and restarts from the replica without them', async () => {
    const all = await cluster({ nodes: 0 });
    const node = await unpack(all, '0.4.0-directory.tar.gz');
    expect(await readIdentity(node.directory)).to.include({ format: 4 });
    const [machine] = await FilesMachine.on(all);
    for (const suffix of ['', '.paxosd']) {
      await rename(join(all.directory, `files${suffix}`), machine.path + suffix);
    }
    await start(node, ...machine.flags());
    await expectDirectory(all, machine);
    expect(existsSync(`${machine.path}.paxosd/before-1`), 'files moved aside').to.equal(false);

    const listing = await machine.list();
    await node.process.end('SIGTERM');
    for (const suffix of ['', '.paxosd']) await rm(machine.path + suffix, { recursive: true });
    await start(node, ...machine.flags());
    expect(await machine.list()).to.deep.equal(listing);
  });

  itSlow('is checked out from its replica', async () => {
    const all = await cluster({ nodes: 0 });
    const node = await unpack(all, '0.4.0-directory.tar.gz');
    const [machine] = await FilesMachine.on(all);
    await start(node, ...machine.flags());
    await expectDirectory(all, machine);
  });

  itSlow('is recovered on a new machine from its snapshot and log', async () => {
    const all = await cluster({ nodes: 0 });
    const { directory } = await unpack(all, '0.4.0-directory.tar.gz');
    const node = await all.another();
    const [machine] = await FilesMachine.on(all, [node]);
    await succeed(node, 'recover', directory, '--listen', node.name, '--data-dir', node.directory);
    await node.start(...machine.flags());
    await expectDirectory(all, machine);
  });
});

describe('integration: two databases replicated by release 0.4.0 (test/journal/released/README.md)', function () {
  this.timeout(TEST_TIMEOUT_MS);
  needsPython();
  const cluster = useClusters();

  for (const [declare, kind, title] of [
    [itSlow, 'databases', 'after a shutdown'],
    [it, 'changeset', 'after a crash within a large changeset, which is discarded'],
  ] as const) {
    declare(`open ${title}`, async () => {
      const all = await cluster({ nodes: 0 });
      const node = await unpack(all, `0.4.0-${kind}.tar.gz`);
      const count = Number(readFileSync(join(all.directory, 'expected.json'), 'utf8'));
      const rows = Array.from({ length: count + 1 }, (_, i) => i);
      const machine = await installMachine(TwoDatabases, node, join(all.directory, 'program'));
      await start(node, ...machine.flags());
      expect(await machine.rows()).to.deep.equal(rows.slice(0, -1));
      expect(existsSync(`${machine.path}.before-1`), 'the working file').to.equal(kind === 'changeset');
      for (const table of ['t', 'u']) await machine.sql(`insert into ${table} values (${count})`);
      await node.kill();
      await start(node, ...machine.flags());
      expect([await machine.rows(), await machine.sql('select v from u')]).to.deep.equal([rows, rows]);
    });
  }

  itSlow('lose no file if the node is killed at each step of their conversion', async () => {
    const all = await cluster({ nodes: 0 });
    const node = await unpack(all, '0.4.0-changeset.tar.gz');
    const machine = await installMachine(TwoDatabases, node, join(all.directory, 'program'));
    const read = (path: string): Buffer => Buffer.concat(['', '-wal'].map((end) => readFileSync(path + end)));
    const before = read(machine.path);
    for (const code of ['app-attached', 'keep-aside', 'keep-starts']) {
      await start(node, ...machine.flags());
      await node.process.logged(code);
      await node.kill();
    }
    await start(node, ...machine.flags());
    expect(await machine.rows()).to.have.length(
      Number(readFileSync(join(all.directory, 'expected.json'), 'utf8')),
    );
    expect(read(`${machine.path}.before-1`).equals(before)).to.equal(true);
  });
});

describeRows(
  'integration: a pair of release 0.4.0',
  import.meta.resolve('./released-data/pair.js'),
  pair,
  MINIO === undefined ? 'needs minio' : undefined,
);

for (const release of ['0.5.0', '0.6.0', '0.7.0', '0.8.0', '1.0.0'] as const) {
  describe(`integration: data written by release ${release} (test/journal/released/README.md)`, function () {
    this.timeout(TEST_TIMEOUT_MS);
    needsPython();
    const cluster = useClusters();

    it('opens with the state of an application', async () => {
      const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-version', 'v1'] });
      const node = await unpack(all, `${release}-app.tar.gz`);
      await start(node);
      await put(all, [node], 'new');
      await expectKeys(all, [node], 'first', 'last', 'new');
    });

    // Only release 0.5.0 held a database inside the directory open.
    const usual_kind = release === '0.5.0' ? 'pinned' : 'attachments';
    const directories = [
      [it, 'attachments', false],
      [it, usual_kind, true],
      ...(release === '0.5.0'
        ? ([
            [itSlow, 'attachments', true],
            [itSlow, 'pinned', false],
          ] as const)
        : []),
    ] as const;
    for (const [declare, kind, has_files] of directories) {
      declare(`opens a directory ${has_files ? 'with' : 'without'} its working files (${kind})`, async () => {
        const all = await cluster({ nodes: 0 });
        const node = await unpack(all, `${release}-${kind}.tar.gz`);
        expect(await readIdentity(node.directory)).to.include({ format: release >= '0.7.0' ? 6 : 5 });
        const [machine] = await FilesMachine.on(all);
        for (const suffix of has_files ? ['', '.paxosd'] : []) {
          await rename(join(all.directory, `files${suffix}`), machine.path + suffix);
        }
        await start(node, ...(kind === 'pinned' ? machine.flagsWithDatabase() : machine.flags()));
        await expectDirectory(all, machine);
        expect(existsSync(`${machine.path}.paxosd/before-1`), 'files moved aside').to.equal(false);
      });
    }

    for (const [declare, kind, title] of [
      [itSlow, 'databases', 'after a shutdown'],
      [it, 'wal', 'after a crash'],
    ] as const) {
      declare(`opens two databases ${title}`, async () => {
        const all = await cluster({ nodes: 0 });
        const node = await unpack(all, `${release}-${kind}.tar.gz`);
        const count = Number(readFileSync(join(all.directory, 'expected.json'), 'utf8'));
        const rows = Array.from({ length: count + 1 }, (_, i) => i);
        const machine = await installMachine(TwoDatabases, node, join(all.directory, 'program'));
        await start(node, ...machine.flags());
        expect(await machine.rows()).to.deep.equal(rows.slice(0, -1));
        for (const table of ['t', 'u']) await machine.sql(`insert into ${table} values (${count})`);
        expect([await machine.rows(), await machine.sql('select v from u')]).to.deep.equal([rows, rows]);
      });
    }
  });
}
