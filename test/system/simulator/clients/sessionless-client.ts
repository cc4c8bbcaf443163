import type { Message } from '../../../../src/core/types/message.js';
import { decodeMessage } from '../../../../src/wire/codec/codec.js';
import { SimulationFailure } from '../report/failure.js';
import type { Host, StreamEnd } from '../world/network.js';
import { Random } from '../world/random.js';
import type { World } from '../world/world.js';

/** A client without a session that moves from node to node. */
export abstract class SessionlessClient {
  protected readonly random: Random;
  #end: StreamEnd | undefined;

  /** `name` identifies its random stream and its trace lines. */
  constructor(
    protected readonly world: World,
    private readonly name: string,
    protected readonly index: number,
    private readonly host: Host,
  ) {
    this.random = new Random(world.plan.seed, `${name} ${index}`);
  }

  /** Sends its requests. Returns how long it stays connected at most. */
  protected abstract sendRequests(end: StreamEnd): number;
  /** Called on disconnect, to abandon the pending requests. */
  protected abstract forget(): void;
  /** Handles a reply. Returns whether to stay connected. */
  protected abstract onReply(message: Message, text: string): boolean;

  start(): void {
    const { plan, schedule } = this.world;
    schedule.after(this.random.interval(plan.clients.think_ms), () => this.#visit());
  }

  /** Disconnects permanently. */
  quiesce(): void {
    this.#leave();
  }

  #leave(): void {
    this.#end?.close();
    this.#end = undefined;
    this.forget();
  }

  #visit(): void {
    const { network, schedule, calm, addresses } = this.world;
    this.#leave();
    if (calm) return;
    const node = this.random.below(addresses.length);
    if (network.isCut(this.host, node)) return this.start();
    const [here, there] = network.connect(this.host, node);
    this.#end = here;
    here.onText = (text) => this.#onText(here, text);
    here.onClose = () => this.#moveOn(here);
    schedule.after(network.delay_ms(), () => {
      if (this.#end !== here) return;
      if (network.machines[node]?.accept(there) !== true) return this.#moveOn(here);
      schedule.after(this.sendRequests(here), () => this.#moveOn(here));
    });
  }

  #moveOn(end: StreamEnd): void {
    if (this.#end !== end) return;
    this.#leave();
    this.start();
  }

  #onText(end: StreamEnd, text: string): void {
    if (this.#end !== end) return;
    this.world.trace.note(`${this.name} receive`, this.index, text);
    const decoded = decodeMessage(text);
    if (!decoded.ok) throw new SimulationFailure('wire', `cannot decode a node's response: ${text}`);
    if (!this.onReply(decoded.message, text)) this.#moveOn(end);
  }
}
