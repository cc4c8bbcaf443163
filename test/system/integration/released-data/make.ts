/**
 * Adds an archive to test/journal/released: `make.js KIND CHECKOUT`, where KIND is a key of `MAKERS` and CHECKOUT
 * is a built release. Existing archives are never replaced.
 */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  linkSync,
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { openStore } from '../../../../src/object-store/open-store.js';
import { unshareCommand } from '../../faults/support/namespaces.js';
import { Cluster, type TestNode } from '../../../support/cluster.js';
import { FilesMachine } from '../../../support/files-service.js';
import { Minio, S3_ENV } from '../../../support/minio.js';
import { eventually } from '../../../support/process.js';
import { initializeWithRelease } from '../../../support/releases.js';
import { put } from '../../../support/restoring.js';
import { archivePath } from './archives.js';
import { bucketUrl, MINIO_PORT, pairIn, untilPair } from './pair.js';
import { TwoDatabases } from './two-databases.js';

const SEGMENT_BYTES = 128 * 1024;
const ISOLATED = '--isolated';

const [, , kind = '', checkout = ''] = process.argv;
const script = resolve(checkout, 'dist/src/cli/paxosd.js');

async function initialize(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) node.script = script;
  await initializeWithRelease(nodes, SEGMENT_BYTES);
}

/** Returns the files to archive. */
async function makeApp(all: Cluster): Promise<string[]> {
  const node = await all.another();
  await initialize([node]);
  await node.start('--app', 'kvapp', '--app-version', 'v1', '--snapshot-log-bytes', '100000');
  await put(all, [node], 'first');
  while (((await node.status())?.snapshots?.log_from ?? 0) === 0) {
    await put(all, [node], 'filler'.repeat(1_000));
  }
  await put(all, [node], 'last');
  await node.kill();
  renameSync(node.directory, join(all.directory, 'data'));
  return ['data'];
}

/** Returns the files to archive. */
async function makeDirectory(all: Cluster, variant?: 'attachments' | 'pinned'): Promise<string[]> {
  const node = await all.another();
  const [machine] = await FilesMachine.on(all);
  await initialize([node]);
  const flags = variant === 'pinned' ? machine.flagsWithDatabase() : machine.flags();
  await node.start(...flags, '--snapshot-log-bytes', '100000');
  const expected = await machine.list();
  const upload = async (name: string, body: Buffer): Promise<void> => {
    const response = await fetch(`${machine.url}/${name}`, { method: 'PUT', body });
    if ((await response.text()) !== 'true') throw new Error(`the upload failed with ${response.status}`);
    expected.uploads[name] = createHash('sha1').update(body).digest('hex');
  };
  const at = (name: string): string => join(machine.path, name);
  symlinkSync('secret', at('symlink'));
  linkSync(at('secret'), at('hardlink'));
  chmodSync(at('secret'), 0o640);
  mkdirSync(at('empty'));
  await upload('empty', Buffer.alloc(0));
  await upload('large', Buffer.alloc(200_000, 'large'));
  // Two alternating versions of a file fill the log, and yet compress well in the archive.
  const versions = [randomBytes(9_000), randomBytes(9_000)];
  for (let i = 0; ((await node.status())?.snapshots?.log_from ?? 0) === 0; i++) {
    await upload('rewritten', versions[i % 2]!);
  }
  if (variant === 'pinned') await node.process.logged('keep-wal');
  if (variant === 'attachments') {
    // With the default threshold no snapshot follows, so the next start needs the attachment.
    await node.process.end('SIGTERM');
    await node.start(...flags);
    await machine.list();
    await upload('attached', Buffer.alloc(400_000, randomBytes(9_000)));
  }
  await upload('after-snapshot', randomBytes(100));
  await node.kill();
  writeFileSync(join(all.directory, 'expected.json'), JSON.stringify(expected));
  renameSync(node.directory, join(all.directory, 'data'));
  for (const suffix of ['', '.paxosd']) {
    renameSync(machine.path + suffix, join(all.directory, `files${suffix}`));
  }
  return ['data', 'files', 'files.paxosd', 'expected.json'];
}

/** Returns the files to archive. */
async function makePair(all: Cluster): Promise<string[]> {
  const minio = await Minio.start(MINIO_PORT);
  try {
    const { survivor, demoted } = pairIn(all, minio);
    await initialize(all.nodes);
    await Promise.all(all.nodes.map((node) => node.start('--segment-bytes', `${SEGMENT_BYTES}`)));
    for (const node of all.nodes) await untilPair(node, 'protected');
    await put(all, all.nodes, 'protected');
    await all.settled();
    await demoted.kill();
    await untilPair(survivor, 'alone');
    await put(all, [survivor], 'alone');
    await survivor.kill();
    const store = openStore(bucketUrl(minio), S3_ENV);
    const objects: Record<string, string> = {};
    for (const { key } of (await store.list('')).objects) objects[key] = String(await store.get(key));
    writeFileSync(join(all.directory, 'bucket.json'), JSON.stringify(objects));
    return ['survivor', 'demoted', 'bucket.json'];
  } finally {
    await minio.stop();
  }
}

/** Returns the files to archive. After the end `changeset`, the log ends within a changeset. */
async function makeDatabases(all: Cluster, end: 'SIGTERM' | 'SIGKILL' | 'changeset'): Promise<string[]> {
  const node = await all.another();
  const [machine] = await TwoDatabases.on(all);
  await initialize([node]);
  await machine.start('--snapshot-log-bytes', '100000');
  // A program that has created its databases is restarted once, which would interrupt an insert.
  await eventually('the restart', () => node.process.log('keep-starts')[1]);
  await machine.rows();
  let count = 0;
  const insert = async (): Promise<void> => {
    for (const table of ['t', 'u']) await machine.sql(`insert into ${table} values (${count})`);
    count++;
  };
  while (((await node.status())?.snapshots?.log_from ?? 0) === 0) await insert();
  await insert();
  if (end === 'changeset') {
    void machine.sql('insert into t values (zeroblob(30000000))').catch(() => undefined);
    while (!existsSync(join(node.directory, 'kept/parts'))) await turn();
    await node.kill();
    await eventually('the exit of the program', () =>
      fetch(`http://127.0.0.1:${machine.port}`).then(
        () => undefined,
        () => true,
      ),
    );
  } else await node.process.end(end);
  writeFileSync(join(all.directory, 'expected.json'), JSON.stringify(count));
  rmSync(`${machine.path}.startup`);
  renameSync(node.directory, join(all.directory, 'data'));
  renameSync(machine.directory, join(all.directory, 'program'));
  return ['data', 'program', 'expected.json'];
}

const MAKERS: Record<string, (all: Cluster) => Promise<string[]>> = {
  app: makeApp,
  directory: makeDirectory,
  attachments: (all) => makeDirectory(all, 'attachments'),
  pinned: (all) => makeDirectory(all, 'pinned'),
  pair: makePair,
  databases: (all) => makeDatabases(all, 'SIGTERM'),
  wal: (all) => makeDatabases(all, 'SIGKILL'),
  changeset: (all) => makeDatabases(all, 'changeset'),
};

async function makeArchive(): Promise<void> {
  const release = execFileSync(process.execPath, [script, '--version'], { encoding: 'utf8' }).trim();
  const archive = archivePath(`${release}-${kind}.tar.gz`);
  if (existsSync(archive)) throw new Error(`${archive} exists`);
  // Without the variable, the program uses a rollback journal and closes its database after each request.
  const env = kind === 'pinned' ? {} : { WAL_BYTES: '0' };
  const all = await Cluster.create({ nodes: 0, segment_bytes: SEGMENT_BYTES, env });
  try {
    const files = await MAKERS[kind]!(all);
    // The POSIX format retains the nanoseconds of modification times.
    const options = [
      '--format=posix',
      '--pax-option=delete=atime,delete=ctime',
      '--owner=0',
      '--group=0',
      '--warning=no-file-ignored',
    ];
    execFileSync('tar', ['-czf', archive, ...options, ...files], { cwd: all.directory });
  } finally {
    await all.release();
  }
}

if (!(kind in MAKERS)) throw new Error(`usage: make.js ${Object.keys(MAKERS).join('|')} CHECKOUT`);
// The script runs itself again in new namespaces, where the fixed ports of the pair are free.
if (process.argv.includes(ISOLATED)) {
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  await makeArchive();
} else {
  const [unshare, ...words] = unshareCommand();
  execFileSync(unshare, [...words, ...process.argv, ISOLATED], { stdio: 'inherit' });
}
