/**
 * The inotify watches of a tree. A directory's watch reports changed names. Each file has its own watch,
 * which reports opens and writes through any of its names, even one outside the directory (D3).
 *
 * The kernel limits the number of watches. A directory must have one, so it takes that of a file, or `add`
 * throws. A file without one is only slower, because its timestamps must be checked instead. That requires
 * that the loss of a watch is never unnoticed: `watch` becomes 0, and an eviction is reported as
 * `IN.ignored`.
 */
import { readFileSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { KeepError } from '../common/errors.js';
import { IN, Inotify } from './inotify.js';
import { isGone } from './paths.js';

const DIRECTORY_EVENTS = IN.attrib | IN.moved_from | IN.moved_to | IN.create | IN.delete;
const FILE_EVENTS = IN.attrib | IN.modify | IN.open | IN.close_write;

/**
 * Files get no watch beyond this share of the user's limit. The rest is for directories and other programs.
 */
export const MAX_WATCH_SHARE = 0.8;

export interface Watched {
  /** Defined for a directory. */
  readonly entries: object | undefined;
  /** Its watch number; 0 if it has none. */
  watch: number;
}

class WatchLimitError extends KeepError {
  constructor(cause: unknown) {
    const limit = hasCode(cause, 'EMFILE') ? 'max_user_instances=1024' : 'max_user_watches=1048576';
    super(
      'unreadable',
      `cannot watch the directory: the inotify limit is reached. Raise it as root: sysctl -w fs.inotify.${limit}`,
      { cause },
    );
  }
}

export class InotifyWatches<File extends Watched> {
  readonly #queue: Inotify;
  readonly #files = new Map<number, File>();
  readonly #onEvent: (file: File | undefined, mask: number, name: string) => void;
  /** `fs.inotify.max_user_watches`, and the number of watches from which files get none. */
  limit = Infinity;
  #budget = Infinity;
  /** Whether a file is unchanged and has no writer, so that it needs its watch least. */
  isIdle: (file: File) => boolean = () => true;

  /**
   * `file` is undefined after an overflow. Every watch that ends, except by `remove`, causes `IN.ignored`.
   */
  constructor(onEvent: (file: File | undefined, mask: number, name: string) => void) {
    this.#onEvent = onEvent;
    try {
      this.#queue = new Inotify((watch, mask, name) => {
        const file = this.#files.get(watch);
        if (file !== undefined && (mask & IN.ignored) !== 0) this.#end(file);
        else if (file !== undefined || (mask & IN.overflow) !== 0) onEvent(file, mask, name);
      });
    } catch (error) {
      throw hasCode(error, 'EMFILE') ? new WatchLimitError(error) : error;
    }
    this.readLimit();
  }

  get size(): number {
    return this.#files.size;
  }

  /** Whether another file could get a watch. */
  get has_capacity(): boolean {
    return this.#files.size < this.#budget;
  }

  readLimit(): void {
    try {
      this.limit = Number(readFileSync('/proc/sys/fs/inotify/max_user_watches', 'latin1'));
    } catch {
      // The kernel still enforces it.
    }
    this.#budget = this.limit * MAX_WATCH_SHARE;
  }

  /**
   * Starts or renews the watch on a file, given its byte path or a descriptor. It follows the inode. At the
   * limit, a file that `is_urgent` takes the watch of an idle file, and a directory that of any file.
   */
  add(file: File, target: string | number, is_urgent = false): void {
    const is_file = file.entries === undefined;
    if (is_file && file.watch === 0 && !is_urgent && !this.has_capacity) return;
    let watch: number;
    try {
      watch = this.#queue.add(target, is_file ? FILE_EVENTS : DIRECTORY_EVENTS);
    } catch (error) {
      // The event that reports a removal brings the caller back here.
      if (isGone(error) && typeof target === 'string') return;
      // An unreadable file retains its watch.
      if (is_file && hasCode(error, 'EACCES')) return;
      if (!hasCode(error, 'ENOSPC')) throw error;
      this.#budget = 0;
      const has_evicted = this.#evictFor(is_file, is_urgent);
      if (has_evicted) this.add(file, target, is_urgent);
      else if (is_file) this.remove(file);
      else throw new WatchLimitError(error);
      return;
    }
    if (watch === file.watch) return;
    this.remove(file);
    // On overlayfs, a file that is copied up keeps its watch and changes its identity.
    const previous = this.#files.get(watch);
    if (previous !== undefined) this.#end(previous);
    file.watch = watch;
    this.#files.set(watch, file);
  }

  /** Frees a watch after the kernel has refused another. Returns false if no file has a lower priority. */
  #evictFor(is_file: boolean, is_urgent: boolean): boolean {
    if (is_file && !is_urgent) return false;
    const has_evicted = this.#evictFile(this.isIdle);
    if (has_evicted || is_file) return has_evicted;
    return this.#evictFile(() => true);
  }

  /** Watches a file in place of an idle one, if there is any, so that the total stays within the budget. */
  addInsteadOfIdle(file: File, fd: number): void {
    const has_evicted = this.#evictFile(this.isIdle);
    if (has_evicted) this.add(file, fd, true);
  }

  #evictFile(mayEvict: (file: File) => boolean): boolean {
    for (const [watch, file] of this.#files) {
      if (file.entries !== undefined || !mayEvict(file)) continue;
      this.#queue.remove(watch);
      this.#end(file);
      return true;
    }
    return false;
  }

  #end(file: File): void {
    this.#files.delete(file.watch);
    file.watch = 0;
    this.#onEvent(file, IN.ignored, '');
  }

  remove(file: File): void {
    const was_watched = this.#files.delete(file.watch);
    if (was_watched) this.#queue.remove(file.watch);
    file.watch = 0;
  }

  /** Processes the events of all system calls that have returned (D1). */
  drain(): void {
    this.#queue.drain();
  }

  close(): void {
    this.#queue.close();
  }
}
