import type { Decree } from '../types/decree.js';
import { EntryMap } from '../collections/entry-map.js';
import { ResponseCache } from '../collections/response-cache.js';
import { entry as entryOf, type ConnectionId, type Entry } from '../types/ids.js';

/** Answers on their way out (spec.md, "Clients" and "Applications"). A cache, which a restart of the node clears. */
export interface ResponsesState {
  /** Clients that wait for the answer of an entry: first until it is folded, then until the application has answered. */
  readonly waiters: EntryMap<Waiter[]>;
  /** The application's latest answers. */
  readonly given: ResponseCache;
  /**
   * Entries below this have been answered by the application that is attached now, or was the last to be, or it asked
   * for the log only from behind them on and never answers them.
   */
  answered: Entry;
  /** Whether it reads or writes its state, and may answer nothing meanwhile. */
  busy: boolean;
  /** Of the application that this node runs; undefined: it is of none, or runs none. */
  version: string | undefined;
  /** `none`: values are their own answers. `attached`: it answers. `expected`: it is coming, or coming back. */
  app: 'none' | 'attached' | 'expected';
}

export interface Waiter {
  readonly connection: ConnectionId;
  /** What it asked for: it gets the answer to nothing else. */
  readonly asked: Decree;
  ticks: number;
}

export function newResponses(has_app: boolean): ResponsesState {
  return {
    waiters: new EntryMap(),
    given: new ResponseCache(),
    answered: entryOf(0),
    busy: false,
    version: undefined,
    app: has_app ? 'expected' : 'none',
  };
}
