import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { describeError, hasCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { allowsAttachments, ATTACHMENTS_FORMAT } from '../core/types/configuration.js';
import { NO_CLIENT, idOfAgent, type AgentIndex, type Entry } from '../core/types/ids.js';
import type { JournalRecord } from '../core/types/record.js';
import type { Value } from '../core/types/value.js';
import { JournalError } from '../journal/journal-error.js';
import { unreadable, type Storage } from '../journal/storage.js';
import {
  attachmentBytes,
  attachmentOf,
  attachmentsPath,
  DRAFT_SUFFIX,
  hasChecksum,
  isAttachmentName,
  isStagedChunk,
  makeAttachmentsDirectory,
  PARTIAL_SUFFIX,
  readAttachment,
  verifyAttachment,
  writeVerifiedAttachment,
} from './attachments.js';

/** Attachments that are downloaded or written at a time. Each is in memory meanwhile. */
const MAX_ACTIVE = 4;

/** Attachments that may wait for their turn. A request for another fails, like a lost message. */
export const MAX_PENDING = 64;

/** A peer receives an attachment in pieces of this size, which bounds the memory of a stalled transfer. */
const PIECE_BYTES = 512 * 1024;

const REPAIR_RETRY_MS = 1_000;

/** Another member, as a source of attachments. The store verifies the result of `fetch`. */
export interface AttachmentSource {
  readonly member: AgentIndex;
  readonly fetch: (name: string) => Promise<Buffer>;
}

export interface AttachmentPeers {
  /** The other members, starting with `first`. */
  readonly sources: (first: AgentIndex | undefined) => readonly AttachmentSource[];
  /** Replaces the entries up to this one with a member's snapshot, because no member has its attachment. */
  readonly replace: (entry: Entry) => Promise<void>;
  readonly after: (ms: number, done: () => void) => () => void;
}

export interface AttachmentStoreOptions {
  readonly storage: Storage;
  /** The node's data directory. */
  readonly directory: string;
  readonly log: Log;
}

/** The attachments of a running node (spec.md, "Attachments"). */
export class AttachmentStore {
  readonly #options: AttachmentStoreOptions;
  /** The attachments that are verified and durable. */
  readonly #held = new Set<string>();
  /**
   * Files that failed verification or may not be durable. They stay until they are replaced or no longer
   * named.
   */
  readonly #damaged = new Set<string>();
  /** The highest entry whose journal record names each attachment. */
  readonly #last_entry = new Map<string, Entry>();
  /** The entries after which a transaction with attachments is open, according to their journal records. */
  readonly #staged_entries = new Set<number>();
  /** Made from local drafts and not released: the primary may submit them again. */
  readonly #pinned = new Set<string>();
  /** Names whose draft could not be flushed. A second flush could falsely succeed, so they are copied. */
  readonly #unflushable = new Set<string>();
  readonly #pending = new Map<string, Promise<void>>();
  /** The end of the file operations that are queued for each name. */
  readonly #operations = new Map<string, Promise<unknown>>();
  /** Callers of `obtain` that wait until fewer than MAX_ACTIVE are active. */
  readonly #queue: (() => void)[] = [];
  #active = 0;
  /** The cached result of `bytesSince`, which is called after every commit. */
  #growth: { readonly first: number; readonly bytes: number } | undefined;
  #peers: AttachmentPeers | undefined;
  /** The member that supplied the last attachment, which is probably the primary. */
  #last_source: AgentIndex | undefined;
  /** Whether records are inspected. False for an application, whose small writes must stay fast. */
  #is_used = false;
  #has_directory = false;
  #verifying: Promise<void> | undefined;
  #repairing = Promise.resolve();
  #cancelRepair: (() => void) | undefined;
  #has_reported = false;
  #stopped = false;

  constructor(options: AttachmentStoreOptions) {
    this.#options = options;
  }

  /** Finds the attachments and deletes unfinished files. Call before the journal is replayed. */
  async open(directory_format: number): Promise<void> {
    const { storage, directory } = this.#options;
    const files = await this.#list();
    this.#is_used = allowsAttachments(directory_format) || files.length > 0;
    for (const file of files) {
      if (isAttachmentName(file)) this.#held.add(file);
      else if (file.endsWith(DRAFT_SUFFIX) || file.endsWith(PARTIAL_SUFFIX)) await this.#remove(file);
    }
    // The previous process may have exited between a rename and the flush of the directory.
    if (files.length > 0) await storage.syncDirectory(attachmentsPath(directory));
  }

  attach(peers: AttachmentPeers): void {
    this.#peers = peers;
  }

  /** The attachment that a value names if the log has reached ATTACHMENTS_FORMAT. */
  nameIn(value: Value): string | undefined {
    return attachmentOf(value, ATTACHMENTS_FORMAT);
  }

  has(name: string): boolean {
    return this.#held.has(name);
  }

  /** Resolves when the attachment is durable here. Its source is a local draft or a member, `from` first. */
  obtain(name: string, from?: AgentIndex): Promise<void> {
    let pending = this.#pending.get(name);
    if (pending !== undefined) return pending;
    if (this.#pending.size >= MAX_PENDING) {
      return Promise.reject(new Error(`${MAX_PENDING} other attachments are being fetched`));
    }
    pending = this.#serialize(name, () => this.#whenActive(() => this.#store(name, from))).finally(() =>
      this.#pending.delete(name),
    );
    this.#pending.set(name, pending);
    return pending;
  }

  async #store(name: string, from: AgentIndex | undefined): Promise<void> {
    const { storage, directory } = this.#options;
    if (this.#stopped) throw new Error('the node is stopping');
    if (this.#held.has(name)) return;
    const read = (suffix: string): Promise<Buffer | undefined> =>
      readAttachment(storage, directory, name, suffix).catch(() => undefined);
    const draft = await read(DRAFT_SUFFIX);
    // A file that failed verification may have been unreadable only temporarily.
    const local = draft ?? (this.#damaged.has(name) ? await read('') : undefined);
    const bytes = local ?? (await this.#download(name, from));
    if (draft !== undefined) this.#pinned.add(name);
    if (!this.#has_directory) await makeAttachmentsDirectory(storage, directory);
    this.#has_directory = true;
    this.#is_used = true;
    // A failure from here on may leave a file, which the next attempt or `collect` must find.
    this.#damaged.add(name);
    const is_stored = draft !== undefined && (await this.#flushDraft(name));
    const write = (): Promise<void> => writeVerifiedAttachment(storage, directory, name, bytes);
    // The directory may have been deleted.
    if (!is_stored) await write().catch(() => makeAttachmentsDirectory(storage, directory).then(write));
    this.#damaged.delete(name);
    this.#held.add(name);
  }

  /** Returns false on failure. The draft stays until it is released, because it may be the only copy. */
  async #flushDraft(name: string): Promise<boolean> {
    const { storage, directory } = this.#options;
    if (this.#unflushable.has(name)) return false;
    const draft = this.#path(name + DRAFT_SUFFIX);
    try {
      const file = await storage.open(draft, 'write');
      await file.datasync().finally(() => file.close());
      await storage.rename(draft, this.#path(name));
      await storage.syncDirectory(attachmentsPath(directory));
      return true;
    } catch {
      this.#unflushable.add(name);
      return false;
    }
  }

  async #download(name: string, from: AgentIndex | undefined): Promise<Buffer> {
    const reasons: string[] = [];
    for (const { member, fetch } of this.#peers?.sources(from ?? this.#last_source) ?? []) {
      if (this.#stopped) break;
      try {
        const bytes = await fetch(name);
        verifyAttachment(name, bytes, `${name} of member ${idOfAgent(member)}`);
        this.#last_source = member;
        return bytes;
      } catch (error) {
        reasons.push(describeError(error));
      }
    }
    throw new Error(['no member has supplied it', ...reasons].join('; '));
  }

  async #whenActive(work: () => Promise<void>): Promise<void> {
    if (this.#active < MAX_ACTIVE) this.#active++;
    else await new Promise<void>((resolve) => this.#queue.push(resolve));
    try {
      await work();
    } finally {
      const next = this.#queue.shift();
      if (next === undefined) this.#active--;
      else next();
    }
  }

  /** Orders the operations on one name, so that a deletion cannot overtake a later download. */
  #serialize(name: string, work: () => Promise<void>): Promise<void> {
    const result = (this.#operations.get(name) ?? Promise.resolve()).then(work);
    const end: Promise<unknown> = result
      .catch(() => undefined)
      .then(() => this.#operations.get(name) === end && this.#operations.delete(name));
    this.#operations.set(name, end);
    return result;
  }

  /** Call for every record that is replayed from the journal or appended to it. */
  recorded(record: JournalRecord): void {
    if (!this.#is_used || !('decree' in record)) return;
    // The cluster's own entries, such as the timestamps of a backup, can occur between two chunks.
    if (record.decree.id === NO_CLIENT && this.isWithinTransaction(record.entry)) {
      this.#staged_entries.add(record.entry);
    }
    // A small chunk of a large transaction has no attachment.
    if (isStagedChunk(record.decree.value)) this.#staged_entries.add(record.entry);
    const name = this.nameIn(record.decree.value);
    if (name === undefined) return;
    this.#last_entry.set(name, Math.max(record.entry, this.#last_entry.get(name) ?? 0) as Entry);
    this.#growth = undefined;
  }

  /**
   * Whether a large transaction is open before `entry`. This is a hint: another value may have been chosen.
   */
  isWithinTransaction(entry: Entry): boolean {
    return this.#staged_entries.has(entry - 1);
  }

  /** The size of the attachments of the entries from `first` on. */
  bytesSince(first: number): number {
    if (this.#growth?.first === first) return this.#growth.bytes;
    let bytes = 0;
    for (const [name, entry] of this.#last_entry) if (entry >= first) bytes += attachmentBytes(name);
    this.#growth = { first, bytes };
    return bytes;
  }

  /** The size of the stored attachments. */
  get bytes(): number {
    let bytes = 0;
    for (const name of this.#held) bytes += attachmentBytes(name);
    return bytes;
  }

  /** The attachments that the journal names but that are missing or damaged. */
  get missing(): string[] {
    return [...this.#last_entry.keys()].filter((name) => !this.#held.has(name));
  }

  /**
   * A2: deletes the attachments that neither an entry from `first` on nor a value of `in_core` names. The
   * journal must have durably dropped the entries below `first`.
   */
  async collect(first: number, in_core: Iterable<Value>): Promise<void> {
    if (!this.#is_used) return;
    for (const [name, entry] of this.#last_entry) if (entry < first) this.#last_entry.delete(name);
    for (const entry of this.#staged_entries) if (entry < first) this.#staged_entries.delete(entry);
    this.#growth = undefined;
    const in_use = new Set([...this.#pinned, ...this.#last_entry.keys()]);
    for (const value of in_core) in_use.add(this.nameIn(value) ?? '');
    const unused = [...this.#held, ...this.#damaged].filter(
      (name) => !in_use.has(name) && !this.#pending.has(name),
    );
    // No await before this point: from here on, A1 keeps these names out of the core.
    for (const name of unused) if (!this.#held.delete(name)) this.#damaged.delete(name);
    await Promise.all(unused.map((name) => this.#serialize(name, () => this.#delete(name))));
  }

  /** After a failure the file counts as damaged, so that the next `collect` tries again. */
  async #delete(name: string): Promise<void> {
    const removals = await Promise.all([this.#remove(name), this.#remove(name + PARTIAL_SUFFIX)]);
    if (removals.includes(false)) this.#damaged.add(name);
  }

  /** The primary will not submit this draft again. */
  release(name: string): Promise<void> {
    if (!isAttachmentName(name)) return Promise.resolve();
    return this.#serialize(name, async () => {
      this.#pinned.delete(name);
      if (await this.#remove(name + DRAFT_SUFFIX)) this.#unflushable.delete(name);
    });
  }

  /** Releases every draft. No draft may be written until this resolves. Never rejects. */
  async releaseAll(): Promise<void> {
    const files = await this.#list().catch(() => []);
    const drafts = files
      .filter((file) => file.endsWith(DRAFT_SUFFIX))
      .map((file) => file.slice(0, -DRAFT_SUFFIX.length));
    await Promise.all([...this.#pinned, ...drafts].map((name) => this.release(name)));
  }

  /** Reads an attachment or its draft for a peer. No file is open between two pieces. */
  async *pieces(name: string): AsyncGenerator<Buffer> {
    if (!isAttachmentName(name)) throw new Error('the name of the attachment is invalid');
    const size = attachmentBytes(name);
    try {
      for (let offset = 0, checksum = 0; offset < size; offset += PIECE_BYTES) {
        const piece = await this.#readPiece(name, offset, Math.min(PIECE_BYTES, size - offset));
        checksum = crc32(piece, checksum);
        if (offset + PIECE_BYTES >= size && !hasChecksum(name, checksum)) {
          throw new Error('its checksum is wrong');
        }
        yield piece;
      }
    } catch (error) {
      if (this.#held.has(name)) void this.#check(name).then(() => this.#repair());
      throw hasCode(error, 'ENOENT') ? new Error('this node does not have it') : error;
    }
  }

  async #readPiece(name: string, offset: number, length: number): Promise<Buffer> {
    const open = (file: string): ReturnType<Storage['open']> =>
      this.#options.storage.open(this.#path(file), 'read');
    // A draft may be renamed at any time, so it is tried first.
    const file = await (this.#held.has(name)
      ? open(name)
      : open(name + DRAFT_SUFFIX).catch(() => open(name)));
    const piece = Buffer.allocUnsafe(length);
    if ((await file.read(piece, offset).finally(() => file.close())) < length) {
      throw new Error('its file is truncated');
    }
    return piece;
  }

  /** Reads the attachments that the journal names, and fetches those that are missing or damaged. */
  verify(): Promise<void> {
    const run = async (): Promise<void> => {
      for (const name of [...this.#last_entry.keys()]) await this.#check(name);
      await this.#repair();
    };
    this.#verifying ??= run().finally(() => (this.#verifying = undefined));
    return this.#verifying;
  }

  #check(name: string): Promise<void> {
    const { storage, directory, log } = this.#options;
    return this.#serialize(name, async () => {
      if (this.#stopped || !this.#held.has(name)) return;
      await readAttachment(storage, directory, name).catch((error: unknown) => {
        const cause = error instanceof JournalError ? error.code : describeError(error);
        if (!this.#held.delete(name)) return;
        this.#damaged.add(name);
        log(
          'warn',
          'attachment-damaged',
          `the attachment ${this.#path(name)} is ${cause}; fetching it from another member`,
        );
      });
    });
  }

  /** Repairs run one at a time, because each may fetch a snapshot. */
  #repair(): Promise<void> {
    this.#repairing = this.#repairing.then(() => this.#restoreAll());
    return this.#repairing;
  }

  async #restoreAll(): Promise<void> {
    let failure: string | undefined;
    for (const name of this.missing) {
      const reason = await this.#restore(name);
      failure ??= reason;
    }
    const is_new = !this.#has_reported;
    this.#has_reported = failure !== undefined;
    if (failure === undefined || this.#stopped || this.#cancelRepair !== undefined) return;
    if (is_new) this.#options.log('error', 'attachment-missing', failure);
    this.#cancelRepair = this.#peers?.after(REPAIR_RETRY_MS, () => {
      this.#cancelRepair = undefined;
      void this.#repair();
    });
  }

  /** Resolves to the reason if neither the attachment nor a later snapshot is available. */
  async #restore(name: string): Promise<string | undefined> {
    const entry = this.#last_entry.get(name);
    if (entry === undefined || this.#peers === undefined) return undefined;
    const failure = await this.obtain(name).then(() => undefined, describeError);
    if (failure === undefined || this.#stopped) return undefined;
    try {
      await this.#peers.replace(entry);
      if (this.#last_entry.get(name) === entry && !this.#held.has(name)) this.#last_entry.delete(name);
      return undefined;
    } catch {
      const remedy = 'The entry cannot be applied here; start a member that has it, or restore a backup';
      return `cannot restore the attachment ${name} of entry ${entry}: ${failure}. ${remedy}`;
    }
  }

  /** Resolves when no file is being written. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancelRepair?.();
    await Promise.all([...this.#operations.values(), this.#repairing]);
  }

  #path(file: string): string {
    return join(attachmentsPath(this.#options.directory), file);
  }

  #list(): Promise<string[]> {
    const path = attachmentsPath(this.#options.directory);
    return this.#options.storage.list(path).catch((error: unknown) => {
      if (hasCode(error, 'ENOENT')) return [];
      throw unreadable(path, error);
    });
  }

  /**
   * Resolves to whether the file is gone. One that remains is only surplus, and the next start finds it
   * again.
   */
  #remove(file: string): Promise<boolean> {
    return this.#options.storage.remove(this.#path(file)).then(
      () => true,
      (error: unknown) => hasCode(error, 'ENOENT'),
    );
  }
}
