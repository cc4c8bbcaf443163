import type { AppRead } from '../../core/types/effect.js';
import type { Entry, ReadTicket } from '../../core/types/ids.js';
import { MAX_OPEN_READS, MAX_READS_SUBMITTED } from '../../core/types/limits.js';
import { MessageType, type AppResponse, type LogResponse } from '../../core/types/message.js';
import type { Value } from '../../core/types/value.js';
import type { InternalRead } from '../../driver/watch-poller.js';
import type { LogTime } from './log-time.js';

/** A read that was sent, and where in the log: entries below `entry` before it, those from `next` on behind it. */
export interface SentRead {
  readonly read: AppRead;
  readonly entry: Entry;
  readonly next: Entry;
}

/** Hands an answer to whoever has asked; undefined: it is too large. The core asks by a ticket. */
export function passOn(
  { read, next }: SentRead,
  answer: Value | undefined,
  onReadAnswered: (ticket: ReadTicket, answer: Value | undefined) => void,
): void {
  if ('answered' in read) (read as InternalRead).answered(answer, next);
  else onReadAnswered(read.ticket, answer);
}

/**
 * The reads in an application's stream: each stands there when all entries that its answer must rest on have been sent
 * (spec.md, "Reads"). They are answered in the order of the stream, as entries are.
 */
export class AppReads {
  /** Those that can be sent first stand first. */
  #waiting: { readonly read: AppRead; readonly index: Entry }[] = [];
  #sent: SentRead[] = [];

  /** `time`: the application is told the time. */
  constructor(private readonly time?: Pick<LogTime, 'read_ms'>) {}

  /** How many answers are awaited. */
  get unanswered(): number {
    return this.#sent.length;
  }

  /** The read whose answer is due next. */
  get due(): SentRead | undefined {
    return this.#sent[0];
  }

  /** Reads that are to be sent when every entry below `index` has been. */
  put(index: Entry, reads: readonly AppRead[]): void {
    // A read that may be answered by an older state waits for none whose entries have yet to come.
    const at = this.#waiting.findLastIndex((other) => other.index <= index) + 1;
    this.#waiting.splice(at, 0, ...reads.map((read) => ({ read, index })));
    // Nobody waits any more for the oldest of so many.
    if (this.#waiting.length > MAX_OPEN_READS) this.#waiting.splice(0, this.#waiting.length - MAX_OPEN_READS);
  }

  /** Whether a read may be sent where every entry below `next` has been: not to an application that doesn't keep up. */
  isReady(next: Entry): boolean {
    const [first] = this.#waiting;
    return first !== undefined && first.index <= next && this.#sent.length < MAX_READS_SUBMITTED;
  }

  /** Takes the next one, which must be ready, and returns what the application is sent. */
  take(next: Entry): LogResponse {
    const first = this.#waiting.shift();
    if (first === undefined || first.index > next) throw new Error(`no read is ready at entry ${next}`);
    const { read, index: entry } = first;
    this.#sent.push({ read, entry, next });
    const { request, value } = read;
    const response = { type: MessageType.LogResponse, request, entry, value, read: true };
    return this.time === undefined ? response : { ...response, time_ms: this.time.read_ms };
  }

  /** The read that an answer is for. Those before it were not answered, and won't be. */
  match({ entry, request }: AppResponse): SentRead | undefined {
    const at = this.#sent.findIndex(
      ({ read, entry: sent }) =>
        sent === entry && read.request.id === request.id && read.request.no === request.no,
    );
    return at < 0 ? undefined : this.#sent.splice(0, at + 1)[at];
  }

  /** Gives up the answer that is due next, if it is due before that of `entry`: it has come, and could not be read. */
  forfeitBefore(entry: Entry | undefined): SentRead | undefined {
    const { due } = this;
    if (due === undefined || (entry !== undefined && entry < due.next)) return undefined;
    return this.#sent.shift();
  }
}

/** What to tell of an answer that belongs to no read. */
export function whyNoRead({ entry, request }: AppResponse): string {
  return (
    `the application's answer is ignored: no read with entry ${entry} and request id ${request.id}, ` +
    `no ${request.no} waits for one; all three are repeated as they were sent, and answers come in order`
  );
}
