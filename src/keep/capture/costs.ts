/**
 * Reports the causes of slow responses on the primary, each with a remedy: files that are repeatedly compared
 * in full, many files that may be open for writing, and a file system without leases or reliable timestamps.
 * It also measures repeated comparisons, by which uploads are paced. No result here affects which changes a
 * cut contains.
 */
import type { Log } from '../../common/logging.js';
import type { Abilities } from '../fs/file-system.js';
import { lstat, shown } from '../fs/paths.js';
import { adviceFor, adviceForSilence } from './cost-advice.js';
import type { FullCause } from './journals/journal-tracker.js';
import type { Silence } from './silence.js';

const MIB = 2 ** 20;

/** A file of this size is reported after this many full comparisons that have found little. */
const MIN_COSTLY_BYTES = 16 * MIB;
const MIN_COMPARISONS = 5;
/** A reported database is cleared after this many narrowed comparisons in a row. */
const NARROWED_TO_CLEAR = 50;
/** A comparison has found little if the file has grown by less than this share. An upload grows by more. */
const MIN_GROWTH = 1 / 256;

/** An open set of this size is reported. */
const MIN_COSTLY_FILES = 1_000;

/**
 * Opened files are reported after this many checks of `MIN_COSTLY_FILES`, until none has followed for that
 * long.
 */
const OPENED = { checks: 5, expiry_ms: 600_000 };

const MAX_TRACKED = 100;
const MAX_REPORTED = 5;

/** `recompared_bytes` describes the cuts of about this period. */
const RECENT_MS = 10_000;

interface CostlyFile {
  /** The number of comparisons that have found little, and the size of the last one. */
  count: number;
  bytes: number;
  /** The durations of the last `MIN_COMPARISONS` comparisons. */
  durations_ms: readonly number[];
  /** The result of `adviceFor`, which is too slow to repeat at each write. */
  advice?: string;
  /** The narrowed comparisons since the last full one. */
  narrowed?: number;
  /** The warning, once the file is reported. */
  text?: string;
}

export class Costs {
  readonly #log: Log;
  readonly #processes: () => readonly number[];
  readonly #files = new Map<string, CostlyFile>();
  #open_set: string | undefined;
  #opened: { readonly checks: number; readonly at_ms: number; readonly text: string | undefined } | undefined;
  #recent = { bytes: 0, at_ms: -Infinity };

  constructor(log: Log, processes: () => readonly number[]) {
    this.#processes = processes;
    this.#log = log;
  }

  /** The most expensive files, each with its remedy. */
  get warnings(): string[] {
    const files = [...this.#files.values()].sort((a, b) => b.bytes - a.bytes);
    return [this.#open_set, this.#opened?.text, ...files.map(({ text }) => text)]
      .flatMap((text) => text ?? [])
      .slice(0, MAX_REPORTED);
  }

  /**
   * How much recent cuts have compared in files that are still open, and are likely to compare again (D6).
   */
  get recompared_bytes(): number {
    return performance.now() - this.#recent.at_ms < RECENT_MS ? this.#recent.bytes : 0;
  }

  noteRecompared(bytes: number): void {
    if (bytes >= this.recompared_bytes / 2) this.#recent = { bytes, at_ms: performance.now() };
  }

  /** A file has been compared in full. `silent` is why it can change without an event, if it can. */
  note(path: string, bytes: number, ms: number, silent: Silence | undefined, cause?: FullCause): void {
    if (bytes < MIN_COSTLY_BYTES && silent === undefined) return this.clear(path);
    const file: CostlyFile = this.#files.get(path) ?? { count: 0, bytes: 0, durations_ms: [] };
    if (this.#files.size < MAX_TRACKED) this.#files.set(path, file);
    if (bytes - file.bytes < MIN_GROWTH * bytes) file.count++;
    file.bytes = bytes;
    file.narrowed = 0;
    file.durations_ms = [...file.durations_ms, ms].slice(-MIN_COMPARISONS);
    const is_costly = file.count >= MIN_COMPARISONS || silent !== undefined;
    if (!is_costly || !this.#files.has(path)) return;
    const is_new = file.text === undefined;
    if (silent === undefined) file.advice ??= adviceFor(path, this.#processes, cause);
    const advice = silent === undefined ? file.advice : adviceForSilence(silent);
    file.text = `${describeCost(path, file, silent)}. ${advice}`;
    if (is_new) this.#log('warn', 'keep-costly', file.text);
  }

  /**
   * The journal tracker has narrowed a comparison. One that succeeds only sometimes must not repeat the
   * warning.
   */
  noteNarrowed(path: string, bytes: number): void {
    const file = this.#files.get(path);
    // A close without a write compares nothing, even if every write costs a full comparison.
    if (file === undefined || bytes === 0) return;
    file.narrowed = (file.narrowed ?? 0) + 1;
    if (file.text === undefined || file.narrowed >= NARROWED_TO_CLEAR) this.clear(path);
  }

  /** A file is no longer expensive. */
  clear(path: string): void {
    this.#files.delete(path);
  }

  /** Forgets the files that were deleted, and an outdated warning about opened files. */
  prune(): void {
    if (performance.now() - (this.#opened?.at_ms ?? 0) > OPENED.expiry_ms) this.#opened = undefined;
    for (const path of this.#files.keys()) if (isKnown(() => lstat(path) === undefined)) this.clear(path);
  }

  /** An attempt has taken `ms` to find that `files` were opened but not written. */
  noteOpened(files: number, ms: number): void {
    if (files < MIN_COSTLY_FILES) return;
    const checks = (this.#opened?.checks ?? 0) + 1;
    const text =
      `opening ${files} files delays a response by ${Math.ceil(ms)} ms: each is checked for writes. ` +
      'If the program can cache or index these files, enable that';
    this.#opened = { checks, at_ms: performance.now(), text: checks < OPENED.checks ? undefined : text };
    if (checks === OPENED.checks) this.#log('warn', 'keep-costly', text);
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

function describeCost(
  path: string,
  { bytes, durations_ms }: CostlyFile,
  silent: Silence | undefined,
): string {
  const median_ms = durations_ms.toSorted((a, b) => a - b)[(durations_ms.length - 1) >> 1] ?? 0;
  const occasion =
    silent === undefined
      ? 'at each write'
      : `before each response, with the program paused, because ${silent.cause}`;
  return (
    `${shown(path)} (${Math.ceil(bytes / MIB)} MiB) delays responses by ${Math.ceil(median_ms)} ms: ` +
    `it is compared in full ${occasion}`
  );
}
