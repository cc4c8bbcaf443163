import { dirname } from 'node:path';
import { Option, type Command } from 'commander';
import { readRecoverySource, startWarning } from '../../backup/recovery-source.js';
import { takeBackup, type Source } from '../../backup/take.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { backupKeyOption } from '../arguments/backup-flags.js';
import { targetOf, wholeNumber } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { standardError } from '../../common/output.js';
import { print } from '../terminal/print.js';
import { commandLine, ownCommand } from '../terminal/shell.js';
import { checkApplication, checkBackup, listBackup } from './backup-inspect.js';
import { isOneOffBackup, withProgress, type SourceFlags } from './backup-source.js';
import { hasProgram } from './restore-files.js';
import { sourceAt, withCopy } from './live-source.js';
import { addStateFlags, stateRequest, writeState, type StateFlags } from './state-file.js';
import { DEFAULT_NODE } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd backup backup-monday                       back up the cluster at 127.0.0.1:7001
  paxosd backup backup-monday --ask 10.0.0.2:7001   read from this member, preferably a follower
  paxosd backup --check backup-monday               verify an existing backup
  paxosd backup --list s3://acme/notes              show the periods of a continuous backup (--backup-to)
  paxosd backup --state now.db --app "python3 bank.py"   write the application's state to a file

The backup is a directory that contains every request acknowledged before the command started. Clients are not interrupted. The copy is
verified before it gets its final name. Use "paxosd restore" to create a cluster from it. Only a leader can confirm that a backup is
complete: without one, the command reports the possible loss and requires --accept-loss.
Exit codes: 0 success, 1 failure or corrupt backup, 2 usage error.`;

const DEFAULT_TIMEOUT_MS = 2_000;

interface BackupFlags extends AsFlag, SourceFlags, StateFlags {
  readonly list?: true;
  readonly acceptLoss?: number;
  readonly ask?: readonly Address[];
  readonly check?: true;
  readonly timeoutMs: number;
}

/** Adds `paxosd backup`. */
export function addBackup(program: Command): void {
  const backup = program
    .command('backup')
    .summary('back up a running cluster')
    .description('Copy the snapshot and the committed log of a running cluster into a new directory.')
    .argument(
      '[dir]',
      'new backup directory; with --check or --list, an existing one or the URL given with --backup-to',
    )
    .option(
      '--ask <host:port>',
      'client address of the member to copy from (default: 7001)',
      targetOf('--ask'),
    )
    .option(
      '--check',
      'verify an existing backup instead of taking one; a continuous one is restored into a temporary directory',
    )
    .addOption(
      new Option('--list', 'show the restorable periods and the gaps of a continuous backup').conflicts(
        'check',
      ),
    )
    .option('--timeline <id>', 'timeline to check (default: the latest; required during a conflict)')
    .addOption(backupKeyOption())
    .option(
      '--app <command>',
      'with --check: also replay the backup twice with this application, whose files outside PAXOSD_APP_DIR it overwrites, and compare the responses and states; with --state: command of the active version',
    )
    .option(
      '--accept-loss <entry>',
      'back up without a leader, accepting that entries from this index on may be missing',
      wholeNumber(0, Number.MAX_SAFE_INTEGER),
    )
    .addOption(timeoutFlag('timeout for the first response and for finding a leader', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addStateFlags(backup, 'instead of taking a backup', ['check', 'list', 'timeline']);
  addAs(backup).action(runBackup);
}

async function runBackup(directory: string | undefined, flags: BackupFlags, backup: Command): Promise<void> {
  const state = stateRequest(flags);
  if (state !== undefined && directory === undefined) {
    const source = await sourceOf(flags);
    return withProgress((progress) =>
      withCopy(source, dirname(state.file), (copy) => writeState(copy, state), progress),
    );
  }
  if (state !== undefined) {
    throw new OptionError(
      '--state: reads a running cluster, and takes no directory. For a backup, use "paxosd restore --state"',
    );
  }
  if (directory === undefined) {
    backup.error("error: missing required argument 'dir'", { code: 'commander.missingArgument' });
  }
  if (flags.list) return listBackup(directory, flags);
  if (flags.check) {
    return isOneOffBackup(directory)
      ? checked(directory, flags.app).then(print)
      : checkBackup(directory, flags);
  }
  if (directory.includes('://') || (flags.backupKey ?? flags.timeline ?? flags.app) !== undefined) {
    throw new OptionError(
      'this command makes one unencrypted copy in a directory. For a continuous backup, start the nodes with --backup-to',
    );
  }
  const source = await sourceOf(flags);
  const entries = await withProgress((progress) =>
    takeBackup(source, directory, progress, (text) => standardError.write(`paxosd: ${text}\n`)),
  );
  const next = commandLine([...ownCommand(), 'restore', directory]);
  print(
    `${directory} contains all entries below ${entries.toLocaleString('en')}, from ${formatAddress(source.node)}.\n` +
      `To restore it: ${next} --listen HOST:PORT --data-dir DIR\n`,
  );
}

async function sourceOf({ ask, timeoutMs, as, acceptLoss }: BackupFlags): Promise<Source> {
  return sourceAt(ask?.at(-1) ?? DEFAULT_NODE, timeoutMs, await readCredentials(as), acceptLoss);
}

async function checked(directory: string, app: string | undefined): Promise<string> {
  const copy = await withProgress(async (progress) => {
    const source = await readRecoverySource(directory, progress);
    await source.attachments.run(progress).finally(() => source.close());
    return source;
  });
  const { state, identity } = copy;
  if (identity.is_backup !== true) {
    throw new CommandFailure(`${directory} is a valid data directory, but not a backup`);
  }
  const fault = startWarning(copy);
  if (fault !== undefined) throw new CommandFailure(fault);
  if (app !== undefined && !hasProgram({ source: copy })) {
    const source = await readRecoverySource(directory);
    await checkApplication(source, app).finally(() => source.close());
  }
  const entries = state.learner.committed.toLocaleString('en');
  const of = `of a cluster of ${state.learner.membership.voters.length}`;
  const lacking =
    identity.is_all === false ? '. It was taken without a leader: later entries may be missing' : '';
  return `The backup is restorable, with all entries below ${entries}, ${of}${lacking}\n`;
}
