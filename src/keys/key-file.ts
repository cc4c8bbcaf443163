import { constants, writeFileSync } from 'node:fs';
import { open, realpath, unlink, writeFile } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { quote } from 'shlex';
import writeFileAtomic from 'write-file-atomic';
import { readFully } from '../common/file-io.js';
import {
  isName,
  KeyFileError,
  parseKeyring,
  withNewestKey,
  withNewKey,
  withRevoked,
  type Keyring,
} from './keyring.js';
import { containsSecret } from '../common/secrets.js';
import { decodeTextFile } from '../common/text-file.js';

/** Enough for thousands of revoked names. It also avoids reading a large file that was named by mistake. */
const MAX_FILE_BYTES = 64 * 1024;

/** Readable and writable by the owner only. */
const NEW_FILE_MODE = 0o600;

/** The permission bits for users other than the owner and group. */
const OTHERS = 0o007;

/** Retries for the lock file. A change takes a few milliseconds, and dozens may be queued. */
const TRY_MS = 20;
const MAX_TRIES = 250;

/** Reads and validates a key file. Like all functions in this module, it rejects with a KeyFileError. */
export async function readKeyring(path: string): Promise<Keyring> {
  return parseKeyring(await readKeyText(path), path);
}

/** Returns why a file with this mode must not hold a secret. */
export function whyNotPrivate(path: string, mode: number): string | undefined {
  if ((mode & OTHERS) === 0) return undefined;
  return `${path} is accessible to every user of this machine; run: chmod o= ${quote(path)}`;
}

/** Reads a file that contains secrets. Rejects a file that is accessible to all users. */
export async function readKeyText(path: string): Promise<string> {
  refuseSecret(path);
  // O_NONBLOCK, because the path may be a FIFO without a writer.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK).catch((error: unknown) => {
    throw unusable(path, 'read', error);
  });
  try {
    const found = await file.stat();
    if (!found.isFile()) throw new KeyFileError(`${path} is not a file`);
    const exposure = whyNotPrivate(path, found.mode);
    if (exposure !== undefined) throw new KeyFileError(exposure);
    const buffer = Buffer.alloc(MAX_FILE_BYTES + 1);
    const length = await readFully(file.fd, buffer, 0);
    if (length > MAX_FILE_BYTES) {
      throw new KeyFileError(`${path} is too large for a key file (the limit is ${MAX_FILE_BYTES} bytes)`);
    }
    return decodeTextFile(buffer.subarray(0, length), (fault) => new KeyFileError(`${path} ${fault}`));
  } catch (error) {
    throw error instanceof KeyFileError ? error : unusable(path, 'read', error);
  } finally {
    await file.close();
  }
}

/** Creates a file with a new key. Never overwrites an existing file. */
export async function makeKeyFile(path: string): Promise<Keyring> {
  refuseSecret(path);
  const file = await open(path, 'wx', NEW_FILE_MODE).catch((error: unknown) => {
    if (codeOf(error) !== 'EEXIST') throw unusable(path, 'create', error);
    throw new KeyFileError(
      `${path} already exists and was not changed. To rotate its key: paxosd key rotate ${path}`,
    );
  });
  const text = withNewKey('');
  try {
    await file.writeFile(text);
    await file.sync();
  } catch (error) {
    await unlink(path).catch(() => undefined);
    throw unusable(path, 'write', error);
  } finally {
    await file.close();
  }
  return parseKeyring(text, path);
}

/** Adds a new key before the current one. Both are valid until `finishRotation`. */
export function beginRotation(path: string): Promise<Keyring> {
  return change(path, (text, { keys }) => {
    if (keys.length === 1) return withNewKey(text);
    throw new KeyFileError(
      `${path} has ${keys.length} keys; finish the current rotation first: paxosd key rotate ${path} --finish`,
    );
  });
}

/** Removes all keys except the newest. */
export function finishRotation(path: string): Promise<Keyring> {
  return change(path, (text, { keys }) => {
    if (keys.length > 1) return withNewestKey(text);
    throw new KeyFileError(`${path} has only one key: there is no rotation to finish`);
  });
}

/** Revokes all tokens issued to the client `name`. Idempotent. */
export function revoke(path: string, name: string): Promise<Keyring> {
  return change(path, (text, { revoked }) => {
    if (!isName(name)) {
      throw new KeyFileError('invalid client name: use up to 64 letters, digits, "-" and "_"');
    }
    return revoked.has(name) ? text : withRevoked(text, name);
  });
}

/** Replaces the file's content with the result of `edit`, and propagates its errors. */
async function change(path: string, edit: (text: string, keyring: Keyring) => string): Promise<Keyring> {
  const readAndEdit = async (): Promise<{ text: string; keyring: Keyring; edited: string }> => {
    const text = await readKeyText(path);
    const keyring = parseKeyring(text, path);
    return { text, keyring, edited: edit(text, keyring) };
  };
  const { text, keyring, edited } = await readAndEdit();
  if (edited === text) return keyring;
  // Lock the file, or the later of two concurrent changes would undo one that was reported as complete.
  const lock_path = `${await realpath(path)}.lock`;
  await acquireLock(lock_path, path);
  try {
    return await replace(path, (await readAndEdit()).edited);
  } finally {
    await unlink(lock_path);
  }
}

/** Creates the lock file exclusively, and waits while another process holds it. */
async function acquireLock(lock_path: string, path: string): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      await writeFile(lock_path, '', { flag: 'wx', mode: NEW_FILE_MODE });
      return;
    } catch (error) {
      if (codeOf(error) !== 'EEXIST') throw unusable(path, 'write', error);
    }
    if (tries === MAX_TRIES) {
      throw new KeyFileError(
        `${path} is locked by another process. If no other change is in progress, remove ${lock_path}`,
      );
    }
    await setTimeout(TRY_MS);
  }
}

/** Replaces the file atomically, preserving its owner and permissions. */
async function replace(path: string, text: string): Promise<Keyring> {
  const keyring = parseKeyring(text, path);
  // write-file-atomic treats a short write on a full disk as success, so the text is written here.
  const tmpfileCreated = (temporary: string): void => writeFileSync(temporary, text);
  await writeFileAtomic(path, '', { tmpfileCreated }).catch((error: unknown) => {
    throw unusable(path, 'write', error);
  });
  return keyring;
}

function refuseSecret(path: string): void {
  if (!containsSecret(path)) return;
  throw new KeyFileError(
    'expected a file name but got a secret, and every user of this machine can read command lines: ' +
      'rotate that key or revoke that token, and pass the file name',
  );
}

function unusable(path: string, operation: string, error: unknown): KeyFileError {
  const code = codeOf(error);
  const why =
    code === 'ENOENT' ? `no such ${operation === 'create' ? 'directory' : 'file'}` : (code ?? String(error));
  return new KeyFileError(`cannot ${operation} ${path}: ${why}`);
}

function codeOf(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error ? String(error.code) : undefined;
}
