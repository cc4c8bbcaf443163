/**
 * The node resolves relative paths against the path that its working directory had at the start. A deployment
 * or a late mount can put another directory there. A child would still inherit the old one, and so would use
 * other files than those that the node replicates.
 */
import { statSync } from 'node:fs';
import { unlessInaccessible } from '../common/path-errors.js';

/**
 * Returns the `cwd` for a child, or undefined if it can inherit the node's. That also works if the node's user
 * has no access to the path. Node.js caches `process.cwd()`, so it is the path that `resolve` uses.
 */
export function replacedWorkingDirectory(): string | undefined {
  const identityOf = (path: string): string | undefined => {
    const stats = unlessInaccessible(() => statSync(path, { bigint: true }), undefined);
    return stats && `${stats.dev}/${stats.ino}`;
  };
  const path = unlessInaccessible(() => process.cwd(), undefined);
  const at_path = path && identityOf(path);
  return at_path === undefined || at_path === identityOf('.') ? undefined : path;
}
