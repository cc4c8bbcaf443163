import type { Log } from '../../common/logging.js';
import { isDatabase } from './ignore.js';
import { shown } from './paths.js';

const MIB = 2 ** 20;

/** A file of this size is reported after this many full comparisons. */
const MIN_COSTLY_BYTES = 16 * MIB;
const MIN_COMPARISONS = 5;

const MAX_TRACKED = 100;
const MAX_REPORTED = 5;

/** Finds the files that slow down responses because each write to them requires a full comparison. */
export class Costs {
  readonly #log: Log;
  readonly #files = new Map<string, { count: number; bytes: number; text: string | undefined }>();

  constructor(log: Log) {
    this.#log = log;
  }

  /** The most expensive files, each with its remedy. */
  get warnings(): string[] {
    const files = [...this.#files.values()].sort((a, b) => b.bytes - a.bytes);
    return files.flatMap(({ text }) => text ?? []).slice(0, MAX_REPORTED);
  }

  /** A file that was changed in place or is mapped has been compared in full. */
  note(path: string, bytes: number, is_mapped: boolean): void {
    if (bytes < MIN_COSTLY_BYTES && !is_mapped) return;
    const file = this.#files.get(path) ?? { count: 0, bytes, text: undefined };
    if (this.#files.size < MAX_TRACKED) this.#files.set(path, file);
    if (++file.count < MIN_COMPARISONS && !is_mapped) return;
    const is_new = file.text === undefined;
    file.bytes = bytes;
    file.text = `${shown(path)} (${Math.ceil(bytes / MIB)} MiB) ${is_mapped ? MAPPED : remedyFor(path)}`;
    if (is_new) this.#log('warn', 'keep-costly', file.text);
  }

  /** A file was compared only in part, so it is no longer expensive. */
  clear(path: string): void {
    this.#files.delete(path);
  }
}

const MAPPED =
  'has a writable memory mapping, so the program is paused and the file is compared in full before each response. ' +
  'Turn off writable mappings in the program, or add the file to --keep-ignore if it is a cache';

function remedyFor(path: string): string {
  const remedy = isDatabase(path)
    ? `Add --keep ${shown(path)} on all nodes, which keeps it open in WAL mode`
    : 'Add it to --keep-ignore if the program can rebuild it';
  return `is compared in full at each write, which delays responses. ${remedy}`;
}
