import { Option, type Command } from 'commander';
import { describeError } from '../../common/errors.js';
import { readRecoverySource, startWarning } from '../../backup/recovery-source.js';
import { takeBackup, type Source } from '../../backup/take.js';
import { entry, round, agentOfId } from '../../core/types/ids.js';
import { addressAt, readMembership } from '../../core/types/membership.js';
import { formatAddress, OptionError, parseAddress, type Address } from '../../index.js';
import { readCredentials, type Credentials } from '../../keys/credentials.js';
import type { LogDescription } from '../../cluster/member-requests.js';
import type { MemberList } from '../../cluster/members/member-list.js';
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
import { requestMembers, DEFAULT_NODE } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd backup backup-monday                       back up the cluster at 127.0.0.1:7001
  paxosd backup backup-monday --ask 10.0.0.2:7001   read from this member, preferably a follower
  paxosd backup --check backup-monday               verify an existing backup
  paxosd backup --list s3://acme/notes              show the periods of a continuous backup (--backup-to)

The backup is a directory that contains every request acknowledged before the command started. Clients are not interrupted. The copy is
verified before it gets its final name. Use "paxosd restore" to create a cluster from it. Only a leader can confirm that a backup is
complete: without one, the command reports the possible loss and requires --accept-loss.
Exit codes: 0 success, 1 failure or corrupt backup, 2 usage error.`;

const DEFAULT_TIMEOUT_MS = 2_000;

/** The polling interval while a leader is being elected. */
const POLL_INTERVAL_MS = 250;

interface BackupFlags extends AsFlag, SourceFlags {
  readonly app?: string;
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
      '<dir>',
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
      'with --check: also replay the backup twice with this application, whose files outside PAXOSD_APP_DIR it overwrites, and compare the responses and states',
    )
    .option(
      '--accept-loss <entry>',
      'back up without a leader, accepting that entries from this index on may be missing',
      wholeNumber(0, Number.MAX_SAFE_INTEGER),
    )
    .addOption(timeoutFlag('timeout for the first response and for finding a leader', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(backup).action(async (directory: string, flags: BackupFlags) => {
    if (flags.list) return listBackup(directory, flags);
    if (flags.check) {
      return isOneOffBackup(directory)
        ? print(await checked(directory, flags.app))
        : checkBackup(directory, flags);
    }
    if (directory.includes('://') || (flags.backupKey ?? flags.timeline ?? flags.app) !== undefined) {
      throw new OptionError(
        'this command makes one unencrypted copy in a directory. For a continuous backup, start the nodes with --backup-to',
      );
    }
    const source = await sourceAt(flags, await readCredentials(flags.as));
    const entries = await withProgress((progress) =>
      takeBackup(source, directory, progress, (text) => standardError.write(`paxosd: ${text}\n`)),
    );
    const next = commandLine([...ownCommand(), 'restore', directory]);
    print(
      `${directory} contains all entries below ${entries.toLocaleString('en')}, from ${formatAddress(source.node)}.\n` +
        `To restore it: ${next} --listen HOST:PORT --data-dir DIR\n`,
    );
  });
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

/** Gets the description of the log from a member, and the current commit index from the leader. */
async function sourceAt(
  { ask, timeoutMs: timeout_ms, acceptLoss }: BackupFlags,
  credentials: Credentials | undefined,
): Promise<Source> {
  const node = ask?.at(-1) ?? DEFAULT_NODE;
  const { own, newest, why } = await leadersLog(node, timeout_ms, credentials);
  if (newest === undefined && acceptLoss !== own.committed) throw new CommandFailure(lossWarning(own, why));
  const membership = readMembership(own.membership);
  if (membership === undefined) {
    throw new CommandFailure(
      `${formatAddress(node)} returned a membership in an unknown format; run the backup with that node's release`,
    );
  }
  return {
    node,
    credentials,
    address: addressAt(membership, agentOfId(own.member)) ?? node,
    member: own.member,
    agents: own.agents.map((agent) => parseAddress(agent, 'a member')),
    membership,
    cluster: own.cluster,
    before: own.before,
    committed: entry(Math.max(own.committed, newest?.committed ?? 0)),
    round: round(Math.max(own.round, newest?.round ?? 0)),
    is_all: newest !== undefined,
  };
}

interface Logs {
  /** From the member that is backed up. */
  readonly own: LogDescription;
  /** From the leader, or undefined if none responds. */
  readonly newest?: LogDescription;
  /** The reason why `newest` is undefined. */
  readonly why: string;
}

/**
 * Polls a member and its leader until a majority has confirmed the leader, or the timeout expires (spec.md,
 * "Confirming the commit index").
 */
async function leadersLog(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<Logs> {
  let end_ms = performance.now() + timeout_ms;
  /** The first leadership check that this command has requested from each leader. */
  const first_checks = new Map<string, number>();
  for (;;) {
    const own = await logOf(node, timeout_ms, credentials);
    let why = 'the member knows no leader';
    if (own.leader !== null) {
      const leader = parseAddress(own.leader, 'the leader');
      try {
        const newest = await logOf(leader, timeout_ms, credentials);
        const { check } = newest;
        // A leader that has restarted counts from 1 again.
        if (check !== undefined && check.requested < (first_checks.get(own.leader) ?? Infinity)) {
          first_checks.set(own.leader, check.requested);
          // The result needs another poll, even if finding the leader has used up the timeout.
          end_ms = performance.now() + timeout_ms;
        }
        if (newest.leader !== own.leader || !(await leads(leader, timeout_ms, credentials))) {
          why = `${own.leader} is not a leader with a reachable majority`;
        } else if (newest.is_taking_over === true) {
          why = `the new leader ${own.leader} has not committed the last entries of its predecessor yet`;
        } else if (check !== undefined && check.confirmed < (first_checks.get(own.leader) ?? Infinity)) {
          why = `no majority has confirmed that ${own.leader} is still the leader`;
        } else return { own, newest, why: '' };
      } catch (error) {
        why = `the leader does not respond (${describeError(error)})`;
      }
    }
    if (performance.now() >= end_ms) return { own, why };
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

/**
 * Whether a node is the leader and has heard from a majority recently. That is no proof, but releases up to 0.7.0
 * offer nothing better.
 */
async function leads(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<boolean> {
  const answer = await requestMembers(node, 'list', timeout_ms, credentials);
  if (!answer.ok) throw new CommandFailure(answer.error);
  const { leader, self, may_fail } = JSON.parse(answer.value) as MemberList;
  return leader === self && may_fail >= 0;
}

/** Describes the possible loss in a backup without a leader, and how to accept it. */
function lossWarning({ committed }: LogDescription, why: string): string {
  return (
    `cannot confirm that the backup would be complete: ${why}. It may lack acknowledged requests.\n` +
    `  entries below ${committed.toLocaleString('en')}: committed, would be copied\n` +
    `  later entries: missing, if other members have any\n` +
    `Retry when a majority is running, or use another member. To accept the loss: --accept-loss ${committed}`
  );
}

async function logOf(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<LogDescription> {
  const answer = await requestMembers(node, 'log', timeout_ms, credentials);
  if (!answer.ok) throw new CommandFailure(answer.error);
  return JSON.parse(answer.value) as LogDescription;
}
