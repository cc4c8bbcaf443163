import { statfs } from 'node:fs/promises';

/** Btrfs reserves nothing for root, and its `bfree` includes space that files cannot use. */
const BTRFS_MAGIC = 0x9123683e;

/** Returns the size of the volume of `path`, and the space that this process can use, including any reserved for root. */
export async function volumeSpace(path: string): Promise<{ free_bytes: number; size_bytes: number }> {
  const { type, bavail, bfree, blocks, bsize } = await statfs(path);
  const has_reserve = process.getuid?.() === 0 && type !== BTRFS_MAGIC;
  return { free_bytes: (has_reserve ? bfree : bavail) * bsize, size_bytes: blocks * bsize };
}
