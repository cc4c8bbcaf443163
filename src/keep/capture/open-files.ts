import { chmodSync, closeSync, fstatSync, type BigIntStats } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import type { Work } from '../common/work.js';
import type { Databases } from './wal-databases.js';
import { awaitTick, coarseClock, hasNoWriter, isTrusted, type Abilities } from '../fs/file-system.js';
import { accessing, ctimeOf, identityOf, openFile, raw, stampOf } from '../fs/paths.js';
import type { Node, Tree } from '../fs/tree.js';

interface OpenFile {
  /**
   * The result of the last lease probe, or `unknown` if another is due. `leased`: the file has no writable
   * descriptor, but may have a mapping.
   */
  state: 'unknown' | 'open' | 'leased' | 'closed';
  /** Whether any write after the node's stamp was taken changes it. */
  is_trusted: boolean;
  /** Whether the file had a writable descriptor during its last comparison. */
  is_provisional: boolean;
}

/** The round needs a stopped program. */
export class PauseNeeded extends Error {}

const OWNER_READ = 0o400;
const MODE_BITS = 0o7777;

/** The program is paused when this many files wait for a complete list of its mappings. */
const MAX_LEASED_FILES = 64;

/**
 * D11: the open set, which holds every file that may be open for writing. Any other file can change only after
 * an event, because every file has its own watch. The files in the set are checked by their timestamps.
 */
export class OpenFiles {
  readonly #tree: Tree;
  readonly #abilities: Abilities;
  readonly #databases: Databases;
  readonly #files = new Map<Node, OpenFile>();
  readonly #opened = new Map<Node, boolean>();
  /** The files that have become `leased` since the program was last stopped. */
  readonly #leased = new Set<Node>();
  /** No file outside the set was opened before this time. */
  #drained_ns = coarseClock();

  constructor(tree: Tree, abilities: Abilities, databases: Databases) {
    this.#tree = tree;
    this.#abilities = abilities;
    this.#databases = databases;
    tree.opened = this.#opened;
    tree.watches.isIdle = (node) => !this.#files.has(node) && !tree.dirty_files.has(node);
    for (const node of tree.unwatchedFiles()) this.#enter(node);
  }

  /** The number of files that remain in the set after their probe. */
  get lasting_files(): number {
    return [...this.#files.values()].filter(({ state }) => state === 'open').length;
  }

  /** Only coarse timestamps are compared with the clock. */
  get #now_ns(): bigint {
    return this.#abilities.timestamps === 'coarse' ? coarseClock() : 0n;
  }

  /** D1: processes the queued events. */
  drain(): void {
    const tree = this.#tree;
    const now_ns = this.#now_ns;
    tree.watches.drain();
    // The stamp of a tracked file is not trusted to reveal a write whose event was lost.
    if (tree.has_overflowed) for (const node of this.#files.keys()) tree.dirty_files.add(node);
    tree.has_overflowed = false;
    for (const [node, was_closed] of this.#opened) {
      const file = this.#enter(node);
      if (was_closed || file.state !== 'open') file.state = 'unknown';
      if (was_closed) this.#databases.noteClose(node);
      // The end of a direct write that was in progress at the last comparison would no longer cause an event.
      if (node.watch === 0 && file.is_provisional) this.#markChanged(node);
    }
    this.#opened.clear();
    this.#drained_ns = now_ns;
  }

  #enter(node: Node): OpenFile {
    let file = this.#files.get(node);
    if (file === undefined)
      this.#files.set(
        node,
        (file = { state: 'unknown', is_trusted: this.isSettled(node), is_provisional: false }),
      );
    return file;
  }

  /** Whether any write from now on changes the file's stamp. */
  isSettled(node: Node): boolean {
    return (
      this.#files.get(node)?.is_trusted ?? isTrusted(this.#abilities, ctimeOf(node.stamp), this.#drained_ns)
    );
  }

  /** Whether a write could leave the file's stamp unchanged and cause no event. */
  isRacy(node: Node): boolean {
    return this.#files.get(node)?.is_trusted === false && !this.isTracked(node);
  }

  /** D7: whether the file is part of a database that is open in WAL mode, so that each write causes an event. */
  isTracked(node: Node): boolean {
    const database = this.#databases.of(node);
    if (database?.tracker.is_current !== true) return false;
    return database.main.watch !== 0 && database.wal.watch !== 0 && this.#mayBeOpen(database.main);
  }

  #mayBeOpen(node: Node): boolean {
    const state = this.#files.get(node)?.state;
    return state === 'open' || state === 'unknown';
  }

  mayHaveWriter(node: Node): boolean {
    return (this.#files.get(node)?.state ?? 'closed') !== 'closed';
  }

  /** Marks the files that have changed without an event. Returns all files whose stamp it has taken. */
  *check(): Work<Node[]> {
    const tree = this.#tree;
    const checked: Node[] = [];
    for (const node of tree.dirty_files) this.#enter(node);
    for (const [node, file] of Array.from(this.#files)) {
      const path = tree.pathOf(node);
      if (path === undefined) continue;
      if (accessing(path, () => this.#check(node, file, path))) checked.push(node);
      else this.#markMissing(node);
      yield;
    }
    return checked;
  }

  /** Returns false if the file is not at `path`. */
  #check(node: Node, file: OpenFile, path: string): boolean {
    const is_racy = this.isRacy(node);
    const is_probed = file.state !== 'open' && file.state !== 'leased' && this.#mayProbe(node);
    const fd = is_probed ? unlessDenied(() => openFile(path)) : undefined;
    try {
      const now_ns = this.#now_ns;
      const stats = fd === undefined ? this.#tree.locate(node)?.stats : this.#probe(node, file, fd);
      if (stats === undefined) return false;
      if (fd === undefined && file.state !== 'leased') file.state = 'open';
      if (is_racy || stampOf(stats) !== node.stamp) this.#markChanged(node);
      this.#setStamp(node, file, stats, now_ns);
      if (file.state === 'closed') this.#close(node, file);
      else if (file.state === 'leased' && file.is_provisional) this.#markChanged(node);
      return true;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }

  /** A connection to a database that stays open closes the WAL, and the next one must not wait for a lease. */
  #mayProbe(node: Node): boolean {
    const database = this.#databases.of(node);
    if (database === undefined) return node.watch !== 0 || this.#tree.watches.has_capacity;
    return database.wal !== node || !this.isTracked(node);
  }

  /**
   * Watches an open file and tests it for writers. Returns undefined if `fd` is another file. The status is
   * taken between the last events and the test, so any writer that it misses is still open or causes an event.
   */
  #probe(node: Node, file: OpenFile, fd: number): BigIntStats | undefined {
    if (identityOf(fstatSync(fd, { bigint: true })) !== node.identity) return undefined;
    const { leases } = this.#abilities;
    this.#tree.watches.add(node, fd, this.#databases.of(node) !== undefined);
    // This consumes the event of the capture's own open, and those of any writer that has closed by now.
    this.drain();
    const stats = fstatSync(fd, { bigint: true });
    const is_leased = node.watch !== 0 && leases !== 'none' && hasNoWriter(fd);
    file.state = is_leased ? (leases === 'all' ? 'closed' : 'leased') : 'open';
    if (file.state === 'leased') this.#leased.add(node);
    return stats;
  }

  #setStamp(node: Node, file: OpenFile, stats: BigIntStats, now_ns: bigint): void {
    node.stamp = stampOf(stats);
    file.is_trusted = isTrusted(this.#abilities, stats.ctimeNs, now_ns);
  }

  #markChanged(node: Node): void {
    node.content = undefined;
    this.#tree.dirty_files.add(node);
  }

  #markMissing(node: Node): void {
    this.#markChanged(node);
    this.#tree.markLinks(node);
  }

  /** A file that was compared while it had a writer is compared once more, because that may be any process. */
  #close(node: Node, file: OpenFile): void {
    file.state = 'closed';
    if (file.is_provisional) this.#markChanged(node);
    if (!this.#tree.dirty_files.has(node)) this.#files.delete(node);
  }

  get has_many_leased(): boolean {
    return this.#leased.size > MAX_LEASED_FILES;
  }

  /** Closes the leased files without a mapping. Call after `check`, and only while the program is stopped. */
  closeUnmapped(checked: readonly Node[], isMapped: (node: Node) => boolean): void {
    for (const node of checked) {
      const file = this.#files.get(node);
      if (file?.state !== 'leased' || isMapped(node)) continue;
      if (!file.is_trusted) this.#markChanged(node);
      this.#close(node, file);
    }
    this.#leased.clear();
  }

  /** The file is about to be compared in part, so it is compared in full once it has no writer. */
  beginPartialRead(node: Node): void {
    this.#enter(node).is_provisional = true;
    node.content = undefined;
    this.#tree.dirty_files.delete(node);
  }

  /** Runs `read` on a file that `check` has returned. Returns undefined if it is no longer at its path. */
  *read<T>(
    node: Node,
    is_stopped: boolean,
    read: (fd: number, path: string) => Work<T>,
  ): Work<T | undefined> {
    const file = this.#enter(node);
    const was_open = this.#mayBeOpen(node);
    const path = this.#tree.pathOf(node) ?? '';
    let fd: number | undefined;
    let is_read = false;
    try {
      fd = accessing(path, () => this.#open(node, file, path, is_stopped));
      const opened = fd;
      if (opened === undefined || !accessing(path, () => this.#prepare(node, file, opened, is_stopped))) {
        this.#markMissing(node);
        return undefined;
      }
      const is_open = this.#mayBeOpen(node);
      node.content = undefined;
      this.#tree.dirty_files.delete(node);
      const result = yield* read(opened, path);
      file.is_provisional = was_open && is_open;
      if (file.state === 'closed') this.#files.delete(node);
      is_read = true;
      return result;
    } finally {
      if (!is_read) this.#markChanged(node);
      if (fd !== undefined) closeSync(fd);
    }
  }

  #open(node: Node, file: OpenFile, path: string, is_stopped: boolean): number | undefined {
    let fd: number | undefined;
    try {
      fd = openFile(path);
    } catch (error) {
      const stats = hasCode(error, 'EACCES') ? this.#tree.locate(node)?.stats : undefined;
      if (stats === undefined || Number(stats.uid) !== process.geteuid?.()) throw error;
      if (!is_stopped) throw new PauseNeeded();
      fd = this.#openDenied(node, path, Number(stats.mode) & MODE_BITS);
      file.state = 'unknown';
      // Otherwise the restored mode would leave a racy stamp, and every cut would read the file again.
      if (this.#abilities.timestamps === 'coarse') awaitTick();
    }
    return fd;
  }

  /** Probes a file that is about to be compared. Returns false if `fd` is another file. */
  #prepare(node: Node, file: OpenFile, fd: number, is_stopped: boolean): boolean {
    const now_ns = this.#now_ns;
    const was_closed = file.state === 'closed';
    const stats = file.state === 'open' ? fstatSync(fd, { bigint: true }) : this.#probe(node, file, fd);
    // The stopped program cannot have mapped the file since `closeUnmapped`.
    if (was_closed && is_stopped && file.state === 'leased') file.state = 'closed';
    if (stats === undefined || identityOf(stats) !== node.identity) return false;
    // Otherwise the stamp must remain older than the reading of the mappings.
    if (file.state === 'closed' || is_stopped) this.#setStamp(node, file, stats, now_ns);
    return true;
  }

  /** Opens the node's own file although its mode denies that. The stopped program cannot see the change. */
  #openDenied(node: Node, path: string, mode: number): number | undefined {
    chmodSync(raw(path), mode | OWNER_READ);
    try {
      const fd = openFile(path);
      if (fd !== undefined) this.#tree.watches.add(node, fd);
      return fd;
    } finally {
      chmodSync(raw(path), mode);
    }
  }

  /** D2: returns a file that may have changed since its stamp was taken. `isProven` excuses a racy stamp. */
  findChanged(except: Node | undefined, isProven: (node: Node) => boolean): Node | undefined {
    const tree = this.#tree;
    for (const node of this.#files.keys()) {
      const path = node === except ? undefined : tree.pathOf(node);
      if (path === undefined) continue;
      const stats = accessing(path, () => tree.locate(node))?.stats;
      if (stats === undefined || stampOf(stats) !== node.stamp || (this.isRacy(node) && !isProven(node)))
        return node;
    }
    return undefined;
  }

  /** The event of a close precedes the end of the write access, so a failed probe is repeated now and then. */
  probeAgain(): void {
    for (const file of this.#files.values()) if (file.state === 'open') file.state = 'unknown';
  }

  forget(node: Node): void {
    this.#files.delete(node);
  }
}

function unlessDenied<T>(act: () => T): T | undefined {
  try {
    return act();
  } catch (error) {
    if (hasCode(error, 'EACCES')) return undefined;
    throw error;
  }
}
