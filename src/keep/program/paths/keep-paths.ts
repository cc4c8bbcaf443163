/**
 * Classifies and validates the `--keep` arguments. There is at most one directory, and if there is one, every
 * named database is inside it. Changes are found with inotify, so the directory must be on a local file
 * system and contain no mount point that is not ignored. Nothing here changes a file.
 */
import { statfsSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { isAccessible } from '../../../common/path-errors.js';
import { OptionError } from '../../../options/options.js';
import { MAX_FILES } from '../../common/log-entries.js';
import { isWithin } from '../../fs/paths.js';
import { mountPoints, resolveLinks } from '../../sqlite/paths.js';
import { OR_IGNORE } from '../../common/errors.js';

/** The `--keep` arguments, as the user wrote them. */
export interface KeepPaths {
  readonly databases: readonly string[];
  /** A single path that does not exist is both the database and the directory, until the cluster decides. */
  readonly directory: string | undefined;
}

export function isDirectory(path: string): boolean {
  return isAccessible(path) && statSync(path).isDirectory();
}

/** A path is the directory if it is one, ends with a slash, or contains another `--keep` path. */
export function classifyKeepPaths(names: readonly string[]): KeepPaths {
  const contains = (name: string, other: string): boolean =>
    other !== name && isWithin(resolveLinks(other), resolveLinks(name));
  const [directory, second] = names.filter(
    (name) => name.endsWith('/') || isDirectory(name) || names.some((other) => contains(name, other)),
  );
  if (second !== undefined) {
    throw new OptionError(
      `--keep: ${directory} and ${second} are both directories, but only one can be replicated. ` +
        'Name a directory that contains both, and exclude the rest with --keep-ignore',
    );
  }
  const databases = names.filter((name) => name !== directory);
  if (databases.length > MAX_FILES) {
    throw new OptionError(`--keep: at most ${MAX_FILES} databases can be named`);
  }
  if (directory === undefined) {
    return {
      databases,
      directory: names.length === 1 && !isAccessible(names[0] ?? '') ? names[0] : undefined,
    };
  }
  if (isAccessible(resolve(directory)) && !isDirectory(directory)) {
    throw new OptionError(`--keep: ${directory} is not a directory`);
  }
  const outside = databases.find((name) => !contains(directory, name));
  if (outside !== undefined) {
    throw new OptionError(
      `--keep: ${outside} is outside ${directory}. Move it into that directory, or name a directory that contains both`,
    );
  }
  return { databases, directory };
}

/** File systems on which inotify misses the writes of other machines or of a server process (`statfs(2)`). */
const UNSUPPORTED = new Map([
  [0x6969, 'NFS'],
  [0x517b, 'SMB'],
  [0xfe534d42, 'SMB'],
  [0xff534d42, 'SMB'],
  [0x65735546, 'FUSE'],
  [0x01021997, '9P (such as a Windows drive in WSL)'],
  [0x00c36400, 'Ceph'],
  [0x5346414f, 'AFS'],
  [0x01161970, 'GFS2'],
  [0x7461636f, 'OCFS2'],
  [0x0bd00bd0, 'Lustre'],
  [0x786f4256, 'a VirtualBox shared folder'],
]);

/** Returns the name of the file system of a resolved path if inotify can miss writes there. */
export function unsupportedFileSystem(path: string): string | undefined {
  let existing = path;
  while (!isAccessible(existing)) existing = dirname(existing);
  return UNSUPPORTED.get(statfsSync(existing).type >>> 0);
}

/**
 * Returns why the resolved `directory` cannot be replicated, or undefined. `isIgnored` takes a relative path.
 */
export function whyUnsupported(directory: string, isIgnored: (path: string) => boolean): string | undefined {
  const type = unsupportedFileSystem(directory);
  if (type !== undefined) {
    const remedy =
      type === 'FUSE'
        ? "Use a path on the file system below it; on Unraid, a pool's path such as /mnt/cache, or an exclusive share"
        : 'Use a local file system';
    return `--keep: ${directory} is on ${type}, where changes can go unnoticed. ${remedy}`;
  }
  const mount = mountPoints().find((path) => {
    if (!path.startsWith(`${directory}/`)) return false;
    const names = path.slice(directory.length + 1).split('/');
    return !names.some((_, i) => isIgnored(names.slice(0, i + 1).join('/')));
  });
  return mount && `--keep: ${mount} is a mount point inside ${directory}. Unmount it, ${OR_IGNORE}`;
}
