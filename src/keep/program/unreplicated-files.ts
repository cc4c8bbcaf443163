import { readdirSync, statSync, type Stats } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import type { Log } from '../../common/logging.js';

/** Between two looks at what the program has written. */
const POLL_INTERVAL_MS = 5_000;

/** Of a large folder so many files are looked at. */
const MAX_FILES = 500;

/** A program that writes many files is told so often that they aren't kept. */
const MAX_LINES = 10;

/** A program that has made no database by then makes another one than the one that is kept. */
const NO_DATABASE_MS = 15_000;

/** A transaction that is open for so long, and has written so much, is worth a line. */
const LONG_TRANSACTION_MS = 60_000;
const LARGE_WAL_BYTES = 64 * 2 ** 20;
const MIB = 2 ** 20;
const GIB = 2 ** 30;

/** From here on a node needs long after a restart of its machine. */
const LARGE_BYTES = 4 * GIB;

/** What Python writes beside a program; it makes that again on any machine. */
const OF_NO_INTEREST = new Set(['__pycache__']);

export interface UnreplicatedFilesOptions {
  /** The program's command; its databases, and what the user calls them. */
  readonly run: string;
  readonly files: readonly string[];
  readonly names: readonly string[];
  /** A folder of the node, which is none of the program's. */
  readonly folder: string;
  readonly log: Log;
}

/** A database that is kept. */
interface KeptFile {
  readonly file: string;
  readonly name: string;
  /** Since when something is written that isn't committed; undefined: nothing is. */
  open_ms: number | undefined;
  /** When the `-wal` was written last, as far as that is committed. */
  written_ms: number;
}

/** Says what of a program isn't kept, when that happens. It reads the databases' folders now and then, and nothing below them. */
export class UnreplicatedFiles {
  readonly #options: UnreplicatedFilesOptions;
  readonly #files: readonly KeptFile[];
  /** What was told of, each with its line. */
  readonly #told = new Map<string, string>();
  #started_ms = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: UnreplicatedFilesOptions) {
    this.#options = options;
    this.#files = options.files.map((file, i) => {
      return { file, name: options.names[i] ?? file, open_ms: undefined, written_ms: 0 };
    });
  }

  /** What was said, and holds still. */
  get lines(): readonly string[] {
    return [...this.#told.values()];
  }

  /** The program has been started; `is_first`: for the first time in this cluster. */
  started(is_first: boolean): void {
    const { run, log } = this.#options;
    this.ended();
    this.#started_ms = Date.now();
    this.committed();
    if (is_first)
      log('info', 'keep-calls', `mails and other calls that ${run} makes itself aren't held back`);
    this.#timer = setInterval(() => this.poll(Date.now()), POLL_INTERVAL_MS).unref();
  }

  ended(): void {
    clearInterval(this.#timer);
  }

  /** The log has all that the program had committed. */
  committed(): void {
    for (const kept of this.#files) {
      const wal = `${kept.file}-wal`;
      kept.open_ms = undefined;
      kept.written_ms = statOf(wal)?.mtimeMs ?? 0;
      this.#told.delete(wal);
    }
  }

  poll(now_ms: number): void {
    for (const kept of this.#files) {
      this.#lookForDatabase(kept, now_ms);
      this.#lookAtSize(kept);
      this.#lookAtTransaction(kept, now_ms);
    }
    for (const path of this.#written()) {
      if (this.#told.size >= MAX_LINES) return;
      this.#tell(path, `${path} isn't kept: after a takeover it is what lies on that machine`);
    }
  }

  #tell(what: string, text: string): void {
    if (this.#told.has(what)) return;
    this.#told.set(what, text);
    this.#options.log('warn', 'keep-not', text);
  }

  #lookForDatabase({ file, name }: KeptFile, now_ms: number): void {
    if ((statOf(file)?.size ?? 0) > 0) this.#told.delete(file);
    else if (now_ms - this.#started_ms >= NO_DATABASE_MS)
      this.#tell(
        file,
        `${this.#options.run} has made no database at ${name}, so nothing of it is kept: --keep has to name the file that it opens`,
      );
  }

  #lookAtSize({ file, name }: KeptFile): void {
    const bytes = statOf(file)?.size ?? 0;
    if (bytes < LARGE_BYTES) return;
    const size = `${(bytes / GIB).toFixed(1)} GiB`;
    this.#tell(
      `${file} is large`,
      `${name} has ${size}: after a restart of its machine a node copies all of it, and takes seconds for each GiB before it can run the program`,
    );
  }

  #lookAtTransaction(kept: KeptFile, now_ms: number): void {
    const { file, name } = kept;
    const wal = statOf(`${file}-wal`);
    if (wal === undefined || wal.size < LARGE_WAL_BYTES || wal.mtimeMs <= kept.written_ms) return;
    kept.open_ms ??= now_ms;
    const open_ms = wal.mtimeMs - kept.open_ms;
    if (open_ms < LONG_TRANSACTION_MS) return;
    const size = `${Math.round(wal.size / MIB)} MiB`;
    this.#tell(
      `${file}-wal`,
      `${this.#options.run} has had a transaction open for ${Math.round(open_ms / 1_000)} s: ${size} wait in ${name}-wal`,
    );
  }

  /** What lies beside the databases, and was written since the program started, as the user would name it. */
  #written(): string[] {
    const folders = new Map(this.#files.map(({ file, name }) => [dirname(file), dirname(name)]));
    return [...folders].flatMap(([around, named]) => {
      const [own = ''] = relative(around, resolve(this.#options.folder)).split('/');
      const isKept = (name: string): boolean =>
        this.#files.some(({ file }) => dirname(file) === around && name.startsWith(basename(file)));
      return namesIn(around)
        .filter((name) => !isKept(name) && name !== own && !OF_NO_INTEREST.has(name))
        .filter((name) => (statOf(join(around, name))?.mtimeMs ?? 0) > this.#started_ms)
        .map((name) => join(named, name));
    });
  }
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder).slice(0, MAX_FILES);
  } catch {
    return [];
  }
}

/** Undefined if there is no such file, or nobody may look at it. */
function statOf(path: string): Stats | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined;
  }
}
