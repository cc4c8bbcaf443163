import type { Command } from 'commander';
import { formatAddress, type Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../common/output.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { memberOf, targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd transfer-leader                        to the most up-to-date member
  paxosd transfer-leader 2                      to member 2 of "paxosd members"
  paxosd transfer-leader 10.0.0.2:7001          to the member with this address
  paxosd transfer-leader 2 --ask 10.0.0.1:7001  send the request through another node

Clients see a short delay but no errors. A leader transfers leadership automatically on SIGTERM.
Run this command on a member's machine, unless the nodes were started with --allow-remote-members.
Exit codes: 0 the member is the leader, 1 rejected or failed.`;

/** The leader waits up to 20 s for running calls, and then a few leader timeouts for its successor. */
const DEFAULT_TIMEOUT_MS = 30_000;

interface TransferFlags extends AsFlag {
  readonly ask?: readonly Address[];
  readonly timeoutMs: number;
}

/** `paxosd transfer-leader`: transfers leadership to another member. */
export function addTransferLeader(program: Command): void {
  const transfer = program
    .command('transfer-leader')
    .summary('transfer leadership to another member')
    .description('Transfer leadership to another member without waiting for an election timeout.')
    .argument(
      '[member]',
      'id or address of the new leader (default: the most up-to-date member)',
      memberOf('transfer-leader'),
    )
    .option(
      '--ask <host:port>',
      'client address of any node (default: the member, or 7001)',
      targetOf('--ask'),
    )
    .addOption(timeoutFlag('request timeout', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', EXAMPLES);
  addAs(transfer).action(
    async (member: number | Address | undefined, { ask, timeoutMs, as }: TransferFlags) => {
      const name = typeof member === 'object' ? formatAddress(member) : member;
      const node = ask?.at(-1) ?? (typeof member === 'object' ? member : undefined);
      const request = name === undefined ? 'transfer-leader' : `transfer-leader ${name}`;
      const answer = await requestMembers(node, request, timeoutMs, await readCredentials(as));
      if (answer.ok) {
        const { leader } = JSON.parse(answer.value) as { readonly leader: number };
        return print(`member ${leader} leads\n`);
      }
      standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
      process.exitCode = Exit.Failed;
    },
  );
}
