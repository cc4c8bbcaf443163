import { NO_REQUEST } from '../../../../src/core/types/decree.js';
import { clientId, entry as entryOf, requestNumber } from '../../../../src/core/types/ids.js';
import { MessageType, type Message } from '../../../../src/core/types/message.js';
import { encodeMessage } from '../../../../src/wire/codec/codec.js';
import type { History } from '../checkers/history.js';
import type { Host, StreamEnd } from '../world/network.js';
import { Random } from '../world/random.js';
import type { World } from '../world/world.js';

/** Maximum messages per connection. */
const MOST_MESSAGES = 8;

/** Maximum distance between an intruder's request numbers and those of the session's owner. */
const GAP = 40;

/**
 * A client that uses other clients' sessions, ids that were never issued, and arbitrary numbers
 * (test/system/faults/README.md, rows 57 to 59). Its replies are checked when the node sends them. The only allowed
 * effect on a session's owner is that a number is already used. /
 */
export class Intruder {
  readonly #random: Random;
  #end: StreamEnd | undefined;

  constructor(
    private readonly world: World,
    private readonly history: History,
    private readonly host: Host,
  ) {
    this.#random = new Random(world.plan.seed, 'intruder');
  }

  start(): void {
    const { plan, schedule } = this.world;
    const mean_ms = plan.intruder_ms ?? 0;
    if (mean_ms > 0) schedule.after(this.#random.interval(mean_ms), () => this.#visit());
  }

  /** Disconnects permanently. */
  quiesce(): void {
    this.#end?.close();
    this.#end = undefined;
  }

  #visit(): void {
    const { network, schedule, counters } = this.world;
    if (this.world.calm) return;
    this.start();
    const node = this.#random.below(this.world.addresses.length);
    if (network.isCut(this.host, node)) return;
    if (this.#random.chance(0.5)) this.#end?.close();
    const [here, there] = network.connect(this.host, node);
    this.#end = here;
    schedule.after(network.delay_ms(), () => {
      if (this.#end !== here || network.machines[node]?.accept(there) !== true) return;
      counters.add('fault: intruder');
      if (this.#random.chance(0.9)) this.#connect();
      for (let left = this.#random.below(MOST_MESSAGES); left > 0; left--) this.#request();
      if (this.#random.chance(0.2)) here.end();
    });
  }

  #write(message: Message): void {
    this.#end?.send(encodeMessage(message, undefined));
  }

  /** A session id that may or may not exist. */
  #drawId(): number {
    const { operations } = this.history;
    if (operations.length > 0 && this.#random.chance(0.8)) {
      return this.#random.pick(operations.slice(-200)).id;
    }
    return this.#random.pick([0, 3, 65_536, 2 ** 40 + 5]);
  }

  #connect(): void {
    const request = { ...NO_REQUEST, id: clientId(this.#drawId()) };
    this.#write({ type: MessageType.ClientConnectRequest, request });
  }

  #request(): void {
    const { operations } = this.history;
    const value = `intruder ${this.#random.below(1000)}`;
    const known = operations.length > 0 ? this.#random.pick(operations.slice(-200)) : { id: 0, no: 1 };
    const far = this.#random.integer(-GAP, GAP);
    const nos = [known.no, known.no, Math.max(0, known.no + far), 0, Number.MAX_SAFE_INTEGER];
    const no = this.#random.pick(nos);
    // The session of the connection applies regardless of the id in the request, and it may be that of any
    // recent operation.
    for (const id of new Set(operations.slice(-200).map((one) => one.id))) this.history.contest(id, no);
    const id = clientId(this.#random.chance(0.7) ? 0 : known.id);
    const request = { id, no: requestNumber(no), noset: false };
    this.#write({ type: MessageType.ClientRequest, request, entry: entryOf(0), value });
  }
}
