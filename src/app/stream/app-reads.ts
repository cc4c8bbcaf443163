import type { AppRead } from '../../core/types/effect.js';
import type { Entry, ReadTicket } from '../../core/types/ids.js';
import { MAX_OPEN_READS, MAX_READS_SUBMITTED } from '../../core/types/limits.js';
import { MessageType, type AppResponse, type LogResponse } from '../../core/types/message.js';
import type { Value } from '../../core/types/value.js';
import type { InternalRead } from '../../driver/watch-poller.js';
import type { LogTime } from './log-time.js';

/**
 * A read sent to the application. It required all entries below `entry` and was sent just before entry
 * `next`.
 */
export interface SentRead {
  readonly read: AppRead;
  readonly entry: Entry;
  readonly next: Entry;
}

/** Delivers a read's response; undefined means too large. Reads from the core are identified by ticket. */
export function passOn(
  { read, next }: SentRead,
  answer: Value | undefined,
  onReadAnswered: (ticket: ReadTicket, answer: Value | undefined) => void,
): void {
  if ('answered' in read) (read as InternalRead).answered(answer, next);
  else onReadAnswered(read.ticket, answer);
}

/**
 * Schedules reads in an application's stream (spec.md, "Reads"). Each is sent after all entries that its
 * response must reflect. Responses arrive in stream order.
 */
export class AppReads {
  /** Sorted by `index`. */
  #waiting: { readonly read: AppRead; readonly index: Entry }[] = [];
  #sent: SentRead[] = [];

  /** `time` is set if the application receives the time. */
  constructor(private readonly time?: Pick<LogTime, 'read_ms'>) {}

  /** Number of outstanding responses. */
  get unanswered(): number {
    return this.#sent.length;
  }

  /** The read whose response is expected next. */
  get due(): SentRead | undefined {
    return this.#sent[0];
  }

  /** Queues reads to be sent after all entries below `index`. */
  put(index: Entry, reads: readonly AppRead[]): void {
    // Insert in order, so that a read with a lower index does not wait behind one with a higher index.
    const at = this.#waiting.findLastIndex((other) => other.index <= index) + 1;
    this.#waiting.splice(at, 0, ...reads.map((read) => ({ read, index })));
    // Drop the oldest on overflow; their clients are no longer waiting.
    if (this.#waiting.length > MAX_OPEN_READS) this.#waiting.splice(0, this.#waiting.length - MAX_OPEN_READS);
  }

  /** Whether a read can be sent before entry `next`. False while too many are outstanding. */
  isReady(next: Entry): boolean {
    const [first] = this.#waiting;
    return first !== undefined && first.index <= next && this.#sent.length < MAX_READS_SUBMITTED;
  }

  /** Dequeues the next read, which must be ready, and returns its message. */
  take(next: Entry): LogResponse {
    const first = this.#waiting.shift();
    if (first === undefined || first.index > next) throw new Error(`no read is ready at entry ${next}`);
    const { read, index: entry } = first;
    this.#sent.push({ read, entry, next });
    const { request, value } = read;
    const response = { type: MessageType.LogResponse, request, entry, value, read: true };
    return this.time === undefined ? response : { ...response, time_ms: this.time.read_ms };
  }

  /** Returns the read that a response belongs to. Earlier unanswered reads are discarded. */
  match({ entry, request }: AppResponse): SentRead | undefined {
    const at = this.#sent.findIndex(
      ({ read, entry: sent }) =>
        sent === entry && read.request.id === request.id && read.request.no === request.no,
    );
    return at < 0 ? undefined : this.#sent.splice(0, at + 1)[at];
  }

  /** Discards the next expected read if it precedes `entry`. Used when a response could not be parsed. */
  discardBefore(entry: Entry | undefined): SentRead | undefined {
    const { due } = this;
    if (due === undefined || (entry !== undefined && entry < due.next)) return undefined;
    return this.#sent.shift();
  }
}

/** Describes a response that matches no read. */
export function whyNoRead({ entry, request }: AppResponse): string {
  return (
    `the application's response is ignored: no read with entry ${entry} and request id ${request.id}, ` +
    `no ${request.no} is pending; a response must repeat all three fields, and responses must be in order`
  );
}
