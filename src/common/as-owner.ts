import { hasCode } from './errors.js';
import { libc } from './linux.js';

const PR_GET_DUMPABLE = 3;
const PR_SET_DUMPABLE = 4;
const SUID_DUMP_USER = 1;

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
  const was_dumpable = libc.prctl(PR_GET_DUMPABLE, 0) === SUID_DUMP_USER;
  const own_gid = libc.setfsgid(gid);
  const own_uid = libc.setfsuid(uid);
  try {
    return act();
  } finally {
    libc.setfsuid(own_uid);
    libc.setfsgid(own_gid);
    // A change of identity clears this flag, which would hide this process's files from `replacePredecessor`.
    if (was_dumpable) libc.prctl(PR_SET_DUMPABLE, SUID_DUMP_USER);
  }
}
