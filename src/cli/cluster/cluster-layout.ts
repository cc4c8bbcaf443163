import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, hasCode } from '../../common/errors.js';
import { printable } from '../../common/logging.js';
import {
  formatAddress,
  initialise,
  membersFrom,
  OptionError,
  readIdentity,
  type Address,
  type Identity,
} from '../../index.js';
import { newNonce } from '../../journal/identity.js';

/** Addresses and data directory of one local node. */
export interface NodePlan {
  readonly address: Address;
  readonly http: Address;
  readonly directory: string;
}

export interface LayoutOptions {
  readonly nodes: number;
  readonly basePort: number;
  readonly httpBasePort?: number;
  readonly dataDir: string;
}

const LOOPBACK = '127.0.0.1';
const MAX_PORT = 65_535;

/** Default offset of the HTTP ports. It exceeds the largest cluster size, so the ranges cannot overlap. */
const HTTP_PORT_DISTANCE = 1000;

/** Assigns addresses and data directories. Throws an OptionError if the ports overlap or are out of range. */
export function planNodes(options: LayoutOptions): NodePlan[] {
  const { nodes, basePort, dataDir } = options;
  const httpBasePort = options.httpBasePort ?? basePort + HTTP_PORT_DISTANCE;
  requireRange('--base-port', basePort, nodes);
  requireRange('--http-base-port', httpBasePort, nodes);
  if (Math.abs(httpBasePort - basePort) < nodes) {
    throw new OptionError(
      `--http-base-port: the ${nodes} HTTP ports starting at ${httpBasePort} overlap the node ports starting at ${basePort}; ` +
        `use ${basePort + nodes} or above`,
    );
  }
  return Array.from({ length: nodes }, (_, i) => ({
    address: { address: LOOPBACK, port: String(basePort + i) },
    http: { address: LOOPBACK, port: String(httpBasePort + i) },
    directory: join(dataDir, `node-${basePort + i}`),
  }));
}

function requireRange(flag: string, first: number, count: number): void {
  if (first + count - 1 <= MAX_PORT) return;
  throw new OptionError(
    `${flag}: ${count} ports starting at ${first} exceed ${MAX_PORT}; use ${MAX_PORT - count + 1} or below`,
  );
}

/**
 * Returns whether the data directories exist, and modifies nothing. Rejects with an OptionError or a
 * JournalError if only some exist, or if they belong to another cluster.
 */
export async function findDirectories(dataDir: string, plans: readonly NodePlan[]): Promise<boolean> {
  const found = await Promise.all(plans.map(({ directory }) => exists(directory)));
  if (found.every(Boolean)) {
    for (const plan of plans) await requireMember(plan, plans, dataDir);
    return true;
  }
  if (found.some(Boolean)) throw incomplete(dataDir, plans, found);
  await requireNoOthers(dataDir, plans);
  return false;
}

/** Returns the nodes whose directories exist. Rejects if one belongs to another cluster. */
export async function existingMembers(dataDir: string, plans: readonly NodePlan[]): Promise<NodePlan[]> {
  const members: NodePlan[] = [];
  for (const plan of plans) {
    if (!(await exists(plan.directory))) continue;
    await requireMember(plan, plans, dataDir);
    members.push(plan);
  }
  return members;
}

/** For a directory that the user has not named: it may belong to the project in the working directory. */
export async function requireEmpty(dataDir: string): Promise<void> {
  const [name] = await namesIn(dataDir);
  if (name === undefined) return;
  throw new OptionError(
    `the directory ${dataDir} contains ${printable(name)}, but no cluster. ` +
      `Choose another directory with --data-dir, or pass --data-dir ${dataDir} to add the cluster to it`,
  );
}

/** Creates all directories or none, because a partial set would block the next attempt. */
export async function createDirectories(plans: readonly NodePlan[]): Promise<void> {
  const agents = plans.map(({ address }) => address);
  const nonce = newNonce();
  const made: string[] = [];
  try {
    for (const { address, directory } of plans) {
      await initialise(directory, { self: address, agents, nonce });
      made.push(directory);
    }
  } catch (error) {
    // Remove only our own. The others may belong to a concurrent invocation whose nodes already run.
    for (const directory of made) await rm(directory, { recursive: true, force: true });
    throw error;
  }
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return false;
    throw unusable(path, error);
  }
}

async function namesIn(dataDir: string): Promise<string[]> {
  try {
    return await readdir(dataDir);
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return [];
    throw unusable(dataDir, error);
  }
}

function unusable(path: string, error: unknown): OptionError {
  const reason = describeError(error);
  return new OptionError(`--data-dir: cannot read ${path}: ${reason}; choose an accessible directory`);
}

function incomplete(dataDir: string, plans: readonly NodePlan[], found: readonly boolean[]): OptionError {
  const directories = plans.map(({ directory }) => directory);
  const there = directories.filter((_, i) => found[i]);
  const missing = directories.filter((_, i) => !found[i]);
  return new OptionError(
    `--data-dir: ${dataDir} contains ${there.join(', ')}, but not ${missing.join(', ')}. If the cluster was set up with ` +
      'a different --nodes, use that value. If directories were lost, restore them: a member must not vote without ' +
      'its journal. If this cluster has never run and is not starting now, remove its directories or choose another --data-dir',
  );
}

/** Rejects a directory that contains a cluster on other ports, since the two could be confused. */
async function requireNoOthers(dataDir: string, plans: readonly NodePlan[]): Promise<void> {
  const names = await namesIn(dataDir);
  const others = names.filter((name) => /^node-[0-9]+$/.test(name)).sort();
  if (others.length === 0) return;
  const port = plans[0]?.address.port ?? '';
  throw new OptionError(
    `--base-port: ${dataDir} contains a cluster on other ports (${others.join(', ')}), none on ${port}; ` +
      'use its --base-port, or choose another --data-dir for a new cluster',
  );
}

async function requireMember(plan: NodePlan, plans: readonly NodePlan[], dataDir: string): Promise<void> {
  const identity = await readIdentity(plan.directory);
  const wanted = membersFrom(
    plan.address,
    plans.filter((other) => other !== plan).map(({ address }) => address),
  );
  if (formatAddress(identity.self) !== formatAddress(plan.address)) {
    throw new OptionError(
      `--data-dir: ${plan.directory} is the data directory of node ${formatAddress(identity.self)}, not of ` +
        `${formatAddress(plan.address)}; it may have been copied or renamed. ` +
        'Restore the correct directory or choose another --data-dir',
    );
  }
  if (list(identity.agents) === list(wanted)) return;
  throw new OptionError(
    `--nodes: ${plan.directory} belongs to a cluster of ${identity.agents.length} (${list(identity.agents)}), ` +
      `not of ${wanted.length} (${list(wanted)}); ${howToRun(identity, dataDir)}`,
  );
}

function list(agents: readonly Address[]): string {
  return agents.map(formatAddress).join(', ');
}

/** Suggests flags that match the existing directories. `paxosd cluster` never changes the membership. */
function howToRun({ agents }: Identity, dataDir: string): string {
  const ports = agents.map(({ port }) => Number(port));
  const first = Math.min(...ports);
  const is_local = agents.every(({ address }) => address === LOOPBACK);
  const is_row = ports.every((port, i) => port === first + i);
  return is_local && is_row
    ? `run it with --nodes ${agents.length} --base-port ${first}, or choose a --data-dir other than ${dataDir}`
    : `start its nodes one by one with "paxosd start", or choose a --data-dir other than ${dataDir}`;
}
