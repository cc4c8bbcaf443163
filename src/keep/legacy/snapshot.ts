/**
 * Saves and loads a replica's snapshot in an epoch of changesets. Releases up to 0.4.0 read and write the
 * same format, so it must not change. Unlike a manifest, it is a single file, which consists of:
 *
 * 1. The length of everything between this field and the databases.
 * 2. A line with the epoch state.
 * 3. A line with `More`, if there are several databases or the initial changeset is incomplete.
 * 4. The spooled chunks, one per line, without a final newline.
 * 5. The databases.
 */
import { closeSync, createReadStream, createWriteStream, openSync, rmSync, writeFileSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import { readFullySync } from '../../common/file-io.js';
import type { InitialProgress } from './changeset.js';
import { loadEpochs, saveEpochs, type Epochs } from '../common/log-entries.js';
import { sizeOf } from '../sqlite/paths.js';

export interface SnapshotHeader {
  readonly epochs: Epochs;
  /** The progress of each database during the initial changeset; undefined if that is complete or spooled. */
  readonly arrived: readonly (InitialProgress | null)[] | undefined;
}

interface More {
  readonly sizes: readonly number[];
  readonly arrived?: SnapshotHeader['arrived'];
}

export interface ReplicaFiles {
  readonly parts: string;
  /** A database that the program has not created yet is missing or empty. */
  readonly databases: readonly string[];
}

const LENGTH_BYTES = 8;

/** An upper bound on the size of the first two lines. */
const MAX_LINES_BYTES = 4_096;

/** The read size for copying files. */
const CHUNK_BYTES = 1 << 20;

export async function saveSnapshot(
  path: string,
  { epochs, arrived }: SnapshotHeader,
  { parts, databases }: ReplicaFiles,
): Promise<void> {
  const sizes = databases.map(sizeOf);
  const more: More = { sizes, ...(arrived !== undefined && { arrived }) };
  const has_more = sizes.length > 1 || arrived !== undefined;
  const lines = [saveEpochs(epochs), ...(has_more ? [JSON.stringify(more)] : [])].join('\n');
  const parts_bytes = sizeOf(parts);
  const length = Buffer.alloc(LENGTH_BYTES);
  // The newline after the last chunk is omitted and one precedes the first, so the size is unchanged.
  length.writeBigUInt64LE(BigInt(lines.length + parts_bytes));
  writeFileSync(path, Buffer.concat([length, Buffer.from(lines)]), { mode: 0o600 });
  if (parts_bytes > 0) {
    writeFileSync(path, '\n', { flag: 'a' });
    await appendRange(parts, { start: 0, end: parts_bytes - 1 }, path);
  }
  for (const [i, database] of databases.entries()) {
    await appendRange(database, { start: 0, end: sizes[i] ?? 0 }, path);
  }
}

/** Extracts a snapshot into new files. `filesOf` returns the paths for a number of databases. */
export async function loadSnapshot(
  path: string,
  filesOf: (count: number) => ReplicaFiles,
): Promise<SnapshotHeader> {
  const { epochs, more, parts_at, databases_at } = readHead(path);
  const { parts, databases } = filesOf(epochs.files);
  for (const file of [parts, ...databases]) rmSync(file, { force: true });
  if (parts_at < databases_at) {
    await appendRange(path, { start: parts_at, end: databases_at }, parts);
    writeFileSync(parts, '\n', { flag: 'a' });
  }
  let start = databases_at;
  for (const [i, database] of databases.entries()) {
    const end = more === undefined ? Infinity : start + (more.sizes[i] ?? 0);
    await appendRange(path, { start, end }, database);
    start = end;
  }
  return { epochs, arrived: more?.arrived };
}

function readBeginning(path: string): Buffer {
  const bytes = Buffer.alloc(LENGTH_BYTES + MAX_LINES_BYTES);
  const file = openSync(path, 'r');
  try {
    return bytes.subarray(0, readFullySync(file, bytes, 0));
  } finally {
    closeSync(file);
  }
}

function readHead(path: string): {
  readonly epochs: Epochs;
  readonly more: More | undefined;
  readonly parts_at: number;
  readonly databases_at: number;
} {
  const bytes = readBeginning(path);
  const databases_at = LENGTH_BYTES + Number(bytes.readBigUInt64LE());
  let at = LENGTH_BYTES;
  const line = (): string => {
    const found = bytes.subarray(0, databases_at).indexOf('\n', at);
    const end = found < 0 ? databases_at : found;
    const text = bytes.toString('latin1', at, end);
    at = Math.min(end + 1, databases_at);
    return text;
  };
  const epochs = loadEpochs(line());
  // No chunk starts with a brace.
  const has_more = at < databases_at && bytes[at] === '{'.charCodeAt(0);
  const more = has_more ? (JSON.parse(line()) as More) : undefined;
  return { epochs, more, parts_at: at, databases_at };
}

/** Appends a byte range of one file to another, which is created if necessary. */
function appendRange(
  path: string,
  { start, end }: { readonly start: number; readonly end: number },
  to: string,
): Promise<void> {
  if (end <= start) return Promise.resolve();
  const from = createReadStream(path, { start, end: end - 1, highWaterMark: CHUNK_BYTES });
  return pipeline(from, createWriteStream(to, { flags: 'a', mode: 0o600 }));
}
