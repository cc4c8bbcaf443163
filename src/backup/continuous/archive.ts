import type { ClusterFacts, TimelineReason } from '../../server/backup/protocol.js';
import type { ObjectStore } from '../store/object-store.js';
import { openStore } from '../store/open-store.js';
import type { RetryPolicy } from '../store/s3-store.js';
import { DamagedObject, readBackupKey, seal, unseal, type BackupKey } from './envelope.js';
import { infoKey, timelinesOf, type Timeline } from './layout.js';

/** The format of the objects that this release writes. Every later release must read it. */
export const BACKUP_FORMAT = 1;

/** The contents of `timeline.json`. */
export interface TimelineInfo extends ClusterFacts {
  readonly reason: TimelineReason;
  /** The timelines that this one continues or was restored from, oldest first. */
  readonly ancestors: readonly string[];
}

/** A backup in a store: adds compression and encryption. */
export class Archive {
  readonly #infos = new Map<string, TimelineInfo>();

  constructor(
    readonly store: ObjectStore,
    private readonly key: BackupKey | undefined,
  ) {}

  static async open(url: string, key_file: string | undefined, retries?: RetryPolicy): Promise<Archive> {
    return new Archive(openStore(url, undefined, retries), await readBackupKey(key_file));
  }

  /** Lists all timelines, oldest first, or the one with this id. */
  async list(id?: string): Promise<{ timelines: Timeline[]; date_ms: number | undefined }> {
    const { objects, date_ms } = await this.store.list(id === undefined ? '' : `${id}/`);
    return { timelines: timelinesOf(objects), date_ms };
  }

  async put(key: string, contents: Buffer): Promise<void> {
    const sealed = await seal(key, contents, this.key);
    await this.store.put(key, sealed);
  }

  /** Rejects with a DamagedObject if the object is missing or damaged. */
  async get(key: string): Promise<Buffer> {
    const stored = await this.store.get(key);
    if (stored === undefined) throw new DamagedObject(key, 'is missing');
    return unseal(key, stored, this.key);
  }

  delete(key: string): Promise<void> {
    return this.store.delete(key);
  }

  /** Stores a document with its format and its own name. */
  putJson(key: string, document: object): Promise<void> {
    return this.put(key, Buffer.from(JSON.stringify({ format: BACKUP_FORMAT, key, ...document })));
  }

  async getJson<Document>(key: string): Promise<Document> {
    const text = (await this.get(key)).toString();
    const format = Number(/^\{"format":(\d+),/.exec(text)?.[1]);
    if (format > BACKUP_FORMAT)
      throw new Error(`the backup object ${key} has format ${format}, which needs a newer release of paxosd`);
    if (!text.startsWith(`{"format":${format},"key":"${key}"`))
      throw new DamagedObject(key, 'has the contents of another object');
    return JSON.parse(text) as Document;
  }

  /** The description of a timeline, which never changes. */
  async info(id: string): Promise<TimelineInfo> {
    const info = this.#infos.get(id) ?? (await this.getJson<TimelineInfo>(infoKey(id)));
    this.#infos.set(id, info);
    return info;
  }
}

/** Yields the result of `load` for each item in order, with up to `window` loads in progress. */
export async function* prefetch<Item, Result>(
  items: Iterable<Item>,
  window: number,
  load: (item: Item) => Promise<Result>,
): AsyncGenerator<Result, void> {
  const pending: Promise<Result>[] = [];
  try {
    for (const item of items) {
      const result = load(item);
      result.catch(() => undefined);
      pending.push(result);
      if (pending.length >= window) yield await (pending.shift() as Promise<Result>);
    }
    while (pending.length > 0) yield await (pending.shift() as Promise<Result>);
  } finally {
    await Promise.allSettled(pending);
  }
}
