/**
 * The messages that were written to one connection and have not arrived (spec.md, "Large messages"). TCP loses
 * nothing, so a second copy of one of them would only delay everything behind it.
 *
 * The receiver reports how many bytes it has received. A message has arrived when that count reaches its end.
 */
import { MessageType, type PeerMessage } from '../../core/types/message.js';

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
  /** `written_bytes` at the previous acknowledgement. */
  #due_bytes = 0;
  /** Whether data that was written before the previous acknowledgement was still missing at the last one. */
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

  acknowledge(received_bytes: number): void {
    this.#writes = this.#writes.filter(({ end_bytes }) => end_bytes > received_bytes);
    this.has_backlog = received_bytes < this.#due_bytes;
    this.#due_bytes = this.written_bytes;
  }

  holds(type: MessageType, round: number, entry: number): boolean {
    const covers = (range: MessageRange): boolean =>
      range.first <= entry && entry <= range.last && range.round === round && range.type === type;
    return this.#writes.some(({ ranges }) => ranges.some(covers));
  }
}
