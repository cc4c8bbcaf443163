/** The kinds of trace events. */
export const EventKind = { In: 1, Out: 2, Flush: 3, Flushed: 4 } as const;
export type EventKind = (typeof EventKind)[keyof typeof EventKind];

export interface TraceEvent {
  readonly what: number;
  /** On the system's monotonic clock. */
  readonly at_us: number;
  /** The message type, or 0 for a flush. */
  readonly type: number;
  /** The request number, or the entry if the message has none. */
  readonly key: number;
}

/** Capacity per process: ten events each for several thousand requests. */
export const MAX_EVENTS = 2 ** 17;

const NS_PER_US = 1000;

export function now_us(): number {
  return Number(process.hrtime.bigint()) / NS_PER_US;
}
