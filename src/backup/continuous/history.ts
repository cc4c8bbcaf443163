/**
 * A timeline's segments form a graph whose nodes are (entry, chain hash). Merged segments are shortcuts, and
 * a deposed leader leaves a short branch that repeats entries. Every path is a part of one cluster's log.
 */
import { prefetch, type Archive } from './archive.js';
import type { LoggedLines } from './attachments.js';
import { DamagedObject } from './envelope.js';
import { abbreviate, type Base, type Segment, type Timeline } from './layout.js';
import { getSegment, hashAt, type SegmentContents } from './segment.js';

/** A maximal path. A timeline has several only if a segment is missing or two clusters wrote to it. */
export interface History {
  readonly timeline: Timeline;
  /** The value of `--timeline` that selects it. */
  readonly name: string;
  /** Contiguous and not empty. */
  readonly path: readonly Segment[];
  readonly first: number;
  readonly end: number;
  readonly last_ms: number;
  /** The states from which the path can be replayed, oldest first. */
  readonly bases: readonly Base[];
}

/** Segments downloaded ahead of their use. */
const WINDOW = 6;

/** Returns the path to each head with the longest reach and the fewest segments, highest head first. */
export function pathsOf(segments: readonly Segment[]): Segment[][] {
  interface Route {
    readonly last: Segment;
    readonly previous: Route | undefined;
    readonly first: number;
    readonly length: number;
  }
  const routes = new Map<string, Route>();
  const interior = new Set<string>();
  for (const last of segments.toSorted((a, b) => a.first - b.first)) {
    const from = `${last.first} ${last.before}`;
    const to = `${last.end} ${last.after}`;
    interior.add(from);
    const previous = routes.get(from);
    const route = {
      last,
      previous,
      first: previous?.first ?? last.first,
      length: (previous?.length ?? 0) + 1,
    };
    const known = routes.get(to);
    if (known === undefined || (route.first - known.first || route.length - known.length) < 0) {
      routes.set(to, route);
    }
  }
  const heads = [...routes].filter(([node]) => !interior.has(node)).map(([, route]) => route);
  return heads
    .sort((a, b) => b.last.end - a.last.end)
    .map((head) => {
      const path: Segment[] = [];
      for (let route: Route | undefined = head; route !== undefined; route = route.previous) {
        path.push(route.last);
      }
      return path.reverse();
    });
}

export function historyOf(timeline: Timeline, path: readonly Segment[]): History {
  const [{ first, before } = { first: 0, before: '' }] = path;
  const { end, time_ms: last_ms } = path.at(-1) ?? { end: 0, time_ms: 0 };
  const empty = first === 0 ? [{ key: undefined, entry: 0, time_ms: timeline.started_ms, hash: before }] : [];
  const snapshots = timeline.snapshots.filter(({ entry }) => entry >= first && entry <= end);
  return { timeline, name: timeline.id, path, first, end, last_ms, bases: [...empty, ...snapshots] };
}

/** Returns the distinct histories, highest first. Branches that only repeat entries are omitted. */
export async function historiesOf(archive: Archive, timeline: Timeline): Promise<History[]> {
  const found: History[] = [];
  for (const path of pathsOf(timeline.segments)) {
    const history = historyOf(timeline, path);
    let is_repeated = false;
    for (const other of found) is_repeated ||= await contains(archive, other, history);
    if (!is_repeated) found.push(history);
  }
  const nameOf = (history: History): string =>
    found.some((other) => isFork(history, other))
      ? `${timeline.id}.${history.path.at(-1)?.after}`
      : timeline.id;
  return found.map((history) => ({ ...history, name: nameOf(history) }));
}

/** Whether two histories of one timeline have different entries at the same index. */
export function isFork(one: History, other: History): boolean {
  return one !== other && one.timeline === other.timeline && one.first < other.end && other.first < one.end;
}

async function contains(archive: Archive, outer: History, { first, end, path }: History): Promise<boolean> {
  const segment = outer.path.find((one) => one.first < end && end <= one.end);
  if (segment === undefined || first < outer.first) return false;
  try {
    return abbreviate(hashAt(await getSegment(archive, segment), end)) === path.at(-1)?.after;
  } catch (error) {
    if (error instanceof DamagedObject) return false;
    throw error;
  }
}

/** The earliest restorable time; undefined if the history has no base. */
export function restorableFrom({ bases }: History): number | undefined {
  return bases[0]?.time_ms;
}

/** The segment with `entry`, or the last one if the path ends there. */
export function segmentAt({ path, end }: History, entry: number): Segment | undefined {
  return entry === end ? path.at(-1) : path.find((one) => one.first <= entry && entry < one.end);
}

/**
 * Yields the entries from `base` up to `end`, verifying that the hash chain is unbroken. If a segment has
 * been merged away or is damaged, lists the timeline again and continues on another path.
 */
export async function* readLog(
  archive: Archive,
  history: History,
  base: Pick<Base, 'entry' | 'hash'>,
  end: number,
): AsyncGenerator<LoggedLines & Pick<SegmentContents, 'segment'>, void> {
  const { id } = history.timeline;
  const unusable = new Set<string>();
  let { entry, hash } = base;
  const load = (segment: Segment): Promise<SegmentContents> => getSegment(archive, segment);
  for (let { path } = history; entry < end;) {
    try {
      const needed = path.filter((segment) => segment.end > entry && segment.first < end);
      for await (const contents of prefetch(needed, WINDOW, load)) {
        const { segment, lines, cluster } = contents;
        if (segment.first > entry || !hashAt(contents, entry).startsWith(hash)) {
          throw new DamagedObject(segment.key, `does not continue the log at entry ${entry}`);
        }
        yield {
          first: entry,
          lines: lines.slice(entry - segment.first, end - segment.first),
          segment,
          cluster,
        };
        entry = segment.end;
        hash = contents.after;
      }
      if (entry < end) throw new DamagedObject(`${id}/log`, `has no segment with entry ${entry}`);
    } catch (error) {
      if (!(error instanceof DamagedObject) || unusable.has(error.key)) throw error;
      unusable.add(error.key);
      const segments = (await archive.list(id)).timelines[0]?.segments ?? [];
      const [head] = history.path.slice(-1);
      const covering = pathsOf(segments.filter(({ key }) => !unusable.has(key))).filter(
        (one) => (one[0]?.first ?? Infinity) <= entry && (one.at(-1)?.end ?? 0) >= end,
      );
      // In a forked timeline, only a path through the same head is the same history.
      const other = covering.find(
        (one) => history.name === id || one.some(({ after }) => after === head?.after),
      );
      if (other === undefined) throw error;
      path = other;
    }
  }
}
