import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rm, type FileHandle } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { crc32 } from 'node:zlib';
import {
  compareAddresses,
  formatAddress,
  indexOfAddress,
  isDotted,
  readAddress,
  sameAddress,
  type Address,
} from '../core/types/address.js';
import { agentOfId, memberId } from '../core/types/ids.js';
import {
  ACCEPT_WINDOW_ENTRIES,
  MAX_AGENTS,
  MAX_NUMBERS_PER_SESSION,
  MAX_SESSIONS,
  MAX_VALUE_COST,
} from '../core/types/limits.js';
import { isClusterName, NEWEST_FORMAT } from '../core/types/configuration.js';
import { isId, readMembership, writeMembership, type Membership } from '../core/types/membership.js';
import { FORMAT_VERSION, segmentHeader, type Members, type Stamp } from './format.js';
import { JournalError, RESTORE_ADVICE } from './journal-error.js';
import { describeError, hasCode } from '../common/errors.js';
import { FILE_SYSTEM_ENTRIES } from '../common/file-system-entries.js';
import { createSegment, identityPath, journalPath, SEGMENT_BYTES } from './segment.js';
import { disk, readSmallFile, unreadable, unwritable, type Storage } from './storage.js';
import { claimDirectory, claimPath, mayBeUnfinished, removeMember, removeUnfinished } from './unfinished.js';
import { VOLUME_ID_NAME } from './volume-id.js';

/** The node that a data directory belongs to. It is written before the first vote (spec.md, "Durability"). */
export interface Identity {
  readonly self: Address;
  /** The listen address, if it differs from `self`. */
  readonly listen?: Address;
  /** The founding members of the cluster, in index order. Includes this node unless it joined later. */
  readonly agents: readonly Address[];
  /** A random id, generated when the directory was initialised. Every segment carries it. */
  readonly journal: string;
  /**
   * The data directory format; 1 if absent. It is raised before data that earlier releases cannot read is
   * written, such as a compacted journal or a large value, so that they refuse the directory.
   */
  readonly format?: number;
  /** For a member that was added later: its id and the membership at that time. */
  readonly joined?: Joined;
  /** For a member created by `--auto-init`: the volume id of each of `agents`. */
  readonly founders?: readonly string[];
  /**
   * A random value that all members share. It distinguishes the cluster from an earlier one at the same addresses.
   * Absent if the founding members were initialized separately, and so could not agree on one.
   */
  readonly nonce?: string;
  /** Whether this sole founder was told of other machines, for which it waits before it serves. */
  readonly awaits_voter?: true;
  /** The name of a cluster that was rebuilt from another cluster's log; absent otherwise. */
  readonly cluster?: string | undefined;
  /** The clusters whose log this one continues, oldest first. */
  readonly before?: readonly Predecessor[];
  /**
   * The directory is a backup and belongs to no member: a copy of the chosen entries, from which a cluster
   * can be restored.
   */
  readonly is_backup?: true;
  /**
   * For a backup: whether a leader confirmed the length of the log. Absent if the release that made it did
   * not record this.
   */
  readonly is_all?: boolean;
}

/** A cluster whose log a rebuilt cluster continues. */
export interface Predecessor {
  readonly cluster: string;
  /** The entries below this belong to that cluster. */
  readonly entry: number;
}

export interface Joined {
  readonly id: number;
  readonly membership: Membership;
}

/**
 * Constants that all agents of a cluster must share, or they could derive different states from the same log.
 */
export const FORMAT_CONSTANTS = {
  ACCEPT_WINDOW_ENTRIES,
  MAX_VALUE_COST,
  MAX_SESSIONS,
  MAX_NUMBERS_PER_SESSION,
} as const;

/**
 * The format of directories whose journal is compacted or contains large values. The segment format is
 * unchanged.
 */
export const RAISED_VERSION = 2;

/**
 * With 31 agents the file is typically under 2 KB. With the longest names and dozens of predecessors it
 * reaches half of this.
 */
const MAX_IDENTITY_BYTES = 64 * 1024;

const JOURNAL_ID_BYTES = 16;

/**
 * Names allowed in an empty directory: those created with a new file system, and those left by a node that
 * was started before `init`.
 */
export const HARMLESS_NAMES: readonly string[] = [...FILE_SYSTEM_ENTRIES, 'lock', VOLUME_ID_NAME];

/** File names listed in the error for a non-empty directory. */
const MAX_NAMES_LISTED = 5;

/** Describes the node for which a data directory is created. */
export interface InitialiseOptions {
  /** The node's address as its peers use it. */
  readonly self: Address;
  /** The listen address. Defaults to `self`. */
  readonly listen?: Address;
  /** All agents of the cluster, including this node, in any order. */
  readonly agents: readonly Address[];
  /** For a member that joins an existing cluster. */
  readonly joined?: Joined;
  /** For `--auto-init`: the volume ids of the agents, in index order. */
  readonly founders?: readonly string[];
  /** The same value for all members, from `newNonce`. A sole founder generates its own. */
  readonly nonce?: string | undefined;
  /** As in `Identity`. */
  readonly awaits_voter?: boolean;
  /** The name of a rebuilt cluster. */
  readonly cluster?: string | undefined;
  readonly before?: readonly Predecessor[];
  /** The directory is a backup, and no node may start from it. */
  readonly is_backup?: true;
  /** For a backup: whether it will contain every request that was acknowledged before it started. */
  readonly is_all?: boolean;
  /** Size of the first segment. Tests use small values. */
  readonly segment_bytes?: number;
}

function newIdentity(options: InitialiseOptions, agents: readonly Address[]): Identity {
  const { self, listen, joined, cluster, before = [], is_backup, is_all } = options;
  const journal = randomBytes(JOURNAL_ID_BYTES).toString('hex');
  const is_sole_founder = joined === undefined && agents.length === 1;
  const nonce = options.nonce ?? (is_sole_founder ? newNonce() : undefined);
  const copy = is_backup && { is_backup, ...(is_all !== undefined && { is_all }) };
  const later = joined && { joined, format: RAISED_VERSION, ...copy };
  const elsewhere = listen && !sameAddress(listen, self) && { listen };
  // Earlier releases support only IPv4 addresses, and would listen on the node's own address.
  const is_plain = !elsewhere && [self, ...agents].every(isDotted);
  return {
    self,
    agents,
    journal,
    ...(!is_plain && { format: RAISED_VERSION }),
    ...elsewhere,
    ...later,
    ...(options.founders && { founders: options.founders }),
    ...(nonce !== undefined && { nonce }),
    ...(options.awaits_voter === true && { awaits_voter: true }),
    ...(cluster !== undefined && { cluster, format: RAISED_VERSION }),
    ...(before.length > 0 && { before }),
  };
}

/**
 * Initialises `directory` for a new member: writes an empty journal, then the identity. Creates the directory
 * if necessary. Refuses one that contains anything but the remains of an interrupted attempt, so an existing
 * member's votes are never overwritten. Rejects with a JournalError that includes a remedy, or with a
 * RangeError if the agents are not a valid cluster.
 */
export async function initialise(directory: string, options: InitialiseOptions): Promise<void> {
  const agents = [...options.agents].sort(compareAddresses);
  const { self, joined, cluster, segment_bytes } = options;
  const problem = joined === undefined ? validateMembers(self, agents) : undefined;
  if (problem !== undefined) throw new RangeError(problem);
  if (cluster !== undefined && !isClusterName(cluster)) {
    throw new RangeError(
      `"${String(cluster)}" is not a valid name for a rebuilt cluster: expected 32 hexadecimal digits.`,
    );
  }
  const { outermost, claim } = await makeEmptyDirectory(directory);
  const identity = newIdentity(options, agents);
  try {
    await writeNewJournal(disk, directory, identity, segment_bytes);
    await rm(claimPath(directory));
    await disk.syncDirectory(dirname(resolve(directory)));
  } catch (error) {
    const advice = await removeMember(directory, outermost).then(
      () => 'The partial files were removed. Fix the cause and try again.',
      () => 'Remove its contents, fix the cause and try again.',
    );
    const message = `${directory} could not be initialised as a data directory: ${describeError(error)}. ${advice}`;
    throw new JournalError('unreadable', message, directory);
  } finally {
    await claim.close();
  }
}

export function newNonce(): string {
  return randomBytes(JOURNAL_ID_BYTES).toString('hex');
}

/**
 * Writes the files of a new member into an empty directory. The identity is written last, because the
 * directory is invalid without it.
 */
export async function writeNewJournal(
  storage: Storage,
  directory: string,
  identity: Identity,
  segment_bytes = SEGMENT_BYTES,
): Promise<void> {
  await storage.makeDirectory(journalPath(directory));
  await createSegment(storage, directory, 1, segment_bytes, [segmentHeader(stampOf(identity), 1, 1)]);
  await storage.syncDirectory(directory);
  await storage.replace(identityPath(directory), encodeIdentity(identity));
  await storage.syncDirectory(directory);
}

/**
 * Creates an empty directory and locks it until `claim` is closed. `outermost` is the first directory that
 * had to be created.
 */
async function makeEmptyDirectory(directory: string): Promise<{ outermost?: string; claim: FileHandle }> {
  /* Newly created parent directories must be synced too. */
  const outermost = await mkdir(directory, { recursive: true }).catch((error: unknown) => {
    if (!hasCode(error, 'EEXIST') && !hasCode(error, 'ENOTDIR')) throw unwritable(directory, error);
    throw new JournalError(
      'not-a-file',
      `${directory} is not a directory. Specify an empty or new directory.`,
    );
  });
  if (outermost !== undefined) await syncUpwards(directory, dirname(resolve(outermost)));
  const before = await namesIn(directory);
  if (!mayBeUnfinished(before)) throw notEmpty(directory, before);
  const claim = await claimDirectory(directory);
  try {
    const found = (await namesIn(directory)).filter((name) => name !== basename(claimPath(directory)));
    if (found.length > 0 && !(await removeUnfinished(directory, found))) throw notEmpty(directory, found);
    return { ...(outermost !== undefined && { outermost }), claim };
  } catch (error) {
    await rm(claimPath(directory), { force: true }).finally(() => claim.close());
    throw error;
  }
}

/** Rejects unless `initialise` could use `directory`. Creates the directory and leaves it empty. */
export async function requireInitialisable(directory: string): Promise<void> {
  const { claim } = await makeEmptyDirectory(directory);
  await rm(claimPath(directory)).finally(() => claim.close());
}

/** The names that prevent initialising the directory. */
async function namesIn(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch((error: unknown) => {
    throw unreadable(directory, error);
  });
  return names.filter((name) => !HARMLESS_NAMES.includes(name)).sort();
}

function notEmpty(directory: string, found: readonly string[]): JournalError {
  const shown = found.slice(0, MAX_NAMES_LISTED).join(', ') + (found.length > MAX_NAMES_LISTED ? ', …' : '');
  const advice = found.includes('identity.json')
    ? 'It is already initialised: start it with "paxosd start".'
    : 'Specify an empty or new directory.';
  return new JournalError(
    'not-empty',
    `${directory} is not empty: it contains ${shown}. ${advice}`,
    directory,
  );
}

/** Syncs the parents of `directory` up to `last`. */
async function syncUpwards(directory: string, last: string): Promise<void> {
  let path = resolve(directory);
  while (path !== last && path !== dirname(path)) {
    path = dirname(path);
    await disk.syncDirectory(path);
  }
}

function validateMembers(self: Address, agents: readonly Address[]): string | undefined {
  if (agents.length > MAX_AGENTS) return `A cluster has at most ${MAX_AGENTS} agents, not ${agents.length}.`;
  if (!agents.some((agent) => sameAddress(agent, self))) {
    return `The node ${formatAddress(self)} is not among the agents of its cluster.`;
  }
  const twice = agents.find((agent, index) =>
    agents.slice(index + 1).some((other) => sameAddress(agent, other)),
  );
  return twice && `The agent ${formatAddress(twice)} is listed twice.`;
}

/**
 * Reads the identity in `directory`. Rejects if it is missing, damaged, or was written with different format
 * constants.
 */
export async function readIdentity(directory: string, storage: Storage = disk): Promise<Identity> {
  const path = identityPath(directory);
  const text = await readSmallFile(storage, path, MAX_IDENTITY_BYTES);
  if (text === undefined) throw withoutIdentity(directory, path);
  return decodeIdentity(text, path);
}

function withoutIdentity(directory: string, path: string): JournalError {
  const message =
    `${directory} is not an initialised data directory: ${path} is missing. ` +
    'For a new member run "paxosd init" on an empty directory first. ' +
    `If this node was a member before, its votes were lost with that file. ${RESTORE_ADVICE}`;
  return new JournalError('missing', message, path);
}

/** The stamp in the segment headers. */
export function stampOf(identity: Identity): Stamp {
  return { node: identity.self, journal: identity.journal };
}

/** The members as journal records refer to them. */
export function membersOf({ agents, self, joined }: Identity): Members {
  const index = joined === undefined ? indexOfAddress(agents, self) : agentOfId(memberId(joined.id));
  if (index === undefined) throw new RangeError(`${formatAddress(self)} is not among the agents`);
  return { agents, self: index };
}

export function encodeIdentity(identity: Identity): string {
  const {
    self,
    listen,
    agents,
    journal,
    joined,
    founders,
    nonce,
    awaits_voter,
    cluster,
    before,
    is_backup,
    is_all,
    format = FORMAT_VERSION,
  } = identity;
  const body = {
    version: format,
    self: formatAddress(self),
    agents: agents.map(formatAddress),
    journal,
    constants: FORMAT_CONSTANTS,
    ...(listen && { listen: formatAddress(listen) }),
    ...(joined && { joined: { id: joined.id, ...writeMembership(joined.membership) } }),
    ...(founders && { founders }),
    ...(nonce !== undefined && { nonce }),
    ...(awaits_voter && { awaits_voter }),
    ...(cluster !== undefined && { cluster }),
    ...(before && { before }),
    ...(is_backup && { is_backup }),
    ...(is_all !== undefined && { is_all }),
  };
  return `${JSON.stringify({ ...body, checksum: checksumOf(body) }, undefined, 2)}\n`;
}

export function checksumOf(body: unknown): string {
  return crc32(JSON.stringify(body)).toString(16).padStart(8, '0');
}

/**
 * Returns the format of an identity file. Throws unless this release supports it and uses the same constants.
 */
function supportedFormat(body: Readonly<Record<string, unknown>>, path: string): number {
  const format = body['version'];
  if (
    typeof format !== 'number' ||
    !Number.isInteger(format) ||
    format < FORMAT_VERSION ||
    format > NEWEST_FORMAT
  ) {
    throw foreign(
      path,
      `it has format ${String(format)}, but this release supports formats up to ${NEWEST_FORMAT}`,
    );
  }
  const constants = isObject(body['constants']) ? body['constants'] : {};
  for (const [name, value] of Object.entries(FORMAT_CONSTANTS)) {
    if (constants[name] === value) continue;
    throw foreign(path, `its ${name} is ${String(constants[name])}, but this release uses ${value}`);
  }
  return format;
}

/** Reads the fields that describe how the cluster was created. */
function readFounding({ founders, nonce, awaits_voter }: Record<string, unknown>): Partial<Identity> {
  return {
    ...readFounders(founders),
    ...(typeof nonce === 'string' && { nonce }),
    ...(awaits_voter === true && { awaits_voter }),
  };
}

/** Parses and validates an identity file. */
function decodeIdentity(text: string, path: string): Identity {
  const file = parseObject(text);
  if (!file) throw damaged(path, 'it is not a JSON object');
  const { checksum, ...body } = file;
  if (checksum !== checksumOf(body)) throw damaged(path, 'its checksum is wrong');
  const format = supportedFormat(body, path);
  const { self, agents, journal, cluster } = body;
  const own = readAddress(self);
  const all = Array.isArray(agents) ? agents.flatMap((agent: unknown) => readAddress(agent) ?? []) : [];
  const joined = body['joined'] === undefined ? undefined : readJoined(body['joined'], path);
  if (!own || (joined === undefined && !all.some((agent) => sameAddress(agent, own)))) {
    throw damaged(path, 'its addresses are invalid');
  }
  if (typeof journal !== 'string') throw damaged(path, 'it has no journal id');
  if (cluster !== undefined && !isClusterName(cluster)) throw damaged(path, 'its cluster name is invalid');
  const listen = readAddress(body['listen']);
  const before = body['before'] === undefined ? undefined : readPredecessors(body['before'], path);
  const later = {
    ...(listen && { listen }),
    ...(joined && { joined }),
    ...readFounding(body),
    ...(cluster !== undefined && { cluster }),
    ...(before && { before }),
    ...(body['is_backup'] === true && { is_backup: true as const }),
    ...(typeof body['is_all'] === 'boolean' && { is_all: body['is_all'] }),
  };
  const identity = { self: own, agents: all.sort(compareAddresses), journal, ...later };
  return format === FORMAT_VERSION ? identity : { ...identity, format };
}

function readFounders(input: unknown): Pick<Identity, 'founders'> {
  return Array.isArray(input) ? { founders: input.map(String) } : {};
}

function readJoined(input: unknown, path: string): Joined {
  const membership = readMembership(input);
  const { id } = input as { readonly id?: unknown };
  if (membership === undefined || !isId(id)) throw damaged(path, 'its member list is invalid');
  return { id, membership };
}

function readPredecessors(input: unknown, path: string): Predecessor[] {
  return (Array.isArray(input) ? (input as unknown[]) : [input]).map((one) => {
    const { cluster, entry } = (one ?? {}) as Readonly<Record<string, unknown>>;
    if (!isClusterName(cluster) || !Number.isSafeInteger(entry)) {
      throw damaged(path, 'its list of earlier clusters is invalid');
    }
    return { cluster, entry: Number(entry) };
  });
}

/**
 * Raises the directory's format. Call this before writing data that needs it, so that releases that cannot
 * read the data refuse the directory.
 */
export async function raiseFormat(storage: Storage, directory: string, format: number): Promise<void> {
  const identity = await readIdentity(directory, storage);
  if ((identity.format ?? FORMAT_VERSION) >= format) return;
  await storage.replace(identityPath(directory), encodeIdentity({ ...identity, format }));
  await storage.syncDirectory(directory);
}

/** Stores the listen address, so that later starts use it without the option. */
export async function saveListenAddress(storage: Storage, directory: string, listen: Address): Promise<void> {
  const { listen: before, ...identity } = await readIdentity(directory, storage);
  if (sameAddress(listen, before ?? identity.self)) return;
  const format = Math.max(identity.format ?? FORMAT_VERSION, RAISED_VERSION);
  const elsewhere = sameAddress(listen, identity.self) ? undefined : { listen, format };
  await storage.replace(identityPath(directory), encodeIdentity({ ...identity, ...elsewhere }));
  await storage.syncDirectory(directory);
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function parseObject(text: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

function damaged(path: string, what: string): JournalError {
  return new JournalError('corrupt', `${path} is damaged: ${what}. ${RESTORE_ADVICE}`, path);
}

function foreign(path: string, what: string): JournalError {
  const advice =
    'Run the release of paxosd that the cluster runs; agents that differ here could disagree on the log.';
  return new JournalError(
    'foreign',
    `${path} was written by an incompatible release: ${what}. ${advice}`,
    path,
  );
}
