import type { Command } from 'commander';
import { readRecoverySource } from '../../backup/recovery-source.js';
import { takeBackup, type Source } from '../../backup/take.js';
import { entry, round } from '../../core/types/ids.js';
import { addressAt, indexOf, readMembership } from '../../core/types/membership.js';
import { formatAddress, parseAddress, type Address } from '../../index.js';
import { readCredentials, type Credentials } from '../../keys/credentials.js';
import type { LogDescription } from '../../server/members/member-requests.js';
import type { MemberList } from '../../server/members/member-list.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf, wholeNumber } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { commandLine, ownCommand } from '../terminal/shell.js';
import { requestMembers, DEFAULT_NODE } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd backup backup-monday                       of the cluster of 127.0.0.1:7001
  paxosd backup backup-monday --ask 10.0.0.2:7001   from this member, best one that doesn't lead
  paxosd backup --check backup-monday               whether it is whole, at any time

The copy is a directory, with all that was answered before the command began; clients go on meanwhile. It is read back before it gets
its name. "paxosd restore" makes a cluster of it. Only a leader knows all that was answered: while none answers, the command says what a
copy would have, and makes none until it is told to.
Exit codes: 0 whole, 1 failed or damaged, 2 wrong usage.`;

const DEFAULT_TIMEOUT_MS = 2_000;

/** The polling interval while a leader is being elected. */
const POLL_INTERVAL_MS = 250;

interface BackupFlags extends AsFlag {
  readonly acceptLoss?: number;
  readonly ask?: readonly Address[];
  readonly check?: true;
  readonly timeoutMs: number;
}

/** Adds `paxosd backup`. */
export function addBackup(program: Command): void {
  const backup = program
    .command('backup')
    .summary('copy all that a cluster has chosen')
    .description(
      'Copies the log of a running cluster, and the state that its beginning led to, into a new directory.',
    )
    .argument('<dir>', 'a new directory for it; one that is there, with --check')
    .option(
      '--ask <host:port>',
      'client address of the member to copy from (default: 7001)',
      targetOf('--ask'),
    )
    .option('--check', 'only read a backup to its end, and say whether it is whole')
    .option(
      '--accept-loss <entry>',
      'without a leader, copy what the member has, although entries from this one on may be missing',
      wholeNumber(0, Number.MAX_SAFE_INTEGER),
    )
    .addOption(timeoutFlag('how long to wait for the first answer, and for a leader', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(backup).action(async (directory: string, flags: BackupFlags) => {
    if (flags.check) return print(await checked(directory));
    const source = await sourceAt(flags, await readCredentials(flags.as));
    const entries = await takeBackup(source, directory);
    const next = commandLine([...ownCommand(), 'restore', directory]);
    print(
      `${directory} has all entries below ${entries.toLocaleString('en')}, from ${formatAddress(source.node)}.\n` +
        `To make a new cluster of it: ${next} --listen HOST:PORT --data-dir DIR\n`,
    );
  });
}

async function checked(directory: string): Promise<string> {
  const copy = await readRecoverySource(directory);
  await copy.close();
  const { state, identity } = copy;
  if (identity.is_backup !== true)
    throw new CommandFailure(`${directory} is a member's data directory, and no backup; it is whole, though`);
  const entries = state.learner.committed.toLocaleString('en');
  const of = `of a cluster of ${state.learner.membership.voters.length}`;
  const lacking =
    identity.is_all === false ? '. No leader answered when it was taken: later entries may be missing' : '';
  return `whole: all entries below ${entries}, ${of}${lacking}\n`;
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
  if (membership === undefined)
    throw new CommandFailure(`${formatAddress(node)} runs a release that this one doesn't understand`);
  return {
    node,
    credentials,
    address: addressAt(membership, indexOf({ id: own.member })) ?? node,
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

/** Polls a member and its leader until a leader is confirmed or the timeout expires. */
async function leadersLog(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<Logs> {
  const end_ms = performance.now() + timeout_ms;
  for (;;) {
    const own = await logOf(node, timeout_ms, credentials);
    let why = 'nobody leads, as far as it knows';
    if (own.leader !== null) {
      const leader = parseAddress(own.leader, 'the leader');
      try {
        if (await leads(leader, timeout_ms, credentials))
          return { own, newest: await logOf(leader, timeout_ms, credentials), why: '' };
        why = `${own.leader} doesn't lead a majority`;
      } catch (error) {
        why = `the leader doesn't answer (${error instanceof Error ? error.message : String(error)})`;
      }
    }
    if (performance.now() >= end_ms) return { own, why };
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

/**
 * Whether a node is the leader and reaches a majority. A partitioned leader may not have stepped down yet.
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
    `only a leader knows all that was answered, and ${why}: a copy of this member may lack answers.\n` +
    `  entries below ${committed.toLocaleString('en')}: known chosen, and copied\n` +
    `  from there on: missing, if the others have more\n` +
    `Try again when a majority is up, or ask another member. To copy what there is: --accept-loss ${committed}`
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
