/**
 * The numeric user and group of an inode, from format 6 on. A directory has many files and few owners, so
 * each owner is one shared object, and owners can be compared with `===`.
 */

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

const owners = new Map<string, Owner>();

export function ownerOf(uid: number, gid: number): Owner {
  const key = `${uid}:${gid}`;
  const owner = owners.get(key) ?? { uid, gid };
  owners.set(key, owner);
  return owner;
}

/**
 * Recorded by a primary that is not root. No file can have these numbers, because `chown` takes them for
 * "unchanged".
 */
export const UNKNOWN_OWNER = ownerOf(0xffff_ffff, 0xffff_ffff);

/** False for an inode of an earlier format too. */
export function isKnownOwner(owner: Owner | undefined): owner is Owner {
  return owner !== undefined && owner !== UNKNOWN_OWNER;
}
