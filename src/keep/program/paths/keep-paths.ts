/**
 * Validates the directory of `--keep`. Changes are found with inotify, so it must be on a local file system and
 * contain no mount point that is not ignored. Nothing here changes a file.
 */
import { statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { isAccessible } from '../../../common/path-errors.js';
import { mountPoints } from '../../sqlite/paths.js';
import { OR_IGNORE } from '../../common/errors.js';

export function isDirectory(path: string): boolean {
  return isAccessible(path) && statSync(path).isDirectory();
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
