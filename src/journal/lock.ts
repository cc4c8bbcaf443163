import { constants } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { JournalError } from './journal-error.js';
import { hasCode } from '../common/errors.js';
import { readFully, writeFully } from '../common/file-io.js';
import { tryLock } from './native-lock.js';
import { lockPath } from './segment.js';
import { requireRegularFile, unreadable } from './storage.js';

/** An exclusive lock on a data directory. The kernel releases it when the process exits for any reason. */
export interface Lock {
  release(): Promise<void>;
}

/** A pid has at most seven digits on supported systems. The rest of the file is ignored. */
const MAX_PID_BYTES = 16;

/** Locks `directory` for this process. Rejects if another process holds the lock. */
export async function lockDirectory(directory: string): Promise<Lock> {
  const path = lockPath(directory);
  await requireRegularFile(path);
  const flags = constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const file = await open(path, flags, 0o640).catch((error: unknown) => {
    if (!hasCode(error, 'ENOENT')) throw unreadable(path, error);
    throw new JournalError(
      'missing',
      `${directory} doesn't exist. Create a data directory with "paxosd init". If this node had one and lost its disk, replace ` +
        'the member: run "paxosd replace" on another node first.',
      directory,
    );
  });
  try {
    if (!tryLock(file.fd)) throw await inUse(directory, path, file);
    await file.truncate(0);
    await writeFully(file.fd, Buffer.from(`${process.pid}\n`), 0);
  } catch (error) {
    await file.close();
    throw error instanceof JournalError ? error : unreadable(path, error);
  }
  return { release: () => file.close() };
}

async function inUse(directory: string, path: string, file: FileHandle): Promise<JournalError> {
  const buffer = Buffer.alloc(MAX_PID_BYTES);
  const length = await readFully(file.fd, buffer, 0);
  const pid = /^\d+/.exec(buffer.toString('latin1', 0, length))?.[0];
  const subject = pid === undefined || hasExited(Number(pid)) ? 'another process' : `process ${pid}`;
  const message = `${directory} is in use by ${subject}. Two nodes can't share a data directory: stop the other one.`;
  return new JournalError('in-use', message, path);
}

/** Until the owner has written its pid, the file has that of an earlier owner. */
function hasExited(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return !hasCode(error, 'EPERM');
  }
}
