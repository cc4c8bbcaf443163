/**
 * The messages that were written to one connection and have not arrived (spec.md, "Large messages"). TCP loses
 * nothing, so a second copy of one of them would only delay everything behind it.
 *
 * The receiver reports how many bytes it has received. A message has arrived when that count reaches its end.
 */
import { MessageType, type PeerMessage } from '../../core/types/message.js';

/** A write that takes this much longer than the fastest one is waiting in a queue. */
const BACKLOG_MS = 100;

/** Messages of one type and round, for the entries from `first` to `last`. Those three identify a message. */
export interface MessageRange {
  readonly type: MessageType;
  readonly round: number;
  readonly first: number;
  last: number;
}

interface Write {
  readonly ranges: readonly MessageRange[];
  /** The bytes written to the connection, up to and including this write. */
  readonly end_bytes: number;
  readonly at_ms: number;
}

/** Appends a message to the ranges of a group. Heartbeats are never repeated, and need none. */
export function addToRanges(ranges: MessageRange[], message: PeerMessage): MessageRange[] {
  if (message.type === MessageType.Heartbeat) return ranges;
  const { type, round, entry } = message;
  const range = ranges.at(-1);
  if (range?.type === type && range.round === round && range.last + 1 === entry) range.last = entry;
  else ranges.push({ type, round, first: entry, last: entry });
  return ranges;
}

export class MessagesInTransit {
  written_bytes = 0;
  /** Oldest first. */
  #writes: Write[] = [];
  /** The shortest time from a write to its acknowledgement, which is about the round trip. */
  #least_ms = Infinity;
  /** Whether the last acknowledgement omitted a write that should have arrived by then. */
  has_backlog = false;

  get is_empty(): boolean {
    return this.#writes.length === 0;
  }

  add(bytes: number, ranges: readonly MessageRange[], at_ms: number): void {
    this.written_bytes += bytes;
    this.#writes.push({ ranges, end_bytes: this.written_bytes, at_ms });
  }

  /** The end of the last unacknowledged write before this time; 0 if there is none. */
  writtenBefore(time_ms: number): number {
    return this.#writes.findLast(({ at_ms }) => at_ms < time_ms)?.end_bytes ?? 0;
  }

  acknowledge(received_bytes: number, now_ms: number): void {
    const last = this.#writes.findLast(({ end_bytes }) => end_bytes <= received_bytes);
    if (last !== undefined) this.#least_ms = Math.min(this.#least_ms, now_ms - last.at_ms);
    this.#writes = this.#writes.filter(({ end_bytes }) => end_bytes > received_bytes);
    const round_trip_ms = Number.isFinite(this.#least_ms) ? this.#least_ms : 0;
    this.has_backlog = now_ms - (this.#writes[0]?.at_ms ?? now_ms) > round_trip_ms + BACKLOG_MS;
  }

  /** Whether the oldest write is from before this time, and has only proposals below `committed`. */
  startsWithChosen(committed: number, before_ms: number): boolean {
    const [oldest] = this.#writes;
    const isChosen = ({ type, last }: MessageRange): boolean =>
      type === MessageType.AcceptRequest && last < committed;
    return oldest !== undefined && oldest.at_ms < before_ms && oldest.ranges.every(isChosen);
  }

  holds(type: MessageType, round: number, entry: number): boolean {
    const covers = (range: MessageRange): boolean =>
      range.first <= entry && entry <= range.last && range.round === round && range.type === type;
    return this.#writes.some(({ ranges }) => ranges.some(covers));
  }
}
