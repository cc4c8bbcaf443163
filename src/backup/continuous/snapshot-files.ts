/** Stores the files of a snapshot as chunks, which a manifest lists and later manifests reuse. */
import { hash } from 'node:crypto';
import { constants } from 'node:fs';
import { mkdir, open } from 'node:fs/promises';
import { join } from 'node:path';
import { checksumOfBlocks } from '../../common/block-checksum.js';
import { readFully, writeFully } from '../../common/file-io.js';
import { changedRuns, nextData, nextRead } from '../../common/holes.js';
import { disk } from '../../journal/storage.js';
import type { LocalSnapshot } from '../../server/backup/protocol.js';
import { appPath, partOf, readSnapshot, snapshotsPath } from '../../snapshots/files.js';
import { objectName, parseObjectName, readObjectList } from '../../snapshots/objects.js';
import { prefetch, type Archive } from './archive.js';
import { DamagedObject } from './envelope.js';
import { addKey, chunkKey, manifestKey, type Base, type Timeline } from './layout.js';

export const CHUNK_BYTES = 8 << 20;
/** Smaller files share a chunk. */
const PACKED_BYTES = 1 << 20;
/** A shared chunk is reused only while this fraction of it is current, which bounds the wasted space. */
const MIN_LIVE_SHARE = 0.25;
/** Chunks in transfer at a time. Memory use is a small multiple of this many chunks. */
const WINDOW = 3;
/** A range with more runs of data is stored with its zeros, which bounds the size of the manifest. */
const MAX_SPARSE_RUNS = 64;
const OBJECTS = 'objects/';

interface Chunk {
  readonly key: string;
  readonly sha256: string;
  readonly bytes: number;
}

/** A range of a chunk. A file is the concatenation of its parts. */
type Part = readonly [chunk: number, offset: number, length: number];

export interface Manifest {
  /** The snapshot's name in a data directory. */
  readonly name: string;
  readonly chunks: readonly Chunk[];
  /** The paths are relative to the snapshot directory. */
  readonly files: readonly { readonly path: string; readonly parts: readonly Part[] }[];
}

export function bytesOfManifest({ chunks }: Manifest): number {
  return chunks.reduce((sum, { bytes }) => sum + bytes, 0);
}

export interface SnapshotUpload {
  readonly archive: Archive;
  readonly timeline: Timeline;
  readonly data_dir: string;
  readonly snapshot: LocalSnapshot;
  readonly base: Omit<Base, 'key'>;
  readonly previous: Manifest | undefined;
  /** The chunks that earlier attempts have uploaded, by hash. Receives those of this attempt. */
  readonly uploaded: Map<string, Chunk>;
  /** Called after each chunk. */
  readonly onProgress: () => Promise<void>;
}

/** Uploads the chunks that the timeline lacks, and then the manifest. */
export async function uploadSnapshot(upload: SnapshotUpload): Promise<void> {
  const { archive, timeline, data_dir, snapshot, base, onProgress } = upload;
  const { name } = snapshot;
  await onProgress();
  const contents = await readSnapshot(disk, data_dir, name);
  if (typeof contents === 'string') throw new Error(`cannot upload the snapshot ${name}: ${contents}`);
  const objects = (await readObjectList(disk, appPath(data_dir, name))) ?? [];
  const paths = [`${name}.node`, `${name}.app`, ...objects.map((object) => OBJECTS + objectName(object))];
  const writer = new ManifestWriter(upload, new Set(paths));
  try {
    for (const path of paths) await writer.add(path);
    await writer.flush();
  } finally {
    await Promise.allSettled(writer.pending);
  }
  const key = manifestKey(timeline.id, base);
  await archive.putJson(key, { name, chunks: writer.chunks, files: writer.files } satisfies Manifest);
  addKey(timeline, key);
}

class ManifestWriter {
  readonly chunks: Chunk[] = [];
  readonly files: { readonly path: string; readonly parts: Part[] }[] = [];
  readonly pending: Promise<void>[] = [];
  readonly #indexes = new Map<string, number>();
  /** The chunks in the store, by hash. */
  readonly #stored: Map<string, Chunk>;
  /** The parts of the unchanged objects in the previous manifest. */
  readonly #unchanged = new Map<string, (readonly [Chunk, number, number])[]>();
  #pack: { readonly parts: Part[]; readonly bytes: Buffer }[] = [];
  #pack_bytes = 0;
  /** The index of a chunk of zeros, to which all holes refer. */
  #zeros: number | undefined;

  constructor(
    private readonly upload: SnapshotUpload,
    paths: ReadonlySet<string>,
  ) {
    const { chunks = [], files = [] } = upload.previous ?? {};
    const listed = new Set(upload.timeline.chunks.map(({ key }) => key));
    const known = [...chunks, ...upload.uploaded.values()].filter(({ key }) => listed.has(key));
    this.#stored = new Map(known.map((chunk) => [chunk.sha256, chunk]));
    // An object's name identifies its contents.
    const kept = files.filter(({ path }) => path.startsWith(OBJECTS) && paths.has(path));
    const live = chunks.map(() => 0);
    for (const [index, , length] of kept.flatMap(({ parts }) => parts)) {
      live[index] = (live[index] ?? 0) + length;
    }
    for (const { path, parts } of kept) {
      const reused = parts.flatMap(([index, offset, length]) => {
        const chunk = chunks[index];
        const is_useful = chunk !== undefined && (live[index] ?? 0) >= chunk.bytes * MIN_LIVE_SHARE;
        return is_useful && listed.has(chunk.key) ? [[chunk, offset, length] as const] : [];
      });
      if (reused.length === parts.length) this.#unchanged.set(path, reused);
    }
  }

  async add(path: string): Promise<void> {
    const parts: Part[] = [];
    this.files.push({ path, parts });
    const unchanged = this.#unchanged.get(path);
    if (unchanged !== undefined) {
      for (const [chunk, offset, length] of unchanged) parts.push([this.#indexOf(chunk), offset, length]);
      return;
    }
    const object = parseObjectName(path.slice(OBJECTS.length));
    const file = await open(join(snapshotsPath(this.upload.data_dir), path));
    try {
      // An object may be a prefix of its file.
      const size = Math.min(object?.size ?? Infinity, (await file.stat()).size);
      let checksum = 0n;
      for (let at = 0; at < size;) {
        const bytes = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size - at));
        if ((await readFully(file.fd, bytes, at)) < bytes.length) {
          throw new Error(`the local snapshot file ${path} changed during its upload`);
        }
        if (object !== undefined) checksum ^= checksumOfBlocks(bytes, at);
        // The other files change with every snapshot, and would waste space in a shared chunk.
        if (object === undefined) parts.push([await this.#store(bytes), 0, bytes.length]);
        else if (size < PACKED_BYTES) await this.#addToPack(parts, bytes);
        else await this.#addRange(parts, bytes);
        const next = object === undefined ? 0 : nextRead(bytes, at, size, (from) => nextData(file.fd, from));
        for (at += CHUNK_BYTES; at + CHUNK_BYTES <= next; at += CHUNK_BYTES) {
          await this.#addHole(parts, CHUNK_BYTES);
        }
      }
      if (object !== undefined && (object.size !== size || object.checksum !== checksum)) {
        throw new Error(`the local snapshot file ${path} is damaged`);
      }
    } finally {
      await file.close();
    }
  }

  async flush(): Promise<void> {
    await this.#storePack();
    await Promise.all(this.pending);
  }

  /** Stores a range of a large object as one chunk, without its zeros if they are at least half of it. */
  async #addRange(parts: Part[], bytes: Buffer): Promise<void> {
    const runs = changedRuns(bytes, 0);
    const data_bytes = runs.reduce((sum, [, run]) => sum + run.length, 0);
    if (runs.length > MAX_SPARSE_RUNS || 2 * data_bytes > bytes.length) {
      return void parts.push([await this.#store(bytes), 0, bytes.length]);
    }
    const index = runs.length > 0 ? await this.#store(Buffer.concat(runs.map(([, run]) => run))) : 0;
    let end = 0;
    let offset = 0;
    for (const [at, { length }] of runs) {
      await this.#addHole(parts, at - end);
      parts.push([index, offset, length]);
      end = at + length;
      offset += length;
    }
    await this.#addHole(parts, bytes.length - end);
  }

  async #addHole(parts: Part[], length: number): Promise<void> {
    if (length <= 0) return;
    this.#zeros ??= await this.#store(Buffer.alloc(CHUNK_BYTES));
    parts.push([this.#zeros, 0, length]);
  }

  async #addToPack(parts: Part[], bytes: Buffer): Promise<void> {
    if (this.#pack_bytes + bytes.length > CHUNK_BYTES) await this.#storePack();
    this.#pack.push({ parts, bytes });
    this.#pack_bytes += bytes.length;
  }

  async #storePack(): Promise<void> {
    const pack = this.#pack;
    if (pack.length === 0) return;
    this.#pack = [];
    this.#pack_bytes = 0;
    const index = await this.#store(Buffer.concat(pack.map(({ bytes }) => bytes)));
    let offset = 0;
    for (const { parts, bytes } of pack) {
      parts.push([index, offset, bytes.length]);
      offset += bytes.length;
    }
  }

  /** Starts the upload of a chunk unless the store has it. Returns its index. */
  async #store(bytes: Buffer): Promise<number> {
    const { archive, timeline, snapshot, uploaded, onProgress } = this.upload;
    await onProgress();
    const sha256 = hash('sha256', bytes);
    const known = this.#stored.get(sha256);
    if (known !== undefined) return this.#indexOf(known);
    if (this.pending.length >= WINDOW) await this.pending.shift();
    const chunk = { key: chunkKey(timeline.id, snapshot.entry), sha256, bytes: bytes.length };
    const put = archive.put(chunk.key, bytes).then(() => {
      uploaded.set(sha256, chunk);
      addKey(timeline, chunk.key);
    });
    put.catch(() => undefined);
    this.pending.push(put);
    this.#stored.set(sha256, chunk);
    return this.#indexOf(chunk);
  }

  #indexOf(chunk: Chunk): number {
    const index = this.#indexes.get(chunk.key) ?? this.chunks.push(chunk) - 1;
    this.#indexes.set(chunk.key, index);
    return index;
  }
}

/** Downloads a manifest. Its paths are safe to use below a snapshot directory. */
export async function getManifest(archive: Archive, key: string): Promise<Manifest> {
  const manifest = await archive.getJson<Manifest>(key);
  const isValid = (path: string): boolean =>
    (path.startsWith(OBJECTS) ? parseObjectName(path.slice(OBJECTS.length)) : partOf(path)) !== undefined;
  if (!isValid(`${manifest.name}.node`) || !manifest.files.every(({ path }) => isValid(path))) {
    throw new DamagedObject(key, 'contains an invalid file name');
  }
  return manifest;
}

/**
 * Writes a snapshot's files into a data directory, with holes for zeros, and without flushing them. Each
 * chunk is requested once.
 */
export async function downloadSnapshot(
  archive: Archive,
  { chunks, files }: Manifest,
  directory: string,
  onBytes: (bytes: number) => void,
): Promise<void> {
  const snapshots_dir = snapshotsPath(directory);
  const has_objects = files.some(({ path }) => path.startsWith(OBJECTS));
  await mkdir(join(snapshots_dir, has_objects ? OBJECTS : ''), { recursive: true, mode: 0o750 });
  const write = async (path: string, bytes: Buffer, at: number, is_last: boolean): Promise<void> => {
    const file = await open(join(snapshots_dir, path), constants.O_WRONLY | constants.O_CREAT, 0o640);
    try {
      let end = 0;
      for (const [start, run] of changedRuns(bytes, at)) {
        await writeFully(file.fd, run, start);
        end = start + run.length;
      }
      if (is_last && end < at + bytes.length) await file.truncate(at + bytes.length);
    } finally {
      await file.close();
    }
  };
  const uses = chunks.map(
    (): { path: string; at: number; offset: number; length: number; is_last: boolean }[] => [],
  );
  for (const { path, parts } of files) {
    if (parts.length === 0) await write(path, Buffer.alloc(0), 0, true);
    let at = 0;
    for (const [i, [index, offset, length]] of parts.entries()) {
      uses[index]?.push({ path, at, offset, length, is_last: i === parts.length - 1 });
      at += length;
    }
  }
  const load = async ([index, { key, sha256 }]: [number, Chunk]): Promise<number> => {
    const bytes = await archive.get(key);
    if (hash('sha256', bytes) !== sha256) {
      throw new DamagedObject(key, 'does not match the hash in its manifest');
    }
    const is_hole = changedRuns(bytes, 0).length === 0;
    for (const { path, at, offset, length, is_last } of uses[index] ?? []) {
      if (is_last || !is_hole) await write(path, bytes.subarray(offset, offset + length), at, is_last);
    }
    return bytes.length;
  };
  for await (const bytes of prefetch(chunks.entries(), WINDOW, load)) onBytes(bytes);
}
