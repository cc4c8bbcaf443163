import type { Decree } from '../types/decree.js';
import type { AppWindow } from '../types/event.js';
import { EntryMap } from '../collections/entry-map.js';
import { ResponseCache } from '../collections/response-cache.js';
import { entry as entryOf, type ConnectionId, type Entry } from '../types/ids.js';
import type { InvalidResponse } from '../types/invalid-response.js';

/** Pending and cached responses (spec.md, "Clients" and "Applications"). Lost when the node restarts. */
export interface ResponsesState {
  /** Clients that wait for an entry to be applied, and then for the application's response. */
  readonly waiters: EntryMap<Waiter[]>;
  /** The application's latest responses. */
  readonly cache: ResponseCache;
  /**
   * The current or most recent application has responded to the entries below this, or started after them and
   * never will.
   */
  answered: Entry;
  /** Whether the application is loading or saving its state, and may not respond meanwhile. */
  busy: boolean;
  /** See the event `app-confirmed`; absent before the first one. */
  is_confirmed?: boolean;
  /** See the event `app-doubted`; absent before the first one. */
  is_doubted?: boolean;
  /** Limits the requests that await the application; absent until the driver has set it. */
  window?: AppWindow;
  /** The last invalid response of the attached application. It only explains errors to clients. */
  invalid?: InvalidResponse | undefined;
  /** Version of the local application; undefined if it has no version or there is no application. */
  version: string | undefined;
  /** Set once an application has attached to this node, or the event `app-required` has reported one. */
  is_required?: boolean;
  /**
   * `none`: there is no application, see `isAppAbsent`. `attached`: the application responds. `expected`: it is starting
   * or restarting.
   */
  app: 'none' | 'attached' | 'expected';
}

export interface Waiter {
  readonly connection: ConnectionId;
  /** The client's request. The client never gets the response to a different decree. */
  readonly requested: Decree;
  ticks: number;
}

export function newResponses(has_app: boolean): ResponsesState {
  return {
    waiters: new EntryMap(),
    cache: new ResponseCache(),
    answered: entryOf(0),
    busy: false,
    version: undefined,
    app: has_app ? 'expected' : 'none',
  };
}
