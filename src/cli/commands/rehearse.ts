import type { Command } from 'commander';
import { rehearse, type Rehearsal } from '../../backup/rehearsal.js';
import { readRecoverySource } from '../../backup/recovery-source.js';
import type { Log } from '../../common/logging.js';
import { describe, short } from '../../server/app/divergence/standby.js';
import { standardError } from '../../server/common/output.js';
import { timeoutFlag } from '../arguments/as.js';
import { requireDirectory } from './rebuild.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';

const EXAMPLES = `
Examples:
  paxosd rehearse backup-monday --app "python3 bank.py" --against "python3 released/bank.py"

Both programs run on this machine, and get all requests that the backup has. If it begins with a state that was saved, both load that
first. If the new one can save its state, it does so half-way, or 100,000 entries before the end, and a fresh process that has loaded
that has to answer the rest alike.
Programs with files of their own change those, and need a folder each: --app "sh -c 'cd new && exec python3 bank.py'".
Exit codes: 0 all answers alike, 1 others, or a program didn't get to the end; 2 wrong usage.`;

const DEFAULT_TIMEOUT_MS = 30_000;

interface RehearseFlags {
  readonly app: string;
  readonly against: string;
  readonly timeoutMs: number;
}

/** Adds `paxosd rehearse`, which compares two application versions before a deployment. */
export function addRehearse(program: Command): void {
  program
    .command('rehearse')
    .summary('try a new version of an application on the requests of a backup')
    .description(
      'Gives the requests in a backup to a new version of an application and to the one before, and shows what they answer otherwise.',
    )
    .argument('<backup>', 'what "paxosd backup" has made; it stays as it is')
    .requiredOption('--app <command>', 'the new version')
    .requiredOption('--against <command>', 'the one that answers clients now')
    .addOption(timeoutFlag('how long an answer may take', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES)
    .action(async (directory: string, { app, against, timeoutMs: timeout_ms }: RehearseFlags) => {
      requireDirectory(directory, 'no backup', '"paxosd backup" makes one of a running cluster');
      const backup = await readRecoverySource(directory);
      try {
        const found = await rehearse({ backup, app, against, timeout_ms, log });
        print(textOf(found, against, app));
        if (found.different > 0 || found.round_trip?.first) process.exitCode = Exit.Failed;
      } finally {
        await backup.close();
      }
    });
}

/** Prints only the applications' output; the result covers all other events. */
const log: Log = (_level, code, text) => {
  if (code === 'app-output') standardError.write(`${text}\n`);
};

function textOf(found: Rehearsal, against: string, app: string): string {
  const { from, compared } = found;
  const beginning =
    from === 0 ? '' : `Both programs began with the state of entry ${from.toLocaleString('en')}.\n`;
  if (compared === 0) return `${beginning}The backup has no requests behind that.\n`;
  return `${beginning}"${app}" ${describe(found, against, app)}\n${formatRoundTrip(found, app)}`;
}

/** Describes a failed snapshot round trip. */
function formatRoundTrip({ round_trip }: Rehearsal, app: string): string {
  const { at = 0, first, asked = '' } = round_trip ?? {};
  if (first === undefined) return '';
  const { entry, without, answer } = first;
  return (
    `Its save and load lose something: a fresh process that has loaded what "${app}" had saved at entry ${at.toLocaleString('en')} ` +
    `answers entry ${entry.toLocaleString('en')} otherwise: ${short(asked)}\n` +
    `  without save and load  ${short(without)}\n  with them              ${short(answer)}\n`
  );
}
