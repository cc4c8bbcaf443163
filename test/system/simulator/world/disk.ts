import { basename, dirname } from 'node:path';
import { SECTOR_BYTES } from '../../../../src/journal/format.js';
import { journalPath } from '../../../../src/journal/segment.js';
import { entryOfName, snapshotsPath } from '../../../../src/snapshots/files.js';
import { DiskFile } from './disk-file.js';
import type { Random } from './random.js';

/** The data directory on each node's disk. */
export const DIRECTORY = '/data';

/** A snapshot whose files are durable. */
export interface DurableSnapshot {
  readonly entry: number;
  readonly files: readonly DiskFile[];
}

/** How much unflushed data survives a power failure. */
type SurvivingData = 'nothing' | 'all' | 'beginning' | 'some sectors';

/**
 * A node's disk, which outlives its processes. It tracks the durability of file contents and of names. The
 * real journal runs on it.
 */
export class Disk {
  readonly #directories = new Set<string>();
  #names = new Map<string, DiskFile>();
  #durable_names = new Map<string, DiskFile>();

  constructor(private readonly random: Random) {}

  /* --- names -------------------------------------------------------------------------------------------- */

  find(path: string): DiskFile | undefined {
    return this.#names.get(path);
  }

  put(path: string, file: DiskFile): void {
    this.#names.set(path, file);
  }

  remove(path: string): boolean {
    return this.#names.delete(path);
  }

  makeDirectory(path: string): void {
    this.#directories.add(path);
  }

  /** The base names in a directory; undefined if it does not exist. */
  list(directory: string): string[] | undefined {
    if (!this.#directories.has(directory)) return undefined;
    return pathsIn(this.#names, directory).map((path) => path.slice(directory.length + 1));
  }

  syncDirectory(directory: string): void {
    for (const path of pathsIn(this.#durable_names, directory)) this.#durable_names.delete(path);
    for (const path of pathsIn(this.#names, directory)) {
      const file = this.#names.get(path);
      if (file !== undefined) this.#durable_names.set(path, file);
    }
  }

  /** The existing segments, in order. */
  get segments(): DiskFile[] {
    const paths = pathsIn(this.#names, journalPath(DIRECTORY)).filter((path) => path.endsWith('.log'));
    return paths.sort().flatMap((path) => this.#names.get(path) ?? []);
  }

  /** Number of segments and snapshots being created. */
  get unfinished(): { readonly segments: number; readonly snapshots: number } {
    const segments = pathsIn(this.#names, journalPath(DIRECTORY)).filter((path) => path.endsWith('.new'));
    const snapshots = pathsIn(this.#names, snapshotsPath(DIRECTORY)).filter(
      (path) => path.endsWith('.app') && !this.#names.has(nodePathOf(path)),
    );
    return { segments: segments.length, snapshots: snapshots.length };
  }

  /** The file at `path`, if its name and its contents survive any crash. */
  durableFile(path: string): DiskFile | undefined {
    const [file, durable] = [this.#names.get(path), this.#durable_names.get(path)];
    return file?.isDurable === true && durable?.isDurable === true ? file : undefined;
  }

  /** The snapshots that survive any crash, oldest first. */
  get durableSnapshots(): DurableSnapshot[] {
    const durable = (path: string): DiskFile[] => {
      const file = this.#durable_names.get(path);
      return file?.isDurable === true ? [file] : [];
    };
    return pathsIn(this.#durable_names, snapshotsPath(DIRECTORY))
      .filter((path) => path.endsWith('.app'))
      .sort()
      .map((path) => ({
        entry: entryOfName(basename(path)),
        files: [...durable(path), ...durable(nodePathOf(path))],
      }))
      .filter(({ files }) => files.length === 2);
  }

  /* --- crashes ------------------------------------------------------------------------------------------ */

  /** The process has died. With `power`, unflushed data may be lost too. */
  crash(power: boolean): void {
    const files = new Set([...this.#names.values(), ...this.#durable_names.values()]);
    for (const file of files) file.abandonFlush();
    if (!power) return;
    if (this.random.chance(0.5)) this.#names = new Map(this.#durable_names);
    else this.#durable_names = new Map(this.#names);
    const remains = this.random.pick<SurvivingData>(['nothing', 'all', 'beginning', 'some sectors']);
    for (const file of files) file.losePower(this.#tear(file, remains));
  }

  #tear(file: DiskFile, remains: SurvivingData): (sector: number) => number {
    switch (remains) {
      case 'nothing':
        return () => 0;
      case 'all':
        return () => SECTOR_BYTES;
      case 'beginning': {
        const { uncertain } = file;
        const last = uncertain.length === 0 ? 0 : this.random.pick(uncertain);
        const kept = this.random.integer(0, SECTOR_BYTES);
        return (sector) => (sector < last ? SECTOR_BYTES : sector === last ? kept : 0);
      }
      case 'some sectors':
        return () => (this.random.chance(0.5) ? SECTOR_BYTES : 0);
    }
  }

  /** An independent copy in which all files are durable. */
  clone(): Disk {
    const copy = new Disk(this.random);
    for (const [path, file] of this.#names) copy.put(path, file.clone());
    for (const directory of this.#directories) copy.makeDirectory(directory);
    copy.#durable_names = new Map(copy.#names);
    return copy;
  }
}

/** The node file that belongs to an application file. */
function nodePathOf(app_path: string): string {
  return app_path.replace(/app$/, 'node');
}

function pathsIn(names: ReadonlyMap<string, DiskFile>, directory: string): string[] {
  return [...names.keys()].filter((path) => dirname(path) === directory);
}
