import { setTimeout as pause } from 'node:timers/promises';
import { InvalidArgumentError, type Command } from 'commander';
import type { Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../common/output.js';
import type { Rewritten, Skipped } from '../../cluster/member-requests.js';
import { printable } from '../../common/logging.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { entryNumber, targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers } from './members-request.js';

const NOTES = `
Run this command on a member's machine, unless the nodes were started with --allow-remote-members.
Exit codes: 0 success, 1 rejected or failed.`;

const ACCEPT_EXAMPLES = `
Examples:
  paxosd accept-version 3f2a91c0                the version that "paxosd members" and /readyz report
  paxosd accept-version v2 --ask 10.0.0.1:7001  once a member runs --app-version v2

Review the differences in "paxosd members" first: a version whose load misreads the snapshot loses data at the cutover.
The acceptance ends with the next cutover.${NOTES}`;

const REWRITE_EXAMPLES = `
Examples:
  paxosd rewrite 2612                           the entry that "paxosd status" and /readyz report
  paxosd rewrite 2612 --ask 10.0.0.1:7001       send the request through another node

Use this only if the previous version, or the node that led last, is no longer available.
Running that version on one member, or starting that node, preserves all responses.${NOTES}`;

const SKIP_EXAMPLES = `
Examples:
  paxosd skip 7                                 the entry that "paxosd status" and /readyz report
  paxosd skip 7 --ask 10.0.0.1:7001             send the request through another node

All members must be running, and the application must have crashed at this entry on the leader three times in a row.
The entry remains in the log, but the application never receives it. If it is a request, its client receives an error.
After a crash, a removal or a restore, the nodes may be unable to prove that no client has received a response.
The command then requires --accept-loss.${NOTES}`;

/** The decision is a log entry, so it has to wait for a majority. */
const DEFAULT_TIMEOUT_MS = 20_000;

const LEADER_POLL_MS = 200;

interface EntryFlags extends AsFlag {
  readonly ask?: readonly Address[];
  readonly timeoutMs: number;
}

/** `paxosd accept-version`, `rewrite` and `skip`: operator decisions about the application. */
export function addEntryCommands(program: Command): void {
  const accept = program
    .command('accept-version')
    .summary('allow the cutover to a version that responds differently')
    .description(
      'Let an application version become active although its responses differ from those of the active version. ' +
        'Earlier responses stay valid.',
    )
    .argument('<version>', 'name of the new version', versionName);
  withFlags(accept, ACCEPT_EXAMPLES).action(async (version: string, flags: EntryFlags) => {
    const text = `version ${version} is accepted, and becomes active once a majority runs it`;
    await decide(`accept-version ${version}`, flags, () => text);
  });
  const rewrite = program
    .command('rewrite')
    .summary('accept a version or a state that contradicts earlier responses')
    .description(
      'Activate the running application version even though its response to a log entry differs from the response that ' +
        "clients received. If no node has the state that clients saw, accept the leader's state instead.",
    )
    .argument('<entry>', 'first entry at which the response or the state differs', entryNumber);
  withFlags(rewrite, REWRITE_EXAMPLES).action(async (entry: number, flags: EntryFlags) => {
    await decide(`rewrite ${entry}`, flags, (answer) => rewritten(entry, answer as Rewritten));
  });
  const skip = program
    .command('skip')
    .summary('skip a log entry that crashes the application')
    .description(
      'Skip a log entry that crashes the application on every member, so that the cluster can serve requests again.',
    )
    .argument('<entry>', 'entry at which the application crashes', entryNumber)
    .option(
      '--accept-loss <entry>',
      'skip this entry although a client may have received a response to it',
      entryNumber,
    );
  withFlags(skip, SKIP_EXAMPLES).action(
    async (entry: number, flags: EntryFlags & { readonly acceptLoss?: number }) => {
      const { acceptLoss: lost } = flags;
      if (lost !== undefined && lost !== entry) {
        skip.error(`--accept-loss: expected the skipped entry, ${entry}`);
      }
      const request = `skip ${entry}${lost === undefined ? '' : ' accept-loss'}`;
      await decide(request, flags, (answer) => skipped(answer as Skipped));
    },
  );
}

function skipped({ entry, discarded }: Skipped): string {
  const what = discarded === undefined ? 'it' : printable(discarded);
  return `entry ${entry.toLocaleString('en')} is skipped: the application never receives ${what}, and later entries are executed`;
}

function versionName(text: string): string {
  if (/^[^\p{C}\p{Z}]{1,200}$/u.test(text)) return text;
  throw new InvalidArgumentError('Expected the name of a version, as shown by "paxosd members".');
}

function withFlags(command: Command, examples: string): Command {
  return addAs(command)
    .option(
      '--ask <host:port>',
      'client address of any node, which redirects to the leader (default: 7001)',
      targetOf('--ask'),
    )
    .addOption(timeoutFlag('timeout for finding a leader, and for its response', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', examples);
}

async function decide(
  request: string,
  { ask, timeoutMs, as }: EntryFlags,
  describe: (answer: unknown) => string,
): Promise<void> {
  const credentials = await readCredentials(as);
  const end_ms = performance.now() + timeoutMs;
  let answer = await requestMembers(ask?.at(-1), request, timeoutMs, credentials);
  // A crashing application makes the leadership rotate.
  while (!answer.ok && answer.is_leaderless === true && performance.now() < end_ms) {
    await pause(LEADER_POLL_MS);
    answer = await requestMembers(ask?.at(-1), request, timeoutMs, credentials);
  }
  if (answer.ok) {
    print(`${describe(JSON.parse(answer.value))}\n`);
    return;
  }
  standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
  process.exitCode = Exit.Failed;
}

function rewritten(entry: number, { version, different, is_rebuilding }: Rewritten): string {
  if (is_rebuilding) {
    return 'The leader is setting its state aside and rebuilding it from the log. "paxosd status" shows the result.';
  }
  const at = entry.toLocaleString('en');
  const count = different.toLocaleString('en');
  const answers = different === 1 ? 'response sent to clients is' : 'responses sent to clients are';
  const lost =
    different === 0
      ? `Responses sent to clients for entry ${at} and later are no longer valid.`
      : `${count} ${answers} no longer valid, starting at entry ${at}.`;
  return `${lost} Version ${printable(version)} is now active.`;
}
