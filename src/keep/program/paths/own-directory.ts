/**
 * The node's own directory is never replicated, even if it is inside `--keep DIR`. With `--data-dir data` and
 * `--keep ./`, for example, that would also exclude a program that stores its files in `data`. Such files are
 * reported like those outside the replicated directory (unreplicated-files.ts).
 */
import { dirname } from 'node:path';
import { resolveLinks } from '../../sqlite/paths.js';

/** The entries that a node creates in its data directory (docs/appendix/formats.md). Temporary ones have a suffix. */
const NODE_ENTRIES = [
  'answers',
  'app-files',
  'app-files.changed',
  'application.json',
  'attachments',
  'backup-verification',
  'backup.json',
  'checkpoints',
  'exchange',
  'exec',
  'failed',
  'identity.json',
  'journal',
  'kept',
  'lock',
  'members.json',
  'needs-key',
  'program-served',
  'recordings',
  'snapshots',
  'unreplicated.json',
  'volume-id',
];
const CREDENTIALS = /^http-.*\.client$/;
const TEMPORARY_SUFFIX = /\.(\d+|new|part)$/;

/** Returns the data directory with links resolved. In a local cluster, it is the parent of all of them. */
export function ownDirectoryOf(node: { readonly replica_dir: string; readonly is_shared?: boolean }): string {
  const data = resolveLinks(dirname(node.replica_dir));
  return node.is_shared === true ? dirname(data) : data;
}

export function isNodeEntry(name: string): boolean {
  const final_name = name.replace(TEMPORARY_SUFFIX, '');
  return NODE_ENTRIES.includes(final_name) || CREDENTIALS.test(final_name);
}
