import { hasCode } from './errors.js';
import { pathExists } from './file-io.js';

/** `ESRCH` is the result of reading a file in `/proc` after its process has exited. */
const PATH_ERRORS = ['ENOENT', 'ENOTDIR', 'ELOOP', 'ENAMETOOLONG', 'EACCES', 'EPERM', 'ESRCH'];

/**
 * Whether an error shows that a path leads to nothing that this user can access. Any other error, such as
 * `EIO`, `ENOMEM` or `EMFILE`, is a failure of the call, and shows nothing about the path.
 */
export function isPathError(error: unknown): boolean {
  return PATH_ERRORS.some((code) => hasCode(error, code));
}

/** Returns `fallback` if `read` fails with a path error, and throws any other. */
export function unlessInaccessible<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch (error) {
    if (isPathError(error)) return fallback;
    throw error;
  }
}

/**
 * Like `pathExists`, for a path from the user. A later step reports a denied or malformed one, with advice.
 */
export function isAccessible(path: string): boolean {
  return unlessInaccessible(() => pathExists(path), false);
}
