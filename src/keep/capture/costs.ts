/**
 * Reports the causes of slow responses on the primary, each with a remedy: files that are repeatedly compared in full,
 * many files that may be open for writing, and a file system without leases or reliable timestamps. It also measures
 * repeated comparisons, by which uploads are paced. No result here affects which changes a cut contains.
 */
import type { Log } from '../../common/logging.js';
import type { Abilities } from '../fs/file-system.js';
import { isDatabase } from '../fs/ignore.js';
import { lstat, shown } from '../fs/paths.js';

const MIB = 2 ** 20;

/** A file of this size is reported after this many full comparisons that have found little. */
const MIN_COSTLY_BYTES = 16 * MIB;
const MIN_COMPARISONS = 5;
/** A comparison has found little if the file has grown by less than this share. An upload grows by more. */
const MIN_GROWTH = 1 / 256;

/** An open set of this size is reported. */
const MIN_COSTLY_FILES = 1_000;

const MAX_TRACKED = 100;
const MAX_REPORTED = 5;

/** `recompared_bytes` describes the cuts of about this period. */
const RECENT_MS = 10_000;

export class Costs {
  readonly #log: Log;
  readonly #files = new Map<string, { count: number; bytes: number; text: string | undefined }>();
  #open_set: string | undefined;
  #recent = { bytes: 0, at_ms: -Infinity };

  constructor(log: Log) {
    this.#log = log;
  }

  /** The most expensive files, each with its remedy. */
  get warnings(): string[] {
    const files = [...this.#files.values()].sort((a, b) => b.bytes - a.bytes);
    return [this.#open_set, ...files.map(({ text }) => text)]
      .flatMap((text) => text ?? [])
      .slice(0, MAX_REPORTED);
  }

  /** How much recent cuts have compared in files that are still open, and are likely to compare again (D6). */
  get recompared_bytes(): number {
    return performance.now() - this.#recent.at_ms < RECENT_MS ? this.#recent.bytes : 0;
  }

  noteRecompared(bytes: number): void {
    if (bytes >= this.recompared_bytes / 2) this.#recent = { bytes, at_ms: performance.now() };
  }

  /** A file has been compared in full. `silent` is why it can change without an event, if it can. */
  note(path: string, bytes: number, silent: string | undefined): void {
    if (bytes < MIN_COSTLY_BYTES && silent === undefined) return this.clear(path);
    const file = this.#files.get(path) ?? { count: 0, bytes: 0, text: undefined };
    if (this.#files.size < MAX_TRACKED) this.#files.set(path, file);
    if (bytes - file.bytes < MIN_GROWTH * bytes) file.count++;
    file.bytes = bytes;
    const is_costly = file.count >= MIN_COMPARISONS || silent !== undefined;
    if (!is_costly || !this.#files.has(path)) return;
    const is_new = file.text === undefined;
    file.text = `${shown(path)} (${Math.ceil(bytes / MIB)} MiB) ${remedyFor(path, silent)}`;
    if (is_new) this.#log('warn', 'keep-costly', file.text);
  }

  /** A file is no longer expensive. */
  clear(path: string): void {
    this.#files.delete(path);
  }

  /** Forgets the files that were deleted. */
  prune(): void {
    for (const path of this.#files.keys()) if (isKnown(() => lstat(path) === undefined)) this.clear(path);
  }

  noteOpenSet(files: number, has_watches: boolean): void {
    const was_reported = this.#open_set !== undefined;
    const cause = has_watches
      ? "they are open for writing, or the node cannot take leases on them. Make the node's user their owner"
      : 'the inotify limit is reached. Raise it as root: sysctl -w fs.inotify.max_user_watches=1048576';
    const text = `${files} files are checked before each response, because ${cause}`;
    this.#open_set = files < MIN_COSTLY_FILES ? undefined : text;
    if (!was_reported && this.#open_set !== undefined) this.#log('warn', 'keep-costly', text);
  }

  noteAbilities(directory: string, { timestamps, leases }: Abilities): void {
    const effects = [
      timestamps === 'unreliable' &&
        'does not timestamp writes through memory mappings, so open files are compared in full before each response',
      leases === 'none' &&
        'has no file leases, so every file that was ever opened is checked before each response',
    ].filter((effect) => effect !== false);
    const text = `the file system of ${shown(directory)} ${effects.join(', and ')}. ext4 and XFS are faster`;
    if (effects.length > 0) this.#log('warn', 'keep-costly', text);
  }
}

/** Returns false if `test` fails. A warning is not worth the end of an epoch. */
function isKnown(test: () => boolean): boolean {
  try {
    return test();
  } catch {
    return false;
  }
}

function remedyFor(path: string, silent: string | undefined): string {
  if (silent !== undefined) {
    return `is compared in full before each response, with the program paused, because ${silent}. Change that if possible, or add the file to --keep-ignore if it is a cache`;
  }
  const database = path.replace(/-(wal|journal)$/, '');
  const remedy = isKnown(() => isDatabase(database))
    ? 'Configure the program to use journal_mode=WAL and to keep a connection open'
    : 'Add it to --keep-ignore if it is a log, or if the program can rebuild it';
  return `is compared in full at each write, which delays responses. ${remedy}`;
}
