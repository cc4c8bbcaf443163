/** Finds out how much of a running cluster's log a copy must contain. */
import { join } from 'node:path';
import type { ProgressSink } from '../../backup/progress.js';
import { readRecoverySource, type RecoverySource } from '../../backup/recovery-source.js';
import { takeBackup, type Source } from '../../backup/take.js';
import type { LogDescription } from '../../cluster/member-requests.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import { describeError } from '../../common/errors.js';
import { entry, round, agentOfId } from '../../core/types/ids.js';
import { addressAt, readMembership } from '../../core/types/membership.js';
import { formatAddress, parseAddress, type Address } from '../../index.js';
import type { Credentials } from '../../keys/credentials.js';
import { CommandFailure } from '../terminal/failure.js';
import { closeSource, withScratch } from './backup-source.js';
import { requestMembers } from './members-request.js';

/** The polling interval while a leader is being elected. */
const POLL_INTERVAL_MS = 250;

/** Gets the description of the log from a member, and the current commit index from the leader. */
export async function sourceAt(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
  accepted_loss?: number,
): Promise<Source> {
  const { own, newest, why } = await leadersLog(node, timeout_ms, credentials);
  if (newest === undefined && accepted_loss !== own.committed) {
    throw new CommandFailure(lossWarning(own, why));
  }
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

/** Calls `use` with a temporary backup in `parent`. */
export function withCopy<T>(
  source: Source,
  parent: string,
  use: (backup: RecoverySource) => Promise<T>,
  progress?: ProgressSink,
): Promise<T> {
  return withScratch(parent, async (scratch) => {
    const directory = join(scratch, 'backup');
    await takeBackup(source, directory, progress);
    const backup = await readRecoverySource(directory, progress);
    return use(backup).finally(() => closeSource(backup));
  });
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

export async function logOf(
  node: Address,
  timeout_ms: number,
  credentials: Credentials | undefined,
): Promise<LogDescription> {
  const answer = await requestMembers(node, 'log', timeout_ms, credentials);
  if (!answer.ok) throw new CommandFailure(answer.error);
  return JSON.parse(answer.value) as LogDescription;
}
