/**
 * Adds a backup made by this build to test/backup/fixtures. An argument, such as `0.5.0`, selects an earlier release instead.
 * Run it for each release that changes a stored format. Existing fixtures are never replaced.
 */
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { VERSION } from '../../../src/common/version.js';
import { Cluster } from '../../support/cluster.js';
import { eventually, PROJECT, runToEnd } from '../../support/process.js';
import { releasedScript, RELEASES, type Release } from '../../support/releases.js';
import { caughtUp, installNotes, post, separator } from './support.js';

const release = process.argv[2] as Release | undefined;
const version = release === undefined ? VERSION : `${release}-${RELEASES[release]}`;
const archive = `${PROJECT}test/backup/fixtures/${version}-directory.tar.gz`;
if (existsSync(archive)) throw new Error(`${archive} exists`);
const cluster = await Cluster.create({ nodes: 1 });
try {
  const node = cluster.nodes[0]!;
  if (release !== undefined) node.script = await releasedScript(release);
  const { flags, url } = await installNotes(cluster, 'notes');
  const earlier = Array.from({ length: 10 }, (_, i) => `n${i}`);
  await node.start(...flags, '--snapshot-log-bytes', '2048');
  for (const text of earlier) await eventually('a write', () => post(url, text));
  await node.until('a snapshot', ({ snapshots }) => snapshots?.kept[0] !== undefined);
  await node.process.end('SIGTERM');
  await writeFile(join(cluster.directory, 'key'), 'a-made-up-key-for-the-backup-fixtures\n', { mode: 0o600 });
  await node.start(...flags, '--backup-to', 'store', '--backup-key', 'key');
  // Large enough for an attachment, and small after compression.
  const large = { text: 'a line of a large file\n', count: 20_000 };
  await caughtUp(node);
  await writeFile(join(cluster.directory, 'notes', 'large'), large.text.repeat(large.count));
  await eventually('a write', () => post(url, 'before'));
  await caughtUp(node);
  const at = await separator();
  await eventually('a write', () => post(url, 'after'));
  await node.process.end('SIGTERM');
  await writeFile(
    join(cluster.directory, 'expected.json'),
    JSON.stringify({ at, notes: [...earlier, 'before'], large }),
  );
  await mkdir(join(archive, '..'), { recursive: true });
  await runToEnd(['tar', '-czf', archive, '--owner=0', '--group=0', 'store', 'key', 'expected.json'], {
    cwd: cluster.directory,
  });
} finally {
  await cluster.release();
}
