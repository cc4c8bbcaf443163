import type { Command } from 'commander';
import { formatAddress, parseAddress, type Address } from '../../index.js';
import { readCredentials, type Credentials } from '../../keys/credentials.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import { standardError } from '../../common/output.js';
import { addAs, timeoutFlag, type AsFlag } from '../arguments/as.js';
import { addressOf, memberOf, targetOf } from '../arguments/values.js';
import { Exit } from '../terminal/failure.js';
import { print } from '../terminal/print.js';
import { asTyped, commandLine, ownCommand } from '../terminal/shell.js';
import { requestMembers } from './members-request.js';
import { SWITCHOVER_TIMEOUT_MS } from './move-program.js';
import { startArguments } from './start-line.js';

const ANY_NODE = 'client address of any node, which redirects to the leader (default: 7001)';

const NOTES = `
Run this command on a member's machine, unless the nodes were started with --allow-remote-members.
Exit codes: 0 success, 1 rejected or failed.`;

const ADD_EXAMPLES = `
Examples:
  paxosd add 10.0.0.4:7001                      add a fourth machine and print its start command
  paxosd add 10.0.0.4:7001 --learner            add a non-voting member; repeat without --learner to promote it
  paxosd add 10.0.0.4:7001 --ask 10.0.0.1:7001  send the request through another node

The new node copies the log and becomes a voter once it has caught up. "paxosd members --wait" waits for that.${NOTES}`;

const REMOVE_EXAMPLES = `
Examples:
  paxosd remove 2                               member 2 of "paxosd members"
  paxosd remove 10.0.0.2:7001                   the member with this address

The command returns when the removal has taken effect. Do not shut the machine down before that.${NOTES}`;

const REPLACE_EXAMPLES = `
Examples:
  paxosd replace 2 10.0.0.9:7001                replace failed member 2 with a new machine
  paxosd replace 2 10.0.0.2:7001                the same machine with a new disk

The command prints the start command for the new machine. Clients are not interrupted.
"paxosd members --wait" waits until the replacement is complete.${NOTES}`;

const MOVE_EXAMPLES = `
Examples:
  paxosd move 2 10.0.0.9:7001                   change the address of member 2
  paxosd move 2 db-2.example:7001               use a host name, so that the IP address can change

The member keeps its data directory: stop the node, move the directory, and start the node at the new address.
Clients discover the new address automatically.${NOTES}`;

/** The flag with which `paxosd@NAME.service` starts a node. */
const SERVICE_CONFIG = /^--config=\/etc\/paxosd\/([\w-]+)\.yaml$/;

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
    .description('Add a member to a running cluster and print the command that starts it.')
    .argument('<host:port>', 'address of the new node', addressOf('add'))
    .option('--learner', 'add a non-voting member');
  withFlags(add, ADD_EXAMPLES, DEFAULT_TIMEOUT_MS).action(async (address: Address, flags: ChangeFlags) => {
    const request = `add ${formatAddress(address)}${flags.learner ? ' learner' : ''}`;
    await change(request, flags, (member, changed) =>
      changed.is_here
        ? `member ${member} is already a learner and becomes a voter once it has caught up\n`
        : joining(member, address, changed),
    );
  });
  const remove = program
    .command('remove')
    .summary('remove a member from a cluster')
    .description('Remove a member from a running cluster and wait until the removal has taken effect.')
    .argument('<member>', 'member id or address', memberOf('remove'));
  withFlags(remove, REMOVE_EXAMPLES).action(async (member: number | Address, flags: ChangeFlags) => {
    await change(
      `remove ${nameOf(member)}`,
      flags,
      (id) => `member ${id} is removed; its machine can be shut down\n`,
    );
  });
  const replace = program
    .command('replace')
    .summary('replace a member with a new node')
    .description('Add a new member and remove the old one as soon as that is safe.')
    .argument('<member>', 'id or address of the member to replace', memberOf('replace'))
    .argument('<host:port>', 'address of the new node; may equal the old address', addressOf('replace'));
  withFlags(replace, REPLACE_EXAMPLES).action(
    async (member: number | Address, address: Address, flags: ChangeFlags) => {
      const request = `replace ${nameOf(member)} ${formatAddress(address)}`;
      await change(request, flags, (id, changed) => joining(id, address, changed));
    },
  );
  const move = program
    .command('move')
    .summary('change the address of a member')
    .description('Change the address of a member of a running cluster. The member keeps its data.')
    .argument('<member>', 'member id or old address', memberOf('move'))
    .argument('<host:port>', 'new address', addressOf('move'));
  withFlags(move, MOVE_EXAMPLES).action(
    async (member: number | Address, address: Address, flags: ChangeFlags) => {
      const request = `move ${nameOf(member)} ${formatAddress(address)}`;
      await change(request, flags, (id) => moved(id, address));
    },
  );
}

/** Every change but `add` begins with a switchover if the member is the primary. */
function withFlags(
  command: Command,
  examples: string,
  timeout_ms = SWITCHOVER_TIMEOUT_MS + DEFAULT_TIMEOUT_MS,
): Command {
  return addAs(command)
    .option('--ask <host:port>', ANY_NODE, targetOf('--ask'))
    .addOption(timeoutFlag('request timeout', timeout_ms))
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
  /** The start flags of that node; undefined if it does not report them. */
  readonly start: readonly string[] | undefined;
  readonly has_key: boolean;
}

async function change(
  request: string,
  { ask, json, timeoutMs, as }: ChangeFlags,
  describe: (member: number, changed: Changed) => string,
): Promise<void> {
  const credentials = await readCredentials(as);
  const answer = await requestMembers(ask?.at(-1), request, timeoutMs, credentials);
  if (answer.ok) {
    const {
      member,
      is_here = false,
      start,
    } = JSON.parse(answer.value) as { member: number; is_here?: true; start?: string[] };
    if (json) {
      print(`${JSON.stringify({ member })}\n`);
      return;
    }
    const node = await advertisedAddressOf(answer.node, credentials);
    print(describe(member, { node, is_here, start, has_key: credentials !== undefined }));
    return;
  }
  standardError.write(`paxosd: ${asTyped(answer.error, as)}\n`);
  process.exitCode = Exit.Failed;
}

/** Returns the advertised address of a node that may have been contacted over loopback. */
async function advertisedAddressOf(node: Address, credentials: Credentials | undefined): Promise<Address> {
  const answer = await requestMembers(node, 'list', DEFAULT_TIMEOUT_MS, credentials);
  if (!answer.ok) return node;
  const { self, members } = JSON.parse(answer.value) as MemberList;
  const own = members.find(({ id }) => id === self);
  return own === undefined ? node : parseAddress(own.address, 'a member');
}

function moved(member: number, address: Address): string {
  const here = formatAddress(address);
  return (
    `member ${member} is expected at ${here} from now on. ` +
    'If it is on another machine, stop it, move its data directory there, and start it with ' +
    `the same flags. If it listened on its old address, add --listen ${here} for the first start.\n`
  );
}

/** Returns the instructions for starting the new member. */
function joining(id: number, address: Address, { node: model, start, has_key }: Changed): string {
  // A leader without these flags has its settings in variables, which a suggested --data-dir would disable.
  if (start?.some((flag) => /^--(data-dir|config)=/.test(flag)) === false) {
    return (
      `member ${id} is expected at ${formatAddress(address)}. Start it with an empty data directory, and with the ` +
      'command, key and PAXOSD_ variables of the other nodes. Adapt any variable that has the address of one node, ' +
      `and include ${formatAddress(model)} in PAXOSD_JOIN.\n`
    );
  }
  const name = start?.map((flag) => SERVICE_CONFIG.exec(flag)?.[1]).find((one) => one !== undefined);
  if (name !== undefined && address.address !== model.address) {
    return (
      `member ${id} is expected at ${formatAddress(address)}. Install paxosd and the program there, and run this there as root:\n` +
      `  ${commandLine(['ssh', `root@${model.address}`])} paxosd setup ${name} --export | paxosd setup ${name} --import -\n`
    );
  }
  const flags = start ?? (has_key ? ['--key=cluster.key'] : []);
  const command = commandLine([...ownCommand(), 'start', ...startArguments(flags, { id, address, model })]);
  const preparation =
    start === undefined
      ? 'Add the flags of the other members, such as --app, or --run, --keep and --front, and run there'
      : 'Install the same program and key there, and the configuration file if there is one. With an empty data directory, run';
  return `member ${id} is expected at ${formatAddress(address)}. ${preparation}:\n  ${command}\n`;
}
