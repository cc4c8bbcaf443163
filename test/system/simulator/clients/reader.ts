import { clientId, entry as entryOf, requestNumber } from '../../../../src/core/types/ids.js';
import { MessageType, type ClientRequest, type Message } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { ANY_AGE_MS } from '../../../../src/driver/staleness.js';
import { encodeMessage } from '../../../../src/wire/codec/codec.js';
import type { History, Operation } from '../checkers/history.js';
import { SimulationFailure } from '../report/failure.js';
import type { Host, StreamEnd } from '../world/network.js';
import type { World } from '../world/world.js';
import { SessionlessClient } from './sessionless-client.js';

/** Maximum reads per connection before it switches nodes. */
const MOST_READS = 6;

/**
 * A sessionless client that reads from any node. With `age_ms`, a read may miss operations that completed
 * within that time.
 */
export class Reader extends SessionlessClient {
  #no = 0;
  readonly #open = new Map<number, Operation>();

  constructor(
    world: World,
    private readonly history: History,
    index: number,
    host: Host,
  ) {
    super(world, 'reader', index, host);
  }

  protected forget(): void {
    for (const operation of this.#open.values()) operation.state = 'unknown';
    this.#open.clear();
  }

  protected sendRequests(end: StreamEnd): number {
    for (let left = this.random.integer(1, MOST_READS); left > 0; left--) this.#read(end);
    return this.world.plan.clients.patience_ms;
  }

  #read(end: StreamEnd): void {
    const { schedule } = this.world;
    const no = ++this.#no;
    const age_ms = this.random.chance(0.5) ? 0 : this.#drawAge();
    const value = `r${this.index} n${no}`;
    const after = age_ms === 0 ? undefined : this.history.completedBy(schedule.now_ms - age_ms);
    this.#open.set(no, this.history.begin(this.index, 0, no, value, true, after));
    const request = { id: clientId(0), no: requestNumber(no), noset: false };
    const message: ClientRequest = {
      type: MessageType.ClientRequest,
      request,
      entry: entryOf(0),
      value,
      read: true,
      ...(age_ms > 0 && { age_ms }),
    };
    end.send(encodeMessage(message, undefined));
  }

  #drawAge(): number {
    return this.world.plan.clients.any_age === true ? ANY_AGE_MS : Math.floor(this.random.spread(1, 5_000));
  }

  protected onReply(message: Message, text: string): boolean {
    // After a redirect or an error, try another node.
    if (message.type !== MessageType.ClientResponse) return false;
    const operation = this.#open.get(message.request.no);
    if (operation === undefined) throw new SimulationFailure('replies', `unexpected response: ${text}`);
    this.#open.delete(message.request.no);
    this.history.onRead(operation, message.entry, textOf(message.value));
    const { checker, counters } = this.world;
    counters.add('reads served without a session');
    if (checker.votes.generation > 0 && checker.model.compacted > 0) {
      counters.add('follower reads after a voter change and compaction');
    }
    return this.#open.size > 0;
  }
}
