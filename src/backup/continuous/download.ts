import { rm } from 'node:fs/promises';
import { isObsolete } from '../../core/types/app-version.js';
import { formatAfterSnapshot } from '../../core/types/configuration.js';
import { round as roundOf } from '../../core/types/ids.js';
import { indexOf, readMembership } from '../../core/types/membership.js';
import { CLIENT_IDS_PER_ROUND, isKeyId } from '../../core/types/message.js';
import { disk } from '../../journal/storage.js';
import { parseAddress } from '../../options/options.js';
import { writeKeyMarker } from '../../cluster/endpoint/security.js';
import { readSnapshot, snapshotsPath } from '../../snapshots/files.js';
import type { ClusterDescription } from '../../server/backup/protocol.js';
import { NewDirectory } from '../new-directory.js';
import type { Archive } from './archive.js';
import { attachmentsIn, getAttachments } from './attachments.js';
import { DamagedObject } from './envelope.js';
import { readLog, segmentAt, type History } from './history.js';
import { infoKey, type Base } from './layout.js';
import { explainDamage } from './restore-point.js';
import { decreeOfLine, getSegment, hashAt } from './segment.js';
import { bytesOfManifest, downloadSnapshot, getManifest } from './snapshot-files.js';

export interface DownloadOptions {
  readonly history: History;
  /** The entries below this one are downloaded. */
  readonly end: number;
  /** The bases to try, best first. Default: all up to `end`, newest first. */
  readonly bases?: readonly Base[];
  readonly onProgress?: (done_bytes: number, total_bytes: number) => void;
  /** Called when an object is unusable and another snapshot is tried. */
  readonly onSkipped?: (error: DamagedObject) => void;
}

/** The uncompressed size of the segments and attachments that a restore reads. */
export function logBytes(history: History, first: number, end: number): number {
  const attachments = history.timeline.attachments.filter(({ entry }) => entry >= first && entry < end);
  return attachments.reduce((sum, { bytes }) => sum + bytes, segmentBytes(history, first, end));
}

export function segmentBytes({ path }: History, first: number, end: number): number {
  return path.reduce((sum, one) => sum + (one.end > first && one.first < end ? one.bytes : 0), 0);
}

/** The downloaded log shows that the application can start only from an earlier base. */
class EarlierBaseNeeded extends Error {
  constructor(
    readonly cutover: Base,
    readonly obsolete: Base,
  ) {
    super('the active application version cannot load the downloaded snapshot');
  }
}

/**
 * Builds a directory like that of `paxosd backup`, but only partly flushed. On failure it leaves no files
 * behind.
 */
export async function download(archive: Archive, directory: string, options: DownloadOptions): Promise<void> {
  try {
    await build(archive, directory, options);
  } catch (error) {
    if (!(error instanceof EarlierBaseNeeded)) throw error;
    await buildFromCutover(archive, directory, options, error);
  }
}

/**
 * Starts from the snapshot of the cutover. If that or the following log is damaged, the obsolete snapshot
 * still has every write, and the restore prints how to start the application from it.
 */
async function buildFromCutover(
  archive: Archive,
  directory: string,
  options: DownloadOptions,
  { cutover, obsolete }: EarlierBaseNeeded,
): Promise<void> {
  try {
    await build(archive, directory, { ...options, bases: [cutover] });
  } catch (error) {
    if (!(error instanceof DamagedObject)) throw error;
    options.onSkipped?.(error);
    await build(archive, directory, { ...options, bases: [obsolete] });
  }
}

async function build(archive: Archive, directory: string, options: DownloadOptions): Promise<void> {
  const { history, end, onProgress = () => undefined } = options;
  const info = await clusterAt(archive, history, end);
  const membership = readMembership(info.membership);
  const [member] = membership?.members ?? [];
  if (membership === undefined || member === undefined) {
    throw new DamagedObject(infoKey(history.timeline.id), 'has no valid membership');
  }
  const identity = {
    self: member.address,
    agents: info.agents.map((agent) => parseAddress(agent, 'a member')),
    cluster: info.cluster,
    before: info.before.map(({ cluster, entry }) => ({ cluster, entry: Math.min(entry, end) })),
    joined: { id: membership.next, membership },
    is_backup: true,
    // The first journal segment is preallocated, which would dominate a small restore.
    segment_bytes: 64 * 1024,
  } as const;
  const made = await NewDirectory.make(directory, identity, indexOf(member));
  try {
    const loaded = await loadBase(archive, made, options);
    let { session, done } = loaded;
    const total = done + logBytes(history, loaded.base.entry, end);
    const report = (bytes: number): void => {
      done += bytes;
      onProgress(Math.min(done, total), total);
    };
    for await (const batch of readLog(archive, history, loaded.base, end)) {
      for await (const { name, bytes } of getAttachments(
        archive,
        history.timeline.id,
        attachmentsIn(batch),
      )) {
        await made.addAttachment(name, bytes, { is_temporary: true });
        report(bytes.length);
      }
      for (const line of batch.lines) {
        const decree = decreeOfLine(line);
        if (!isKeyId(decree.id)) session = Math.max(session, decree.id);
        made.append(decree);
      }
      await made.drained();
      report(batch.segment.bytes);
    }
    if (options.bases === undefined && isObsolete(made.active_version, loaded.base.entry)) {
      const cutover = history.bases.find(({ entry }) => entry === made.active_version?.from);
      if (cutover !== undefined) throw new EarlierBaseNeeded(cutover, loaded.base);
    }
    // Session ids derive from rounds, so the restored cluster must start above every round that issued one.
    await made.finish(roundOf(Math.max(info.round, Math.floor(session / CLIENT_IDS_PER_ROUND))));
    if (info.has_key) await writeKeyMarker(made.part);
    await made.publish();
  } catch (error) {
    throw await made.discard(explainDamage(error, history));
  }
}

/**
 * The description in the segment at `end`. It may be newer than that entry, which is harmless: a restored
 * cluster only needs numbers above those in the log.
 */
async function clusterAt(archive: Archive, history: History, end: number): Promise<ClusterDescription> {
  const { id, info } = history.timeline;
  const entry = Math.min(end, history.end - 1);
  try {
    for await (const { cluster } of readLog(archive, history, { entry, hash: '' }, entry + 1)) {
      if (cluster !== undefined) return cluster;
    }
  } catch (error) {
    if (!(error instanceof DamagedObject) || info?.format !== 1) throw explainDamage(error, history);
  }
  if (info === undefined) throw new DamagedObject(infoKey(id), 'is missing or damaged');
  return info;
}

/** Installs the first usable base. Returns it with its highest session id and its size. */
async function loadBase(
  archive: Archive,
  made: NewDirectory,
  { history, end, onProgress, onSkipped, ...options }: DownloadOptions,
): Promise<{ readonly base: Base; readonly session: number; readonly done: number }> {
  const { bases = history.bases.filter(({ entry }) => entry <= end).reverse() } = options;
  for (const base of bases) {
    if (base.key === undefined) return { base, session: 0, done: 0 };
    try {
      await requireOnPath(archive, history, base);
      const manifest = await getManifest(archive, base.key);
      const total = bytesOfManifest(manifest) + logBytes(history, base.entry, end);
      let done = 0;
      await downloadSnapshot(archive, manifest, made.part, (bytes) => {
        if (onProgress === undefined) return;
        done += bytes;
        onProgress(done, total);
      });
      const contents = await readSnapshot(disk, made.part, manifest.name);
      if (typeof contents === 'string' || contents.snapshot.entry !== base.entry) {
        throw new DamagedObject(base.key, 'describes a damaged snapshot');
      }
      const { snapshot } = contents;
      await made.startAfterSnapshot(snapshot.entry, formatAfterSnapshot(snapshot));
      const session = [...snapshot.sessions].reduce((most, { id }) => Math.max(most, id), snapshot.floor);
      return { base, session, done };
    } catch (error) {
      if (!(error instanceof DamagedObject) || base === bases.at(-1)) throw error;
      onSkipped?.(error);
      await rm(snapshotsPath(made.part), { recursive: true, force: true });
    }
  }
  throw new Error(`cannot restore: timeline ${history.name} has no snapshot before entry ${end}`);
}

/** In a forked timeline, a snapshot may belong to another history. */
async function requireOnPath(
  archive: Archive,
  history: History,
  { key = '', entry, hash }: Base,
): Promise<void> {
  const segment = segmentAt(history, entry);
  if (history.name === history.timeline.id || segment === undefined) return;
  if (!hashAt(await getSegment(archive, segment), entry).startsWith(hash)) {
    throw new DamagedObject(key, 'belongs to another cluster');
  }
}
