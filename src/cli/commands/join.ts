import { once } from 'node:events';
import { statSync } from 'node:fs';
import { createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Log } from '../../common/logging.js';
import { readMembership } from '../../core/types/membership.js';
import { formatAddress, initialise, OptionError, parseAddress, type Address } from '../../index.js';
import { requireInitialisable, type Predecessor } from '../../journal/identity.js';
import { identityPath } from '../../journal/segment.js';
import { ownCredentials, type Credentials } from '../../keys/credentials.js';
import { readKeyring } from '../../keys/key-file.js';
import { listenError } from '../../net/common/listen-error.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import { CommandFailure } from '../terminal/failure.js';
import { asTyped } from '../terminal/shell.js';
import { requestMembers, type MembersResponse } from './members-request.js';
import { ownAddress, type AddressFlags, type OwnAddress } from './own-address.js';
import { isIPv6 } from 'node:net';
import { systemLookup } from '../../net/agents/peer-resolver.js';
import { isLoopback } from '../../net/common/hosts.js';

/** A running node lists the members within milliseconds, and a lost machine may drop packets silently. */
const LIST_TIMEOUT_MS = 3_000;

/** Allows for an election in progress, and for the commit of the new member list. */
export const JOIN_TIMEOUT_MS = 20_000;

const RETRY_MS = 500;

/**
 * A refusal with no visible cause may be a lost race with another new node, or a member whose release the
 * leader does not know yet. It is final after this many attempts.
 */
const MAX_REFUSALS = 10;

const BEFORE_FIRST_START =
  'If the cluster does not exist yet, run "paxosd init --bootstrap" on the first machine';

/**
 * With `--auto-init`, a node only joins after it has seen a member, and then no longer takes part in a first
 * start.
 */
const AFTER_AUTO_INIT =
  'This node has seen an existing cluster, so --auto-init does not create one. Start a member that has its data. ' +
  'If all data is lost, restart this node and the other waiting ones; they then create a new, empty cluster';

export interface JoinFlags extends AddressFlags {
  readonly dataDir: string;
  readonly key?: string;
  readonly learner?: true;
  readonly autoInit?: true;
}

/** Why an attempt failed. `is_refusal` marks a cause that waiting may not remove. */
interface JoinFailure {
  readonly waiting: string;
  readonly is_refusal?: true;
}

/** The leader's response to `join`. */
interface Invitation {
  readonly id: number;
  readonly agents: readonly string[];
  readonly cluster?: string;
  readonly nonce?: string;
  readonly before?: readonly Predecessor[];
  readonly membership: unknown;
}

/**
 * `start --join`: if the data directory has no identity, adds this node to the cluster and initializes the
 * directory. Waits while the cluster is unreachable or busy. Each step can be repeated: the leader treats a
 * second `add` as the first, and the identity is written last. It never creates a cluster or replaces a
 * voter, because an empty directory may only mean that a disk is not mounted.
 */
export async function joinCluster(flags: JoinFlags, log: Log): Promise<void> {
  const { dataDir, key, join } = flags;
  if (join === undefined) return;
  let reported = '';
  let refusals = 0;
  // `paxosd init --bootstrap` may create the identity while this process waits.
  while (!hasIdentity(dataDir)) {
    const credentials = key === undefined ? undefined : ownCredentials(await readKeyring(key), 'operate');
    const own = await ownAddress(flags);
    const attempt = typeof own === 'string' ? { waiting: own } : await tryJoin(flags, own, credentials);
    if ('id' in attempt) {
      log('info', 'join', `joined the cluster as member ${attempt.id}; initialized ${dataDir}`);
      return;
    }
    refusals = attempt.is_refusal ? refusals + 1 : 0;
    if (refusals >= MAX_REFUSALS) throw failure(attempt.waiting);
    if (attempt.waiting !== reported) {
      log('warn', 'join-waits', asTyped(`waiting to join: ${attempt.waiting}`, undefined));
    }
    reported = attempt.waiting;
    await pause(RETRY_MS);
  }
}

export function hasIdentity(directory: string): boolean {
  try {
    return statSync(identityPath(directory), { throwIfNoEntry: false }) !== undefined;
  } catch {
    // Recovery reports why the directory cannot be read.
    return true;
  }
}

async function tryJoin(
  { dataDir, learner, autoInit }: JoinFlags,
  { self, listen, others }: OwnAddress,
  credentials: Credentials | undefined,
): Promise<{ readonly id: number } | JoinFailure> {
  const name = formatAddress(self);
  if (others.length === 0) {
    throw new OptionError(
      `--join: ${name} is this node's own address. Name a running member, or set --listen if that member is on ` +
        'this machine. To create a cluster, run "paxosd init --bootstrap" first',
    );
  }
  const found = await findCluster(others, credentials, autoInit ? AFTER_AUTO_INIT : BEFORE_FIRST_START);
  if ('waiting' in found) return found;
  // A member that is added but cannot start would block all other membership changes.
  await requireInitialisable(dataDir);
  await requireBindable(listen);
  const request = (words: string): Promise<MembersResponse> =>
    requestMembers(found.node, words, JOIN_TIMEOUT_MS, credentials);
  // An earlier attempt, `paxosd add` or `paxosd replace` may have added the member.
  const invited = await request(`join ${name}`);
  if (invited.ok) return { id: await acceptInvitation(dataDir, { self, listen }, invited.value) };
  if (!invited.error.startsWith('change-refused')) return { waiting: invited.error };
  const member = found.list.members.findLast(({ address }) => address === name);
  // A demoted member of a pair has voted too, and cannot return without its directory.
  if (member?.role === 'voter' || (member?.role === 'joining' && member.demoted === true)) {
    throw failure(`${dataDir} is empty, so check that its disk is mounted: ${withoutCode(invited.error)}`);
  }
  const added = await request(`add ${name}${learner ? ' learner' : ''}`);
  if (!added.ok && added.error.startsWith('not-allowed')) {
    throw failure(`without a cluster key, a node cannot add itself: ${withoutCode(invited.error)}`);
  }
  const result = added.ok ? await request(`join ${name}`) : added;
  if (result.ok) return { id: await acceptInvitation(dataDir, { self, listen }, result.value) };
  const is_refusal = result.error.startsWith('change-refused') && found.list.change === null;
  return { waiting: withoutCode(result.error), ...(is_refusal && { is_refusal }) };
}

/** Rejects with a ListenError if a node could not listen on `address` now. */
export async function requireBindable(address: Address): Promise<void> {
  const server = createServer((socket) => socket.destroy()).listen(Number(address.port), address.address);
  await once(server, 'listening').catch((error: unknown) => {
    throw listenError(error as Error, 'TCP', address);
  });
  await once(server.close(), 'close');
}

/** Finds a member that knows a leader. `remedy` applies if no member responds. */
async function findCluster(
  nodes: readonly Address[],
  credentials: Credentials | undefined,
  remedy: string,
): Promise<{ readonly node: Address; readonly list: MemberList } | JoinFailure> {
  const responses = await Promise.all(
    nodes.map((node) => requestMembers(node, 'list', LIST_TIMEOUT_MS, credentials)),
  );
  const members = responses.flatMap((response) =>
    response.ok ? [{ node: response.node, list: JSON.parse(response.value) as MemberList }] : [],
  );
  if (members.length > 0) {
    return members.find(({ list }) => list.leader !== null) ?? { waiting: 'the cluster has no leader' };
  }
  const [running] = await runningNodes(nodes);
  if (running !== undefined) {
    const waiting = `the node at ${formatAddress(running)} rejects this node; all members need the same --key file`;
    return { waiting, is_refusal: true };
  }
  const waiting = `no member responds at ${nodes.map(formatAddress).join(', ')}. ${remedy}`;
  return { waiting: waiting + (await dualStackHint(nodes)) };
}

/** A node listens on one address of its host name, and this machine may lack that IP version. */
async function dualStackHint(nodes: readonly Address[]): Promise<string> {
  for (const { address, port } of nodes.filter((node) => !isLoopback(node))) {
    const hosts = await systemLookup(address).catch(() => []);
    if (new Set(hosts.map((host) => isIPv6(host))).size < 2) continue;
    return `. ${address} has IPv4 and IPv6 addresses; its node listens on both only with --listen [::]:${port}`;
  }
  return '';
}

/** Returns the addresses at which a node runs. Every node responds to plain text, whatever its key. */
export async function runningNodes(nodes: readonly Address[]): Promise<Address[]> {
  const responses = await Promise.all(nodes.map((node) => requestMembers(node, 'list', LIST_TIMEOUT_MS)));
  return nodes.filter((_, i) => responses[i]?.ok === true || responses[i]?.is_refused === true);
}

/** Initializes the data directory from the response to `join`. Resolves to the member id. */
export async function acceptInvitation(
  directory: string,
  { self, listen }: Pick<OwnAddress, 'self' | 'listen'>,
  text: string,
): Promise<number> {
  const { id, cluster, nonce, before = [], ...invitation } = JSON.parse(text) as Invitation;
  const membership = readMembership(invitation.membership);
  if (membership === undefined) throw failure('it runs an incompatible release: cannot parse its membership');
  const agents = invitation.agents.map((agent) => parseAddress(agent, '--join'));
  await initialise(directory, { self, listen, agents, cluster, nonce, before, joined: { id, membership } });
  return id;
}

function withoutCode(error: string): string {
  return error.replace(/^change-refused: /, '');
}

function failure(cause: string): CommandFailure {
  return new CommandFailure(asTyped(`cannot join the cluster: ${cause}`, undefined));
}
