import type { Command } from 'commander';
import { freshnessOf } from '../../keep/program/freshness.js';
import { backUpDatabase } from '../../keep/sqlite/online-backup.js';
import { standardError } from '../../cluster/common/output.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { sizeText } from '../terminal/task.js';
import { isDirectory } from '../../keep/program/keep-paths.js';

const EXAMPLES = `
Examples:
  paxosd copy notes/data.db monday.db

Copy a replicated database (--keep) on the primary, which "paxosd members" shows. Elsewhere the command fails, or
may only warn if the node is not running.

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
    .option('--allow-stale', 'copy the database of a former primary, which may lack later writes')
    .addHelpText('after', EXAMPLES)
    .action(async (database: string, file: string, { allowStale }: { readonly allowStale?: true }) => {
      if (isDirectory(database))
        throw new CommandFailure(
          `cannot copy ${database}: it is a directory. Run "paxosd backup", and extract the directory with "paxosd restore"`,
        );
      const freshness = await freshnessOf(database);
      if (freshness.type === 'replica')
        throw new CommandFailure(`cannot copy ${database}: this machine is a replica. ${ON_PRIMARY}`);
      if (freshness.type === 'stale' && allowStale !== true)
        throw new CommandFailure(
          `cannot copy ${database}: ${freshness.reason}, so the file may be stale. ${ON_PRIMARY}, or add --allow-stale`,
        );
      const bytes = await backUpDatabase(database, file);
      if (freshness.type === 'unknown')
        standardError.write(
          `paxosd: warning: cannot check that ${database} is current: ${freshness.reason}. A copy from a replica may be stale or corrupt\n`,
        );
      else if (freshness.type !== 'current')
        standardError.write(
          `paxosd: warning: ${database} is not on a running primary. The copy lacks any writes that another node has accepted since, and one from a replica may be corrupt\n`,
        );
      print(`copied ${database} to ${file}: ${sizeText(bytes)}\n`);
    });
}
