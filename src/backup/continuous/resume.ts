/**
 * Decides whether a node continues a timeline of the backup, starts one, or must leave the backup alone.
 *
 * An uploader takes no lock, and finds its position by listing the object store. The store may not match the
 * node's log: a disk may have been rolled back, a cluster cloned, or a bucket given to two clusters.
 * Appending without a check would then join two different logs into one backup.
 *
 * A timeline is one unbroken run of a log, stored in segments. A history is one path through those segments.
 * The parent is the timeline that this cluster has used or was restored from, normally named in the node's
 * note (`backup.json`). A rival is a timeline with entries that this cluster lacks.
 *
 * In the normal case the leader has changed. For example, the backup has the entries below 900 and the new
 * leader has those below 950. `compare` reads the parent's segments backwards and compares them with the log
 * until it has matched a timestamp entry, which identifies the log before it. The upload then resumes at
 * entry 900.
 *
 * Otherwise a new timeline starts, for one of these reasons:
 *
 * - `first`: the store has no backup.
 * - `restored`: the operator has rebuilt the cluster from a chosen state, which replaces all timelines.
 * - `gap`: entries were compacted before their upload, or a leader ran without a backup. It replaces the
 *   parent.
 * - `damaged`: an object is missing or damaged. It replaces the parent.
 * - `diverged`: the backup has, or may have, entries that the log lacks. The parent becomes a rival.
 *
 * If only this node's log begins too late, another member continues the timeline first (`wanted`).
 *
 * Invariants:
 *
 * - A history is continued only if the node's log extends it.
 * - A replaced timeline is eventually deleted, so doubt means `diverged`. If the entries to compare are
 *   compacted, only a matching log hash, or a restore from the end of the history, shows that the log
 *   contains the backup.
 * - A cluster that has no timeline in the store and was not rebuilt never replaces an existing backup.
 * - This file only reads the store.
 */
import type {
  ClusterDescription,
  LogState,
  TimelineReason,
  UploadSource,
} from '../../server/backup/protocol.js';
import type { Archive } from './archive.js';
import { attachmentsIn, checkAttachments } from './attachments.js';
import { ifDamaged } from './envelope.js';
import { isFork, type History } from './history.js';
import { attachmentKey, type Segment, type Timeline } from './layout.js';
import { hasBackup, type Catalog } from './restore-point.js';
import {
  chain,
  getSegment,
  isCoveredBy,
  readLocal,
  timeOfLine,
  type Position,
  type SegmentContents,
} from './segment.js';
import { isComplete, replaces, writerOf } from './succession.js';

export interface Resumption {
  readonly history: History;
  readonly next: Position;
  /** The other timelines with entries that this cluster lacks. */
  readonly rivals: readonly string[];
}

export interface NewTimeline {
  readonly reason: TimelineReason;
  /** The timeline that this cluster has used, or was restored from. */
  readonly parent: Timeline | undefined;
  /** The timelines that the new one must not replace. */
  readonly rivals: readonly string[];
  /** The end of the parent, if a member whose log begins earlier could continue it. */
  readonly wanted?: number | undefined;
}

/**
 * Compares the store with the node's log. `catalog` must have been read before the call. With `is_damaged`,
 * no timeline is continued. Rejects if the store is not this cluster's.
 */
export async function planUpload(
  archive: Archive,
  source: UploadSource,
  catalog: Catalog,
  is_damaged: boolean,
): Promise<Resumption | NewTimeline> {
  const cluster = await source.cluster();
  const state = await source.state();
  const noted = notedTimeline(catalog, cluster, state);
  const parent = noted ?? (await writtenTimeline(archive, catalog, cluster));
  const [history, ...others] = catalog.histories
    .filter(({ timeline }) => timeline === parent)
    .sort((a, b) => b.end - a.end);
  const is_writer = history !== undefined && (await writerOf(archive, history)) === cluster.origin;
  const rivals = catalog.latest.filter(
    (one) => one.timeline !== parent && !(parent && replaces(parent, one)),
  );
  const ids = [...new Set(rivals.map(({ timeline }) => timeline.id))];
  let found: TimelineReason = 'damaged';
  let wanted: number | undefined;
  if (history !== undefined) {
    const next = await compare(archive, source, history, others);
    const reason = is_damaged ? 'damaged' : whyAbandoned(catalog, history.timeline, cluster, state);
    if (typeof next === 'string') {
      found = next === 'unproven' ? 'diverged' : next;
      const lacks_log = next === 'unproven' || next === 'gap';
      if (lacks_log && is_writer && reason === undefined) wanted = history.end;
    } else {
      const may_append = is_writer || (ids.length === 0 && isComplete(history));
      if (reason === undefined && may_append) return { history, next, rivals: ids };
      found = reason ?? 'diverged';
    }
  }
  const discontinuity = { cluster, state, noted, parent, history, is_writer, rivals: ids, found };
  return { ...planNewTimeline(archive, catalog, discontinuity), wanted };
}

/** The findings of `planUpload` when the node cannot continue a timeline. */
interface Discontinuity {
  readonly cluster: ClusterDescription;
  readonly state: LogState;
  /** See `notedTimeline`. If it exists, it is also the parent. */
  readonly noted: Timeline | undefined;
  readonly parent: Timeline | undefined;
  /** The longest history of the parent, and whether a cluster with this origin wrote its end. */
  readonly history: History | undefined;
  readonly is_writer: boolean;
  readonly rivals: readonly string[];
  /** Why `history` is not continued. */
  readonly found: TimelineReason;
}

/** Decides which timelines the new one may replace. Throws if the store is not this cluster's. */
function planNewTimeline(archive: Archive, catalog: Catalog, discontinuity: Discontinuity): NewTimeline {
  const { cluster, state, noted, parent, history, is_writer, rivals, found } = discontinuity;
  const is_rebuilt = cluster.cluster !== undefined;
  // A restore of the latest state is no decision to discard what was uploaded after it.
  const may_replace = state.may_replace !== false && !(state.is_latest === true && noted !== undefined);
  if (is_rebuilt && !is_writer && !state.is_stored && may_replace) {
    return { reason: hasBackup(catalog) ? 'restored' : 'first', parent, rivals: [] };
  }
  // The origin of a cluster that was not rebuilt is only its addresses, which a new cluster may reuse.
  if (parent === undefined || (noted === undefined && !is_rebuilt)) {
    return firstTimeline(archive, catalog, state);
  }
  // The log may have been compacted since an earlier attempt found a difference.
  const has_diverged = attemptsAfter(catalog, parent, cluster).includes('diverged');
  const is_own =
    !has_diverged && (history === undefined || is_writer || isRestorePoint(history, cluster, state));
  return is_own && (found === 'gap' || found === 'damaged')
    ? { reason: found, parent, rivals }
    : { reason: 'diverged', parent, rivals: [...rivals, parent.id] };
}

/** Whether the cluster was restored from the end of `history`. */
function isRestorePoint({ path, end }: History, { before }: ClusterDescription, { head }: LogState): boolean {
  // Members that have joined a restored cluster lack the note of its restore, but know where its log begins.
  return path.at(-1)?.after === head || end === before.at(-1)?.entry;
}

/** The timeline in the node's note, or a successor that another leader has completed but not announced. */
function notedTimeline(
  { timelines, histories }: Catalog,
  { origin }: ClusterDescription,
  { timeline: noted = '' }: LogState,
): Timeline | undefined {
  const successors = histories
    .filter(isComplete)
    .map(({ timeline }) => timeline)
    .filter(({ info }) => info?.origin === origin && info.ancestors.includes(noted));
  const last = successors.findLast(({ id }) => !successors.some(({ info }) => info?.ancestors.includes(id)));
  return last ?? timelines.find(({ id }) => id === noted);
}

async function writtenTimeline(
  archive: Archive,
  { latest }: Catalog,
  { origin }: ClusterDescription,
): Promise<Timeline | undefined> {
  for (const history of latest) if ((await writerOf(archive, history)) === origin) return history.timeline;
  return undefined;
}

/** The reason not to continue a timeline although it matches the log. */
function whyAbandoned(
  catalog: Catalog,
  timeline: Timeline,
  cluster: ClusterDescription,
  state: LogState,
): TimelineReason | undefined {
  if (timeline.info === undefined) return 'damaged';
  if (timeline.id === state.timeline && state.was_interrupted) return 'gap';
  // A delayed upload could still complete a successor.
  return attemptsAfter(catalog, timeline, cluster).at(-1);
}

/** The reasons of the successors that this cluster has begun. */
function attemptsAfter(
  { timelines }: Catalog,
  { id }: Timeline,
  { origin }: ClusterDescription,
): TimelineReason[] {
  return timelines.flatMap(({ info }) =>
    info !== undefined && info.format >= 2 && info.origin === origin && info.ancestors.includes(id)
      ? [info.reason]
      : [],
  );
}

/** For a cluster that has no timeline in the store. */
function firstTimeline({ store }: Archive, catalog: Catalog, { timeline, is_stored }: LogState): NewTimeline {
  if (is_stored && store.is_directory === true) {
    throw new Error(
      `timeline ${timeline} is missing from ${store.url}. Mount the same file system there on every node, ` +
        'or choose another --backup-to for a new backup',
    );
  }
  if (hasBackup(catalog)) {
    // The remaining timelines may be this cluster's older ones, and a restore would then discard writes.
    const remedy = is_stored
      ? `This cluster's timeline ${timeline} is missing there. Choose another --backup-to for a new backup`
      : 'Run "paxosd restore" to use that backup, or choose another --backup-to';
    throw new Error(
      `${store.url} contains the backup of another cluster, which this one will not replace. ${remedy}`,
    );
  }
  return { reason: is_stored ? 'damaged' : 'first', parent: undefined, rivals: [] };
}

/**
 * Returns the position at which the node's log continues `history`, or the reason why it does not. The result is
 * `unproven` if the entries that would tell are compacted.
 */
async function compare(
  archive: Archive,
  source: UploadSource,
  history: History,
  others: readonly History[],
): Promise<Position | TimelineReason | 'unproven'> {
  if (others.some((other) => isFork(history, other))) return 'diverged';
  // A new leader may not have applied all chosen entries yet, and a deposed one cannot pass the barrier.
  if (history.end > (await source.state()).committed) await source.barrier(history.end);
  const state = await source.state();
  const { first, committed } = state;
  if (history.end > committed) return 'diverged';
  const is_restore_point = isRestorePoint(history, await source.cluster(), state);
  let is_damaged = history.bases.length === 0;
  let next: Position | undefined;
  // A new timeline replaces the intact segments too, so the comparison continues past damaged and missing
  // ones.
  for (const segment of [history, ...others].flatMap(({ path }) => path.toReversed())) {
    const contents = await getSegment(archive, segment).catch(ifDamaged);
    if (contents === undefined) {
      is_damaged = true;
      continue;
    }
    if (is_damaged && segment.end >= first && (await differsAfter(source, history, contents))) {
      return 'diverged';
    }
    const from = Math.max(first, segment.first);
    const own = await readLocal(source, from, segment.end);
    if (own.some((line, i) => line !== contents.lines[from - segment.first + i])) return 'diverged';
    if (reachesLog(segment, state)) {
      next ??= { entry: segment.end, hash: contents.after, time_ms: segment.time_ms };
      is_damaged ||= !(await hasAttachments(archive, history.timeline, contents));
    }
    // Other entries can repeat after a rollback, but a timestamp cannot.
    if (own.some((line) => timeOfLine(line) !== undefined)) break;
    if (segment.first >= first) continue;
    // The earlier entries are compacted, so only a log hash can distinguish a gap from a rollback.
    if (is_restore_point || isCoveredBy(contents, await source.logHashes())) break;
    return 'unproven';
  }
  return is_damaged ? 'damaged' : (next ?? 'gap');
}

/** Whether the node's log has every entry after `segment`, and is known to connect to it. */
function reachesLog({ end, after }: Segment, { first, head }: LogState): boolean {
  // A restore can start the log at the end of the backup, and leave no entry to compare.
  return end > first || (end === first && after === head);
}

/**
 * Compares the log with the segments after an intact one. Their names have the chain hash even if they are
 * damaged.
 */
async function differsAfter(
  source: UploadSource,
  { path }: History,
  intact: SegmentContents,
): Promise<boolean> {
  const index = path.indexOf(intact.segment);
  if (index < 0) return false;
  let hash = intact.after;
  for (const { first, end, after } of path.slice(index + 1)) {
    hash = chain(hash, await readLocal(source, first, end));
    if (!hash.startsWith(after)) return true;
  }
  return false;
}

/** A listing is not atomic, so only a download proves that an attachment is missing. */
async function hasAttachments(
  archive: Archive,
  { id, attachments }: Timeline,
  { segment, lines, cluster }: SegmentContents,
): Promise<boolean> {
  const listed = new Set(attachments.map(({ key }) => key));
  const named = attachmentsIn({ first: segment.first, lines, cluster });
  const unlisted = named.filter((one) => !listed.has(attachmentKey(id, one)));
  return (await checkAttachments(archive, id, unlisted).then(() => true, ifDamaged)) ?? false;
}
