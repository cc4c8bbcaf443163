import {
  closeSync,
  createReadStream,
  createWriteStream,
  openSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { pipeline } from 'node:stream/promises';
import type { InitialProgress } from '../sqlite/changeset.js';
import { loadEpochs, saveEpochs, type Epochs } from '../common/log-entries.js';

/**
 * The saved state of a copy: the length of what stands before the databases; the epochs in a line; if there are several databases, or they are still
 * arriving, a line that says more; the parts of a change that isn't whole yet, each in a line, the last one without an end; and the databases.
 */
export interface SnapshotHeader {
  readonly epochs: Epochs;
  /** How much there is of each database, as long as the first change isn't whole; undefined: it is, or its parts are kept. */
  readonly arrived: readonly (InitialProgress | null)[] | undefined;
}

interface More {
  readonly sizes: readonly number[];
  readonly arrived?: SnapshotHeader['arrived'];
}

export interface ReplicaFiles {
  readonly parts: string;
  /** Those that nobody has made yet are missing, or empty. */
  readonly databases: readonly string[];
}

const LENGTH_BYTES = 8;

/** The first two lines are shorter. */
const MAX_LINES_BYTES = 4_096;

/** Read at a time of a file that is copied. */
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
  // Behind the last part is no end of a line, and one stands before the first.
  length.writeBigUInt64LE(BigInt(lines.length + parts_bytes));
  writeFileSync(path, Buffer.concat([length, Buffer.from(lines)]), { mode: 0o600 });
  if (parts_bytes > 0) {
    writeFileSync(path, '\n', { flag: 'a' });
    await appendRange(parts, { start: 0, end: parts_bytes - 1 }, path);
  }
  for (const [i, database] of databases.entries())
    await appendRange(database, { start: 0, end: sizes[i] ?? 0 }, path);
}

/** Puts all of it to new files. `filesOf`: where, for so many databases. */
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

function readHead(path: string): {
  readonly epochs: Epochs;
  readonly more: More | undefined;
  readonly parts_at: number;
  readonly databases_at: number;
} {
  const beginning = Buffer.alloc(LENGTH_BYTES + MAX_LINES_BYTES);
  const file = openSync(path, 'r');
  const bytes = beginning.subarray(0, readSync(file, beginning, 0, beginning.length, 0));
  closeSync(file);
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
  // No part begins like this.
  const has_more = at < databases_at && bytes[at] === '{'.charCodeAt(0);
  const more = has_more ? (JSON.parse(line()) as More) : undefined;
  return { epochs, more, parts_at: at, databases_at };
}

/** Appends a stretch of one file to another, which is made if it isn't there. */
function appendRange(
  path: string,
  { start, end }: { readonly start: number; readonly end: number },
  to: string,
): Promise<void> {
  if (end <= start) return Promise.resolve();
  const from = createReadStream(path, { start, end: end - 1, highWaterMark: CHUNK_BYTES });
  return pipeline(from, createWriteStream(to, { flags: 'a', mode: 0o600 }));
}

/** 0 if there is no such file. */
export function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
