import type { Command } from 'commander';
import { rehearse, type Rehearsal } from '../../backup/rehearsal.js';
import { readRecoverySource } from '../../backup/recovery-source.js';
import type { Log } from '../../common/logging.js';
import { describe } from '../../app/runtime/divergence/standby.js';
import { standardError } from '../../common/output.js';
import { timeoutFlag } from '../arguments/as.js';
import { requireDirectory } from './rebuild.js';
import { describeSecondRun, hasFailed } from './second-run.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';

const EXAMPLES = `
Examples:
  paxosd rehearse backup-monday --app "env -C new python3 bank.py" --against "env -C old python3 bank.py"

Both versions run on this machine and receive every request in the backup. If the backup starts with a snapshot, both load it first.
If the new version supports snapshots, it runs a second time, as on another node: later, from its own snapshot for the second half
of the log, and, if it has a database, with other commit points and a crash. Both runs must give the same responses and save the same
states. States can be compared if the snapshots are SQLite databases, have equal bytes, or come with a digest. A difference between
the states of the two versions is reported, but is no failure.
Each process gets a temporary PAXOSD_APP_DIR. If the application writes files elsewhere, give each version its own working directory.
Exit codes: 0 no difference, 1 different responses, different states in the two runs, or an application failed, 2 usage error.`;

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
      'Replay the requests in a backup against the new and the current version of an application, and report different responses and states.',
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
        if (found.different > 0 || hasFailed(found.second_run)) process.exitCode = Exit.Failed;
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
  const second_run = describeSecondRun(found.second_run, app);
  return `${beginning}"${app}" ${describe(found, against, app)}\n${describeVersions(found)}${second_run}`;
}

function describeVersions({ versions, second_run }: Rehearsal): string {
  // A version that differs from itself differs from any other.
  if (versions === undefined || hasFailed(second_run)) return '';
  switch (versions.outcome) {
    case 'equal':
      return 'Both versions end in the same state.\n';
    case 'different':
      return `The final states of the two versions differ in ${versions.where}. Do not run them under the same --app-version.\n`;
    case 'not-compared':
      return 'The final states of the two versions were not compared, because the bytes of their snapshots differ.\n';
  }
}
