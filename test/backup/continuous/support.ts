import { expect } from 'chai';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import type { BackupStatus } from '../../../src/server/backup/status.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { S3_ENV } from '../../support/minio.js';
import { substitute } from '../../support/patterns.js';
import { eventually, paxosd, PROJECT, runToEnd } from '../../support/process.js';

const NOTES = await readFile(`${PROJECT}examples/notes/notes.py`, 'utf8');
/** The accuracy of `--at`. */
export const ACCURACY_MS = 10;

export async function succeed(...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runToEnd(paxosd(...words), { env: S3_ENV });
  expect(code, `${words.join(' ')}: ${stdout}${stderr}`).to.equal(0);
  return stdout;
}

export async function backupOf(
  node: TestNode,
  description: string,
  test: (backup: BackupStatus) => boolean,
): Promise<BackupStatus> {
  return (await node.until(description, ({ backup }) => backup !== undefined && test(backup))).backup!;
}

export const caughtUp = (node: TestNode): Promise<BackupStatus> =>
  backupOf(node, 'an upload', ({ timeline, lag_ms }) => timeline !== null && lag_ms === 0);

/** Returns a time that separates the writes before the call from those after it. */
export async function separator(): Promise<string> {
  const at_ms = Date.now() + 2 * ACCURACY_MS;
  await eventually('the clock', () => Date.now() > at_ms + 2 * ACCURACY_MS || undefined);
  return new Date(at_ms).toISOString();
}

/**
 * Installs the notes example for one node, with its database in the replicated directory `NAME`.
 * Returns its flags and its URL.
 */
export async function installNotes(
  cluster: Cluster,
  name: string,
): Promise<{ flags: string[]; url: string }> {
  const [front, port] = await freePorts(2);
  await mkdir(join(cluster.directory, name));
  const notes = substitute(NOTES, ['.with_name("data.db")', `.parent / "${name}/data.db"`]);
  await writeFile(
    join(cluster.directory, `${name}.py`),
    `import os\nopen("environment", "w").write(str(os.environ))\n${notes}`,
  );
  const flags = ['--keep', name, '--front', `${front}=${port}`, '--run', `python3 ${name}.py ${port}`];
  return { flags, url: `http://${LOOPBACK}:${front}/` };
}

export async function post(url: string, text: string): Promise<true | undefined> {
  const request = {
    method: 'POST',
    body: `text=${text}`,
    redirect: 'manual',
    signal: AbortSignal.timeout(20_000),
  } as const;
  const response = await fetch(url, request).catch(() => undefined);
  return response?.status === 303 || undefined;
}

export async function notesIn(file: string): Promise<string[]> {
  const script = `import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
print(*[row[0] for query in ("pragma integrity_check", "select text from notes") for row in db.execute(query)])`;
  const [check, ...notes] = (await runToEnd(['python3', '-c', script, file])).stdout.trim().split(' ');
  expect(check).to.equal('ok');
  return notes;
}
