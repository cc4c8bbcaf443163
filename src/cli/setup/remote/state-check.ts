/**
 * Runs `paxosd audit` before a rolling restart. A restart moves the leadership, and a node in doubt cannot take it,
 * so a difference is best settled first (docs/design/audits.md, "A wrong leader").
 */
import { fieldsOf } from '../../../common/tolerant-readers.js';
import type { DemandedAudit } from '../../../server/monitoring/audit/demand.js';
import { pathsFor } from '../../derive/files.js';
import { auditHeadline } from '../../terminal/audit-text.js';
import { CommandFailure } from '../../terminal/failure.js';
import { print } from '../../terminal/print.js';
import { commandLine } from '../../terminal/shell.js';
import type { RemoteNode } from './remote-node.js';

/** Rejects only for a difference. The restart may be the remedy for whatever prevents a comparison. */
export async function refuseDifferentStates(
  operation: string,
  nodes: readonly RemoteNode[],
  timeout_ms: number,
  write: (text: string) => void = print,
): Promise<void> {
  const node = nodes.find(({ values, member }) => values.has('app') && member.presence === 'here');
  if (node === undefined) return;
  const { config } = pathsFor(node.name);
  const words = ['paxosd', 'audit', '--json', `--timeout-ms=${timeout_ms}`, '--config', config];
  const audit = auditIn((await node.shell.attempt(commandLine(words))).stdout);
  if (audit?.result === 'different') {
    throw new CommandFailure(
      `cannot ${operation}. ${auditHeadline(audit)} No node was restarted. Repeat this command when ` +
        '"paxosd status" shows no difference. If its remedy needs a restart, use systemctl on one machine at a ' +
        'time, and on the leader last',
    );
  }
  write(`${audit === undefined ? 'The states could not be compared.' : auditHeadline(audit)}\n`);
}

/** Undefined if the command has failed, as it does if that machine or the leader runs release 1.1.0. */
function auditIn(output: string): DemandedAudit | undefined {
  try {
    const value: unknown = JSON.parse(output);
    return Array.isArray(fieldsOf(value)['members']) ? (value as DemandedAudit) : undefined;
  } catch {
    return undefined;
  }
}
