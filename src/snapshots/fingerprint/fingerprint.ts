/**
 * Computes the fingerprint of a file that an application has saved, so that states can be compared without
 * copying them. A SQLite database is read by a child process (reader-process.ts). Any other file is hashed
 * here, in short steps.
 *
 * Invariants:
 * - Equal states have equal fingerprints of the kinds `digest` and `sqlite`, so a difference proves
 *   divergence. Whatever may differ between two correct nodes is left out. Unequal `bytes` prove nothing.
 * - `damaged` requires evidence. A file that this SQLite cannot interpret has the kind `bytes`.
 * - A failure to read the file is an error, and never a result.
 * - Nodes of different releases compare their hashes, so the encodings are a format. A test pins them.
 */
import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';
import { readFully } from '../../common/file-io.js';
import { classify } from './header.js';
import { readInProcess } from './reader-process.js';
import type { FingerprintPart, Reading, Task } from './reading.js';

export type { FingerprintPart };

export type Fingerprint =
  | {
      readonly kind: 'digest' | 'sqlite' | 'bytes';
      readonly hash: string;
      /** For `sqlite`: the schema, and then each table that can be compared, in the order of their names. */
      readonly parts: readonly FingerprintPart[];
      readonly cpu_ms: number;
    }
  | { readonly kind: 'damaged'; readonly reason: string };

export interface FingerprintOptions {
  /** The application's own hash of the file, which replaces ours. */
  readonly digest?: string | undefined;
  /** The token that the application stored before it saved the file. It differs between nodes. */
  readonly token?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** These tokens are ordinary words, which the application's data may contain too (spec.md, "Checkpoints"). */
const COMMON_TOKENS: readonly unknown[] = ['', 'new', 'none'];

/** Hashing this much blocks the event loop for less than a millisecond. */
const CHUNK_BYTES = 256 * 1024;

export async function fingerprintOf(path: string, options: FingerprintOptions): Promise<Fingerprint> {
  const { digest = '', signal } = options;
  const token = COMMON_TOKENS.includes(options.token) ? undefined : options.token;
  const { verdict, cpu_ms } = await read({ path, token, wants_parts: digest === '' }, signal);
  if (verdict.kind === 'damaged') return verdict;
  if (digest !== '') return { kind: 'digest', hash: sha256(digest), parts: [], cpu_ms };
  if (verdict.kind === 'sqlite') {
    const { parts } = verdict;
    const hash = sha256(JSON.stringify(parts.map((part) => [part.name, part.hash])));
    return { kind: 'sqlite', hash, parts, cpu_ms };
  }
  const bytes = await hashBytes(path, token, signal);
  return { kind: 'bytes', hash: bytes.hash, parts: [], cpu_ms: cpu_ms + bytes.cpu_ms };
}

/** Resolves to the reason if the file is a SQLite database that fails its integrity check. Cheap for any other file. */
export async function damageOf(path: string, signal?: AbortSignal): Promise<string | undefined> {
  const { verdict } = await read({ path, token: undefined, wants_parts: false }, signal);
  return verdict.kind === 'damaged' ? verdict.reason : undefined;
}

async function read(task: Task, signal: AbortSignal | undefined): Promise<Reading> {
  signal?.throwIfAborted();
  const verdict = await classify(task.path);
  signal?.throwIfAborted();
  return verdict === undefined ? readInProcess(task, signal) : { verdict, cpu_ms: 0 };
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** Hashes the file with zeros in place of the token, so that a file that includes it can still be equal. */
async function hashBytes(
  path: string,
  token: string | undefined,
  signal: AbortSignal | undefined,
): Promise<{ hash: string; cpu_ms: number }> {
  const needle = Buffer.from(token ?? '');
  const buffer = Buffer.allocUnsafe(needle.length + CHUNK_BYTES);
  const hash = createHash('sha256');
  await using file = await open(path);
  let cpu_ms = 0;
  // The end of the previous chunk, which may be the beginning of the token.
  let carried = 0;
  for (;;) {
    const count = await readFully(file.fd, buffer.subarray(carried, carried + CHUNK_BYTES), null);
    signal?.throwIfAborted();
    const began_ms = performance.now();
    const bytes = buffer.subarray(0, carried + count);
    if (needle.length > 0) erase(bytes, needle);
    const is_last = count < CHUNK_BYTES;
    carried = is_last ? 0 : needle.length;
    hash.update(bytes.subarray(0, bytes.length - carried));
    bytes.copyWithin(0, bytes.length - carried);
    cpu_ms += performance.now() - began_ms;
    if (is_last) return { hash: hash.digest('hex'), cpu_ms };
  }
}

function erase(bytes: Buffer, needle: Buffer): void {
  for (let at = bytes.indexOf(needle); at !== -1; at = bytes.indexOf(needle, at + needle.length)) {
    bytes.fill(0, at, at + needle.length);
  }
}
