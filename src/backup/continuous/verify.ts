import { fork } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, open, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { packageDirectory } from '../../common/version.js';
import { readFully } from '../../common/file-io.js';
import { spareBytes } from '../../server/backup/disk-space.js';
import { readRecoverySource } from '../recovery-source.js';
import type { Archive } from './archive.js';
import { attachmentsIn, checkAttachments } from './attachments.js';
import { download, logBytes, segmentBytes } from './download.js';
import { DamagedObject } from './envelope.js';
import { readLog, type History } from './history.js';
import type { Base } from './layout.js';
import { bytesOfManifest, CHUNK_BYTES, getManifest, type Manifest } from './snapshot-files.js';

/** Verification needs space for the download, the replica and the replica's snapshot. */
const REPLAY_COPIES = 3;

export interface VerifyOptions {
  readonly history: History;
  readonly base: Base;
  /** A temporary directory, which is removed afterwards. */
  readonly directory: string;
  readonly has_program: boolean;
}

/**
 * Restores from `base` using only the store, and checks every later segment and attachment. A managed
 * program's log is also replayed up to the next snapshot, whose contents the result must equal. Rejects with
 * a DamagedObject if the backup is at fault.
 */
export async function verify(
  archive: Archive,
  { history, base, directory, has_program }: VerifyOptions,
): Promise<void> {
  const next = history.bases.find(({ entry }) => entry > base.entry);
  const end = next?.entry ?? history.end;
  const [own, expected] = await Promise.all(
    [base.key, next?.key].map(async (key) => (key === undefined ? undefined : getManifest(archive, key))),
  );
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { mode: 0o700 });
  try {
    // Journal records are longer than the lines of a segment.
    const bytes =
      (own ? bytesOfManifest(own) : 0) +
      logBytes(history, base.entry, end) +
      segmentBytes(history, base.entry, end);
    const lacking = bytes * (has_program ? REPLAY_COPIES : 1) - spareBytes(directory);
    if (lacking > 0) {
      throw new Error(`${directory} needs ${Math.ceil(lacking / 2 ** 20)} MiB more free space`);
    }
    const copy = join(directory, 'backup');
    await download(archive, copy, { history, end, bases: [base] });
    const backup = await readRecoverySource(copy);
    await backup.close();
    if (backup.state.learner.committed !== end) {
      throw new DamagedObject(base.key ?? history.name, `does not restore all entries below ${end}`);
    }
    const saved = has_program ? await replay(copy, join(directory, 'replay')) : undefined;
    if (saved !== undefined && expected !== undefined && !(await isSameState(saved, expected))) {
      throw new DamagedObject(next?.key ?? '', 'differs from the result of replaying the log');
    }
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
  if (next === undefined) return;
  for await (const batch of readLog(archive, history, next, history.end)) {
    await checkAttachments(archive, history.timeline.id, attachmentsIn(batch));
  }
}

/** Replays a managed program's backup in another process. Resolves to the snapshot of the result. */
async function replay(backup: string, directory: string): Promise<string> {
  const script = join(packageDirectory(), 'dist', 'src', 'backup', 'continuous', 'replay-main.js');
  const snapshot = join(directory, 'snapshots', 'replayed.app');
  await mkdir(dirname(snapshot), { recursive: true, mode: 0o700 });
  const child = fork(script, [backup, directory, snapshot], {
    execArgv: [],
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  let failure: string | undefined;
  child.on('message', (text: string) => (failure = text));
  const [code, signal] = (await once(child, 'close')) as [number | null, string | null];
  if (code !== 0) {
    throw new Error(failure ?? `cannot replay the log: the process ended with ${signal ?? code}`);
  }
  return snapshot;
}

/** Compares the application's file, which contains either the data or the checksum of each object. */
async function isSameState(path: string, { name, files, chunks }: Manifest): Promise<boolean> {
  const parts = files.find((file) => file.path === `${name}.app`)?.parts ?? [];
  const hashes: string[] = [];
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  const file = await open(path);
  try {
    for (;;) {
      const length = await readFully(file.fd, chunk, null);
      if (length === 0) break;
      hashes.push(hash('sha256', chunk.subarray(0, length)));
    }
  } finally {
    await file.close();
  }
  return hashes.join() === parts.map(([index]) => chunks[index]?.sha256).join();
}
