import type { Command } from 'commander';
import { rehearse, type Rehearsal } from '../../backup/rehearsal.js';
import { readRecoverySource } from '../../backup/recovery-source.js';
import type { Log } from '../../common/logging.js';
import { describe, short } from '../../app/runtime/divergence/standby.js';
import { standardError } from '../../common/output.js';
import { timeoutFlag } from '../arguments/as.js';
import { requireDirectory } from './rebuild.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';

const EXAMPLES = `
Examples:
  paxosd rehearse backup-monday --app "env -C new python3 bank.py" --against "env -C old python3 bank.py"

Both versions run on this machine and receive every request in the backup. If the backup starts with a snapshot, both load it first.
If the new version supports snapshots, it saves one halfway, at most 100,000 entries before the end, and a new process that loads
this snapshot must return the same responses to the remaining requests.
Applications modify their own files, so give each its own directory, and never a node's working directory.
Exit codes: 0 identical responses, 1 different responses or an application failed, 2 usage error.`;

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
    .summary('compare two application versions on the requests in a backup')
    .description(
      'Replay the requests in a backup against the new and the current version of an application, and report different responses.',
    )
    .argument('<backup>', 'directory created by "paxosd backup"; not modified')
    .requiredOption('--app <command>', 'command of the new version')
    .requiredOption('--against <command>', 'command of the current version')
    .addOption(timeoutFlag('timeout for each response', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES)
    .action(async (directory: string, { app, against, timeoutMs: timeout_ms }: RehearseFlags) => {
      requireDirectory(directory, 'not a backup', 'create one with "paxosd backup"');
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
    from === 0 ? '' : `Both versions started from the snapshot at entry ${from.toLocaleString('en')}.\n`;
  if (compared === 0) return `${beginning}The backup contains no requests to replay.\n`;
  return `${beginning}"${app}" ${describe(found, against, app)}\n${formatRoundTrip(found, app)}`;
}

/** Describes a failed snapshot round trip. */
function formatRoundTrip({ round_trip }: Rehearsal, app: string): string {
  const { at = 0, first, asked: request = '' } = round_trip ?? {};
  if (first === undefined) return '';
  const { entry, without, answer } = first;
  return (
    `Saving and loading loses state: a new process that loaded the snapshot of "${app}" at entry ${at.toLocaleString('en')} ` +
    `responds differently to entry ${entry.toLocaleString('en')}: ${short(request)}\n` +
    `  without save and load  ${short(without)}\n  with save and load     ${short(answer)}\n`
  );
}
