/**
 * Detects at the start of a node that its `--keep` path contains that of another running node, or is inside
 * it. As a replica, the outer node would revert the inner one's writes, and the inner one would replicate
 * that.
 *
 * Such paths are unsupported, and this search only catches the mistake. It is limited, and skips whatever it
 * cannot read, because neither a large directory nor another user's files may prevent a start.
 */
import { closeSync, readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { WHOLE_FILE } from '../../../journal/native-lock.js';
import { IgnoreRules } from '../../fs/ignore.js';
import { isRealDirectory, openFile, toBytePath } from '../../fs/paths.js';
import { NODE_LOCK, possibleStatePaths, SHARING_LOCK } from '../../fs/state-directory.js';
import { isRangeLocked } from '../../sqlite/locks.js';
import { readMarker, rolePath } from './marker.js';
import { replicatedPathOf, isStatePath } from '../../common/reserved-names.js';
import { readDirectoryMarker } from '../../fs/directory-marker.js';

const MAX_SEARCHED_DIRECTORIES = 1_000;

/** Returns why the resolved `path` cannot be replicated, if it is part of another node's directory. */
export function whyInsideOtherNode(path: string): string | undefined {
  for (let top = dirname(path); top !== dirname(top); top = dirname(top)) {
    const state_path = possibleStatePaths(top).find(isInUse);
    const rules = state_path === undefined ? undefined : recordedRules(state_path);
    if (rules !== undefined && !isIgnored(rules, top, path)) return describeOverlap(top, path);
  }
  return undefined;
}

/**
 * Returns why the resolved directory `top` cannot be replicated, if that would include another node's path.
 */
export function whyContainsOtherNode(top: string, rules: IgnoreRules): string | undefined {
  const directories = [top];
  for (const directory of directories) {
    for (const subdirectory of subdirectoriesOf(directory)) {
      if (isStatePath(subdirectory)) {
        const path = replicatedPathOf(subdirectory);
        if (path !== top && isInUse(subdirectory) && !isIgnored(rules, top, path)) {
          return describeOverlap(path, top);
        }
      } else if (directories.length < MAX_SEARCHED_DIRECTORIES) {
        const is_ignored = rules.matches(toBytePath(relative(top, subdirectory)), () => true);
        if (!is_ignored) directories.push(subdirectory);
      }
    }
  }
  return undefined;
}

function describeOverlap(other: string, own: string): string {
  return (
    `--keep: another node on this machine replicates ${other}, which overlaps ${own}, ` +
    "so one would undo the other's writes. Use paths of which neither contains the other"
  );
}

function subdirectoriesOf(directory: string): string[] {
  try {
    const entries = readdirSync(directory, { withFileTypes: true });
    return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
  } catch {
    return [];
  }
}

/**
 * Whether a running node has this state directory. This takes no lock, which could make that node fail to get
 * it.
 */
function isInUse(state_path: string): boolean {
  return [SHARING_LOCK, NODE_LOCK].some((name) => {
    let fd: number | undefined;
    try {
      fd = openFile(toBytePath(join(state_path, name)));
      return fd !== undefined && isRangeLocked(fd, WHOLE_FILE);
    } catch {
      return false;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  });
}

/** Undefined before the first copy of the directory. A local cluster has no role marker. */
function recordedRules(state_path: string): IgnoreRules | undefined {
  const excluded = readMarker(rolePath(state_path))?.excluded;
  if (excluded !== undefined) return new IgnoreRules(...excluded);
  const key = readDirectoryMarker(state_path)?.ignore;
  return key === undefined ? undefined : new IgnoreRules(key.split('\0').filter((one) => one !== ''));
}

function isIgnored(rules: IgnoreRules, top: string, path: string): boolean {
  return rules.excludes(toBytePath(relative(top, path)), () => isRealDirectory(toBytePath(path)));
}
