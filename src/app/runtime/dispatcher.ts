import type { Event } from '../../core/types/event.js';
import type { Entry } from '../../core/types/ids.js';
import type { Value } from '../../core/types/value.js';
import { MessageType } from '../../core/types/message.js';
import type { AppClientCallbacks } from './runner/app-run.js';
import type { ClientConnection, ClientMessage } from '../../net/clients/client-connection.js';
import { READ_AHEAD_BYTES, SHORT_READ_AHEAD_ENTRIES } from '../stream/log-stream.js';
import { CatchUpThrottle } from '../../net/log/catch-up-throttle.js';
import { limitedLog, type Log } from '../../common/logging.js';
import type { ReaderCallbacks } from '../stream/registered-app.js';

/** The part of the driver that the application uses. */
export interface Dispatcher {
  /** Number of pending client requests. */
  readonly open_requests: number;
  /** Whether those requests are waiting for peers to catch up from this node. */
  readonly is_paused: boolean;
  dispatch(event: Event): void;
  /** Like `dispatch`, but may be batched with the events that immediately follow. */
  dispatchSoon(event: Event): void;
  batch(handle: () => void): void;
  dispatchClient(connection: ClientConnection, event: Event & { type: 'client' }): void;
  clientEnded(connection: ClientConnection): void;
  clientClosed(connection: ClientConnection): void;
}

/** Creates the throttle that gives clients priority over log readers. */
export function newPace(driver: Dispatcher): CatchUpThrottle {
  const full = { entries: SHORT_READ_AHEAD_ENTRIES, bytes: READ_AHEAD_BYTES };
  const isBusy = (): boolean => driver.open_requests > 0 && !driver.is_paused;
  return new CatchUpThrottle(full, { isBusy, now_ms: () => performance.now() });
}

/** Forwards the client traffic of an application, which may also act as a client. */
export function clientCallbacks(driver: Dispatcher): AppClientCallbacks {
  return {
    onClientMessage: (connection, message) => relay(driver, connection, message),
    onClientEnded: (connection) => driver.clientEnded(connection),
    onClientClosed: (connection) => driver.clientClosed(connection),
    batch: (handle) => driver.batch(handle),
  };
}

/** An application opens a session and sends requests like any other client. */
function relay(driver: Dispatcher, connection: ClientConnection, message: ClientMessage): void {
  if (message.type !== MessageType.ClientRequest && message.type !== MessageType.ClientConnectRequest) return;
  driver.dispatchClient(connection, { type: 'client', connection: connection.id, message });
}

/** Callbacks for an application that connected on its own. */
export function readerCallbacks(driver: Dispatcher, log: Log): Omit<ReaderCallbacks, 'onAttached'> {
  const limited = limitedLog(log, () => performance.now());
  return {
    onDetached: () => driver.dispatch({ type: 'app-detached', expected: false }),
    onAnswer: (entry, value, actions_digest) =>
      driver.dispatchSoon(answerEvent(entry, value, actions_digest)),
    onAnswerTooLarge: (entry) => driver.dispatchSoon({ type: 'app-response', entry, value: undefined }),
    onInvalidResponse: (invalid) => driver.dispatchSoon({ type: 'app-invalid', ...invalid }),
    onReadAnswered: (ticket, value) => driver.dispatchSoon({ type: 'read-answered', ticket, value }),
    onProblem: ({ kind, text, entry }) => {
      limited('warn', `app-${kind}`, text, entry === undefined ? {} : { entry });
    },
  };
}

/** `actions_digest` is the digest of the response's scheduled actions; 0 if there are none. */
export function answerEvent(entry: Entry, value: Value, actions_digest: number): Event {
  return { type: 'app-response', entry, value, ...(actions_digest !== 0 && { actions_digest }) };
}
