/**
 * Adds an archive to test/journal/released: `make.js KIND CHECKOUT`, where KIND is a key of `MAKERS` and CHECKOUT
 * is a built release. Existing archives are never replaced.
 */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { chmodSync, existsSync, linkSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { openStore } from '../../../../src/object-store/open-store.js';
import { caughtUp } from '../../../backup/continuous/support.js';
import { unshareCommand } from '../../faults/support/namespaces.js';
import { Cluster, type TestNode } from '../../../support/cluster.js';
import { FilesMachine } from '../../../support/files-service.js';
import { Minio, S3_ENV } from '../../../support/minio.js';
import { eventually } from '../../../support/process.js';
import { initializeWithRelease, RELEASES } from '../../../support/releases.js';
import { backUp, put } from '../../../support/restoring.js';
import { archivePath, storeFlags } from './archives.js';
import { putOnce } from './keyed-requests.js';
import { bucketUrl, MINIO_PORT, pairIn, untilPair } from './pair.js';

const SEGMENT_BYTES = 128 * 1024;
const ISOLATED = '--isolated';

const [, , kind = '', checkout = ''] = process.argv;
const script = resolve(checkout, 'dist/src/cli/paxosd.js');
// Release 0.2.0 reports an earlier version, so a checkout that is named after its commit is recognized by that.
const release =
  Object.entries(RELEASES).find(([, commit]) => commit === basename(checkout))?.[0] ??
  execFileSync(process.execPath, [script, '--version'], { encoding: 'utf8' }).trim();

/** Release 0.2.0 has no application versions. */
const KVAPP_FLAGS = ['--app', 'kvapp', ...(release === '0.2.0' ? [] : ['--app-version', 'v1'])];

async function initialize(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) node.script = script;
  await initializeWithRelease(nodes, SEGMENT_BYTES);
}

/** Returns the files to archive. */
async function makeApp(all: Cluster, form: 'data' | 'backup'): Promise<string[]> {
  const node = await all.another();
  await initialize([node]);
  await node.start(...KVAPP_FLAGS, '--snapshot-log-bytes', '100000');
  await put(all, [node], 'first');
  while (existsSync(join(node.directory, 'journal/0000000001.log'))) {
    await put(all, [node], 'filler'.repeat(1_000));
  }
  await put(all, [node], 'last');
  const source = form === 'backup' ? await backUp(all, node) : node.directory;
  await node.kill();
  renameSync(source, join(all.directory, form));
  return [form];
}

/** Returns the files to archive. */
async function makeKeys(all: Cluster): Promise<string[]> {
  const node = await all.another();
  await initialize([node]);
  const flags = [...KVAPP_FLAGS, '--http-requests'];
  await node.start(...flags, '--snapshot-log-bytes', '100000');
  await putOnce(node, 'first');
  while (existsSync(join(node.directory, 'journal/0000000001.log'))) {
    await put(all, [node], 'filler'.repeat(1_000));
  }
  await node.process.end('SIGTERM');
  await node.start(...flags, '--backup-to', join(all.directory, 'store'), '--backup-unencrypted');
  await caughtUp(node);
  await putOnce(node, 'last');
  await caughtUp(node);
  renameSync(await backUp(all, node), join(all.directory, 'backup'));
  await node.kill();
  renameSync(node.directory, join(all.directory, 'data'));
  return ['data', 'backup', 'store'];
}

/** Returns the files to archive. */
async function makeCheckpoints(all: Cluster): Promise<string[]> {
  const node = await all.another();
  await initialize([node]);
  await node.start(...storeFlags(checkout));
  const client = all.client();
  await client.request('create table t (v)');
  await client.request('insert into t values (1)');
  await eventually('a checkpoint', () => existsSync(join(node.directory, 'checkpoints')) || undefined);
  await client.request('insert into t values (2)');
  await node.kill();
  renameSync(node.directory, join(all.directory, 'data'));
  return ['data', 'store.db', 'store.db-wal'].filter((name) => existsSync(join(all.directory, name)));
}

/** Returns the files to archive. */
async function makeDirectory(all: Cluster, variant?: 'attachments' | 'backup'): Promise<string[]> {
  const node = await all.another();
  const [machine] = await FilesMachine.on(all);
  await initialize([node]);
  const flags = machine.flags();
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
  if (variant === 'attachments') {
    // With the default threshold no snapshot follows, so the next start needs the attachment.
    await node.process.end('SIGTERM');
    await node.start(...flags);
    await machine.list();
    await upload('attached', Buffer.alloc(400_000, randomBytes(9_000)));
  }
  await upload('after-snapshot', randomBytes(100));
  writeFileSync(join(all.directory, 'expected.json'), JSON.stringify(expected));
  if (variant === 'backup') {
    renameSync(await backUp(all, node), join(all.directory, 'backup'));
    return ['backup', 'expected.json'];
  }
  await node.kill();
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

const MAKERS: Record<string, (all: Cluster) => Promise<string[]>> = {
  app: (all) => makeApp(all, 'data'),
  'app-backup': (all) => makeApp(all, 'backup'),
  checkpoints: makeCheckpoints,
  'directory-backup': (all) => makeDirectory(all, 'backup'),
  directory: makeDirectory,
  attachments: (all) => makeDirectory(all, 'attachments'),
  keys: makeKeys,
  pair: makePair,
};

async function makeArchive(): Promise<void> {
  const archive = archivePath(`${release}-${kind}.tar.gz`);
  if (existsSync(archive)) throw new Error(`${archive} exists`);
  const env = { WAL_BYTES: '0' };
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
