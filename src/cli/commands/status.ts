import type { Command } from 'commander';
import { formatAddress, type Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../cluster/common/output.js';
import { Exit } from '../terminal/failure.js';
import { fetchStatus, type StatusResponse } from './http-status.js';
import { print } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { statusText } from '../terminal/status-table.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';

const EXAMPLES = `
Examples:
  paxosd status 8001 8002 8003        a bare port refers to 127.0.0.1
  paxosd status 10.0.0.1:8001 --json  print the full status as JSON

Use the addresses given with --http; "paxosd cluster" prints them.
Exit codes: 0 all nodes responded, 1 at least one did not.`;

/** A healthy node responds within milliseconds. */
const DEFAULT_TIMEOUT_MS = 2_000;

interface StatusFlags extends AsFlag {
  readonly json?: true;
  readonly timeoutMs: number;
}

/** `paxosd status`: shows the status that each node reports. */
export function addStatus(program: Command): void {
  const status = program
    .command('status')
    .summary('show the status of nodes')
    .description('Fetch the status of nodes over HTTP and print it as tables or JSON.')
    .argument(
      '[host:port...]',
      'HTTP addresses (--http) or local ports; required without --config',
      targetOf('status'),
    )
    .option(
      '--json',
      'print a JSON array with the status of each node, or {http, error} if it does not respond',
    )
    .addOption(timeoutFlag('timeout per node', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(status).action(async (targets: readonly Address[], { json, timeoutMs, as }: StatusFlags) => {
    if (targets.length === 0)
      status.error("error: missing required argument 'host:port'", { code: 'commander.missingArgument' });
    const credentials = await readCredentials(as);
    const answers = await Promise.all(targets.map((target) => fetchStatus(target, timeoutMs, credentials)));
    const names = targets.map(formatAddress);
    print(json ? asJson(names, answers) : asTyped(asText(answers), as));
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

function asText(answers: readonly StatusResponse[]): string {
  const reached = answers.flatMap((answer) => (answer.ok ? [answer.status] : []));
  return reached.length === 0 ? '' : statusText(reached);
}
