/**
 * Finds the restored or recovered cluster that has taken over the backup of another (spec.md, "Successor
 * clusters"). Each segment and each timeline describes the cluster that uploaded it, so no further record is
 * needed, and a copy that uploads elsewhere or nowhere leaves no trace.
 */
import type { Successor } from '../../cluster/members/member-list.js';
import { formatAddress } from '../../core/types/address.js';
import { readMembership } from '../../core/types/membership.js';
import type { BackupNote } from '../../server/backup/note.js';
import type { ClusterDescription, ClusterLineage } from '../../server/backup/protocol.js';
import type { Archive } from './archive.js';
import type { Timeline } from './layout.js';
import { readCatalog, type Catalog } from './restore-point.js';
import { isComplete, lastWriter, replaces, writerOf } from './succession.js';

/** `own` and `note` describe the asking node. This only reads the store. */
export async function findSuccessor(
  archive: Archive,
  own: ClusterLineage,
  note: BackupNote,
): Promise<Successor | undefined> {
  // Until a cluster has its own timeline, the latest writer is the cluster that it replaces.
  if (note.is_stored !== true || note.timeline === undefined) return undefined;
  const noted = note.timeline;
  const catalog = await readCatalog(archive);
  const isOtherRebuilt = (writer: ClusterDescription | undefined): writer is ClusterDescription =>
    writer?.cluster !== undefined && writer.origin !== own.origin;
  for (const history of catalog.latest) {
    const writer = await lastWriter(archive, history);
    if (!isOtherRebuilt(writer)) continue;
    // A predecessor that was started again is among the latest too. It normally began earlier in the log.
    const is_replaced = noted in (history.timeline.info?.replaces ?? {});
    if (firstEntryOf(writer) <= firstEntryOf(own) && !is_replaced) continue;
    if (!(await hasReplaced(archive, catalog, own, writer))) return describe(history.timeline, writer);
  }
  for (const timeline of unfinishedReplacements(catalog, noted)) {
    if (isOtherRebuilt(timeline.info)) return describe(timeline, timeline.info);
  }
  return undefined;
}

/** The entry at which a cluster was restored or recovered; -1 if it was not. */
function firstEntryOf({ cluster, before }: ClusterLineage): number {
  // `before` is empty if the log had no name yet.
  return cluster === undefined ? -1 : (before.at(-1)?.entry ?? 0);
}

/** Whether the restore of `own` has replaced `writer`, possibly with a state from before that cluster began. */
async function hasReplaced(
  archive: Archive,
  { timelines, histories }: Catalog,
  own: ClusterLineage,
  writer: ClusterLineage,
): Promise<boolean> {
  const replaced = timelines.flatMap(({ info }) =>
    info?.origin === own.origin && info.reason === 'restored' ? Object.keys(info.replaces ?? {}) : [],
  );
  for (const history of histories.filter(({ timeline }) => replaced.includes(timeline.id))) {
    if ((await writerOf(archive, history)) === writer.origin) return true;
  }
  return false;
}

/**
 * The timelines that will replace `noted` when their first upload ends, which can take hours while their
 * cluster already serves. If `noted` has grown since, they are left over from an abandoned restore.
 */
function unfinishedReplacements({ timelines, histories, latest }: Catalog, noted: string): Timeline[] {
  const own = latest.find(({ timeline }) => timeline.id === noted);
  const finished = new Set(histories.filter(isComplete).map(({ timeline }) => timeline));
  return timelines.filter((one) => own !== undefined && !finished.has(one) && replaces(one, own));
}

function describe({ id }: Timeline, { membership }: ClusterDescription): Successor {
  const members = readMembership(membership)?.members.filter(({ role }) => role !== 'gone') ?? [];
  return { timeline: id, addresses: members.map(({ address }) => formatAddress(address)) };
}
