import { randomBytes, randomInt } from 'node:crypto';
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../common/errors.js';
import { pathExists } from '../common/file-io.js';
import { formatAddress, type Address } from '../core/types/address.js';
import { mayBegin } from '../core/types/app-version.js';
import {
  CLUSTER_NAME_BYTES,
  configurationOf,
  formatAfterSnapshot,
  KEYS_FORMAT,
} from '../core/types/configuration.js';
import { NO_OP, type Decree } from '../core/types/decree.js';
import {
  entry as entryOf,
  round as roundOf,
  idOfAgent,
  memberId,
  type AgentIndex,
  type Entry,
  type Round,
} from '../core/types/ids.js';
import { MAX_ROUND_JUMP, RECOVERED_ROUND_JUMP, RECOVERED_ROUND_SHARE } from '../core/types/limits.js';
import { changeMembers, indexOf, type Membership } from '../core/types/membership.js';
import { CLIENT_IDS_PER_ROUND, isKeyId } from '../core/types/message.js';
import { quorumSize } from '../core/types/quorum.js';
import type { Predecessor } from '../journal/identity.js';
import { JournalError } from '../journal/journal-error.js';
import { disk } from '../journal/storage.js';
import { flushFiles } from '../keep/store/flush.js';
import { needsKey, writeKeyMarker } from '../cluster/endpoint/security.js';
import { writeBackupNote, type BackupNote } from '../server/backup/note.js';
import { readAttachment } from '../snapshots/attachments.js';
import { copySnapshotFiles, entryOfName, objectsPath } from '../snapshots/files.js';
import { NewDirectory } from './new-directory.js';
import { NO_PROGRESS, type OnProgress } from './progress.js';
import { startWarning, type RecoverySource } from './recovery-source.js';
import { haveDifferentLogs, whyDoubted } from './source-doubts.js';
import { ApplicationMetadata } from '../journal/application-metadata.js';

/** Bounds `identity.json` and the description in each backup segment, however often a machine is replaced. */
const MAX_PREDECESSORS = 64;

/** The log that can be reconstructed from the remaining data directories. */
export interface RecoveredLog {
  /** The source with the highest commit index. */
  readonly best: RecoverySource;
  /** That commit index. */
  readonly known: Entry;
  /** The decrees from `known` on, in log order; see `acceptedFrom`. */
  readonly accepted: readonly Decree[];
  /**
   * The first set of voters that has no majority among the sources and so may have chosen more; otherwise the
   * latest voters.
   */
  readonly voters: readonly number[];
  /** Those of `voters` whose directories are among the sources. */
  readonly present: readonly number[];
  /** For each directory that does not count as present: its path, and why it may lack votes. */
  readonly doubts: readonly { readonly directory: string; readonly reason: string }[];
  /** Whether the log is certain to contain every acknowledged request. */
  readonly is_all: boolean;
}

/** Combines the sources without modifying them. Throws if they belong to different clusters. */
export function recoverLog(sources: readonly RecoverySource[]): RecoveredLog {
  if (sources.length === 0) throw new RangeError('recovery needs at least one data directory');
  for (const [i, one] of sources.entries()) {
    for (const other of sources.slice(i + 1)) requireSameCluster(one, other);
  }
  const best = sources.reduce((a, b) => (a.state.learner.committed >= b.state.learner.committed ? a : b));
  const known = best.state.learner.committed;
  const accepted = withoutEarlyKeys(best, acceptedFrom(known, sources));
  const here: AgentIndex[] = [];
  const doubts: RecoveredLog['doubts'][number][] = [];
  for (const source of sources.filter(({ identity }) => identity.is_backup !== true)) {
    const reason = whyDoubted(source, sources);
    if (reason === undefined) here.push(source.state.config.self);
    else doubts.push({ directory: source.directory, reason });
  }
  const presentOf = (voters: readonly AgentIndex[]): AgentIndex[] =>
    voters.filter((voter) => here.includes(voter));
  const electorates = electoratesOf(newestMembers(sources), accepted);
  const isLacking = (voters: readonly AgentIndex[]): boolean =>
    presentOf(voters).length < quorumSize(voters.length);
  const lacking = electorates.find(isLacking);
  const voters = lacking ?? electorates.at(-1) ?? [];
  return {
    best,
    known,
    accepted,
    voters: voters.map(idOfAgent),
    present: presentOf(voters).map(idOfAgent),
    doubts,
    is_all: lacking === undefined,
  };
}

/**
 * Returns the known voters, then the voters after each accepted change, which may have been chosen and taken
 * effect.
 */
function electoratesOf(known: Membership, accepted: readonly Decree[]): (readonly AgentIndex[])[] {
  const electorates = [known.voters];
  let membership = known;
  for (const decree of accepted) {
    const list = configurationOf(decree)?.list;
    membership = (list && changeMembers(membership, list)) ?? membership;
    electorates.push(membership.voters);
  }
  return electorates;
}

function requireSameCluster(one: RecoverySource, other: RecoverySource): void {
  const agents = ({ identity }: RecoverySource): string => identity.agents.map(formatAddress).join(', ');
  const name = ({ state }: RecoverySource): string | undefined => state.learner.configuration?.cluster;
  const differ =
    one.identity.cluster !== other.identity.cluster ||
    haveDifferentLogs(one, other) ||
    (name(one) !== undefined && name(other) !== undefined && name(one) !== name(other));
  if (agents(one) === agents(other) && !differ) return;
  const text = `${one.directory} and ${other.directory} belong to different clusters. Pass the directories of a single cluster.`;
  throw new JournalError('foreign', text, other.directory);
}

function newestMembers(sources: readonly RecoverySource[]): Membership {
  const all = sources.map(({ state }) => state.learner.membership);
  return all.reduce((a, b) => (a.no >= b.no ? a : b));
}

/**
 * For each entry, takes the chosen decree if any source knows it, else the one accepted in the highest round,
 * else a no-op.
 */
function acceptedFrom(first: Entry, sources: readonly RecoverySource[]): Decree[] {
  const found: Decree[] = [];
  const states = sources.map(({ state }) => state);
  // A member that caught up has entries for which it never voted.
  const length = states
    .flatMap(({ acceptor, learner }) => [acceptor.length, ...learner.chosen.keys().map((at) => at + 1)])
    .reduce((a, b) => Math.max(a, b));
  for (let at = first; at < length; at = entryOf(at + 1)) {
    const chosen = states.map(({ learner }) => learner.chosen.get(at)).find((decree) => decree !== undefined);
    const votes = states.flatMap(({ acceptor }) => acceptor.accepted.get(at) ?? []);
    const latest = votes.sort((a, b) => b.round - a.round)[0]?.decree;
    found.push(chosen ?? latest ?? NO_OP);
  }
  return found;
}

/**
 * Drops the keyed requests that no entry of their format precedes, which is possible if a majority of the
 * directories is lost. Their ids would count as sessions, and evicting one would expire all later sessions.
 */
function withoutEarlyKeys({ state }: RecoverySource, accepted: readonly Decree[]): readonly Decree[] {
  if (state.learner.sessions.keys !== undefined) return accepted;
  const raised = accepted.findIndex((decree) => (configurationOf(decree)?.format ?? 0) >= KEYS_FORMAT);
  return accepted.map((decree, i) => (isKeyId(decree.id) && (raised < 0 || i < raised) ? NO_OP : decree));
}

/**
 * Creates a single-member cluster that continues the log of the sources, including sessions and their
 * responses. Its member id, rounds and generation exceed all earlier ones and it gets a new name, so it never
 * accepts messages from the original cluster or from another rebuild. With `has_key` the node refuses to
 * start without a key, so that a secured cluster is not restored open.
 */
export async function rebuild(
  sources: readonly RecoverySource[],
  self: Address,
  directory: string,
  has_key = sources.some((source) => needsKey(source.directory)),
  note?: BackupNote,
  progress = NO_PROGRESS,
): Promise<{ readonly member: number; readonly entries: Entry; readonly warning: string | undefined }> {
  const { best, known, accepted } = recoverLog(sources);
  const membership = singleMembership(self, newestMembers(sources), accepted);
  const member = membership.next - 1;
  const { agents } = best.identity;
  const cluster = randomBytes(CLUSTER_NAME_BYTES).toString('hex');
  const joined = { id: member, membership };
  const before = predecessorsOf(best, known + accepted.length);
  const made = await NewDirectory.make(directory, { self, agents, cluster, before, joined });
  try {
    const [oldest] = best.snapshots;
    const snapshots = snapshotsToCopy(best, sources);
    if (best.is_temporary === true) await moveObjects(best.directory, made);
    for (const [from, name] of snapshots) {
      await made.snapshots.makeDirectory();
      await copySnapshotFiles(disk, from, made.part, name, progress.of('copying the snapshot'));
    }
    const { first, active_version, skips, time, configuration } = best.state.learner;
    const format = formatAfterSnapshot({
      active_version,
      skips,
      configuration,
      ...(time && { time_ms: time.now_ms }),
    });
    if (first > 0 && oldest !== undefined) await made.startAfterSnapshot(entryOfName(oldest), format);
    await copyLog(made, [best, ...sources], format, progress.of('copying the log', 'entries'));
    if (made.next < known) throw new Error(`entry ${made.next} is missing in ${best.directory}`);
    for (const decree of accepted) await copyEntry(made, decree, sources);
    await made.finish(freshRound(sources, accepted));
    await writeApplicationMetadata(made, sources);
    if (has_key) await writeKeyMarker(made.part);
    if (note !== undefined) await writeBackupNote(made.part, note);
    await made.publish();
    const warning = startWarning({ ...best, snapshots: snapshots.map(([, name]) => name) });
    return { member, entries: made.next, warning };
  } catch (error) {
    throw await made.discard(error);
  }
}

/** Carries over what the sources have recorded about the application. A backup has no such record. */
async function writeApplicationMetadata(
  made: NewDirectory,
  sources: readonly RecoverySource[],
): Promise<void> {
  const old = await Promise.all(sources.map(({ directory }) => ApplicationMetadata.open(disk, directory)));
  const [blocked] = old
    .flatMap((one) => one.blocked ?? [])
    .sort((a, b) => b.at - a.at || b.versions.length - a.versions.length);
  const metadata = await ApplicationMetadata.open(disk, made.part);
  const known = old.flatMap((one) => one.needs_app ?? []);
  // One source that lacks the record may have entries that the others never received.
  const is_known = known.includes(true) || known.length === old.length;
  await metadata.keep({ blocked, needs_app: is_known ? known.includes(true) : undefined });
  // The application's own files may contain later entries, whose numbers the new cluster uses again.
  await metadata.begin(made.next, 'foreign');
}

/** Takes over the verified objects of a download, so that `copySnapshotFiles` finds none missing. */
async function moveObjects(directory: string, made: NewDirectory): Promise<void> {
  const from = objectsPath(directory);
  const to = objectsPath(made.part);
  if (!pathExists(from)) return;
  await made.snapshots.makeDirectory();
  await rename(from, to);
  await flushFiles(to, await readdir(to), (name) => join(to, name));
}

/** No source has an intact copy of an attachment. */
class LostAttachment extends Error {}

/**
 * Copies the committed entries of the first source. Continues at its next snapshot if an attachment is lost.
 */
async function copyLog(
  made: NewDirectory,
  sources: readonly [RecoverySource, ...RecoverySource[]],
  format: number,
  onProgress: OnProgress,
): Promise<void> {
  const [best] = sources;
  const start = made.next;
  const end = best.state.learner.committed;
  try {
    for await (const batch of best.entries(start)) {
      for (const { decree } of batch) {
        onProgress(made.next - start, end - start);
        await copyEntry(made, decree, sources);
      }
      await made.drained();
    }
  } catch (error) {
    const later = best.snapshots.map(entryOfName).find((entry) => entry > made.next && entry <= end);
    if (!(error instanceof LostAttachment) || later === undefined) throw error;
    await made.startAfterSnapshot(later, format);
    await copyLog(made, sources, format, onProgress);
  }
}

/**
 * Appends an entry after its attachment, which any source may supply. An entry is never dropped for lack of
 * it.
 */
async function copyEntry(
  made: NewDirectory,
  decree: Decree,
  sources: readonly RecoverySource[],
): Promise<void> {
  const name = made.missingAttachment(decree);
  if (name !== undefined) await made.addAttachment(name, await readIntact(name, made.next, new Set(sources)));
  made.append(decree);
}

async function readIntact(name: string, entry: Entry, sources: Iterable<RecoverySource>): Promise<Buffer> {
  const faults: string[] = [];
  for (const { directory } of sources) {
    try {
      return await readAttachment(disk, directory, name);
    } catch (error) {
      if (!(error instanceof JournalError) || !['missing', 'corrupt'].includes(error.code)) {
        faults.push(describeError(error));
      } else faults.push(`${error.file} is ${error.code === 'missing' ? 'missing' : 'damaged'}`);
    }
  }
  const text =
    `cannot copy the attachment of entry ${entry}: ${faults.join('; ')}. ` +
    'Add the data directory of another member to "paxosd recover", or restore another backup';
  throw new LostAttachment(text);
}

/** Adds another source's snapshot if the active application version cannot start from those of `best`. */
function snapshotsToCopy(
  best: RecoverySource,
  sources: readonly RecoverySource[],
): (readonly [directory: string, name: string])[] {
  const all = ({ directory, snapshots }: RecoverySource): (readonly [string, string])[] =>
    snapshots.map((name) => [directory, name]);
  const { active_version, first, committed } = best.state.learner;
  if (active_version === undefined || startWarning(best) === undefined) return all(best);
  const isUsable = (entry: Entry): boolean =>
    first <= entry && entry <= committed && mayBegin(active_version, entry);
  const usable = sources.flatMap(all).filter(([, name]) => isUsable(entryOfName(name)));
  return [...all(best), ...usable.slice(-1)];
}

/**
 * Pending calls keep the idempotency keys of the cluster that started them. `entry` is the first entry of the
 * new cluster.
 */
export function predecessorsOf(
  { identity, state }: Pick<RecoverySource, 'identity' | 'state'>,
  entry: number,
): Predecessor[] {
  const { cluster } = state.learner.configuration ?? {};
  return [...(identity.before ?? []), ...(cluster === undefined ? [] : [{ cluster, entry }])].slice(
    -MAX_PREDECESSORS,
  );
}

/**
 * Returns a round above all spent rounds. It is random because session ids derive from rounds, and must
 * differ between rebuilds.
 */
function freshRound(sources: readonly RecoverySource[], accepted: readonly Decree[]): Round {
  const spent = Math.max(...sources.map((source) => spentRound(source, accepted)), 0);
  const capacity = Math.max(MAX_ROUND_JUMP - spent, RECOVERED_ROUND_JUMP);
  return roundOf(spent + RECOVERED_ROUND_JUMP + randomInt(Math.ceil(capacity * RECOVERED_ROUND_SHARE)));
}

/**
 * A backup records its round last. If that record is lost, the session ids show which rounds have issued
 * them.
 */
function spentRound({ identity, state }: RecoverySource, accepted: readonly Decree[]): number {
  const { seen, proposer, learner } = state;
  if (identity.is_backup !== true || proposer.used >= 0) return Math.max(seen, proposer.used);
  const ids = [
    ...learner.sessions.sessions.keys(),
    ...accepted.map(({ id }) => id).filter((id) => !isKeyId(id)),
  ];
  const highest = ids.reduce((most: number, id) => Math.max(most, id), learner.sessions.floor);
  return Math.max(seen, Math.floor(highest / CLIENT_IDS_PER_ROUND));
}

/**
 * Returns a membership with one new voter, which supersedes every membership in the log. No log entry has its
 * number; see `isNext` in learner.ts.
 */
function singleMembership(address: Address, before: Membership, accepted: readonly Decree[]): Membership {
  const changes = accepted.flatMap((decree) => configurationOf(decree) ?? []);
  const id = memberId(Math.max(before.next, ...changes.map(({ list }) => list?.next ?? 0)));
  const member = { id, address, journal: '', role: 'voter' } as const;
  return {
    no: Math.max(before.no, ...changes.map(({ no }) => no)) + 1,
    generation: before.generation + changes.length + 1,
    next: id + 1,
    members: [member],
    voters: [indexOf(member)],
  };
}
