import { Option, type Command } from 'commander';
import { isAccessible } from '../../common/path-errors.js';
import { formatAddress, initialise, OptionError, type Address } from '../../index.js';
import { requireInitialisable } from '../../journal/identity.js';
import { ownCredentials, readCredentials } from '../../keys/credentials.js';
import { makeKeyFile, readKeyring } from '../../keys/key-file.js';
import { refuseUnsafe, whyExposed } from '../../options/unsafe-settings.js';
import { print } from '../terminal/print.js';
import { asTyped, commandLine, ownCommand } from '../terminal/shell.js';
import { addDirectoryFlags } from '../arguments/node-flags.js';
import { addressesOf, addressOf, reachableMembers, targetsOf } from '../arguments/values.js';
import type { AsFlag } from '../arguments/as.js';
import { usesEnvironment } from '../config/environment.js';
import { CommandFailure } from '../terminal/failure.js';
import { acceptInvitation, JOIN_TIMEOUT_MS, runningNodes } from './join.js';
import { requestMembers } from './members-request.js';
import { ownAddress, type AddressFlags, type OwnAddress } from './own-address.js';

interface InitFlags extends AsFlag, AddressFlags {
  readonly peers?: readonly Address[];
  readonly bootstrap?: true;
  readonly dataDir: string;
  readonly key?: string;
  readonly insecure?: true;
  readonly config?: string;
  /** Not a flag: the settings come from variables, which `start --data-dir` or `--config` would disable. */
  readonly uses_environment: boolean;
}

const EXAMPLES = `
Examples:
  paxosd init --config /etc/paxosd/notes.yaml --bootstrap
  paxosd init --listen 127.0.0.1:7001 --data-dir data/single
  paxosd init --listen 10.0.0.1:7000 --peers 10.0.0.2:7000,10.0.0.3:7000 --key cluster.key --data-dir data
  paxosd init --listen 0.0.0.0:7000 --address db-1:7000 --peers db-2:7000,db-3:7000 --key cluster.key --data-dir data
  paxosd init --listen 10.0.0.4:7000 --join 10.0.0.1:7000 --key cluster.key --data-dir data

Run this once with --bootstrap on the first machine; the others need only "paxosd start --join". Alternatively, run it on
each machine with the other nodes as --peers. --join alone follows "paxosd add" or "paxosd replace".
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
    .option(
      '--listen <host:port>',
      "UDP and TCP listen address; the other nodes list it in --peers (default with --join: this machine's address)",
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
      new Option('--join <host:port,…>', 'members of the running cluster to which this node was added')
        .argParser(targetsOf('--join'))
        .conflicts('peers'),
    )
    .addOption(
      new Option(
        '--bootstrap',
        'create a cluster that other nodes will join, and the --key file if it is missing; ' +
          'with --join, this node must be first in the list and no other may be running',
      ).conflicts('peers'),
    );
  addDirectoryFlags(init)
    .option('--as <file>', 'credentials file for --join, if the cluster key is not on this machine')
    .addHelpText('after', EXAMPLES)
    .action(async (parsed: Omit<InitFlags, 'uses_environment'>) => {
      const flags = { ...parsed, uses_environment: usesEnvironment(init) };
      if (flags.bootstrap) return bootstrap(flags);
      if (flags.join !== undefined) return join(flags);
      if (flags.listen !== undefined) return found(flags, flags.listen);
      init.error("error: required option '--listen <host:port>' not specified", {
        code: 'commander.missingMandatoryOptionValue',
      });
    });
}

/** Creates one founding member of a cluster with a fixed initial member list. */
async function found(flags: InitFlags, listen: Address): Promise<void> {
  const { address: self = listen, peers = [], dataDir, key } = flags;
  if (key !== undefined) await readKeyring(key);
  const agents = reachableMembers(self, peers, flags.address === undefined ? '--listen' : '--address');
  refuseUnsafe(whyExposed(flags, listen));
  await initialise(dataDir, { self, listen, agents });
  const cluster = agents.length === 1 ? 'a single-node cluster' : `a cluster of ${agents.length}`;
  print(nextSteps(flags, self, cluster, agents.length === 2 ? `${TWO_MEMBERS}\n` : ''));
}

/** Creates the only member of a new cluster, which the others then join. */
async function bootstrap(flags: InitFlags): Promise<void> {
  const { dataDir, key } = flags;
  if (flags.join === undefined && flags.listen === undefined) {
    throw new OptionError(
      "--bootstrap: requires --listen, or a --join list that includes this machine's address",
    );
  }
  const { self, listen, others } = await requireOwnAddress(flags);
  // Otherwise the same command on each machine would create several clusters behind one load balancer.
  const [first] = flags.join ?? [];
  if (first !== undefined && others.includes(first)) {
    throw new OptionError(
      `--bootstrap: only the first node of the --join list, ${formatAddress(first)}, creates the cluster, and this is ` +
        `${formatAddress(self)}. Run "paxosd start" here, or reorder the list on all machines`,
    );
  }
  const [running] = await runningNodes(others);
  if (running !== undefined) {
    throw new CommandFailure(
      `cannot create a cluster: a node already runs at ${formatAddress(running)}. ` +
        'Run "paxosd start" with --join to add this machine to that cluster',
    );
  }
  await requireInitialisable(dataDir);
  const is_new_key = key !== undefined && !isAccessible(key);
  if (key !== undefined) await (is_new_key ? makeKeyFile(key) : readKeyring(key));
  await initialise(dataDir, { self, listen, agents: [self], awaits_voter: others.length > 0 });
  const note = is_new_key ? `Created the cluster key ${key}. Copy it to the other machines.\n` : '';
  print(nextSteps(flags, self, 'a new cluster', note));
}

/** Creates the directory of a member that `paxosd add` or `paxosd replace` has registered. */
async function join(flags: InitFlags): Promise<void> {
  const { dataDir, key, as } = flags;
  const keyring = key === undefined ? undefined : await readKeyring(key);
  const own = await requireOwnAddress(flags);
  // Prefer the cluster key: a credentials file from the environment may belong to another cluster.
  const credentials =
    keyring !== undefined && as === undefined ? ownCredentials(keyring) : await readCredentials(as);
  let error = `--join: ${formatAddress(own.self)} is this node's own address; name a running member`;
  for (const member of own.others.toReversed()) {
    const response = await requestMembers(
      member,
      `join ${formatAddress(own.self)}`,
      JOIN_TIMEOUT_MS,
      credentials,
    );
    if (response.ok) {
      const id = await acceptInvitation(dataDir, own, response.value);
      const note = 'Add the start flags of the other members, such as --app, or --run, --keep and --front.\n';
      const cluster = `the cluster of ${formatAddress(member)}, as member ${id}`;
      print(nextSteps(flags, own.self, cluster, flags.config === undefined ? note : ''));
      return;
    }
    ({ error } = response);
    if (response.is_refused) break;
  }
  throw new CommandFailure(asTyped(error, as));
}

async function requireOwnAddress(flags: InitFlags): Promise<OwnAddress> {
  const own = await ownAddress(flags);
  if (typeof own === 'string') throw new CommandFailure(`cannot determine this node's address: ${own}`);
  // With --as, the cluster has a key, and rejects a node that lacks it.
  if (flags.as === undefined) refuseUnsafe(whyExposed(flags, own.listen));
  return own;
}

/** Users often expect a two-node cluster to tolerate a failure. */
const TWO_MEMBERS =
  'A two-node cluster tolerates no failure: every request needs both nodes. Use three nodes to tolerate one failure.';

function nextSteps(
  { dataDir, key, insecure, config, uses_environment }: InitFlags,
  address: Address,
  cluster: string,
  note: string,
): string {
  const secured = [...(key === undefined ? [] : ['--key', key]), ...(insecure ? ['--insecure'] : [])];
  const settings = config === undefined ? ['--data-dir', dataDir, ...secured] : ['--config', config];
  const start = [...ownCommand(), 'start', ...(uses_environment ? secured : settings)];
  return (
    `${dataDir} is now the data directory of node ${formatAddress(address)} in ${cluster}.\n` +
    note +
    `Start it with:\n  ${commandLine(start)}\n`
  );
}
