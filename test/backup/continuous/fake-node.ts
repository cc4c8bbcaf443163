import { randomBytes } from 'node:crypto';
import { link, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { Archive } from '../../../src/backup/continuous/archive.js';
import { download } from '../../../src/backup/continuous/download.js';
import type { BackupKey } from '../../../src/backup/continuous/envelope.js';
import { noteOfAutomaticRestore } from '../../../src/backup/continuous/first-use.js';
import { Maintenance } from '../../../src/backup/continuous/maintenance.js';
import {
  chooseRestorePoint,
  noteOfRestore,
  readCatalog,
} from '../../../src/backup/continuous/restore-point.js';
import { Uploader } from '../../../src/backup/continuous/uploader.js';
import { readRecoverySource } from '../../../src/backup/recovery-source.js';
import {
  noRequests,
  StoreError,
  type Listing,
  type ObjectStore,
  type Operation,
} from '../../../src/object-store/object-store.js';
import { checksumOfBlocks } from '../../../src/common/block-checksum.js';
import type { ActiveVersion } from '../../../src/core/types/app-version.js';
import { ATTACHMENTS_FORMAT, decreeOfConfiguration } from '../../../src/core/types/configuration.js';
import { decreeOf, type Decree } from '../../../src/core/types/decree.js';
import { clientId, entry as entryOf, requestNumber } from '../../../src/core/types/ids.js';
import {
  applyToHashes,
  barrierEntry,
  hashCovering,
  type HashWindow,
} from '../../../src/core/types/log-hashes.js';
import { firstMembers, writeMembership } from '../../../src/core/types/membership.js';
import { MessageType } from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import type { Predecessor } from '../../../src/journal/identity.js';
import { disk } from '../../../src/journal/storage.js';
import type { LocalSnapshot, UploadSource } from '../../../src/server/backup/protocol.js';
import { timestampEntry } from '../../../src/server/backup/timestamp.js';
import { attachmentsPath, newAttachmentName } from '../../../src/snapshots/attachments.js';
import { appPath } from '../../../src/snapshots/files.js';
import { objectName, objectsDirectory, readObjectList } from '../../../src/snapshots/objects.js';
import { Snapshots } from '../../../src/snapshots/snapshots.js';
import { encodeMessage } from '../../../src/wire/codec/codec.js';
import { formatObjectList } from '../../support/object-list.js';

const SELF = { address: '127.0.0.1', port: '7001' };
const MEMBERSHIP = { ...firstMembers([SELF]), no: 1 };

/** An in-memory store with its own clock and injectable failures. */
export class MemoryStore implements ObjectStore {
  readonly url = 'memory';
  is_directory = false;
  readonly requests = noRequests();
  readonly objects = new Map<string, Buffer>();
  time_ms = Date.parse('2027-01-12T09:00:00Z');
  /** `lost` applies the request and then fails. */
  fault: (operation: Operation, key: string) => 'refused' | 'lost' | undefined = () => undefined;

  keys(part: string): string[] {
    return [...this.objects.keys()].filter((key) => key.includes(part)).sort();
  }

  put(key: string, body: Uint8Array): Promise<'stored'> {
    return this.#run('put', key, () => (this.objects.set(key, Buffer.from(body)), 'stored' as const));
  }

  get(key: string): Promise<Buffer | undefined> {
    return this.#run('get', key, () => this.objects.get(key));
  }

  list(prefix: string): Promise<Listing> {
    return this.#run('list', prefix, () => {
      const keys = this.keys('').filter((key) => key.startsWith(prefix));
      return {
        objects: keys.map((key) => ({ key, bytes: this.objects.get(key)!.length })),
        date_ms: this.time_ms,
      };
    });
  }

  delete(key: string): Promise<void> {
    return this.#run('delete', key, () => void this.objects.delete(key));
  }

  #run<T>(operation: Operation, key: string, act: () => T): Promise<T> {
    this.requests[operation]++;
    const fault = this.fault(operation, key);
    if (fault === undefined) return Promise.resolve(act());
    if (fault === 'lost') act();
    return Promise.reject(new StoreError(`cannot ${operation} ${key}`, 'Injected', true));
  }
}

/** A leader whose state is the list of its writes plus some files, with a real uploader and real snapshots. */
export class FakeNode implements UploadSource {
  log: Decree[] = [];
  /** The number of entries at the end of the log that are accepted but not chosen. */
  unchosen = 0;
  first = 0;
  active_version: ActiveVersion | undefined;
  /** Set if the cluster was restored. */
  name: string | undefined;
  before: Predecessor[] = [];
  has_key = false;
  log_format: number | undefined;
  timeline: string | undefined;
  head: string | undefined;
  is_latest = false;
  was_interrupted = false;
  is_stored = false;
  is_deposed = false;
  can_save = true;
  /** The offset of its clock from the store's. */
  skew_ms = 0;
  retain_ms = 7 * 86_400_000;
  readonly files = new Map<number, Buffer>();
  /** The paths of further objects for the next snapshot, by name. */
  readonly linked = new Map<string, string>();
  uploader!: Uploader;
  maintenance!: Maintenance;
  #newest: LocalSnapshot | undefined;
  #hashed: { log: Decree[]; count: number; last?: Decree; windows: HashWindow[] } | undefined;

  constructor(
    readonly store: MemoryStore,
    readonly directory: string,
    readonly key?: BackupKey,
  ) {
    this.restartUploader();
  }

  get archive(): Archive {
    return new Archive(this.store, this.key);
  }

  get values(): string[] {
    return valuesOf(this.log.slice(0, this.log.length - this.unchosen));
  }

  restartUploader(): void {
    this.uploader = new Uploader(this.archive, this, this.directory);
    this.maintenance = new Maintenance(this.uploader, () => this.store.time_ms);
  }

  /** Another node with the same log and snapshots. */
  clone(): FakeNode {
    const other = new FakeNode(this.store, this.directory, this.key);
    other.#newest = this.#newest;
    const { first, timeline, name, is_stored, log_format } = this;
    return Object.assign(other, { log: [...this.log], first, timeline, name, is_stored, log_format });
  }

  /** A new cluster, restored by an operator or by `--restore-if-empty` from a history that this node's log contains. */
  async replacement(how: 'automatic' | { at_ms?: number; name?: string } = 'automatic'): Promise<FakeNode> {
    const { archive } = this;
    const point = await chooseRestorePoint(
      archive,
      await readCatalog(archive),
      how === 'automatic' ? {} : how,
    );
    const note = how === 'automatic' ? await noteOfAutomaticRestore(archive, point) : noteOfRestore(point);
    const identity = {
      name: randomBytes(16).toString('hex'),
      is_stored: false,
      log: this.log.slice(0, point.end),
    };
    const other = Object.assign(this.clone(), identity, note);
    if ((other.#newest?.entry ?? 0) > point.end) other.#newest = undefined;
    return other;
  }

  /** Logs each value a second after the previous one. Returns the time of the last. */
  write(...values: readonly string[]): number {
    for (const value of values) {
      this.store.time_ms += 1000;
      const request = { id: clientId(65_537), no: requestNumber(this.log.length), noset: false };
      this.log.push(timestampEntry(this.store.time_ms + this.skew_ms), decreeOf(request, value));
    }
    return this.store.time_ms;
  }

  /** Logs a new application version, which starts from the snapshot of entry `from`. */
  activate(from: number): void {
    const app = { version: `v${this.log.length}`, from: entryOf(from) };
    this.active_version = { ...app, at: entryOf(this.log.length) };
    this.log.push(decreeOfConfiguration({ no: MEMBERSHIP.no + 1, cluster: 'c'.repeat(32), format: 3, app }));
  }

  /** Stores an attachment, after raising the log's format if necessary. Returns a value that names it. */
  async attach(bytes: Buffer): Promise<string> {
    if (this.log_format === undefined) {
      this.log.push(decreeOfConfiguration({ no: 1, cluster: 'c'.repeat(32), format: ATTACHMENTS_FORMAT }));
    }
    this.log_format = ATTACHMENTS_FORMAT;
    const name = newAttachmentName(bytes);
    await mkdir(attachmentsPath(this.directory), { recursive: true });
    await writeFile(join(attachmentsPath(this.directory), name), bytes);
    return JSON.stringify({ hold: 1, no: 1, part: name });
  }

  /** Writes the values, and uploads them as one segment. */
  async upload(...values: readonly string[]): Promise<number> {
    const time_ms = this.write(...values);
    await this.uploader.upload();
    const { timeline } = this.uploader.progress!;
    if (timeline !== this.timeline || !this.is_stored) {
      Object.assign(this, { timeline, was_interrupted: false, is_stored: true });
    }
    return time_ms;
  }

  async maintain(after_ms = 0): Promise<void> {
    this.store.time_ms += after_ms;
    await this.maintenance.run();
    this.timeline = this.uploader.progress?.timeline;
  }

  async save(): Promise<LocalSnapshot> {
    const randomSuffix = (): string => randomBytes(4).toString('hex');
    const snapshots = await Snapshots.open({
      storage: disk,
      directory: this.directory,
      randomSuffix,
      log: () => undefined,
    });
    await snapshots.makeDirectory();
    const entry = entryOf(this.log.length);
    const draft = snapshots.begin(entry);
    await mkdir(objectsDirectory(draft.app_file), { recursive: true });
    const names = [...this.linked.keys()];
    for (const [name, path] of this.linked) await link(path, join(objectsDirectory(draft.app_file), name));
    for (const [id, bytes] of this.files) {
      names.push(objectName({ id, version: 1, size: bytes.length, checksum: checksumOfBlocks(bytes, 0) }));
      await writeFile(join(objectsDirectory(draft.app_file), names.at(-1)!), bytes);
    }
    await writeFile(draft.app_file, formatObjectList(names) + JSON.stringify(this.values));
    const configuration = { cluster: 'c'.repeat(32), format: this.log_format ?? 2 };
    await snapshots.finish(draft, {
      entry,
      configuration,
      membership: MEMBERSHIP,
      sessions: [],
      floor: 0,
      answers: [],
    });
    return (this.#newest = { name: draft.name, entry });
  }

  /** Restores from the store alone. */
  async restore(
    options: { at_ms?: number; name?: string } = {},
  ): Promise<{ values: string[]; files: Map<number, Buffer> }> {
    const { archive } = this;
    const point = await chooseRestorePoint(archive, await readCatalog(archive), options);
    const scratch = await mkdtemp(join(this.directory, 'restore-'));
    const directory = join(scratch, 'backup');
    await download(archive, directory, point);
    const source = await readRecoverySource(directory);
    await source.attachments.run();
    const values: string[] = [];
    const files = new Map<number, Buffer>();
    for (const path of source.snapshots.map((name) => appPath(directory, name))) {
      values.push(...(JSON.parse((await readFile(path, 'utf8')).split('\n').at(-1)!) as string[]));
      for (const object of (await readObjectList(disk, path)) ?? []) {
        files.set(object.id, await readFile(join(objectsDirectory(path), objectName(object))));
      }
    }
    for await (const batch of source.entries(source.state.learner.first)) {
      for (const value of valuesOf(batch.map(({ decree }) => decree))) values.push(value);
    }
    await source.close();
    await rm(scratch, { recursive: true });
    return { values, files };
  }

  readonly state: UploadSource['state'] = () => {
    const { first, active_version, timeline, head, was_interrupted, is_stored, retain_ms } = this;
    const [committed, time_ms] = [this.log.length - this.unchosen, this.store.time_ms + this.skew_ms];
    return Promise.resolve({
      first,
      committed,
      time_ms,
      active_version,
      timeline,
      head,
      is_latest: this.is_latest,
      was_interrupted,
      is_stored,
      retain_ms,
    });
  };

  readonly cluster: UploadSource['cluster'] = () =>
    Promise.resolve({
      origin: `127.0.0.1:7001${this.name ?? ''}`,
      cluster: this.name,
      agents: ['127.0.0.1:7001'],
      before: this.before,
      membership: writeMembership(MEMBERSHIP),
      round: 1,
      has_key: this.has_key,
      has_program: false,
      log_format: this.log_format,
    });

  readonly read: UploadSource['read'] = (first, end) => {
    if (first < this.first) return Promise.reject(new Error('compacted'));
    const lines = this.log.slice(first, Math.min(end, first + 100)).map(({ value, ...request }, i) => {
      const message = { type: MessageType.LogResponse, request, entry: entryOf(first + i), value };
      return `${encodeMessage(message, SELF)}\n`;
    });
    return Promise.resolve(Buffer.from(lines.join('')));
  };

  readonly barrier: UploadSource['barrier'] = (uploaded) => {
    if (this.is_deposed) return Promise.reject(new Error('not the leader'));
    this.log.push(
      barrierEntry(++this.store.time_ms + this.skew_ms, randomBytes(8).toString('hex'), uploaded),
    );
    return Promise.resolve();
  };

  /** It has no peers. */
  readonly delegate: UploadSource['delegate'] = (end) => this.barrier(end);

  logHash: UploadSource['logHash'] = async (end, uploaded) => {
    if (hashCovering(this.#windows, end) === undefined && !this.is_deposed) await this.barrier(uploaded);
    return hashCovering(this.#windows, end) ?? 0;
  };

  logHashes: UploadSource['logHashes'] = () => Promise.resolve(this.#windows.flatMap(({ hashes }) => hashes));

  /** Hashes only the new entries, because the benchmark uploads 86,400 times. A test may replace or truncate the log. */
  get #windows(): HashWindow[] {
    const { log } = this;
    if (this.#hashed?.log !== log || this.#hashed.last !== log[this.#hashed.count - 1]) {
      this.#hashed = { log, count: 0, windows: [] };
    }
    const hashed = this.#hashed;
    for (const decree of log.slice(hashed.count)) applyToHashes(hashed.windows, hashed.count++, decree);
    hashed.last = log.at(-1);
    return hashed.windows;
  }

  readonly snapshot: UploadSource['snapshot'] = async (after, may_save) => {
    if ((this.#newest?.entry ?? 0) > after) return this.#newest;
    return may_save && this.can_save ? this.save() : undefined;
  };

  /** The entries of the snapshots that the uploader has released. */
  readonly released: number[] = [];
  readonly release: UploadSource['release'] = (entry) => Promise.resolve(void this.released.push(entry));
  readonly hold: UploadSource['hold'] = () => Promise.resolve();

  repair: UploadSource['repair'] = () => Promise.resolve();
}

function valuesOf(decrees: readonly Decree[]): string[] {
  return decrees.filter(({ id }) => id !== 0).map(({ value }) => textOf(value));
}
