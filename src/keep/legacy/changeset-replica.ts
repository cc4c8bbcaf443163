/**
 * Applies the changesets with which releases up to 0.4.0 replicate `--keep FILE`. They occur in old logs and
 * backups, and while such a release is the primary during a rolling upgrade.
 *
 * The initial changeset has the entire databases, and is written as it arrives. Any later one is spooled, and
 * is written only after its last chunk was checked against all databases, so it changes all of them or none.
 * A new epoch drops an incomplete changeset of either kind.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ChangesetError } from '../common/errors.js';
import { linesOf } from '../common/lines.js';
import { MAX_FILES, parseChunk, type Epochs, type FileChunk } from '../common/log-entries.js';
import { runSliced } from '../common/work.js';
import { sizeOf } from '../sqlite/paths.js';
import { contentPath, type Contents } from '../store/contents.js';
import { databaseInode } from '../store/inode-table.js';
import { InitialDatabaseWriter, writeChangeset, type Target } from './changeset.js';
import { ChunkSpool } from './chunk-spool.js';
import { loadSnapshot, saveSnapshot, type ReplicaFiles } from './snapshot.js';

/**
 * In a replica's directory: the epoch and sequence number of each changeset that failed its check, one per
 * line.
 */
export const REJECTED_FILE = 'unfit';
/** The chunks of an incomplete changeset, one per line. */
export const SPOOL_FILE = 'parts';

/** The number of chunks of a changeset that a primary submits concurrently. */
const MAX_CHUNKS_IN_FLIGHT = 8;

/** Returns the path of the replica's database with this index. */
export function replicaPath(replica_dir: string, number: number): string {
  return contentPath(replica_dir, databaseInode(number));
}

/** Returns the total size of the replica's databases. */
export function replicaBytes(replica_dir: string): number {
  const sizes = Array.from({ length: MAX_FILES }, (_, number) => sizeOf(replicaPath(replica_dir, number)));
  return sizes.reduce((sum, bytes) => sum + bytes, 0);
}

export class ChangesetReplica {
  readonly #replica_dir: string;
  readonly #contents: Contents;
  /** The writers of the initial changeset, by database index. */
  #arriving: (InitialDatabaseWriter | undefined)[] = [];
  /** The chunks of any later changeset, until its last one arrives. */
  readonly #parts: ChunkSpool;
  readonly #rejected: Set<string>;

  constructor(replica_dir: string, contents: Contents) {
    this.#replica_dir = replica_dir;
    this.#contents = contents;
    this.#parts = new ChunkSpool(join(replica_dir, SPOOL_FILE), (number) => this.#database(number));
    this.#rejected = new Set(linesOf(join(replica_dir, REJECTED_FILE)));
  }

  /** Deletes the databases, and the spare copies and position record of earlier releases. */
  reset(): void {
    this.#arriving = [];
    this.#parts.forget();
    const databases = Array.from({ length: MAX_FILES }, (_, number) =>
      replicaPath(this.#replica_dir, number),
    );
    const copies = databases.flatMap((path) => [path, `${path}.twin`, `${path}.twin.part`]);
    for (const path of ['position', SPOOL_FILE].map((name) => join(this.#replica_dir, name)).concat(copies)) {
      rmSync(path, { force: true });
    }
  }

  /** An epoch starts, which drops an incomplete changeset. */
  begin({ has_files }: Epochs): void {
    this.#parts.drop();
    if (has_files) return;
    this.#arriving = [];
    for (let number = 0; number < MAX_FILES; number++) this.#contents.truncate(databaseInode(number), 0);
  }

  /** Checks a chunk against all databases before any is modified. May return a function that writes it. */
  take(chunk: FileChunk, is_last: boolean, { has_files }: Epochs): (() => undefined) | undefined {
    if (!has_files) {
      this.#arrive(chunk, is_last);
      return undefined;
    }
    if (!is_last) {
      this.#parts.keep(chunk);
      return undefined;
    }
    const checked = this.#parts.check(chunk);
    return () => {
      for (const [number, change] of checked) {
        writeChangeset(this.#database(number), change, this.#target(number));
      }
      this.#parts.drop();
    };
  }

  /** Writes a chunk of the initial changeset, which contains the entire databases. */
  #arrive({ file, content }: FileChunk, is_last: boolean): void {
    this.#arriving[file] ??= new InitialDatabaseWriter(this.#database(file), this.#target(file));
    this.#arriving[file].take(Buffer.from(content, 'base64url'));
    if (!is_last) return;
    for (const one of this.#arriving) one?.end();
    this.#arriving = [];
  }

  /**
   * Throws on the first failure: this replica may be corrupt, so it is rebuilt from the log. A changeset that
   * fails again matches no replica, and all of them reject it.
   */
  noteRejection({ epoch, no }: Epochs, error: ChangesetError): void {
    const change = `${epoch} ${no + 1}`;
    if (this.#rejected.has(change)) return;
    writeFileSync(join(this.#replica_dir, REJECTED_FILE), `${change}\n`, { flag: 'a', mode: 0o600 });
    throw error;
  }

  /**
   * A primary continues only after its last changeset was accepted. If this replica rejected that changeset,
   * it has diverged and must not be used.
   */
  requireNoDivergence(epochs: Epochs, value: string, session: number): void {
    const { epoch, no, session: holder, has_files } = epochs;
    if (session !== holder || !this.#rejected.has(`${epoch} ${no + 1}`)) return;
    const part = parseChunk(value);
    // The initial changeset can be rejected at any chunk, with others in flight; a later one only at its last
    // chunk.
    const in_flight = has_files ? 1 : MAX_CHUNKS_IN_FLIGHT;
    if (part?.epoch === epoch && part.no > no + in_flight) {
      throw new ChangesetError(
        'This replica has diverged from the others, and so has the state that it was rebuilt from. ' +
          'Replace this node: paxosd replace.',
      );
    }
  }

  #target(number: number): Target {
    const id = databaseInode(number);
    return {
      write: (offset, bytes) => this.#contents.write(id, offset, bytes),
      truncate: (bytes) => this.#contents.truncate(id, bytes),
    };
  }

  /** Rejects with a DamagedReplicaError instead of saving damaged databases. */
  async save(path: string, epochs: Epochs): Promise<void> {
    await this.#verify();
    const arrived = Array.from(this.#arriving, (one) => one?.arrived ?? null);
    const saved = { epochs, arrived: arrived.length > 0 ? arrived : undefined };
    await saveSnapshot(path, saved, this.#files(epochs.files));
  }

  async #verify(): Promise<void> {
    for (const [id] of this.#contents.all()) await runSliced(this.#contents.verify(id));
  }

  async load(path: string): Promise<Epochs> {
    const { epochs, arrived = [] } = await loadSnapshot(path, (count) => this.#files(count));
    for (const [number, database] of this.#files(epochs.files).databases.entries()) {
      const content = {
        size: sizeOf(database),
        checksum: 0n,
        is_unverified: true,
        version: 0,
        shared_bytes: 0,
      };
      if (content.size > 0) this.#contents.adopt(databaseInode(number), content);
    }
    // The first verification sets the checksums.
    await this.#verify();
    this.#arriving = arrived.map((one, number) =>
      one === null ? undefined : new InitialDatabaseWriter(this.#database(number), this.#target(number), one),
    );
    // Earlier releases also spooled the chunks of the initial changeset.
    if (!epochs.has_files) {
      for (const content of linesOf(this.#files(0).parts)) this.#arrive({ file: 0, content }, false);
    }
    return epochs;
  }

  #files(count: number): ReplicaFiles {
    const databases = Array.from({ length: count }, (_, i) => replicaPath(this.#replica_dir, i));
    return { parts: join(this.#replica_dir, SPOOL_FILE), databases };
  }

  #database(number: number): number {
    return this.#contents.descriptor(databaseInode(number));
  }
}
