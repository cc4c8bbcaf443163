import { Option, type Command } from 'commander';
import { readMembership } from '../../core/types/membership.js';
import {
  formatAddress,
  initialise,
  parseAddress,
  type Address,
  type InitialiseOptions,
} from '../../index.js';
import type { Joined, Predecessor } from '../../journal/identity.js';
import { ownCredentials, readCredentials, type Credentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import { isLoopback } from '../../net/common/hosts.js';
import { standardError } from '../../server/common/output.js';
import { noKeyWarning } from '../../server/common/security.js';
import { print } from '../terminal/print.js';
import { asTyped, commandLine, ownCommand } from '../terminal/shell.js';
import { addFolderFlags } from '../arguments/node-flags.js';
import { addressesOf, addressOf, reachableMembers, requireReachable, targetOf } from '../arguments/values.js';
import type { AsFlag } from '../arguments/as.js';
import { CommandFailure } from '../terminal/failure.js';
import { requestMembers } from './members-request.js';

/** Allows for an election in progress. */
const JOIN_TIMEOUT_MS = 10_000;

interface InitFlags extends AsFlag {
  readonly listen: Address;
  readonly address?: Address;
  readonly peers?: readonly Address[];
  readonly join?: readonly Address[];
  readonly dataDir: string;
  readonly key?: string;
  readonly insecure?: true;
}

const EXAMPLES = `
Examples:
  paxosd init --listen 127.0.0.1:7001 --data-dir data/single
  paxosd init --listen 10.0.0.1:7000 --peers 10.0.0.2:7000,10.0.0.3:7000 --data-dir /var/lib/paxosd
  paxosd init --listen 0.0.0.0:7000 --address db-1:7000 --peers db-2:7000,db-3:7000 --data-dir /var/lib/paxosd
  paxosd init --listen 10.0.0.4:7000 --join 10.0.0.1:7000 --data-dir /var/lib/paxosd

Run this once on each node, with the other nodes as --peers. To join a running cluster, first run "paxosd add" or
"paxosd replace", which print the command with --join.
Exit codes: 0 created, 1 failed, 2 usage error, 3 refused, 6 created but the output could not be written.`;

/** `paxosd init`: creates the data directory of a new member. */
export function addInit(program: Command): void {
  const init = program
    .command('init')
    .summary('create the data directory of a new node')
    .description(
      'Create the data directory of a new node, with its identity, its peers and an empty journal. ' +
        'The directory must be empty or absent.',
    )
    .requiredOption(
      '--listen <host:port>',
      'UDP and TCP listen address; the other nodes list it in --peers',
      addressOf('--listen'),
    )
    .option(
      '--address <host:port>',
      'advertised address, if it differs from --listen (for example with 0.0.0.0)',
      addressOf('--address'),
    )
    .option(
      '--peers <host:port,…>',
      'addresses of all other nodes; may be repeated; omit for a single-node cluster',
      addressesOf('--peers'),
    )
    .addOption(
      new Option('--join <host:port>', 'any member of the running cluster to which this node was added')
        .argParser(targetOf('--join'))
        .conflicts('peers'),
    );
  addFolderFlags(init)
    .option('--as <file>', 'credentials file for --join, if the cluster key is not on this machine')
    .addHelpText('after', EXAMPLES)
    .action(async (flags: InitFlags) => {
      const { listen, address: self = listen, peers = [], dataDir, key } = flags;
      const keyring = key === undefined ? undefined : await readKeyring(key);
      const member = flags.join?.at(-1);
      if (member !== undefined) {
        requireReachable(self, flags.address === undefined ? '--listen' : '--address');
        // Prefer the cluster key: a credentials file from the environment may belong to another cluster.
        const hasKey = keyring !== undefined && flags.as === undefined;
        const shown = hasKey ? ownCredentials(keyring) : await readCredentials(flags.as);
        const joined = await invitation(self, member, shown, flags.as);
        await initialise(dataDir, { self, listen, ...joined });
        return print(
          nextSteps(
            flags,
            `the cluster of ${formatAddress(member)}, as member ${joined.joined.id}`,
            'Add the start flags of the other members, such as --app, or --run, --keep and --front.\n',
          ),
        );
      }
      const agents = reachableMembers(self, peers, flags.address === undefined ? '--listen' : '--address');
      await initialise(dataDir, { self, listen, agents });
      const cluster = agents.length === 1 ? 'a single-node cluster' : `a cluster of ${agents.length}`;
      print(nextSteps(flags, cluster, agents.length === 2 ? `${TWO_MEMBERS}\n` : ''));
    });
}

/** Users often expect a two-node cluster to tolerate a failure. */
const TWO_MEMBERS =
  'A two-node cluster tolerates no failure: every request needs both nodes. Use three nodes to tolerate one failure.';

interface Invitation {
  readonly id: number;
  readonly agents: readonly string[];
  readonly cluster?: string;
  readonly before?: readonly Predecessor[];
  readonly membership: unknown;
}

/** Requests the new member's id and initial membership from the running cluster. */
async function invitation(
  self: Address,
  member: Address,
  credentials: Credentials | undefined,
  as: string | undefined,
): Promise<Pick<InitialiseOptions, 'agents' | 'cluster' | 'before'> & { readonly joined: Joined }> {
  const answer = await requestMembers(member, `join ${formatAddress(self)}`, JOIN_TIMEOUT_MS, credentials);
  if (!answer.ok) throw new CommandFailure(asTyped(answer.error, as));
  const response = JSON.parse(answer.value) as Invitation;
  const membership = readMembership(response.membership);
  if (membership === undefined)
    throw new CommandFailure(
      `${formatAddress(member)} runs an incompatible release: cannot parse its membership`,
    );
  const agents = response.agents.map((agent) => parseAddress(agent, '--join'));
  const { cluster, before = [] } = response;
  return { agents, cluster, before, joined: { id: response.id, membership } };
}

function nextSteps(
  { listen, address = listen, dataDir, key, insecure }: InitFlags,
  cluster: string,
  note = '',
): string {
  const secured = key === undefined ? [] : ['--key', key];
  const start = [...ownCommand(), 'start', '--data-dir', dataDir, ...secured];
  if (key === undefined && insecure === undefined && !isLoopback(listen))
    standardError.write(`paxosd: ${noKeyWarning(address)}\n`);
  return (
    `${dataDir} is now the data directory of node ${formatAddress(address)} in ${cluster}.\n` +
    note +
    `Start it with:\n  ${commandLine(start)}\n`
  );
}
