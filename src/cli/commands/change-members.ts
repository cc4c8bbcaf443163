import type { Command } from 'commander';
import { formatAddress, parseAddress, type Address } from '../../index.js';
import { readCredentials, type Credentials } from '../../keys/credentials.js';
import type { MemberList } from '../../server/members/member-list.js';
import { standardError } from '../../server/common/output.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { addressOf, memberOf, targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped, commandLine, ownCommand } from '../terminal/shell.js';
import { requestMembers } from './members-request.js';

const ANY_NODE = 'client address of any node: it knows the leader (default: 7001)';

const NOTES = `
Nodes obey from the members' machines only, unless started with --allow-remote-members.
Exit codes: 0 done, 1 refused or failed; the text says why.`;

const ADD_EXAMPLES = `
Examples:
  paxosd add 10.0.0.4:7001                      a fourth machine: what to type there is printed
  paxosd add 10.0.0.4:7001 --learner            a copy that doesn't vote; added again without this, it does
  paxosd add 10.0.0.4:7001 --ask 10.0.0.1:7001  from another member's machine

The new node copies the log, and votes as soon as it has caught up; "paxosd members --wait" ends then.${NOTES}`;

const REMOVE_EXAMPLES = `
Examples:
  paxosd remove 2                               member 2 of "paxosd members"
  paxosd remove 10.0.0.2:7001                   the member with this address

The command ends when the others do without it. Switch the machine off only then.${NOTES}`;

const REPLACE_EXAMPLES = `
Examples:
  paxosd replace 2 10.0.0.9:7001                member 2 burnt down: this machine takes its place
  paxosd replace 2 10.0.0.2:7001                the same machine with a new disk

What to type on the new machine is printed. Clients notice nothing; "paxosd members --wait" ends when it is done.${NOTES}`;

const MOVE_EXAMPLES = `
Examples:
  paxosd move 2 10.0.0.9:7001                   member 2 has another address from now on
  paxosd move 2 db-2.example:7001               it goes by a name, so that its address may change

Its data directory stays the same one: stop the node, take the directory along, and start it there. Clients learn where it
is.${NOTES}`;

/** A change may have to wait until the leader can safely log it. */
const DEFAULT_TIMEOUT_MS = 20_000;

interface ChangeFlags extends AsFlag {
  readonly ask?: readonly Address[];
  readonly learner?: true;
  readonly json?: true;
  readonly timeoutMs: number;
}

/** `paxosd add`, `remove`, `replace` and `move`: membership changes. */
export function addMemberChanges(program: Command): void {
  const add = program
    .command('add')
    .summary('add a member to a cluster')
    .description('Adds a member to a running cluster, and says what to type on its machine.')
    .argument('<host:port>', 'where the new node will listen', addressOf('add'))
    .option('--learner', "it follows, and doesn't vote");
  withFlags(add, ADD_EXAMPLES).action(async (address: Address, flags: ChangeFlags) => {
    const wish = `add ${formatAddress(address)}${flags.learner ? ' learner' : ''}`;
    await change(wish, flags, (member, { node, is_here, secured }) =>
      is_here
        ? `member ${member} follows already, and votes as soon as it has caught up\n`
        : joining(member, address, node, secured),
    );
  });
  const remove = program
    .command('remove')
    .summary('remove a member from a cluster')
    .description('Removes a member from a running cluster, and ends when the others do without it.')
    .argument('<member>', 'its id or its address', memberOf('remove'));
  withFlags(remove, REMOVE_EXAMPLES).action(async (member: number | Address, flags: ChangeFlags) => {
    await change(`remove ${nameOf(member)}`, flags, (id) => `member ${id} is removed; its machine can go\n`);
  });
  const replace = program
    .command('replace')
    .summary('have a new machine take the place of a member')
    .description('Adds a member in the place of another one, which leaves as soon as that is safe.')
    .argument('<member>', 'id or address of the member that is to go', memberOf('replace'))
    .argument(
      '<host:port>',
      'where the new node will listen; the address may be the old one',
      addressOf('replace'),
    );
  withFlags(replace, REPLACE_EXAMPLES).action(
    async (member: number | Address, address: Address, flags: ChangeFlags) => {
      const wish = `replace ${nameOf(member)} ${formatAddress(address)}`;
      await change(wish, flags, (id, { node, secured }) => joining(id, address, node, secured));
    },
  );
  const move = program
    .command('move')
    .summary('have a member go by another address')
    .description(
      'Tells a running cluster that a member is to be found at another address, with the same data.',
    )
    .argument('<member>', 'its id or its old address', memberOf('move'))
    .argument('<host:port>', 'where others find it from now on', addressOf('move'));
  withFlags(move, MOVE_EXAMPLES).action(
    async (member: number | Address, address: Address, flags: ChangeFlags) => {
      const wish = `move ${nameOf(member)} ${formatAddress(address)}`;
      await change(wish, flags, (id) => moved(id, address));
    },
  );
}

function withFlags(command: Command, examples: string): Command {
  return addAs(command)
    .option('--ask <host:port>', ANY_NODE, targetOf('--ask'))
    .addOption(timeoutFlag('how long to wait', DEFAULT_TIMEOUT_MS))
    .option('--json', 'print the id of the member as JSON')
    .addHelpText('after', examples);
}

function nameOf(member: number | Address): string {
  return typeof member === 'number' ? String(member) : formatAddress(member);
}

/** Details for the message that confirms a change. */
interface Changed {
  /** The node that responded. */
  readonly node: Address;
  readonly is_here: boolean;
  /** Extra arguments for `init` and `start` if the cluster has a key. */
  readonly secured: readonly string[];
}

async function change(
  wish: string,
  { ask, json, timeoutMs, as }: ChangeFlags,
  describe: (member: number, changed: Changed) => string,
): Promise<void> {
  const credentials = await readCredentials(as);
  const answer = await requestMembers(ask?.at(-1), wish, timeoutMs, credentials);
  if (answer.ok) {
    const { member, is_here = false } = JSON.parse(answer.value) as { member: number; is_here?: true };
    const secured = credentials === undefined ? [] : ['--key', 'cluster.key'];
    if (json) {
      print(`${JSON.stringify({ member })}\n`);
      return;
    }
    const node = await knownPlaceOf(answer.node, credentials);
    print(describe(member, { node, is_here, secured }));
    return;
  }
  standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
  process.exitCode = Exit.Failed;
}

/** Returns the advertised address of a node that may have been contacted over loopback. */
async function knownPlaceOf(node: Address, credentials: Credentials | undefined): Promise<Address> {
  const answer = await requestMembers(node, 'list', DEFAULT_TIMEOUT_MS, credentials);
  if (!answer.ok) return node;
  const { self, members } = JSON.parse(answer.value) as MemberList;
  const own = members.find(({ id }) => id === self);
  return own === undefined ? node : parseAddress(own.address, 'a member');
}

function moved(member: number, address: Address): string {
  const here = formatAddress(address);
  return (
    `member ${member} is expected at ${here} from now on. If it ran elsewhere, stop it, take its data directory there, and start it as ` +
    `before; if it listened on its old address, with --listen ${here}, once\n`
  );
}

/** Returns the instructions for starting the new member. */
function joining(member: number, address: Address, node: Address, secured: readonly string[]): string {
  const directory = `data/member-${member}`;
  const [here, there] = [address, node].map(formatAddress) as [string, string];
  const init = [
    ...ownCommand(),
    'init',
    '--listen',
    here,
    '--join',
    there,
    '--data-dir',
    directory,
    ...secured,
  ];
  const start = [...ownCommand(), 'start', '--data-dir', directory, ...secured];
  return (
    `member ${member} is expected at ${here}. Type there, and start it with the other flags of its fellows, such as --app, or --run, ` +
    `--keep and --front:\n  ${commandLine(init)}\n  ${commandLine(start)}\n`
  );
}
