/** Returns the message of any thrown value. */
export function describeError(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function hasCode(error: unknown, code: string): boolean {
  return error instanceof Error && 'code' in error && error.code === code;
}

/** Whether an error, or one that caused it, reports a full volume or quota. */
export function isOutOfSpace(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return ['ENOSPC', 'EDQUOT'].includes(errorCode(error)) || isOutOfSpace(error.cause);
}

/** Node.js reports an exceeded quota as an unknown error, so only its number identifies it. */
const EDQUOT_ERRNO = -122;

/** Returns the errno name, such as `ECONNRESET`, or the message if there is none. */
export function errorCode(error: Error): string {
  if ('errno' in error && error.errno === EDQUOT_ERRNO) return 'EDQUOT';
  return 'code' in error && typeof error.code === 'string' ? error.code : error.message;
}

/**
 * EBADMSG and EUCLEAN, with which ext4, XFS and btrfs report corrupt metadata. Node.js has no names for them.
 */
const CORRUPTION_ERRNOS: readonly unknown[] = [-74, -117];

/** Whether the device or the file system has failed to deliver or store data. */
export function isDiskError(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  return hasCode(error, 'EIO') || ('errno' in error && CORRUPTION_ERRNOS.includes(error.errno));
}
