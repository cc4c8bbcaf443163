import type { Command } from 'commander';
import { isDeepStrictEqual } from 'node:util';
import { freshnessOf } from '../../keep/program/files/freshness.js';
import { backUpDatabase } from '../../keep/sqlite/online-backup.js';
import { standardError } from '../../common/output.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { sizeText } from '../terminal/task.js';
import { isDirectory } from '../../keep/program/paths/keep-paths.js';

const EXAMPLES = `
Examples:
  paxosd copy notes/data.db monday.db

Copy a replicated database (--keep) on the primary, which "paxosd members" shows. If the command cannot verify that
the database is current, as on a replica or after a crash, it fails.

The copy contains every transaction that was committed when the command started. It does not need SQLite, and it works with
encrypted databases. The program keeps running; its writers wait only if the database is not in WAL mode.
Exit codes: 0 written, 1 refused or failed, 2 usage error, 3 unsupported format.`;

const ON_PRIMARY = 'Run the command on the primary, which "paxosd members" shows';

/** `paxosd copy`: an online backup of one SQLite database. */
export function addCopy(program: Command): void {
  program
    .command('copy')
    .summary('copy a SQLite database while its program runs')
    .description('Write a consistent copy of a live SQLite database to a new file.')
    .argument('<database>', 'database to copy')
    .argument('<file>', 'new file for the copy')
    .option('--allow-stale', 'copy a database that is not known to be current, as on a stopped node')
    .addHelpText('after', EXAMPLES)
    .action(async (database: string, file: string, { allowStale }: { readonly allowStale?: true }) => {
      const { bytes, doubt } = await copyDatabase(database, file, allowStale === true);
      if (doubt !== undefined) {
        standardError.write(
          `paxosd: warning: ${database} may be stale: ${doubt}. The copy lacks any writes ` +
            'that another node has accepted since, and one from a replica may be corrupt\n',
        );
      }
      print(`copied ${database} to ${file}: ${sizeText(bytes)}\n`);
    });
}

/** Resolves to the size of the copy, and with `allows_stale` to the reason why it may not be current. */
export async function copyDatabase(
  database: string,
  file: string,
  allows_stale: boolean,
): Promise<{ readonly bytes: number; readonly doubt: string | undefined }> {
  if (isDirectory(database)) {
    throw new CommandFailure(
      `cannot copy ${database}: it is a directory. Run "paxosd backup", and extract the directory with "paxosd restore"`,
    );
  }
  const freshness = await freshnessOf(database);
  const doubt = freshness.type === 'current' ? undefined : freshness.reason;
  if (doubt !== undefined && !allows_stale) {
    throw new CommandFailure(
      `cannot copy ${database}: ${doubt}, so the file may be stale. ${ON_PRIMARY}, or add --allow-stale`,
    );
  }
  // After its epoch, a node overwrites the files in a replicated directory regardless of SQLite's locks.
  const requireSameEpoch = async (): Promise<void> => {
    if (isDeepStrictEqual(await freshnessOf(database), freshness)) return;
    throw new CommandFailure(
      `cannot copy ${database}: the role of this node changed during the copy. ${ON_PRIMARY}`,
    );
  };
  const bytes = await backUpDatabase(database, file, doubt === undefined ? requireSameEpoch : undefined);
  return { bytes, doubt };
}
