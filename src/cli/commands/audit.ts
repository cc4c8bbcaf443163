import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import { standardError } from '../../common/output.js';
import type { Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import type { DemandedAudit } from '../../server/monitoring/audit/demand.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';
import { auditText } from '../terminal/audit-text.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers, type MembersResponse } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd audit                      the cluster of this machine
  paxosd audit --ask 10.0.0.1:7001  send the request through another node

Every node saves its state, including the leader. If the application's save blocks, clients wait until it ends.
A node whose state differs begins to repair it.
Run this command on a member's machine, unless the nodes were started with --allow-remote-members.
Exit codes: 0 all states are equal, 1 one differs or is damaged, 3 they could not all be compared.`;

/** Saving and reading a state of several gigabytes takes minutes. */
const DEFAULT_TIMEOUT_MS = 300_000;

/** Covers an election, or the start of an application. A longer obstacle is reported instead. */
const RETRY_WINDOW_MS = 15_000;

/** Each attempt may pause the clients. */
const RETRY_INTERVAL_MS = 1_000;

interface AuditFlags extends AsFlag {
  readonly ask?: readonly Address[];
  readonly json?: true;
  readonly timeoutMs: number;
}

/** `paxosd audit`: compares the states of the application now. */
export function addAudit(program: Command): void {
  const audit = program
    .command('audit')
    .summary('compare the states of the application now')
    .description(
      "Compare the application's state on all nodes at one entry of the log, without waiting for the next routine audit.",
    )
    .option(
      '--ask <host:port>',
      'client address of any node, which redirects to the leader (default: 7001)',
      targetOf('--ask'),
    )
    .option('--json', 'print the result as JSON')
    .addOption(timeoutFlag('timeout for the audit, including any retries', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(audit).action(async ({ ask, json, timeoutMs, as }: AuditFlags) => {
    const credentials = await readCredentials(as);
    const request = (timeout_ms: number): Promise<MembersResponse> =>
      requestMembers(ask?.at(-1), 'audit', timeout_ms, credentials);
    const outcome = await auditWithRetries(request, timeoutMs);
    if (typeof outcome === 'string') {
      standardError.write(`paxosd: cannot compare the states: ${asTyped(outcome, as)}\n`);
    } else {
      print(json ? `${JSON.stringify(outcome, undefined, 2)}\n` : auditText(outcome));
    }
    process.exitCode = exitCodeOf(outcome);
  });
}

/** Scripts take `Exit.Failed` for a difference, so a request that has failed must not use it. */
function exitCodeOf(outcome: DemandedAudit | string): Exit {
  if (typeof outcome === 'string') return Exit.Refused;
  if (outcome.result === 'equal') return Exit.Ok;
  return outcome.result === 'different' ? Exit.Failed : Exit.Refused;
}

/** Resolves to the last result, or to an error message if there is none. */
export async function auditWithRetries(
  request: (timeout_ms: number) => Promise<MembersResponse>,
  timeout_ms: number,
  interval_ms = RETRY_INTERVAL_MS,
): Promise<DemandedAudit | string> {
  const end_ms = performance.now() + timeout_ms;
  let retry_end_ms: number | undefined;
  let audit: DemandedAudit | undefined;
  for (;;) {
    const response = await request(Math.max(1, Math.round(end_ms - performance.now())));
    retry_end_ms ??= Math.min(end_ms, performance.now() + RETRY_WINDOW_MS);
    const is_last = performance.now() + interval_ms >= retry_end_ms;
    if (response.ok) {
      audit = JSON.parse(response.value) as DemandedAudit;
      if (is_last || !isTransient(audit)) return audit;
    } else if (is_last || response.is_leaderless !== true) {
      return audit ?? response.error;
    }
    await pause(interval_ms);
  }
}

/** A difference is final, because the node would repair it before a second attempt. */
function isTransient({ result, members }: DemandedAudit): boolean {
  const reasons = members.map((member) => member.result === 'uncompared' && member.reason);
  return result === 'uncompared' && (reasons.includes('interrupted') || reasons.includes('unable'));
}
