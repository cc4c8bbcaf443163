import { existsSync, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { readIdentity } from '../../../src/journal/identity.js';
import { itSlow } from '../../support/depth.js';
import { describeRows } from '../faults/support/rows.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { FilesMachine, type Listing } from '../../support/files-service.js';
import { MINIO } from '../../support/minio.js';
import { needsPython } from '../../support/python.js';
import { PROJECT } from '../../support/project.js';
import { RELEASES } from '../../support/releases.js';
import { expectKeys, put, rebuildAt, succeed } from '../../support/restoring.js';
import { extract, storeFlags } from './released-data/archives.js';
import { putOnce } from './released-data/keyed-requests.js';
import { rows as pair } from './released-data/pair.js';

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

describeRows(
  'integration: a pair of release 0.4.0',
  import.meta.resolve('./released-data/pair.js'),
  pair,
  MINIO === undefined ? 'needs minio' : undefined,
);

for (const release of ['0.5.0', '0.6.0', '0.7.0', '0.8.0', '1.0.0', '1.1.0'] as const) {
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
        await start(node, ...machine.flags());
        await expectDirectory(all, machine);
        expect(existsSync(`${machine.path}.paxosd/before-1`), 'files moved aside').to.equal(false);
      });
    }
  });
}

describe('integration: idempotency keys of release 2.0.0 (test/journal/released/README.md)', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const options = { nodes: 0, app: 'kvapp', flags: ['--app-version', 'v1', '--http-requests'] };

  /** A repeated request that was executed again would overwrite the new value. */
  async function expectRetainedKeys(all: Cluster, node: TestNode): Promise<void> {
    await expectKeys(all, [node], 'first', 'last');
    const client = all.client({ servers: node.name });
    for (const key of ['first', 'last']) {
      await client.request(JSON.stringify({ op: 'put', key, value: 'new' }));
      await putOnce(node, key);
      const { value } = await client.request(JSON.stringify({ op: 'get', key }));
      expect(JSON.parse(value), key).to.deep.equal({ ok: true, value: 'new' });
    }
  }

  it('hold in a directory of format 7', async () => {
    const all = await cluster(options);
    const node = await unpack(all, '2.0.0-keys.tar.gz');
    expect(await readIdentity(node.directory)).to.include({ format: 7 });
    await start(node, '--backup-off');
    await expectRetainedKeys(all, node);
  });

  for (const [kind, source] of Object.entries({ 'one-off': 'backup', continuous: 'store' })) {
    it(`hold after a restore of the ${kind} backup`, async () => {
      const all = await cluster(options);
      extract('2.0.0-keys.tar.gz', all.directory);
      const node = await rebuildAt(await all.another(), 'restore', join(all.directory, source));
      await expectRetainedKeys(all, node);
    });
  }
});

describe('integration: other data of the releases (test/journal/released/README.md)', function () {
  this.timeout(TEST_TIMEOUT_MS);
  needsPython();
  const cluster = useClusters();

  const expectedIn = (all: Cluster): Listing =>
    JSON.parse(readFileSync(join(all.directory, 'expected.json'), 'utf8')) as Listing;

  it('opens the compacted log of 0.2.0', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp' });
    const node = await unpack(all, '0.2.0-app.tar.gz');
    expect(await readIdentity(node.directory)).to.include({ format: 2 });
    await start(node);
    await put(all, [node], 'new');
    await expectKeys(all, [node], 'first', 'last', 'new');
  });

  for (const release of Object.keys(RELEASES).filter((name) => name !== '0.1.0')) {
    it(`restores a one-off backup of ${release}`, async () => {
      const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-version', 'v1'] });
      extract(`${release}-app-backup.tar.gz`, all.directory);
      const node = await rebuildAt(await all.another(), 'restore', join(all.directory, 'backup'));
      await expectKeys(all, [node], 'first', 'last');
    });
  }

  it('restores a one-off backup of a directory', async () => {
    const all = await cluster({ nodes: 0 });
    extract('1.1.0-directory-backup.tar.gz', all.directory);
    const node = await all.another();
    const [machine] = await FilesMachine.on(all);
    await succeed(
      node,
      'restore',
      join(all.directory, 'backup'),
      '--listen',
      node.name,
      '--data-dir',
      node.directory,
    );
    await machine.start();
    await expectDirectory(all, machine);
  });

  it('opens a log that has migrated from a database to a directory', async () => {
    const all = await cluster({ nodes: 0 });
    const node = await unpack(all, '1.1.0-migrated.tar.gz');
    const [machine] = await FilesMachine.on(all);
    await start(node, ...machine.flags());
    expect(await machine.list()).to.deep.equal(expectedIn(all));
  });

  it("opens the checkpoints of an application's database", async () => {
    const all = await cluster({ nodes: 0 });
    const node = await unpack(all, '1.1.0-checkpoints.tar.gz');
    await start(node, ...storeFlags(PROJECT, 'test/system/integration/released-data/token_store.py'));
    const client = all.client();
    await client.request('insert into t values (3)');
    const { value } = await client.read('select group_concat(v) as found from t');
    expect(value).to.include('"1,2,3"');
  });
});
