import { randomBytes } from 'node:crypto';
import { readdir, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { pathExists } from '../common/file-io.js';
import { removePartialOutput } from '../common/partial-output.js';
import type { ActiveVersion } from '../core/types/app-version.js';
import { configurationOf, FIRST_FORMAT, formatFor } from '../core/types/configuration.js';
import type { Decree } from '../core/types/decree.js';
import { entry as entryOf, type AgentIndex, type Entry, type Round } from '../core/types/ids.js';
import {
  HARMLESS_NAMES,
  initialise,
  membersOf,
  readIdentity,
  type Identity,
  type InitialiseOptions,
} from '../journal/identity.js';
import { JournalError } from '../journal/journal-error.js';
import { describeError, hasCode } from '../common/errors.js';
import { openJournal, type Journal } from '../journal/journal.js';
import { identityPath, journalPath } from '../journal/segment.js';
import { disk, unreadable } from '../journal/storage.js';
import { KEY_MARKER } from '../cluster/endpoint/security.js';
import { NOTE_FILE } from '../server/backup/note.js';
import {
  attachmentOf,
  attachmentsPath,
  makeAttachmentsDirectory,
  writeAttachment,
} from '../snapshots/attachments.js';
import { snapshotsPath } from '../snapshots/files.js';
import { Snapshots } from '../snapshots/snapshots.js';
import { removeOnSignal } from './cleanup-on-signal.js';

/** Unwritten bytes above which the caller must pause. */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;

/** Interval between commit records. A reader of the journal holds entries in memory until it reaches one. */
const COMMIT_INTERVAL_ENTRIES = 1024;

const stagingName = (directory: string): string => `${basename(resolve(directory))}.part`;

const ignore = (): void => undefined;

/**
 * Builds a data directory from chosen entries. The directory gets its final name, or its identity file, only
 * when it is complete.
 */
export class NewDirectory {
  #journal: Journal | undefined;
  #failure: Error | undefined;
  #next = entryOf(0);
  /** The last application version that the appended entries activate. */
  active_version: ActiveVersion | undefined;
  /** The directory format that the log has reached, which decides whether values name attachments. */
  #format = FIRST_FORMAT;
  readonly #attachments = new Set<string>();
  #onDrain: (() => void)[] = [];
  readonly #cancelCleanup: () => void;
  /** The paths to which `publish` has moved files. */
  readonly #published: string[] = [];

  private constructor(
    readonly directory: string,
    readonly part: string,
    /** The peer that the journal records name as the source of the entries. */
    private readonly source: AgentIndex,
    readonly snapshots: Snapshots,
  ) {
    this.#cancelCleanup = removeOnSignal(part);
  }

  /** Rejects unless the directory is empty or missing. `source` defaults to the new member itself. */
  static async make(
    directory: string,
    options: InitialiseOptions,
    source?: AgentIndex,
  ): Promise<NewDirectory> {
    const path = resolve(directory);
    // An existing directory may be a mount point, which cannot be replaced and whose parent may not be
    // writable, so stage inside it.
    const is_present = await requireEmptyTarget(path);
    const part = join(is_present ? path : dirname(path), stagingName(path));
    await requireEmpty(part, 'It belongs to an earlier or running attempt. Remove it if none is running.');
    let made: NewDirectory | undefined;
    try {
      await initialise(part, options);
      const identity = await readIdentity(part);
      const snapshots = await Snapshots.open({
        storage: disk,
        directory: part,
        randomSuffix: () => randomBytes(4).toString('hex'),
        log: ignore,
      });
      made = new NewDirectory(path, part, source ?? membersOf(identity).self, snapshots);
      await made.#open(identity);
      return made;
    } catch (error) {
      // A concurrent attempt has created the staging directory since the check.
      if (hasCode(error, 'not-empty') || hasCode(error, 'in-use')) throw error;
      throw made === undefined ? removePartialOutput([part], error) : await made.discard(error);
    }
  }

  async #open({ agents }: Identity): Promise<void> {
    this.#journal = await openJournal({
      directory: this.part,
      agents,
      onRecord: ignore,
      onDurable: () => this.#wakeWaiters(),
      onFailure: (error) => {
        this.#failure = error;
        this.#wakeWaiters();
      },
      log: ignore,
    });
  }

  get first(): Entry {
    return this.#log.first;
  }

  get next(): Entry {
    return this.#next;
  }

  get #log(): Journal {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#journal === undefined) throw new Error('the journal is not open');
    return this.#journal;
  }

  #wakeWaiters(): void {
    if (this.#failure === undefined && this.is_full) return;
    for (const go of this.#onDrain.splice(0)) go();
  }

  /** Whether the caller must await `drained` before it appends more. */
  get is_full(): boolean {
    return (this.#journal?.waiting_bytes ?? 0) > MAX_WAITING_BYTES;
  }

  async drained(): Promise<void> {
    // A journal that has failed never drains. The next `append` or `finish` reports the failure.
    if (this.is_full && this.#failure === undefined) {
      await new Promise<void>((resolve) => this.#onDrain.push(resolve));
    }
  }

  /**
   * Starts the log at `first`, after a snapshot that is already installed. `format` is the directory format
   * that the snapshot requires.
   */
  async startAfterSnapshot(first: Entry, format: number): Promise<void> {
    await this.#log.compact(first, format);
    this.#next = first;
    this.active_version = undefined;
    this.#format = Math.max(this.#format, format);
    this.#attachments.clear();
    await rm(attachmentsPath(this.part), { recursive: true, force: true });
  }

  /** The attachment that must be added before `decree` can be appended, if any. */
  missingAttachment(decree: Decree): string | undefined {
    const name = attachmentOf(decree.value, this.#format);
    return name === undefined || this.#attachments.has(name) ? undefined : name;
  }

  /**
   * Verifies and flushes the contents, unless the caller has verified them and the directory `is_temporary`.
   */
  async addAttachment(name: string, bytes: Buffer, { is_temporary = false } = {}): Promise<void> {
    if (this.#attachments.size === 0) await makeAttachmentsDirectory(disk, this.part);
    if (is_temporary) await writeFile(join(attachmentsPath(this.part), name), bytes, { mode: 0o640 });
    else await writeAttachment(disk, this.part, name, bytes);
    this.#attachments.add(name);
  }

  /** Throws if the entry's attachment has not been added (spec.md, "Attachments"). */
  append(decree: Decree): void {
    const entry = this.#next;
    const missing = this.missingAttachment(decree);
    if (missing !== undefined) {
      throw new Error(`cannot copy entry ${entry} without its attachment ${missing}`);
    }
    this.#format = Math.max(this.#format, formatFor(decree));
    this.#log.append({ verdict: 'learnt', entry, peer: this.source, decree });
    this.#next = entryOf(entry + 1);
    const change = configurationOf(decree)?.app;
    if (change !== undefined) this.active_version = { ...change, at: entry };
    if (this.#next % COMMIT_INTERVAL_ENTRIES === 0) {
      this.#log.append({ verdict: 'committed', committed: this.#next });
    }
  }

  /** Commits all entries and closes the journal. `used` is the round that the new member treats as spent. */
  async finish(used: Round): Promise<void> {
    const log = this.#log;
    log.append({ verdict: 'committed', committed: this.#next });
    log.append({ verdict: 'used', round: used, entry: this.#next });
    await log.close();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Renames the staging directory, or moves its contents if the target already existed. */
  async publish(): Promise<void> {
    const { part, directory } = this;
    this.#cancelCleanup();
    if (dirname(part) === directory) {
      const identity = identityPath(directory);
      const temporary = identityPath(part);
      for (const name of await readdir(part)) {
        if (name !== basename(identity)) await this.#move(join(part, name), join(directory, name));
      }
      await disk.syncDirectory(directory);
      // The identity file comes last, because it makes the directory valid.
      await this.#move(temporary, identity);
      await rmdir(part);
      await disk.syncDirectory(directory);
    } else {
      await this.#move(part, directory);
      await disk.syncDirectory(dirname(directory));
    }
  }

  async #move(from: string, to: string): Promise<void> {
    await rename(from, to);
    this.#published.push(to);
  }

  /** Removes all files, including those of a failed `publish`. Returns the error to report for `cause`. */
  async discard(cause: unknown): Promise<unknown> {
    await this.#journal?.close().catch(ignore);
    const error = removePartialOutput([this.part, ...this.#published], cause);
    this.#cancelCleanup();
    return error;
  }
}

/** The name of a restore's temporary directory starts with this. It may be inside the target. */
export const SCRATCH_PREFIX = '.paxosd-restore-';

/** Removes what a killed restore has left in `directory`. The caller must hold its lock. */
export async function removeInterruptedRestore(directory: string): Promise<void> {
  const part = join(directory, stagingName(directory));
  const scratch = (await readdir(directory)).filter((name) => name.startsWith(SCRATCH_PREFIX));
  // The directory was empty when the staging began, and `publish` moves the identity file last.
  const is_unpublished = pathExists(identityPath(part)) && !pathExists(identityPath(directory));
  const moved = [
    journalPath(directory),
    snapshotsPath(directory),
    attachmentsPath(directory),
    join(directory, NOTE_FILE),
    join(directory, KEY_MARKER),
  ];
  for (const path of [
    ...(is_unpublished ? moved : []),
    part,
    ...scratch.map((name) => join(directory, name)),
  ]) {
    await rm(path, { recursive: true, force: true });
  }
}

/** Rejects unless a data directory can be created at `path`. Returns whether the directory exists. */
export function requireEmptyTarget(path: string): Promise<boolean> {
  const harmless = [...HARMLESS_NAMES, stagingName(path)];
  return requireEmpty(resolve(path), 'Specify an empty or new directory.', harmless);
}

/** Returns whether the directory exists. */
async function requireEmpty(
  path: string,
  advice: string,
  harmless: readonly string[] = [],
): Promise<boolean> {
  const names = await readdir(path).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return undefined;
    if (!hasCode(error, 'ENOTDIR')) throw unreadable(path, error);
    throw new JournalError('not-a-file', `${path}: ${describeError(error)}. ${advice}`, path);
  });
  if (names?.some((name) => !harmless.includes(name) && !name.startsWith(SCRATCH_PREFIX))) {
    throw new JournalError('not-empty', `${path} is not empty. ${advice}`, path);
  }
  return names !== undefined;
}
