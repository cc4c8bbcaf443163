import { hasCode } from './errors.js';
import { libc } from './linux.js';

/**
 * In a container, root lacks CAP_LEASE and CAP_SYS_PTRACE, but may act as the owner, who needs neither. `act`
 * must be synchronous, because only this thread changes its identity.
 */
export function asOwnerIfDenied<T>(ownerOf: () => { uid: number; gid: number }, act: () => T): T {
  try {
    return act();
  } catch (error) {
    if (!hasCode(error, 'EACCES') || process.geteuid?.() !== 0) throw error;
  }
  const { uid, gid } = ownerOf();
  const own_gid = libc.setfsgid(gid);
  const own_uid = libc.setfsuid(uid);
  try {
    return act();
  } finally {
    libc.setfsuid(own_uid);
    libc.setfsgid(own_gid);
  }
}
