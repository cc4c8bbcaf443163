import { packageDirectory } from '../../src/common/version.js';

/** The project's root directory, with a trailing slash. Tests run from `dist/` or from source. */
export const PROJECT = `${packageDirectory()}/`;

/** The URL of a path relative to the project's root. */
export function urlOf(path: string): URL {
  return new URL(path, `file://${PROJECT}`);
}
