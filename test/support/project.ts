import { packageDirectory } from '../../src/cluster/common/version.js';

/** The project's folder, with a slash: tests run from `dist/`, or from their sources. */
export const PROJECT = `${packageDirectory()}/`;

/** The URL of a file, from the project's folder. */
export function urlOf(path: string): URL {
  return new URL(path, `file://${PROJECT}`);
}
