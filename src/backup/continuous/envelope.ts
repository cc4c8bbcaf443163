/** Compression and encryption of objects. Without a key, an object is an ordinary gzip file. */
import { createCipheriv, createDecipheriv, createHmac, hkdfSync, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { constants, gunzip, gzip } from 'node:zlib';
import { isCompressible } from '../../common/compressible.js';
import { describeError, hasCode } from '../../common/errors.js';
import { readLimitedFile } from '../../common/limited-file.js';
import { MAX_KEY_FILE_BYTES, secretInKeyFile } from '../../server/backup/key-file.js';

/** An encrypted object consists of MAGIC, the key's id, a salt, the ciphertext and the tag. */
const MAGIC = Buffer.from('PXB1');
const ID_BYTES = 8;
const SALT_BYTES = 24;
const HEADER_BYTES = MAGIC.length + ID_BYTES + SALT_BYTES;
const TAG_BYTES = 16;
/** Each derived key encrypts one object, so the nonce can be constant. */
const NONCE = Buffer.alloc(12);
const MIN_KEY_LENGTH = 32;
const CHUNK_BYTES = 256 * 1024;

export interface BackupKey {
  readonly secret: Buffer;
  readonly id: Buffer;
}

/** An object is missing, or does not have the contents that its name requires. */
export class DamagedObject extends Error {
  override readonly name = 'DamagedObject';
  /** For an attachment: the log entry that names it. */
  entry: number | undefined;

  constructor(
    readonly key: string,
    problem: string,
  ) {
    super(`the backup object ${key} ${problem}`);
  }
}

/** Handles a rejection: a DamagedObject becomes undefined, and any other error is thrown again. */
export function ifDamaged(error: unknown): undefined {
  if (!(error instanceof DamagedObject)) throw error;
}

/** An object was written with another key, or only one of the object and the reader has a key. */
export class WrongKey extends DamagedObject {}

export async function readBackupKey(path: string | undefined): Promise<BackupKey | undefined> {
  if (path === undefined) return undefined;
  const bytes = await readLimitedFile(path, MAX_KEY_FILE_BYTES).catch((error: unknown) => {
    // A user may pass the key in place of its file, and a backup key has no prefix by which to recognize it.
    const cause = describeError(error).replaceAll(` '${path}'`, '');
    throw new Error(`cannot read the backup key: ${cause}. The setting must name a file, not the key itself`);
  });
  const secret = secretInKeyFile(bytes, path);
  if (secret.length < MIN_KEY_LENGTH || !/^[!-~]+$/.test(secret)) {
    throw new Error(
      `the backup key ${path} must be one line ` +
        `of at least ${MIN_KEY_LENGTH} ASCII characters without spaces, apart from comment lines`,
    );
  }
  const id = createHmac('sha256', secret).update('paxosd-backup-key-id').digest().subarray(0, ID_BYTES);
  return { secret: Buffer.from(secret), id };
}

function objectKey({ secret }: BackupKey, salt: Buffer): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, salt, 'paxosd-backup-object', 32));
}

/** The name is authenticated, so that encrypted objects cannot be swapped. */
export async function seal(name: string, contents: Buffer, key: BackupKey | undefined): Promise<Buffer> {
  const level = isCompressible(contents) ? 1 : 0;
  const compressed = await promisify(gzip)(contents, {
    level,
    chunkSize: level === 0 ? contents.length + CHUNK_BYTES : CHUNK_BYTES,
  });
  if (key === undefined) return compressed;
  const salt = randomBytes(SALT_BYTES);
  const cipher = createCipheriv('aes-256-gcm', objectKey(key, salt), NONCE).setAAD(Buffer.from(name));
  return Buffer.concat([MAGIC, key.id, salt, cipher.update(compressed), cipher.final(), cipher.getAuthTag()]);
}

export async function unseal(name: string, stored: Buffer, key: BackupKey | undefined): Promise<Buffer> {
  const is_encrypted = stored.subarray(0, MAGIC.length).equals(MAGIC);
  if (is_encrypted && key === undefined) {
    throw new WrongKey(name, 'is encrypted. Pass its key with --backup-key');
  }
  if (is_encrypted && !key?.id.equals(stored.subarray(MAGIC.length, MAGIC.length + ID_BYTES))) {
    throw new WrongKey(name, 'is encrypted with another key. Pass that key, or use a new URL for a new key');
  }
  if (key !== undefined && stored[0] === 0x1f && stored[1] === 0x8b) {
    throw new WrongKey(name, 'is not encrypted. Omit --backup-key, or use a new URL for an encrypted backup');
  }
  try {
    const compressed = key === undefined ? stored : decrypt(name, stored, key);
    return await promisify(gunzip)(compressed, { chunkSize: outputBytes(compressed) });
  } catch (error) {
    if (isOutOfMemory(error)) throw error;
    throw new DamagedObject(name, `is damaged (${describeError(error)})`);
  }
}

/** The RangeError of a failed allocation has no code, unlike that of an invalid argument. */
function isOutOfMemory(error: unknown): boolean {
  if (error instanceof RangeError && !('code' in error)) return true;
  return hasCode(error, 'Z_MEM_ERROR') || hasCode(error, 'ERR_MEMORY_ALLOCATION_FAILED');
}

/** One output buffer saves a copy. The size in the gzip trailer is unverified, so it is bounded. */
function outputBytes(compressed: Buffer): number {
  const size = compressed.length < 4 ? 0 : compressed.readUInt32LE(compressed.length - 4);
  return Math.min(size, 4 * compressed.length) + constants.Z_DEFAULT_CHUNK;
}

function decrypt(name: string, stored: Buffer, key: BackupKey): Buffer {
  const salt = stored.subarray(HEADER_BYTES - SALT_BYTES, HEADER_BYTES);
  const decipher = createDecipheriv('aes-256-gcm', objectKey(key, salt), NONCE, { authTagLength: TAG_BYTES });
  decipher.setAAD(Buffer.from(name)).setAuthTag(stored.subarray(-TAG_BYTES));
  const compressed = decipher.update(stored.subarray(HEADER_BYTES, -TAG_BYTES));
  decipher.final();
  return compressed;
}
