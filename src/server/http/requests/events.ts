import type { Answer } from '../routes.js';
import { refused, type Refused } from './outcome.js';

/** Proxies close connections that are idle for 30 to 60 seconds. */
const KEEP_ALIVE_MS = 15_000;

/** An SSE comment, which clients ignore. */
const KEEP_ALIVE = ':\n\n';

/** The payload of one event. */
export interface WatchUpdate {
  /** Null for a key that is not set. */
  readonly value: string | null;
  readonly entry: number;
}

/** Whether the client requests Server-Sent Events, as EventSource does. */
export function wantsEvents(accept: string | undefined): boolean {
  return accept !== undefined && /\btext\/event-stream\b/i.test(accept);
}

/** Parses Last-Event-ID, which a reconnecting browser sends, as an entry; null if it is absent. */
export function lastEntry(header: string | string[] | undefined): number | null | Refused {
  if (header === undefined || header === '') return null;
  const entry = /^\d{1,16}$/.test(String(header)) ? Number(header) : Number.NaN;
  if (Number.isSafeInteger(entry)) return entry;
  return refused(400, 'malformed', 'last-event-id: expected the integer ID of an event from this cluster');
}

/** A stream that ends at once. A browser reconnects after it, but not after an error status. */
export const NO_EVENTS: Answer = { code: 200, type: 'text/event-stream', body: KEEP_ALIVE };

/** Returns a response that streams the updates until either side closes it. */
export function eventStream(answers: AsyncIterator<WatchUpdate>, first?: WatchUpdate): Answer {
  return {
    code: 200,
    type: 'text/event-stream',
    // Disables buffering in proxies such as nginx.
    headers: { 'x-accel-buffering': 'no' },
    body: events(answers, first),
  };
}

async function* events(
  answers: AsyncIterator<WatchUpdate>,
  first: WatchUpdate | undefined,
): AsyncGenerator<string, void> {
  try {
    // The first chunk also flushes the headers.
    yield first === undefined ? KEEP_ALIVE : eventOf(first);
    let next = answers.next();
    for (;;) {
      const update = await within(next, KEEP_ALIVE_MS);
      if (update === undefined) yield KEEP_ALIVE;
      else if (update.done === true) return;
      else {
        yield eventOf(update.value);
        next = answers.next();
      }
    }
  } catch {
    // The client reconnects and then receives the error.
  } finally {
    // Not awaited: a pending `next` settles only when the response is closed.
    answers.return?.().catch(() => undefined);
  }
}

function eventOf({ value, entry }: WatchUpdate): string {
  return `id: ${entry}\ndata: ${JSON.stringify({ value, entry })}\n\n`;
}

/** Resolves to the promise's value, or to undefined after `ms`. */
async function within<T>(promised: Promise<T>, ms: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => (timer = setTimeout(() => resolve(undefined), ms)));
  try {
    return await Promise.race([promised, late]);
  } finally {
    clearTimeout(timer);
  }
}
