/**
 * The directories that a file system itself creates at its root. ZFS lists `.zfs` only with
 * `snapdir=visible`, but always mounts a snapshot below it when the snapshot is read.
 */
export const FILE_SYSTEM_ENTRIES: readonly string[] = ['lost+found', '.zfs'];
