import { InvalidArgumentError, type Command } from 'commander';
import type { Address } from '../../index.js';
import { readCredentials } from '../../keys/credentials.js';
import { standardError } from '../../server/common/output.js';
import type { Rewritten } from '../../server/members/member-requests.js';
import { printable } from '../../common/logging.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers } from './members-request.js';

const NOTES = `
Nodes obey from the members' machines only, unless started with --allow-remote-members.
Exit codes: 0 done, 1 refused or failed; the text says why.`;

const REWRITE_EXAMPLES = `
Examples:
  paxosd rewrite 2612                           the entry that "paxosd members" and /readyz name
  paxosd rewrite 2612 --ask 10.0.0.1:7001       from elsewhere: any living node knows the leader

Use it only if nobody has the program that answered before: one member with that program saves every answer.${NOTES}`;

const SKIP_EXAMPLES = `
Examples:
  paxosd skip 7                                 the entry that "paxosd status" and /readyz name
  paxosd skip 7 --ask 10.0.0.1:7001             from elsewhere: any living node knows the leader

All members have to run, and the application has to have died at the entry on the leader, three times in a row. The value stays in
the log; the client that sent it is told that nothing came of it.${NOTES}`;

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
    .summary('have a new version of the application answer, though it takes answers back')
    .description(
      'Has the version of the application that runs now answer clients, although it answers an entry of the log otherwise than clients ' +
        'were told.',
    )
    .argument('<entry>', 'the first entry that it answers otherwise', entryNumber);
  withFlags(rewrite, REWRITE_EXAMPLES).action(async (entry: number, flags: EntryFlags) => {
    await decide(`rewrite ${entry}`, flags, (answer) => rewritten(entry, answer as Rewritten));
  });
  const skip = program
    .command('skip')
    .summary('pass over a value that ends the application')
    .description(
      'Has no application execute an entry of the log that ends it on every member, so that clients are answered again.',
    )
    .argument('<entry>', 'the entry at which the application dies', entryNumber);
  withFlags(skip, SKIP_EXAMPLES).action(async (entry: number, flags: EntryFlags) => {
    const at = entry.toLocaleString('en');
    await decide(
      `skip ${entry}`,
      flags,
      () =>
        `entry ${at} is passed over: its client is told that nothing came of it, and those behind it are answered`,
    );
  });
}

/** Parses an entry number. Accepts thousands separators as displayed: 2,612. */
function entryNumber(text: string): number {
  const digits = /^[0-9]{1,3}(,[0-9]{3})+$/.test(text) ? text.replaceAll(',', '') : text;
  if (/^[0-9]{1,15}$/.test(digits)) return Number(digits);
  throw new InvalidArgumentError('Write the number of an entry, as "paxosd members" shows it.');
}

function withFlags(command: Command, examples: string): Command {
  return addAs(command)
    .option(
      '--ask <host:port>',
      'client address of any node: it knows the leader (default: 7001)',
      targetOf('--ask'),
    )
    .addOption(timeoutFlag('how long to wait', DEFAULT_TIMEOUT_MS))
    .addHelpText('after', examples);
}

async function decide(
  wish: string,
  { ask, timeoutMs, as }: EntryFlags,
  describe: (answer: unknown) => string,
): Promise<void> {
  const answer = await requestMembers(ask?.at(-1), wish, timeoutMs, await readCredentials(as));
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
  const answers =
    different === 1 ? "answer that clients were given doesn't" : "answers that clients were given don't";
  const lost =
    different === 0
      ? `What clients were told about entry ${at} and later ones doesn't count any more.`
      : `${count} ${answers} hold any more, from entry ${at} on.`;
  return `${lost} Version ${printable(version)} answers now.`;
}
