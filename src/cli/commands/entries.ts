import { InvalidArgumentError, type Command } from 'commander';
import type { Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../common/output.js';
import type { Rewritten } from '../../cluster/member-requests.js';
import { printable } from '../../common/logging.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers } from './members-request.js';

const NOTES = `
Run this command on a member's machine, unless the nodes were started with --allow-remote-members.
Exit codes: 0 success, 1 rejected or failed.`;

const REWRITE_EXAMPLES = `
Examples:
  paxosd rewrite 2612                           the entry that "paxosd members" and /readyz report
  paxosd rewrite 2612 --ask 10.0.0.1:7001       send the request through another node

Use this only if the previous version is no longer available. Running that version on one member preserves all responses.${NOTES}`;

const SKIP_EXAMPLES = `
Examples:
  paxosd skip 7                                 the entry that "paxosd status" and /readyz report
  paxosd skip 7 --ask 10.0.0.1:7001             send the request through another node

All members must be running, and the application must have crashed at this entry on the leader three times in a row.
The value remains in the log. Its client receives an error stating that the request had no effect.${NOTES}`;

/** The decision is a log entry, so it has to wait for a majority. */
const DEFAULT_TIMEOUT_MS = 20_000;

interface EntryFlags extends AsFlag {
  readonly ask?: readonly Address[];
  readonly timeoutMs: number;
}

/** `paxosd rewrite` and `skip`: operator decisions about log entries. */
export function addEntryCommands(program: Command): void {
  const rewrite = program
    .command('rewrite')
    .summary('activate an application version whose responses differ')
    .description(
      'Activate the running application version even though its response to a log entry differs from the response that ' +
        'clients received.',
    )
    .argument('<entry>', 'first entry whose response differs', entryNumber);
  withFlags(rewrite, REWRITE_EXAMPLES).action(async (entry: number, flags: EntryFlags) => {
    await decide(`rewrite ${entry}`, flags, (answer) => rewritten(entry, answer as Rewritten));
  });
  const skip = program
    .command('skip')
    .summary('skip a log entry that crashes the application')
    .description(
      'Skip a log entry that crashes the application on every member, so that the cluster can serve requests again.',
    )
    .argument('<entry>', 'entry at which the application crashes', entryNumber);
  withFlags(skip, SKIP_EXAMPLES).action(async (entry: number, flags: EntryFlags) => {
    const at = entry.toLocaleString('en');
    await decide(
      `skip ${entry}`,
      flags,
      () => `entry ${at} is skipped: its client receives an error, and later entries are executed`,
    );
  });
}

/** Parses an entry number. Accepts thousands separators as displayed: 2,612. */
function entryNumber(text: string): number {
  const digits = /^[0-9]{1,3}(,[0-9]{3})+$/.test(text) ? text.replaceAll(',', '') : text;
  if (/^[0-9]{1,15}$/.test(digits)) return Number(digits);
  throw new InvalidArgumentError('Expected an entry number, as shown by "paxosd members".');
}

function withFlags(command: Command, examples: string): Command {
  return addAs(command)
    .option(
      '--ask <host:port>',
      'client address of any node, which redirects to the leader (default: 7001)',
      targetOf('--ask'),
    )
    .addOption(timeoutFlag('request timeout', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', examples);
}

async function decide(
  request: string,
  { ask, timeoutMs, as }: EntryFlags,
  describe: (answer: unknown) => string,
): Promise<void> {
  const answer = await requestMembers(ask?.at(-1), request, timeoutMs, await readCredentials(as));
  if (answer.ok) {
    print(`${describe(JSON.parse(answer.value))}\n`);
    return;
  }
  standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
  process.exitCode = Exit.Failed;
}

function rewritten(entry: number, { version, different }: Rewritten): string {
  const at = entry.toLocaleString('en');
  const count = different.toLocaleString('en');
  const answers = different === 1 ? 'response sent to clients is' : 'responses sent to clients are';
  const lost =
    different === 0
      ? `Responses sent to clients for entry ${at} and later are no longer valid.`
      : `${count} ${answers} no longer valid, starting at entry ${at}.`;
  return `${lost} Version ${printable(version)} is now active.`;
}
