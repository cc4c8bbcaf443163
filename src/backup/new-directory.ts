import { randomBytes } from 'node:crypto';
import { readdir, rename, rm, rmdir } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import type { Decree } from '../core/types/decree.js';
import { entry as entryOf, type AgentIndex, type Entry, type Round } from '../core/types/ids.js';
import {
  HARMLESS_NAMES,
  membersOf,
  initialise,
  readIdentity,
  type InitialiseOptions,
} from '../journal/identity.js';
import { JournalError } from '../journal/journal-error.js';
import { describeError, hasCode } from '../common/errors.js';
import { openJournal, type Journal } from '../journal/journal.js';
import { identityPath } from '../journal/segment.js';
import { disk, unreadable } from '../journal/storage.js';
import { Snapshots } from '../snapshots/snapshots.js';
import { removeIfEnded } from './broken-off.js';

/** How much may wait for the disk before whoever gives entries has to wait, too. */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;

/** Entries after which the journal says that all of them are chosen: whoever reads it keeps no more of them in memory. */
const NOTE_ENTRIES = 1024;

const silent = (): void => undefined;

/** A data directory that is being filled with what was chosen. It gets its name, or its identity, when all of it is there. */
export class NewDirectory {
  #journal: Journal | undefined;
  #failure: Error | undefined;
  #next = entryOf(0);
  #onRoom: (() => void)[] = [];
  readonly #stay: () => void;

  private constructor(
    readonly directory: string,
    readonly part: string,
    /** Whose log it says that it was learnt from. */
    private readonly source: AgentIndex,
    readonly snapshots: Snapshots,
  ) {
    this.#stay = removeIfEnded(part);
  }

  /** Refuses a directory that holds anything. `source`: who has known the entries; absent: the new member itself. */
  static async make(
    directory: string,
    options: InitialiseOptions,
    source?: AgentIndex,
  ): Promise<NewDirectory> {
    const path = resolve(directory);
    // Where a disk is mounted nothing can take its place, and its user may have no right to anything beside it.
    const name = `${basename(path)}.part`;
    const isThere = await requireEmpty(path, 'Name an empty directory, or a new one.', [
      ...HARMLESS_NAMES,
      name,
    ]);
    const part = join(isThere ? path : dirname(path), name);
    await requireEmpty(part, 'An earlier try has left it, or one is under way: remove it if none is.');
    await initialise(part, options);
    const identity = await readIdentity(part);
    const snapshots = await Snapshots.open({
      storage: disk,
      directory: part,
      draw: () => randomBytes(4).toString('hex'),
      log: silent,
    });
    const made = new NewDirectory(path, part, source ?? membersOf(identity).self, snapshots);
    made.#journal = await openJournal({
      directory: part,
      agents: identity.agents,
      onRecord: silent,
      onDurable: () => made.#look(),
      onFailure: (error) => {
        made.#failure = error;
        made.#look();
      },
      log: silent,
    });
    return made;
  }

  get next(): Entry {
    return this.#next;
  }

  get #log(): Journal {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#journal === undefined) throw new Error('the journal is not open');
    return this.#journal;
  }

  #look(): void {
    if (this.#failure === undefined && this.isFull) return;
    for (const go of this.#onRoom.splice(0)) go();
  }

  /** Whether `room` is to be awaited before more is put here. */
  get isFull(): boolean {
    return (this.#journal?.waiting_bytes ?? 0) > MAX_WAITING_BYTES;
  }

  async room(): Promise<void> {
    if (this.isFull) await new Promise<void>((resolve) => this.#onRoom.push(resolve));
  }

  /** A snapshot that is in its place stands for all entries below `first`. `format`: of a directory with what it says. */
  async begin(first: Entry, format: number): Promise<void> {
    await this.#log.compact(first, format);
    this.#next = first;
  }

  /** Takes the next entry. */
  put(decree: Decree): void {
    const entry = this.#next;
    this.#log.append({ verdict: 'learnt', entry, peer: this.source, decree });
    this.#next = entryOf(entry + 1);
    if (this.#next % NOTE_ENTRIES === 0) this.#log.append({ verdict: 'committed', committed: this.#next });
  }

  /** All is there. `used`: the round that the new member takes for spent. */
  async finish(used?: Round): Promise<void> {
    const log = this.#log;
    log.append({ verdict: 'committed', committed: this.#next });
    if (used !== undefined) log.append({ verdict: 'used', round: used, entry: this.#next });
    await log.close();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Gives it its name; or what is in it, if the directory was there before. */
  async keep(): Promise<void> {
    const { part, directory } = this;
    this.#stay();
    if (dirname(part) === directory) {
      const [identity, temporary] = [identityPath(directory), identityPath(part)];
      for (const name of await readdir(part))
        if (name !== basename(identity)) await rename(join(part, name), join(directory, name));
      await disk.syncDirectory(directory);
      // Without it nothing else is believed.
      await rename(temporary, identity);
      await rmdir(part);
      await disk.syncDirectory(directory);
    } else {
      await rename(part, directory);
      await disk.syncDirectory(dirname(directory));
    }
  }

  /** Nothing comes of it. */
  async giveUp(): Promise<void> {
    await this.#journal?.close().catch(silent);
    await rm(this.part, { recursive: true, force: true });
    this.#stay();
  }
}

/** Returns whether there is such a directory. */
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
  if (names?.some((name) => !harmless.includes(name)))
    throw new JournalError('not-empty', `${path} is not empty. ${advice}`, path);
  return names !== undefined;
}
