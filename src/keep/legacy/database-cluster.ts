/**
 * Recognizes a cluster that releases up to 1.1.0 have run with `--keep FILE`. Its log cannot become that of a
 * directory, because the other members and the backup share its hashes. No program runs on it any more, and
 * `paxosd recover --database` extracts its databases.
 */
import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isAccessible, unlessInaccessible } from '../../common/path-errors.js';
import { joinWords } from '../../process/shell-words.js';
import { contentsOf, type Epochs } from '../common/log-entries.js';

export const MIGRATION_GUIDE = '"Migrating from --keep FILE" in docs/appendix/upgrade-notes.md';

/** In the replica's directory: the `--keep` arguments as a JSON array, since release 0.4.0. */
const NAMES_FILE = 'order.json';

/** In the replica's directory of releases 0.3.0 and 0.4.0. */
const POSITION_FILE = 'position';

/** Whether the node with this replica directory has itself run with `--keep FILE`. */
export function hasRunWithDatabases(replica_dir: string): boolean {
  return recordedNames(replica_dir).length > 0 || isAccessible(join(replica_dir, POSITION_FILE));
}

function recordedNames(replica_dir: string): string[] {
  const text = unlessInaccessible(() => readFileSync(join(replica_dir, NAMES_FILE), 'utf8'), '');
  try {
    const names: unknown = JSON.parse(text);
    return Array.isArray(names) ? names.map(String) : [];
  } catch {
    // A crash can leave the record incomplete.
    return [];
  }
}

/** The command that extracts the databases of the log; undefined if it has none. */
export function recoveryCommand(epochs: Epochs, replica_dir: string): string | undefined {
  const contents = contentsOf(epochs);
  if (contents !== 'changesets' && contents !== 'databases') return undefined;
  const count = epochs.databases ?? epochs.files;
  const recorded = recordedNames(replica_dir).map((name) => basename(name));
  const are_usable = recorded.length === count && new Set(recorded).size === count;
  const names = are_usable ? recorded : Array.from({ length: count }, (_, i) => `${i + 1}.db`);
  const targets = names.flatMap((name) => ['--database', `recovered/${name}`]);
  return joinWords(['paxosd', 'recover', dirname(replica_dir), ...targets]);
}

/** Why a running node cannot use its log. A greeting has room only for a short text. */
export function describeDatabaseLog(epochs: Epochs, replica_dir: string): string | undefined {
  const command = recoveryCommand(epochs, replica_dir);
  return (
    command &&
    `its log has the databases of --keep FILE. Stop all nodes, see ${MIGRATION_GUIDE}, and run: ${command}`
  );
}
