import type { ObjectStore } from '../../object-store/object-store.js';
import { openStore } from '../../object-store/open-store.js';
import type { RetryPolicy } from '../../object-store/s3-store.js';
import { DamagedObject, readBackupKey, seal, unseal, WrongKey, type BackupKey } from './envelope.js';
import { infoKey, timelinesOf, type Timeline, type TimelineInfo } from './layout.js';

/** The newest format that this release reads and writes. Every later release must read it. */
export const BACKUP_FORMAT = 4;

/** Descriptions downloaded at a time. */
const INFO_WINDOW = 8;

export interface Listed {
  /** Ordered by id. */
  readonly timelines: readonly Timeline[];
  /** The store's clock. */
  readonly date_ms: number | undefined;
}

/** A backup in a store: adds compression and encryption. */
export class Archive {
  constructor(
    readonly store: ObjectStore,
    private readonly key: BackupKey | undefined,
  ) {}

  static async open(url: string, key_file: string | undefined, retries?: RetryPolicy): Promise<Archive> {
    return new Archive(openStore(url, undefined, retries), await readBackupKey(key_file));
  }

  /** Lists all timelines, or the one with this id, and reads their descriptions. A wrong key rejects. */
  async list(id?: string): Promise<Listed> {
    const { objects, date_ms } = await this.store.list(id === undefined ? '' : `${id}/`);
    const describe = async (timeline: Timeline): Promise<Timeline> => {
      const info = await this.getJson<TimelineInfo>(infoKey(timeline.id)).catch((error: unknown) => {
        if (error instanceof WrongKey || !(error instanceof DamagedObject)) throw error;
        return undefined;
      });
      return { ...timeline, info };
    };
    const timelines: Timeline[] = [];
    for await (const timeline of prefetch(timelinesOf(objects), INFO_WINDOW, describe)) {
      timelines.push(timeline);
    }
    return { timelines, date_ms };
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

  /**
   * Stores a document with its own name. It has format 1, which release 0.4.0 reads, unless it names another.
   */
  putJson(key: string, document: object): Promise<void> {
    return this.put(key, Buffer.from(JSON.stringify({ format: 1, key, ...document })));
  }

  async getJson<Document>(key: string): Promise<Document> {
    const text = (await this.get(key)).toString();
    const format = Number(/^\{"format":(\d+),/.exec(text)?.[1]);
    if (format > BACKUP_FORMAT) {
      throw new Error(`the backup object ${key} has format ${format}, which needs a newer release of paxosd`);
    }
    if (!text.startsWith(`{"format":${format},"key":"${key}"`)) {
      throw new DamagedObject(key, 'has the contents of another object');
    }
    return JSON.parse(text) as Document;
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
