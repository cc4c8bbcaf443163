/** `start --auto-init`: executes the rule of `cluster/members/founding.ts` before the node starts. */
import { setTimeout as pause } from 'node:timers/promises';
import { timelinesOf } from '../../backup/continuous/layout.js';
import { nextFoundingStep, type EmptyNode } from '../../cluster/members/founding.js';
import { isMarkerKey } from '../../cluster/tiebreaker/claim.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { compareAddresses } from '../../core/types/address.js';
import { MAX_AGENTS } from '../../core/types/limits.js';
import { formatAddress, initialise, OptionError, type Address } from '../../index.js';
import { requireInitialisable } from '../../journal/identity.js';
import { ensureVolumeId } from '../../journal/volume-id.js';
import { ownCredentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import { isLoopback } from '../../net/common/hosts.js';
import { openStore } from '../../object-store/open-store.js';
import { requireReachable } from '../arguments/values.js';
import { pollNode, servePolls } from './auto-init-poll.js';
import { hasIdentity, type JoinFlags } from './join.js';
import { ownAddress } from './own-address.js';

const POLL_INTERVAL_MS = 250;

/** Listing a bucket costs money, and a problem there usually lasts until an operator acts. */
const STORE_RETRY_MS = 10_000;

export interface AutoInitFlags extends JoinFlags {
  readonly autoInit?: true;
  readonly tiebreaker?: string | true;
}

interface Context {
  readonly flags: AutoInitFlags;
  /** The `--join` list, in the order of member ids. */
  readonly agents: readonly Address[];
  /** The URLs of the backup and the tiebreaker. */
  readonly stores: readonly string[];
  readonly log: Log;
  /** Logs the reason if it is new, and pauses. */
  readonly wait: (reason: string, duration_ms?: number) => Promise<void>;
}

/** Throws an OptionError unless the `--join` list can become the member list of a cluster. */
export function checkAutoInit({ autoInit, join = [] }: AutoInitFlags): void {
  if (!autoInit) return;
  if (join.length === 0) {
    throw new OptionError('--auto-init: requires --join with the addresses of all nodes');
  }
  if (join.length > MAX_AGENTS) {
    throw new OptionError(`--join: a cluster has at most ${MAX_AGENTS} members, not ${join.length}`);
  }
  const twice = join.map(formatAddress).find((name, i, names) => names.indexOf(name) < i);
  if (twice !== undefined) throw new OptionError(`--join: ${twice} is listed twice`);
  for (const node of join) requireReachable(node, '--join');
  if (join.some(isLoopback) && !join.every(isLoopback)) {
    throw new OptionError(
      '--join: loopback and other addresses are mixed; give every node the address of its network interface',
    );
  }
}

/**
 * Resolves when the data directory is initialized, or when a cluster exists that this node must join instead.
 */
export async function autoInit(
  flags: AutoInitFlags,
  backup_url: string | undefined,
  log: Log,
): Promise<void> {
  if (!flags.autoInit) return;
  let reported = '';
  const wait: Context['wait'] = (reason, duration_ms = POLL_INTERVAL_MS) => {
    if (reason !== reported) log('warn', 'auto-init-waits', `waiting to create the cluster: ${reason}`);
    reported = reason;
    return pause(duration_ms);
  };
  const agents = (flags.join ?? []).toSorted(compareAddresses);
  const stores = [backup_url, flags.tiebreaker].filter((url) => typeof url === 'string');
  const context = { flags, agents, stores, log, wait };
  const own = await findOwnEntry(context);
  if (own === undefined) return;
  if (agents.length === 1) {
    throw new OptionError(
      '--auto-init: --join lists only this node, so a lost volume would look like a first start. List all nodes. ' +
        'For a single node, run "paxosd init --bootstrap" once, and remove both flags',
    );
  }
  if (flags.learner) {
    throw new OptionError('--learner: with --auto-init, all listed nodes vote. Remove this one from --join');
  }
  await found(context, own.self, own.listen);
}

/**
 * Finds this node in the list. In a container its name may resolve only later, so a node that seems unlisted
 * repeats the search. Resolves to undefined once a cluster exists.
 */
async function findOwnEntry(context: Context): Promise<{ self: Address; listen: Address } | undefined> {
  const { flags, agents, wait } = context;
  while (!hasIdentity(flags.dataDir)) {
    const own = await ownAddress(flags);
    if (typeof own === 'string') {
      await wait(own);
      continue;
    }
    const self = agents.find((agent) => !own.others.includes(agent));
    if (self !== undefined) return { self, listen: own.listen };

    const credentials = flags.key === undefined ? undefined : ownCredentials(await readKeyring(flags.key));
    const responses = await Promise.all(agents.map((agent) => pollNode(agent, credentials)));
    if (responses.some(({ state }) => state === 'running')) break;
    await wait(
      `this node, ${formatAddress(own.self)}, is not in the --join list. It joins once a listed node runs with the same --key file`,
    );
  }
  return undefined;
}

async function found(context: Context, self: Address, listen: Address): Promise<void> {
  const { flags, agents, stores, log, wait } = context;
  const { dataDir, key } = flags;
  const keyring = key === undefined ? undefined : await readKeyring(key);
  const credentials = keyring && ownCredentials(keyring);
  // A directory without an identity may still have a journal or snapshots, and must then not be reported as
  // empty.
  await requireInitialisable(dataDir);
  const volume = await ensureVolumeId(dataDir);
  const members = agents.map(formatAddress);
  let own: EmptyNode = { state: 'empty', self: formatAddress(self), members, volume, proposal: [] };
  const stopServing = await servePolls(listen, keyring, () => own);
  try {
    // `paxosd restore` may create the identity while this process waits.
    while (!hasIdentity(dataDir)) {
      const polls = agents.map((agent) =>
        agent === self ? Promise.resolve(own) : pollNode(agent, credentials),
      );
      const step = nextFoundingStep(own, await Promise.all(polls));
      switch (step.action) {
        case 'join':
          return;
        case 'wait':
          await wait(step.reason);
          break;
        case 'propose': {
          const problem = await problemInStores(stores);
          if (problem === undefined) own = { ...own, proposal: step.founders };
          else await wait(problem, STORE_RETRY_MS);
          break;
        }
        case 'initialise':
          // The volume ids are random, and the same for all founders.
          await initialise(dataDir, {
            self,
            listen,
            agents,
            founders: step.founders,
            nonce: step.founders[0],
          });
          log('info', 'auto-init', `initialized ${dataDir} for the new cluster of ${members.join(', ')}`);
          return;
      }
    }
  } finally {
    await stopServing();
  }
}

/** If all volumes are lost or unmounted, only the stores show that a cluster has existed. */
export async function problemInStores(urls: readonly string[]): Promise<string | undefined> {
  for (const url of urls) {
    try {
      const { objects } = await openStore(url).list('');
      const has_backup = timelinesOf(objects).length > 0;
      if (!has_backup && !objects.some(({ key }) => isMarkerKey(key))) continue;
      return (
        `all data directories are empty, but ${url} has the ${has_backup ? 'backup' : 'tiebreaker record'} of an ` +
        'earlier cluster. Check that the volumes are mounted. If they are lost, run "paxosd restore" on one node. ' +
        'An unrelated cluster needs its own URL'
      );
    } catch (error) {
      return `cannot check ${url} for an earlier cluster: ${describeError(error)}`;
    }
  }
  return undefined;
}
