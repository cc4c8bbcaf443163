import { clientId, entry as entryOf, requestNumber, type Entry } from '../../../../src/core/types/ids.js';
import { MessageType, type ClientRequest, type Message } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { encodeMessage } from '../../../../src/wire/codec/codec.js';
import type { History, Operation } from '../checkers/history.js';
import { SimulationFailure } from '../report/failure.js';
import type { Host, StreamEnd } from '../world/network.js';
import type { World } from '../world/world.js';
import { SessionlessClient } from './sessionless-client.js';

/** Mean time that a watcher stays on one node. */
const MEAN_STAY_MS = 3000;

/** Number of distinct watched values, so that some watchers share one. */
const WATCHED_VALUES = 3;

/**
 * A client that watches a value and occasionally moves to another node. No response may be older than an
 * earlier one.
 */
export class Watcher extends SessionlessClient {
  readonly #value: string;
  #no = 0;
  /** The operation for the first response from the current node. */
  #first: Operation | undefined;
  /** The log length on which the last response was based. */
  #seen: Entry = entryOf(0);

  constructor(
    world: World,
    private readonly history: History,
    index: number,
    host: Host,
  ) {
    super(world, 'watcher', index, host);
    this.#value = `w${index % WATCHED_VALUES}`;
  }

  protected forget(): void {
    if (this.#first?.state === 'pending') this.#first.state = 'unknown';
  }

  protected sendRequests(end: StreamEnd): number {
    const no = ++this.#no;
    this.#first = this.history.begin(this.index, 0, no, this.#value, true);
    const message: ClientRequest = {
      type: MessageType.ClientRequest,
      request: { id: clientId(0), no: requestNumber(no), noset: false },
      entry: this.#seen,
      value: this.#value,
      read: true,
      watch: true,
    };
    end.send(encodeMessage(message, undefined));
    return this.random.interval(MEAN_STAY_MS);
  }

  protected onReply(message: Message, text: string): boolean {
    if (message.type === MessageType.Error && message.error.startsWith('not-known-chosen')) {
      throw new SimulationFailure(
        '9 linearizable',
        `the commit index of the leader is below that seen by a watcher: ${text}`,
      );
    }
    // A membership update. This client already knows all nodes.
    if (message.type === MessageType.ClientConn) return true;
    if (message.type !== MessageType.ClientResponse) return false;
    const { counters } = this.world;
    const { entry, watch, request } = message;
    const value = textOf(message.value);
    if (watch !== true || request.no !== this.#no) {
      throw new SimulationFailure('replies', `not a response to the watch: ${text}`);
    }
    if (this.#first?.state === 'pending') this.history.onRead(this.#first, entry, value);
    else counters.add('watch updates');
    this.history.onWatched(this.#value, this.#seen, entry, value);
    counters.add('watch responses');
    this.#seen = entry;
    return true;
  }
}
