import type { UploadSource } from '../../server/backup/protocol.js';
import type { Archive } from './archive.js';
import { readLog, type History } from './history.js';
import type { Segment } from './layout.js';
import { chain, getSegment, putSegment, readLocal, SEGMENT_BYTES } from './segment.js';

/** The small segments of each such period are merged, so a day of light writes has 288 segments. */
export const MERGE_PERIOD_MS = 5 * 60_000;
const SMALL_BYTES = SEGMENT_BYTES / 4;

/** Groups adjacent small segments of the same completed period. */
function groupsOf(path: readonly Segment[], now_ms: number): Segment[][] {
  const periodOf = (time_ms: number): number => Math.floor(time_ms / MERGE_PERIOD_MS);
  const groups: { readonly segments: Segment[]; bytes: number }[] = [];
  for (const segment of path) {
    if (segment.bytes >= SMALL_BYTES || periodOf(segment.time_ms) >= periodOf(now_ms)) continue;
    const group = groups.at(-1);
    const last = group?.segments.at(-1);
    const is_adjacent = last?.end === segment.first && periodOf(last.time_ms) === periodOf(segment.time_ms);
    if (group !== undefined && is_adjacent && group.bytes + segment.bytes <= SEGMENT_BYTES) {
      group.segments.push(segment);
      group.bytes += segment.bytes;
    } else groups.push({ segments: [segment], bytes: segment.bytes });
  }
  return groups.map(({ segments }) => segments).filter(({ length }) => length > 1);
}

/** Uploads each group again as one segment. Retention deletes the originals later. */
export async function mergeSegments(archive: Archive, source: UploadSource, history: History): Promise<void> {
  const { timeline } = history;
  for (const group of groupsOf(history.path, (await source.state()).time_ms)) {
    const first = group[0];
    const last = group.at(-1);
    if (first === undefined || last === undefined) continue;
    const { before: hash } = await getSegment(archive, first);
    let lines = await readLocal(source, first.first, last.end).catch((): string[] => []);
    // The local log saves requests, but may have been compacted.
    if (!chain(hash, lines).startsWith(last.after)) {
      lines = [];
      for await (const batch of readLog(archive, history, { entry: first.first, hash }, last.end)) {
        lines = lines.concat(batch.lines);
      }
    }
    const time_ms = history.path.find(({ end }) => end === first.first)?.time_ms ?? 0;
    const start = { entry: first.first, hash, time_ms };
    // The group may have been uploaded by a cluster from which this one was restored.
    const { cluster } = await getSegment(archive, last);
    timeline.segments.push((await putSegment(archive, timeline.id, start, lines, cluster)).segment);
  }
}
