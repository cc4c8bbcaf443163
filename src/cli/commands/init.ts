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

Run it once on each node, each time with the other nodes as --peers. To a cluster that runs already a node is added by
"paxosd add" or "paxosd replace", which print the line with --join.
Exit codes: 0 made, 1 failed, 2 wrong usage, 3 refused, 6 made but could not be printed.`;

/** `paxosd init`: creates the data directory of a new member. */
export function addInit(program: Command): void {
  const init = program
    .command('init')
    .summary('make the data directory of a new node')
    .description(
      'Makes the data directory of a new node: who it is, who its peers are, and an empty journal. ' +
        'Refuses a directory that holds anything.',
    )
    .requiredOption(
      '--listen <host:port>',
      "the node's own address and port, for UDP and TCP; the same in its peers' --peers",
      addressOf('--listen'),
    )
    .option(
      '--address <host:port>',
      'where the others find it, if that differs: listen on 0.0.0.0 and name the machine here',
      addressOf('--address'),
    )
    .option(
      '--peers <host:port,…>',
      'all other nodes of the cluster, may be repeated; none for a cluster of one',
      addressesOf('--peers'),
    )
    .addOption(
      new Option('--join <host:port>', 'any member of a running cluster, to which this node was added')
        .argParser(targetOf('--join'))
        .conflicts('peers'),
    );
  addFolderFlags(init)
    .option('--as <file>', 'with --join: client file, for a cluster with a key, if its key is not here')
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
          whatNext(
            flags,
            `the cluster of ${formatAddress(member)}, as member ${joined.joined.id}`,
            'It needs the other flags of its fellows, too, such as --app, or --run, --keep and --front.\n',
          ),
        );
      }
      const agents = reachableMembers(self, peers, flags.address === undefined ? '--listen' : '--address');
      await initialise(dataDir, { self, listen, agents });
      const cluster = agents.length === 1 ? 'a cluster of its own' : `a cluster of ${agents.length}`;
      print(whatNext(flags, cluster, agents.length === 2 ? `${TWO_MEMBERS}\n` : ''));
    });
}

/** Users often expect a two-node cluster to tolerate a failure. */
const TWO_MEMBERS =
  'Two nodes survive no loss: both are needed for every answer. A third node makes a cluster that survives one.';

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
  const said = JSON.parse(answer.value) as Invitation;
  const membership = readMembership(said.membership);
  if (membership === undefined)
    throw new CommandFailure(`${formatAddress(member)} runs a release that this one doesn't understand`);
  const agents = said.agents.map((agent) => parseAddress(agent, '--join'));
  const { cluster, before = [] } = said;
  return { agents, cluster, before, joined: { id: said.id, membership } };
}

function whatNext(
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
