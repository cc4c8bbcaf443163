import type { Command } from 'commander';
import { existsSync } from 'node:fs';
import { rebuild, recoverLog, type RecoveredLog } from '../../backup/rebuild.js';
import { readRecoverySource, type RecoverySource } from '../../backup/recovery-source.js';
import { formatAddress, type Address } from '../../index.js';
import { identityPath } from '../../journal/segment.js';
import { ownCredentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import { isLoopback } from '../../net/common/hosts.js';
import { standardError } from '../../server/common/output.js';
import { list } from '../../server/members/plan.js';
import { needsKey, noKeyWarning } from '../../server/common/security.js';
import { addFolderFlags } from '../arguments/node-flags.js';
import { addressOf, reachableMembers, wholeNumber } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { commandLine, ownCommand } from '../terminal/shell.js';
import { runningMembers } from './running-members.js';

const NEXT_STEPS = `
It is a cluster of one member, with the sessions and answers of the old one. Start it, and add the others with "paxosd add".
Nothing that is left of the old cluster takes part in it.`;

const RESTORE_EXAMPLES = `
Examples:
  paxosd restore backup-monday --listen 10.0.0.1:7001 --data-dir /var/lib/paxosd
${NEXT_STEPS}
Exit codes: 0 made, 1 failed, 2 wrong usage.`;

const RECOVER_EXAMPLES = `
Examples:
  paxosd recover /var/lib/paxosd --listen 10.0.0.1:7001 --data-dir /var/lib/paxosd-new
  paxosd recover node-1 node-2 --listen 10.0.0.1:7001 --data-dir new

For the day on which a majority of the machines is gone for good. Stop what is left, and copy its data directories to one machine:
the more there are, the less can be missing. If that may be anything, the command says what, and does nothing until it is told to.
The directories stay as they are.
${NEXT_STEPS}
Exit codes: 0 made, 1 failed or not done, 2 wrong usage.`;

/** The placeholder in the printed command if the cluster needs a key and `--key` was not given. */
const UNKNOWN_KEY = 'KEY';

interface RebuildFlags {
  readonly listen: Address;
  readonly dataDir: string;
  readonly acceptLoss?: number;
  readonly ignoreRunningMembers?: true;
  readonly key?: string;
  readonly insecure?: true;
}

/** Adds `paxosd restore` and `paxosd recover`. */
export function addRebuilding(program: Command): void {
  const restore = program
    .command('restore')
    .summary('make a new cluster of a backup')
    .description('Makes the data directory of a new cluster of one member, with all that a backup holds.')
    .argument('<backup>', 'what "paxosd backup" has made');
  withFlags(restore, RESTORE_EXAMPLES).action(async (backup: string, flags: RebuildFlags) => {
    requireDirectory(backup, 'no backup', '"paxosd backup" makes one of a running cluster');
    await withSources([backup], (sources) => {
      if (sources[0]?.identity.is_backup === true) return make(sources, flags);
      throw new CommandFailure(
        `${backup} is a member's data directory, and no backup; see "paxosd recover --help"`,
      );
    });
  });
  const recover = program
    .command('recover')
    .summary('make a new cluster of what is left of an old one')
    .description(
      'Makes the data directory of a new cluster of one member from those of members that are left.',
    )
    .argument('<dir...>', 'data directories of stopped members')
    .option(
      '--accept-loss <entry>',
      'go on although entries from this one on may be missing',
      wholeNumber(0, Number.MAX_SAFE_INTEGER),
    );
  withFlags(recover, RECOVER_EXAMPLES).action(async (directories: string[], flags: RebuildFlags) => {
    for (const directory of directories)
      requireDirectory(
        directory,
        "no member's data directory",
        'name those that the nodes were started with',
      );
    await withSources(directories, (sources) => {
      const recovered = recoverLog(sources);
      if (!recovered.is_all && flags.acceptLoss !== recovered.known)
        throw new CommandFailure(lossWarning(recovered));
      return make(sources, flags);
    });
  });
}

function withFlags(command: Command, examples: string): Command {
  command.requiredOption('--listen <host:port>', "the new member's own address", addressOf('--listen'));
  command.option(
    '--ignore-running-members',
    'proceed although a running cluster counts the --listen address as its member',
  );
  return addFolderFlags(command).addHelpText('after', examples);
}

/** Reports a mistyped path plainly, where `readIdentity` would warn about lost votes. */
export function requireDirectory(path: string, what: string, advice: string): void {
  if (existsSync(identityPath(path))) return;
  const why = existsSync(path) ? `${path} is ${what}` : `there is no ${path}`;
  throw new CommandFailure(`${why}; ${advice}`);
}

async function withSources(
  directories: readonly string[],
  use: (sources: readonly RecoverySource[]) => Promise<void>,
): Promise<void> {
  const sources: RecoverySource[] = [];
  try {
    for (const directory of directories) sources.push(await readRecoverySource(directory));
    await use(sources);
  } finally {
    for (const source of sources) await source.close();
  }
}

async function make(
  sources: readonly RecoverySource[],
  { listen, dataDir, key, insecure, ignoreRunningMembers }: RebuildFlags,
): Promise<void> {
  reachableMembers(listen, []);
  const keyring = key === undefined ? undefined : await readKeyring(key);
  if (ignoreRunningMembers !== true) {
    const memberships = sources.map(({ state }) => state.learner.membership);
    const running = await runningMembers(listen, memberships, keyring && ownCredentials(keyring));
    if (running.length > 0) throw new CommandFailure(splitWarning(listen, running));
  }
  const had_key = sources.some(({ directory }) => needsKey(directory));
  const { member, entries } = await rebuild(sources, listen, dataDir, had_key || key !== undefined);
  const secured = had_key || key !== undefined ? ['--key', key ?? UNKNOWN_KEY] : [];
  const next = commandLine([...ownCommand(), 'start', '--data-dir', dataDir, ...secured]);
  if (secured.length === 0 && insecure === undefined && !isLoopback(listen))
    standardError.write(`paxosd: ${noKeyWarning(listen)}\n`);
  const note = had_key && key === undefined ? `; ${UNKNOWN_KEY} is the file with the cluster's key` : '';
  print(
    `${dataDir} is now the data directory of member ${member}, a cluster of its own, with all entries below ` +
      `${entries.toLocaleString('en')}.\n` +
      `Start it with the other flags of the old nodes, such as --app, or --run, --keep and --front${note}:\n  ${next}\n`,
  );
}

/** Describes the possible loss, and how to accept it. */
function lossWarning({ known, accepted, voters, present }: RecoveredLog): string {
  const missing = voters.filter((voter) => !present.includes(voter));
  const end = known + accepted.length;
  const here =
    present.length === 0
      ? 'none of them is here'
      : `of these only ${list(present)} ${present.length > 1 ? 'are' : 'is'} here`;
  const [directories, them] =
    missing.length === 1 ? ['directory of member', 'it'] : ['directories of members', 'them'];
  return [
    `the voters are ${list(voters)}, and ${here}: answers may be lost.`,
    `  entries below ${text(known)}: known chosen, and kept`,
    ...(accepted.length === 0
      ? []
      : [`  ${span(known, end)}: accepted here, and kept, though the others may have chosen something else`]),
    `  from entry ${text(end)} on: lost, if the others had more`,
    `If the ${directories} ${list(missing)} can be had, name ${them} as well. To go on: --accept-loss ${known}`,
  ].join('\n');
}

function text(entry: number): string {
  return entry.toLocaleString('en');
}

function span(first: number, end: number): string {
  return end === first + 1 ? `entry ${text(first)}` : `entries ${text(first)} to ${text(end - 1)}`;
}

function splitWarning(listen: Address, running: readonly Address[]): string {
  return (
    `cannot create a new cluster at ${formatAddress(listen)}: this address belongs to the original cluster, which is still running at ` +
    `${list(running.map(formatAddress))}. Clients that use its member list would be split between two clusters.\n` +
    'Stop those nodes or choose another --listen address. To replace one lost member, use "paxosd replace" instead. ' +
    'To run both clusters deliberately, pass --ignore-running-members'
  );
}
