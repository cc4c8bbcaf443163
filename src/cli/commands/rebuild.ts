import type { Command } from 'commander';
import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { noteOfRestore } from '../../backup/continuous/restore-point.js';
import { requireEmptyTarget } from '../../backup/new-directory.js';
import type { ProgressSink } from '../../backup/progress.js';
import { recoverLog, type RecoveredLog } from '../../backup/rebuild.js';
import { readRecoverySource, type RecoverySource } from '../../backup/recovery-source.js';
import { pathExists } from '../../common/file-io.js';
import { isAccessible } from '../../common/path-errors.js';
import { OptionError, type Address } from '../../index.js';
import { readIdentity } from '../../journal/identity.js';
import { identityPath } from '../../journal/segment.js';
import type { BackupNote } from '../../server/backup/note.js';
import { standardError } from '../../common/output.js';
import { list } from '../../common/english-list.js';
import { needsKey } from '../../cluster/endpoint/security.js';
import { refuseUnsafe, whyExposed } from '../../options/unsafe-settings.js';
import { backupKeyOption } from '../arguments/backup-flags.js';
import { addDirectoryFlags } from '../arguments/node-flags.js';
import { addressOf, wholeNumber } from '../arguments/values.js';
import { usesEnvironment } from '../config/environment.js';
import { pathsFor } from '../derive/files.js';
import { readProperties } from '../derive/unit.js';
import { CommandFailure } from '../terminal/failure.js';
import type { ProgressWatch } from '../terminal/progress.js';
import { print } from '../terminal/print.js';
import { commandLine, ownCommand } from '../terminal/shell.js';
import {
  closeSource,
  isOneOffBackup,
  scratchParent,
  withBackup,
  withProgress,
  type SourceFlags,
} from './backup-source.js';
import { createMember } from './new-member.js';
import {
  extractDatabases,
  extractDirectory,
  hasProgram,
  recoverDatabases,
  replayProgram,
  requireAbsent,
} from './restore-files.js';
import { addStateFlags, stateRequest, writeState, type StateFlags } from './state-file.js';
import { entriesOfSnapshots } from '../../snapshots/files.js';
import { disk } from '../../journal/storage.js';

const NEXT_STEPS = `
The result is a single-member cluster with the sessions and responses of the original. Start it, then add members with "paxosd start --join".
Nodes of the original cluster cannot take part in it. If --listen is the address of an original member, stop the original cluster first.`;

const RESTORE_EXAMPLES = `
Examples:
  paxosd restore s3://acme/notes --at "2027-01-12 09:30" --directory notes
  paxosd restore s3://acme/notes --at 10m-ago --listen 10.0.0.1:7001 --data-dir /var/lib/paxosd
  paxosd restore backup-monday --listen 10.0.0.1:7001 --config /etc/paxosd/notes.yaml
  paxosd restore backup-monday --state monday.db --app "python3 bank.py"
${NEXT_STEPS}
Exit codes: 0 success, 1 failure or refusal, 2 usage error.`;

const RECOVER_EXAMPLES = `
Examples:
  paxosd recover /var/lib/paxosd --listen 10.0.0.1:7001 --data-dir /var/lib/paxosd-new
  paxosd recover node-1 node-2 --listen 10.0.0.1:7001 --data-dir new
  paxosd recover node-1 node-2 --database recovered/notes.db

Use this after the permanent loss of a majority. Stop the remaining nodes and copy their data directories to one machine; each additional
directory reduces the possible loss. If acknowledged requests may be missing, the command reports which entries are affected and
requires --accept-loss. The source directories are not modified.
${NEXT_STEPS}
Exit codes: 0 success, 1 failure or refusal, 2 usage error.`;

/**
 * Such a database has the responses to later entries, whose numbers the new cluster uses again. A node replaces
 * it with a snapshot, if there is one.
 */
const OWN_DATABASE =
  'There is no snapshot, so if the application has its own database, first move that away on every machine. ' +
  'Otherwise the node does not serve.\n';

/** The placeholder in the printed command if the cluster needs a key and `--key` was not given. */
const UNKNOWN_KEY = 'KEY';

interface RebuildFlags {
  readonly listen: Address;
  readonly dataDir: string;
  readonly acceptLoss?: number;
  readonly ignoreRunningMembers?: true;
  readonly key?: string;
  readonly insecure?: true;
  readonly config?: string;
}

interface RecoverFlags extends Partial<RebuildFlags> {
  readonly database?: readonly string[];
}

interface RestoreFlags extends RecoverFlags, SourceFlags, StateFlags {
  readonly directory?: string;
}

/** Adds `paxosd restore` and `paxosd recover`. */
export function addRebuilding(program: Command): void {
  addRestore(program);
  const recover = program
    .command('recover')
    .summary('create a new cluster after the loss of a majority')
    .description(
      'Create the data directory of a new single-member cluster from the directories of the remaining members, or extract the databases of --keep FILE.',
    )
    .argument('<dir...>', 'data directories of stopped members')
    .option(
      '--accept-loss <entry>',
      'proceed although entries from this index on may be missing',
      wholeNumber(0, Number.MAX_SAFE_INTEGER),
    );
  withFlags(recover, RECOVER_EXAMPLES).action(async (directories: string[], flags: RecoverFlags) => {
    const { database, acceptLoss } = flags;
    const target = database ?? memberFlags(recover, flags);
    if (database !== undefined) refuseMemberFlags(recover);
    requireAbsent(database ?? []);
    for (const directory of directories) {
      requireDirectory(directory, 'not a data directory', 'pass the --data-dir of each remaining node');
      await requireNoInnerDirectory(directory);
    }
    const result = await withSources(directories, async (sources, progress) => {
      const recovered = recoverLog(sources);
      if (!recovered.is_all && acceptLoss !== recovered.known) {
        throw new CommandFailure(lossWarning(recovered));
      }
      if ('listen' in target) return make(recover, sources, target, progress);
      return describeExtraction(target, await recoverDatabases(sources, target, progress));
    });
    print(result);
  });
}

function addRestore(program: Command): void {
  const restore = program
    .command('restore')
    .summary('create a new cluster or plain files from a backup')
    .description(
      "Create the data directory of a new single-member cluster from a backup, or extract a program's data or an application's state.",
    )
    .argument(
      '<backup>',
      'URL or directory given with --backup-to, or a directory created by "paxosd backup"',
    )
    .option(
      '--at <time>',
      'time to restore, such as "2027-01-12 09:30" (local) or 10m-ago (default: the latest state)',
    )
    .option(
      '--timeline <id>',
      'timeline to restore, from "paxosd backup --list" (default: the one that covers --at)',
    )
    .addOption(backupKeyOption())
    .option(
      '--directory <dir>',
      'write the files of --keep DIR to this new or empty directory instead of creating a cluster',
    );
  addStateFlags(restore, 'instead of creating a cluster', ['database', 'directory']).option(
    '--app <command>',
    'with --state: command of the active version of the application',
  );
  withFlags(restore, RESTORE_EXAMPLES);
  restore.action(async (backup: string, given: RestoreFlags) => {
    // A node's file has the key of its continuous backup, which a one-off backup does not use.
    const is_unused = isOneOffBackup(backup) && restore.getOptionValueSource('backupKey') === 'config';
    const flags = is_unused ? { ...given, backupKey: undefined } : given;
    const state = stateRequest(flags);
    if (state !== undefined) {
      refuseMemberFlags(restore);
      return withBackup(backup, flags, dirname(state.file), report, ({ source }) =>
        writeState(source, state),
      );
    }
    if (flags.app !== undefined) throw new OptionError('--app: requires --state');
    if ((flags.database ?? flags.directory) !== undefined) {
      refuseMemberFlags(restore);
      return restoreFiles(backup, flags);
    }
    const member = memberFlags(restore, flags);
    const { dataDir } = member;
    await requireEmptyTarget(dataDir);
    const next_steps = await withBackup(
      backup,
      flags,
      scratchParent(dataDir),
      report,
      ({ source, point, progress }) =>
        make(restore, [source], member, progress, point && noteOfRestore(point)),
    );
    // The progress display has ended, so the command to run is the last line.
    print(next_steps);
  });
}

function report(line: string): void {
  print(`${line}\n`);
}

async function restoreFiles(backup: string, flags: RestoreFlags): Promise<void> {
  const { database = [], directory } = flags;
  if (directory !== undefined && database.length > 0) {
    throw new OptionError('choose --database or --directory');
  }
  const targets = directory === undefined ? database : [directory];
  if (directory === undefined) requireAbsent(database);
  else await requireEmptyTarget(directory);
  const parent = directory === undefined ? dirname(database[0] ?? '') : scratchParent(directory);
  const journals = await withBackup(
    backup,
    { ...flags, is_extraction: true },
    parent,
    report,
    async (opened) => {
      const replayed = await replayProgram(opened);
      if (directory === undefined) return extractDatabases(replayed, database);
      await extractDirectory(replayed, directory);
      return [];
    },
  );
  print(describeExtraction(targets, journals));
}

function describeExtraction(targets: readonly string[], journals: readonly string[]): string {
  const notes = journals.map(
    (path) => `Keep ${path} with its database. SQLite needs it to undo an interrupted transaction.\n`,
  );
  return `${notes.join('')}Restored ${targets.join(', ')}.\n`;
}

/** Requires the flags that describe the new member. */
function memberFlags(command: Command, flags: Partial<RebuildFlags>): RebuildFlags {
  const { listen, dataDir } = flags;
  if (listen !== undefined && dataDir !== undefined) return { ...flags, listen, dataDir };
  const flag = listen === undefined ? '--listen <host:port>' : '--data-dir <dir>';
  return command.error(`error: required option '${flag}' not specified`, {
    code: 'commander.missingMandatoryOptionValue',
  });
}

/** The values of a node's variables or file do not count, so that its machine can extract files too. */
function refuseMemberFlags(command: Command): void {
  if (['listen', 'dataDir'].every((key) => command.getOptionValueSource(key) !== 'cli')) return;
  throw new OptionError('choose either files to write, or a new cluster with --listen and --data-dir');
}

function withFlags(command: Command, examples: string): Command {
  command
    .option(
      '--database <file>',
      'write a database of --keep FILE (releases up to 1.1.0) to this new file instead of creating a cluster; once for each, in their order',
      (file: string, before?: readonly string[]) => [...(before ?? []), file],
    )
    .option('--listen <host:port>', 'address of the new member', addressOf('--listen'))
    .option(
      '--ignore-running-members',
      'proceed although a running cluster counts the --listen address as its member',
    );
  addDirectoryFlags(command)
    .options.find(({ long }) => long === '--data-dir')
    ?.makeOptionMandatory(false);
  return command.addHelpText('after', examples);
}

/** Reports a mistyped path plainly, where `readIdentity` would warn about lost votes. */
export function requireDirectory(path: string, what: string, advice: string): void {
  if (pathExists(identityPath(path))) return;
  const why = pathExists(path) ? `${path} is ${what}` : `${path} does not exist`;
  throw new CommandFailure(`${why}; ${advice}`);
}

/**
 * A second `mv DIR DIR.old` puts the current data directory inside the one from an earlier recovery, which would
 * then be recovered in its place.
 */
async function requireNoInnerDirectory(directory: string): Promise<void> {
  const names = (await readdir(directory)).filter((name) => !name.startsWith('.'));
  for (const inner of names.map((name) => join(directory, name))) {
    if (!isAccessible(identityPath(inner)) || (await readIdentity(inner)).is_backup === true) continue;
    throw new CommandFailure(
      `${directory} contains another data directory, ${inner}, which may be the current one. ` +
        'Move it out, and pass the directory that the node used last',
    );
  }
}

function withSources<T>(
  directories: readonly string[],
  use: (sources: readonly RecoverySource[], progress: ProgressWatch) => Promise<T>,
): Promise<T> {
  return withProgress(async (progress) => {
    const sources: RecoverySource[] = [];
    try {
      for (const directory of directories) {
        sources.push(await readRecoverySource(directory, progress, { accepts_incomplete: true }));
      }
      return await use(sources, progress);
    } finally {
      for (const source of sources) await closeSource(source);
    }
  });
}

/** Creates the data directory, and returns the instructions for starting it. */
async function make(
  command: Command,
  sources: readonly RecoverySource[],
  flags: RebuildFlags,
  progress: ProgressSink,
  note?: BackupNote,
): Promise<string> {
  const { listen, dataDir, key, insecure, config } = flags;
  const had_key = sources.some(({ directory }) => needsKey(directory));
  if (!had_key) refuseUnsafe(whyExposed(flags, listen));
  const { member, entries, warning } = await createMember(sources, flags, progress, () => note);
  if (warning !== undefined) standardError.write(`paxosd: ${warning}\n`);
  const secured = had_key || key !== undefined ? ['--key', key ?? UNKNOWN_KEY] : [];
  if (insecure) secured.push('--insecure');
  const settings = config === undefined ? [] : ['--config', config];
  const next = commandLine([...ownCommand(), 'start', ...settings, '--data-dir', dataDir, ...secured]);
  const has_program = sources.some((source) => hasProgram({ source }));
  const has_snapshot = (await entriesOfSnapshots(disk, dataDir)).length > 0;
  const created =
    `${dataDir} is now the data directory of member ${member}, a single-member cluster, with all entries below ` +
    `${entries.toLocaleString('en')}.\n${has_program || has_snapshot ? '' : OWN_DATABASE}`;
  // With --data-dir, the node would ignore the variables, and so run without its program and its backup.
  if (usesEnvironment(command)) {
    return (
      `${created}Start it with the command, key and PAXOSD_ variables of the old nodes. First check that ` +
      `PAXOSD_DATA_DIR, and any data-dir in the file of PAXOSD_CONFIG, is ${dataDir}.\n`
    );
  }
  const unit = await unitFor(flags);
  if (unit !== undefined) {
    return `${created}Start it:\n  ${commandLine(['systemctl', 'enable', '--now', unit])}\n`;
  }
  const legend = had_key && key === undefined ? `; ${UNKNOWN_KEY} is the cluster key file` : '';
  const others =
    config === undefined
      ? ' with the other flags of the old nodes, such as --backup-to, and --app, or --run, --keep and --front'
      : '';
  return `${created}Start it${others}${legend}:\n  ${next}\n`;
}

/** Returns the unit that runs a node with these files. Only that gives it its user, directory and variables. */
async function unitFor({ config = '', dataDir }: RebuildFlags): Promise<string | undefined> {
  const name = basename(config, '.yaml');
  if (config !== pathsFor(name).config || dataDir !== pathsFor(name).data) return undefined;
  const unit = await readProperties(`paxosd@${name}.service`).catch(() => undefined);
  return unit?.['LoadState'] === 'loaded' ? `paxosd@${name}` : undefined;
}

/** Describes the possible loss, and how to accept it. */
function lossWarning({ known, accepted, voters, present, doubts }: RecoveredLog): string {
  const missing = voters.filter((voter) => !present.includes(voter));
  const end = known + accepted.length;
  const given = doubts.length === 0 ? 'given' : 'given intact';
  const here =
    present.length === 0
      ? `none of their directories was ${given}`
      : `only ${list(present)} ${present.length > 1 ? 'were' : 'was'} ${given}`;
  const [directories, them] =
    missing.length === 1 ? ['directory of member', 'it'] : ['directories of members', 'them'];
  return [
    `the voters are ${list(voters)}, and ${here}: acknowledged requests may be lost.`,
    ...doubts.map(({ directory, reason }) => `  ${directory} does not count: ${reason}`),
    `  entries below ${text(known)}: committed, will be recovered`,
    ...(accepted.length === 0
      ? []
      : [
          `  ${span(known, end)}: accepted, will be recovered, but the missing members may have chosen other values`,
        ]),
    `  from entry ${text(end)} on: lost, if the missing members had any`,
    `If the ${directories} ${list(missing)} can be retrieved, pass ${them} too. To accept the loss: --accept-loss ${known}`,
  ].join('\n');
}

function text(entry: number): string {
  return entry.toLocaleString('en');
}

function span(first: number, end: number): string {
  return end === first + 1 ? `entry ${text(first)}` : `entries ${text(first)} to ${text(end - 1)}`;
}
