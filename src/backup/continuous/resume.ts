/** Decides whether a node may continue a timeline, by comparing the timeline with the node's log. */
import type { TimelineReason, UploadSource } from '../../server/backup/protocol.js';
import type { Archive, TimelineInfo } from './archive.js';
import { DamagedObject, WrongKey } from './envelope.js';
import { historiesOf, isFork, type History } from './history.js';
import type { Timeline } from './layout.js';
import { getSegment, readLocal, timeOfLine, type Position } from './segment.js';

export interface Resumable {
  readonly history: History;
  readonly info: TimelineInfo;
  readonly next: Position;
}

/** Returns undefined if the description is missing or damaged. A wrong key rejects. */
export function infoIfIntact(archive: Archive, id: string): Promise<TimelineInfo | undefined> {
  return archive.info(id).catch((error: unknown) => {
    if (error instanceof WrongKey || !(error instanceof DamagedObject)) throw error;
    return undefined;
  });
}

/**
 * Returns the newest timeline that this node's log continues, or else the reason for starting another.
 * `timelines` must have been listed before the call.
 */
export async function findResumable(
  archive: Archive,
  source: UploadSource,
  timelines: readonly Timeline[],
): Promise<Resumable | TimelineReason> {
  const { origin } = await source.cluster();
  const { timeline: noted, was_interrupted, is_stored } = await source.state();
  let reason: TimelineReason | undefined;
  for (const timeline of timelines.toReversed()) {
    const info = await infoIfIntact(archive, timeline.id);
    if (timeline.id === noted && info?.origin !== origin) return reason ?? (info ? 'restored' : 'damaged');
    if (info?.origin !== origin || timeline.segments.length === 0) continue;
    if (timeline.id === noted && was_interrupted) return reason ?? 'gap';
    const found = await compare(archive, source, timeline).catch((error: unknown) => {
      if (error instanceof DamagedObject) return 'damaged' as const;
      throw error;
    });
    if (typeof found !== 'string') return { ...found, info };
    reason ??= found;
    // Earlier timelines were abandoned for a reason.
    if (timeline.id === noted) break;
  }
  return reason ?? (is_stored ? 'damaged' : 'first');
}

async function compare(
  archive: Archive,
  source: UploadSource,
  timeline: Timeline,
): Promise<Omit<Resumable, 'info'> | TimelineReason> {
  const [history, ...others] = await historiesOf(archive, timeline);
  if (history === undefined || history.bases.length === 0) return 'damaged';
  if (others.some((other) => isFork(history, other))) return 'diverged';
  // A new leader may not have applied all chosen entries yet, and a deposed one cannot pass the barrier.
  if (history.end > (await source.state()).committed) await source.barrier();
  const { first, committed } = await source.state();
  if (history.end > committed) return 'diverged';
  let next: Position | undefined;
  for (const segment of history.path.toReversed()) {
    if (segment.end <= first) break;
    const { lines, after } = await getSegment(archive, segment);
    next ??= { entry: segment.end, hash: after, time_ms: segment.time_ms };
    const from = Math.max(first, segment.first);
    const own = await readLocal(source, from, segment.end);
    if (own.some((line, i) => line !== lines[from - segment.first + i])) return 'diverged';
    // Other entries can repeat after a rollback, but a timestamp cannot.
    if (own.some((line) => timeOfLine(line) !== undefined)) break;
  }
  return next === undefined ? 'gap' : { history, next };
}
