import type { Answer } from '../routes.js';
import { refused, type Refused } from './outcome.js';

/** Proxies end what is silent for a minute, and some for half of that. */
const KEEP_ALIVE_MS = 15_000;

/** A comment, which nobody sees who takes the events. */
const KEEP_ALIVE = ':\n\n';

/** An answer as a client hears it. */
export interface WatchUpdate {
  /** Null: a key that nobody has set. */
  readonly value: string | null;
  readonly entry: number;
}

/** Whether somebody asks for Server-Sent Events, as a browser's EventSource does. */
export function wantsEvents(accept: string | undefined): boolean {
  return accept !== undefined && /\btext\/event-stream\b/i.test(accept);
}

/** The entry of the last event that a client has seen, which its browser says when it comes back; 0: none. */
export function lastEntry(header: string | string[] | undefined): number | Refused {
  if (header === undefined || header === '') return 0;
  const entry = /^\d{1,16}$/.test(String(header)) ? Number(header) : Number.NaN;
  if (Number.isSafeInteger(entry)) return entry;
  return refused(
    400,
    'malformed',
    'last-event-id: it is the id of an event that came from here, a whole number',
  );
}

/** Answers as a stream that goes on until somebody ends it. */
export function eventStream(answers: AsyncIterator<WatchUpdate>, first?: WatchUpdate): Answer {
  return {
    code: 200,
    type: 'text/event-stream',
    // Some proxies would keep events until they have many.
    headers: { 'x-accel-buffering': 'no' },
    body: events(answers, first),
  };
}

async function* events(
  answers: AsyncIterator<WatchUpdate>,
  first: WatchUpdate | undefined,
): AsyncGenerator<string, void> {
  // The headers leave with it.
  yield first === undefined ? KEEP_ALIVE : eventOf(first);
  let next = answers.next();
  try {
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
    // Who was answered before comes back, and is told then what is wrong.
  }
}

function eventOf({ value, entry }: WatchUpdate): string {
  return `id: ${entry}\ndata: ${JSON.stringify({ value, entry })}\n\n`;
}

/** What is promised; undefined if that takes longer. */
async function within<T>(promised: Promise<T>, ms: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => (timer = setTimeout(() => resolve(undefined), ms)));
  try {
    return await Promise.race([promised, late]);
  } finally {
    clearTimeout(timer);
  }
}
