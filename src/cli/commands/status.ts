import type { Command } from 'commander';
import { formatAddress, OptionError, type Address, type AgentStatus } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../common/output.js';
import { Exit } from '../terminal/failure.js';
import { fetchStatus, fetchView, type StatusResponse } from './http-status.js';
import { print } from '../terminal/print.js';
import { asTyped, commandLine } from '../terminal/shell.js';
import { paragraph } from '../terminal/columns.js';
import { detailsText, warningsOf, type ShownView, type Typist } from '../terminal/status-details.js';
import { summaryText } from '../terminal/status-summary.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { defaultToOnlyConfig } from '../config/default-config.js';
import { targetOf } from '../arguments/values.js';

const EXAMPLES = `
Examples:
  paxosd status                           use the only configuration file in /etc/paxosd
  paxosd status 10.0.0.1:8001             summarize the cluster, as this node sees it
  paxosd status 8001 8002 8003 --verbose  add each node's details; a bare port refers to 127.0.0.1
  paxosd status 10.0.0.1:8001 --json      print the node's full status as JSON

Use the addresses given with --http; "paxosd cluster" prints them.
Exit codes: 0 all nodes responded, 1 at least one did not.`;

/** A healthy node responds within milliseconds. */
const DEFAULT_TIMEOUT_MS = 2_000;

interface StatusFlags extends AsFlag {
  readonly config?: string;
  readonly json?: true;
  readonly verbose?: true;
  readonly timeoutMs: number;
}

/** `paxosd status`: shows the health of a cluster, and the status that each node reports. */
export function addStatus(program: Command): void {
  const status = program
    .command('status')
    .summary('show the health of a cluster and its problems')
    .description(
      'Show whether the data is replicated and backed up, whether a machine can fail, ' +
        'the delay for clients, and each problem with its remedy.',
    )
    .argument(
      '[host:port...]',
      'HTTP addresses (--http) or local ports (default: from --config, or the only file in /etc/paxosd)',
      targetOf('status'),
    )
    .option('-v, --verbose', 'also print the log positions, storage, processes and peers of each listed node')
    .option(
      '--json',
      'print a JSON array with the status of each node, or {http, error} if it does not respond',
    )
    .addOption(timeoutFlag('timeout per node', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  defaultToOnlyConfig(status, 'PAXOSD_HTTP', () => status.args.length === 0);
  addAs(status).action(async (targets: readonly Address[], flags: StatusFlags) => {
    const { json, timeoutMs, as, config } = flags;
    if (targets.length === 0 && config !== undefined) {
      throw new OptionError(
        `${config} has no "http" setting, which the status needs. ` +
          `Add "http: 127.0.0.1:8001" and restart the node, or run "paxosd members --config ${commandLine([config])}"`,
      );
    }
    if (targets.length === 0) {
      status.error("error: missing required argument 'host:port'", { code: 'commander.missingArgument' });
    }
    const credentials = await readCredentials(as);
    const answers = await Promise.all(targets.map((target) => fetchStatus(target, timeoutMs, credentials)));
    const names = targets.map(formatAddress);
    const responders = targets.flatMap((target, i) => {
      const answer = answers[i];
      return answer?.ok ? [{ target, node: answer.status }] : [];
    });
    const viewAt = (target: Address): ReturnType<typeof fetchView> =>
      fetchView(target, timeoutMs, credentials);
    print(json ? asJson(names, answers) : await asText(responders, viewAt, flags));
    answers.forEach((answer, i) => {
      if (!answer.ok) standardError.write(`paxosd: ${names[i] ?? ''}: ${answer.error}\n`);
    });
    process.exitCode = answers.every(({ ok }) => ok) ? Exit.Ok : Exit.Failed;
  });
}

function asJson(names: readonly string[], answers: readonly StatusResponse[]): string {
  const items = answers.map((answer, i) =>
    answer.ok ? { http: names[i], ...answer.status } : { http: names[i], error: answer.error },
  );
  return `${JSON.stringify(items, undefined, 2)}\n`;
}

interface Responder {
  readonly target: Address;
  readonly node: AgentStatus;
}

/** Orders nodes by how current their view is likely to be. A deposed leader has an older round. */
function byAuthority({ node: a }: Responder, { node: b }: Responder): number {
  const rank = ({ ready, role }: AgentStatus): number => 2 * Number(ready) + Number(role === 'leader');
  return rank(b) - rank(a) || b.promised_round - a.promised_round;
}

/** Formats the summary of each cluster to which the nodes belong, and the details if requested. */
async function asText(
  responders: readonly Responder[],
  viewAt: (target: Address) => Promise<StatusResponse<ShownView>>,
  { verbose, as }: StatusFlags,
): Promise<string> {
  const typed: Typist = (text) => asTyped(text, as);
  const parts: string[] = [];
  const summarized = new Set<AgentStatus>();
  const failures = new Map<AgentStatus, string>();
  const nodes = responders.map(({ node }) => node);
  for (const { target, node } of responders.toSorted(byAuthority)) {
    if (summarized.has(node)) continue;
    const view = await viewAt(target);
    if (!view.ok) {
      failures.set(node, view.error);
      continue;
    }
    const addresses = [node, ...view.status.members].map(({ address }) => address);
    const members = nodes.filter((one) => addresses.includes(one.address) && !summarized.has(one));
    for (const member of members) summarized.add(member);
    parts.push(summaryText(view.status, members, typed));
  }
  const others = nodes.filter((node) => !summarized.has(node));
  if (others.length > 0) {
    const lines = others.flatMap((node) => [
      `No cluster summary from ${node.address}: ${failures.get(node) ?? ''}`,
      ...warningsOf(node, () => true),
    ]);
    parts.push(lines.map((line) => paragraph(typed(line))).join(''));
  }
  const detailed = verbose ? nodes : others;
  if (detailed.length > 0) parts.push(detailsText(detailed, typed));
  return parts.join('\n');
}
