import type { Command } from 'commander';
import { backUpDatabase } from '../../keep/sqlite/online-backup.js';
import { print } from '../terminal/print.js';
import { sizeText } from '../terminal/task.js';

const EXAMPLES = `
Examples:
  paxosd copy notes/data.db monday.db

Of a database that nodes keep (--keep), copy the file on the machine where the program runs: elsewhere it is as old as the program's last
run there. "paxosd members" shows the machine.

The copy has all that was committed when the command began. It needs neither SQLite nor the program's help, and works with encrypted
pages, too. The program goes on. Only if it has the database in a mode other than WAL do its writers wait until the copy is written.
Exit codes: 0 written, 1 refused or failed, 2 wrong usage, 3 a format that can't be read.`;

/** `paxosd copy`: a plain file of what a living SQLite database holds. */
export function addCopy(program: Command): void {
  program
    .command('copy')
    .summary('copy a SQLite database while its program runs')
    .description('Writes what a SQLite database holds now into a new file, while its program goes on.')
    .argument('<database>', 'the file that the program has open')
    .argument('<file>', 'a new file for the copy')
    .addHelpText('after', EXAMPLES)
    .action(async (database: string, file: string) => {
      const bytes = await backUpDatabase(database, file);
      print(`${file} has what ${database} held: ${sizeText(bytes)}\n`);
    });
}
