/**
 * Checks at each cut that the program's paths still lead to the watched files (D14).
 *
 * A watch follows its inode. If the directory is replaced, or a file system is mounted inside it, the program
 * writes to other inodes, and no event reports that. The capture would find no change and release responses
 * for unreplicated writes, so `verify` must throw for as long as either is the case.
 *
 * A program that the node starts in a PID namespace has its own mount table, which is checked as well.
 */
import { statSync } from 'node:fs';
import { KeepError, OR_IGNORE } from '../common/errors.js';
import { hasDiverged, pathOf, type PathAlias } from '../fs/aliases.js';
import { isWithin, raw, shown, unlessGone } from '../fs/paths.js';
import type { Tree } from '../fs/tree.js';
import { hasOwnMounts, isExitError, MountTable } from './mount-table.js';

export class Location {
  readonly #tree: Tree;
  /** The byte paths of the directory, as configured and with links resolved. */
  readonly #paths: ReadonlySet<string>;
  readonly #own_mounts = new MountTable('self');
  #program_mounts: MountTable | undefined;
  /** Whether a mount has hidden replicated files. The buffered output may report writes to it. */
  #was_hidden = false;
  /** See `CutRequest.namespace_pid`. */
  namespace_pid: number | undefined;
  aliases: readonly PathAlias[] = [];

  constructor(tree: Tree, configured_path: string) {
    this.#tree = tree;
    this.#paths = new Set([configured_path, tree.path]);
  }

  /**
   * Throws a KeepError, which ends the epoch if the directory was replaced, or a mount that hid files has
   * gone.
   */
  verify(): void {
    const path = this.#findReplaced();
    if (path !== undefined) {
      throw new KeepError('replaced', `cannot replicate ${shown(path)}: it was moved, deleted or replaced`);
    }
    const alias = this.aliases.find(hasDiverged);
    if (alias !== undefined) {
      const text = `cannot replicate ${pathOf(alias)}: it no longer leads to ${alias.configured}`;
      throw new KeepError('replaced', text);
    }
    this.#own_mounts.verify((mounts) => this.#checkMounts(mounts));
    try {
      this.#verifyProgramMounts();
    } catch (error) {
      if (!isExitError(error)) throw error;
    }
    if (this.#was_hidden) {
      throw new KeepError(
        'replaced',
        'cannot replicate the writes to a file system that is no longer mounted',
      );
    }
  }

  #verifyProgramMounts(): void {
    const pid = this.namespace_pid;
    if (this.#program_mounts?.pid !== pid) this.#closeProgramMounts();
    if (pid === undefined) return;
    // The process creates its namespace after its own start, but before it starts the program.
    this.#program_mounts ??= hasOwnMounts(pid) ? new MountTable(pid) : undefined;
    this.#program_mounts?.verify((mounts) => {
      this.#checkMounts(mounts);
      const above = mounts.filter((mount) => [...this.#paths].some((path) => isWithin(path, mount)));
      const hiding = above.find((mount) => !isSameEntry(mount, `/proc/${pid}/root${mount}`));
      // This throws if a path seems to be hidden only because the process has exited.
      if (hiding !== undefined && hasOwnMounts(pid)) {
        this.#refuse(`the program has mounted a file system over ${shown(hiding)}. Unmount it`);
      }
    });
  }

  #checkMounts(mounts: readonly string[]): void {
    for (const mount of mounts) {
      const text = this.#whyMounted(mount);
      if (text !== undefined) this.#refuse(text);
    }
  }

  #refuse(text: string): never {
    this.#was_hidden = true;
    throw new KeepError('unsupported', text);
  }

  /** Returns a byte path that no longer leads to the watched files. */
  #findReplaced(): string | undefined {
    const tree = this.#tree;
    for (const path of this.#paths) {
      const stats = unlessGone(() => statSync(raw(path), { bigint: true }));
      if (stats?.dev !== tree.device || !tree.root.is(stats)) return path;
    }
    return undefined;
  }

  /** Describes a mount point that hides replicated files. */
  #whyMounted(mount: string): string | undefined {
    if (!this.#isReplicated(mount)) return undefined;
    return `${shown(mount)} is a mount point inside ${shown(this.#tree.path)}. Unmount it, ${OR_IGNORE}`;
  }

  #isReplicated(path: string): boolean {
    const tree = this.#tree;
    if (!path.startsWith(`${tree.path}/`)) return false;
    const names = path.slice(tree.path.length + 1).split('/');
    return !names.some((_, i) => tree.isIgnored([tree.path, ...names.slice(0, i + 1)].join('/')));
  }

  close(): void {
    this.#own_mounts.close();
    this.#closeProgramMounts();
  }

  /** An open table would keep the namespace and its mounts alive. */
  #closeProgramMounts(): void {
    this.#program_mounts?.close();
    this.#program_mounts = undefined;
  }
}

function isSameEntry(path: string, other: string): boolean {
  const [a, b] = [path, other].map((one) => unlessGone(() => statSync(raw(one), { bigint: true })));
  return a?.dev === b?.dev && a?.ino === b?.ino;
}
