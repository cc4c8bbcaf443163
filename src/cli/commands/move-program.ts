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
  paxosd move-program                        switch over to the best other member
  paxosd move-program 2                      switch over to member 2 of "paxosd members"
  paxosd move-program 2 --ask 10.0.0.1:7001  send the request to any running node
  paxosd move-program --force                move it although a switchover does not finish

The primary stops the program and replicates its last commits, and the target starts it. Clients reconnect and wait for that
start. A node that receives SIGTERM switches over automatically.
With --force, the primary kills the program, as in a failover. Requests in progress fail, and no acknowledged write is lost.
If the primary does not respond at all, kill its node instead.
Nodes accept this command only from the members' machines, unless they were started with --allow-remote-members.
Exit codes: 0 the program accepts connections on the target, 1 refused or failed.`;

/** Allows for the time that the program takes to stop and to start. */
export const SWITCHOVER_TIMEOUT_MS = 150_000;

interface MoveFlags extends AsFlag {
  readonly ask?: readonly Address[];
  readonly force?: true;
  readonly timeoutMs: number;
}

/** Adds `paxosd move-program`, which switches the primary over to another member. */
export function addMoveProgram(program: Command): void {
  const move = program
    .command('move-program')
    .summary('switch the primary over to another member')
    .description('Stop the program (--run) on the primary and start it on another member.')
    .argument(
      '[member]',
      'ID or address of the new primary (default: the best other member)',
      memberOf('move-program'),
    )
    .option(
      '--ask <host:port>',
      'client address of any node (default: the member, or 7001)',
      targetOf('--ask'),
    )
    .option('--force', 'kill the program, and discard its unacknowledged writes')
    .addOption(timeoutFlag('time to wait for the switchover', SWITCHOVER_TIMEOUT_MS));
  addAs(move.addHelpText('after', EXAMPLES)).action(
    async (member: number | Address | undefined, { ask, force, timeoutMs, as }: MoveFlags) => {
      const name = typeof member === 'object' ? formatAddress(member) : member;
      const node = ask?.at(-1) ?? (typeof member === 'object' ? member : undefined);
      const verb = force === true ? 'force-move-program' : 'move-program';
      const command = name === undefined ? verb : `${verb} ${name}`;
      const answer = await requestMembers(node, command, timeoutMs, await readCredentials(as));
      if (answer.ok) {
        const { member: primary } = JSON.parse(answer.value) as { readonly member: number };
        return print(`the program runs at member ${primary}\n`);
      }
      standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
      process.exitCode = Exit.Failed;
    },
  );
}
