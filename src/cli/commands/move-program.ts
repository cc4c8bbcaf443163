import type { Command } from 'commander';
import { formatAddress, type Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../server/common/output.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { memberOf, targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers } from './members-request.js';

const EXAMPLES = `
Examples:
  paxosd move-program                        to the best other member
  paxosd move-program 2                      to member 2 of "paxosd members"
  paxosd move-program 2 --ask 10.0.0.1:7001  any living node will do: it knows where the program runs

The program ends, the log gets all that it has committed, and it starts there. Its clients connect again, and wait for that
one start. A node that stops on SIGTERM does this by itself.
Nodes obey from the members' machines only, unless started with --allow-remote-members.
Exit codes: 0 the program runs there, 1 refused or failed; the text says why.`;

/** The program may take some seconds to end, and some to start. */
const DEFAULT_TIMEOUT_MS = 30_000;

interface MoveFlags extends AsFlag {
  readonly ask?: readonly Address[];
  readonly timeoutMs: number;
}

/** `paxosd move-program`: has the kept program run on another machine. */
export function addMoveProgram(program: Command): void {
  const move = program
    .command('move-program')
    .summary('have a kept program run on another machine')
    .description('Ends the program that the cluster keeps, and has another member go on with it.')
    .argument(
      '[member]',
      'id, or address, of the member that is to run it; the best other one if absent',
      memberOf('move-program'),
    )
    .option(
      '--ask <host:port>',
      'client address of any node (default: the member, or 7001)',
      targetOf('--ask'),
    )
    .addOption(timeoutFlag('how long to wait', DEFAULT_TIMEOUT_MS));
  addAs(move.addHelpText('after', EXAMPLES)).action(
    async (member: number | Address | undefined, { ask, timeoutMs, as }: MoveFlags) => {
      const name = typeof member === 'object' ? formatAddress(member) : member;
      const node = ask?.at(-1) ?? (typeof member === 'object' ? member : undefined);
      const wish = name === undefined ? 'move-program' : `move-program ${name}`;
      const answer = await requestMembers(node, wish, timeoutMs, await readCredentials(as));
      if (answer.ok) {
        const { member: holder } = JSON.parse(answer.value) as { readonly member: number };
        return print(`the program runs at member ${holder}\n`);
      }
      standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
      process.exitCode = Exit.Failed;
    },
  );
}
