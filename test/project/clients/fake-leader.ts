import type { TestCredentials } from '../../support/credentials.js';
import { FakeNode, type FakeConnection } from './fake-node.js';

interface ClientMessage {
  readonly type: number;
  readonly request?: { readonly id?: number; readonly no?: number; readonly value?: string };
}

/**
 * Two mock nodes that share an exactly-once log. Depending on the seed, they redirect, drop connections
 * before or after execution, change the leader, reorder responses and return transient errors.
 */
export class FakeLeader {
  /** Values in the order of their execution. */
  readonly log: string[] = [];
  readonly #entries = new Map<string, number>();
  readonly #nodes: readonly [FakeNode, FakeNode];
  readonly #fault_rate: number;
  #random: number;
  #leader = 0;
  #sessions = 0;

  private constructor(nodes: readonly [FakeNode, FakeNode], seed: number, fault_rate: number) {
    this.#nodes = nodes;
    this.#random = seed >>> 0;
    this.#fault_rate = fault_rate;
    for (const [i, node] of nodes.entries()) {
      node.onConnection = (connection): void => {
        this.#serve(i, connection).catch(() => connection.drop());
      };
    }
  }

  /** `fault_rate` is the probability of each fault per message. */
  static async start(seed: number, fault_rate = 0.05, lock?: TestCredentials): Promise<FakeLeader> {
    return new FakeLeader([await FakeNode.start(lock), await FakeNode.start(lock)], seed, fault_rate);
  }

  get servers(): string[] {
    return this.#nodes.map((node) => `127.0.0.1:${node.port}`);
  }

  /** Stops the leader and promotes the other node. */
  async killLeader(): Promise<void> {
    const dead = this.#nodes[this.#leader]!;
    this.#leader = 1 - this.#leader;
    await dead.stop();
  }

  async stop(): Promise<void> {
    for (const node of this.#nodes) await node.stop();
  }

  async #serve(i: number, connection: FakeConnection): Promise<void> {
    let session = 0;
    for (;;) {
      const message = (await connection.receive()) as ClientMessage;
      if (i !== this.#leader) {
        const leaderport = `${this.#nodes[this.#leader]!.port}`;
        connection.send({ type: 9, leaderaddress: '127.0.0.1', leaderport });
        continue;
      }
      if (message.type === 11) {
        session = message.request?.id ?? 65_536 + ++this.#sessions;
        connection.send({ type: 10, request: { id: session, no: 1 } });
        continue;
      }
      const { id = session, no = 0, value = '' } = message.request ?? {};
      if (this.#injectsFault()) this.#leader = 1 - this.#leader;
      if (this.#injectsFault()) {
        connection.drop();
        return;
      }
      if (this.#injectsFault()) {
        connection.send({ type: 16, error: 'overloaded: for a moment', request: { id, no } });
        continue;
      }
      const response = this.#execute(id, no, value);
      if (this.#injectsFault()) {
        connection.drop();
        return;
      }
      // Delaying a response reorders it.
      if (this.#injectsFault()) setImmediate(() => connection.send(response));
      else connection.send(response);
    }
  }

  #execute(id: number, no: number, value: string): object {
    const name = `${id}.${no}`;
    let entry = this.#entries.get(name);
    if (entry === undefined) {
      entry = this.log.push(value) - 1;
      this.#entries.set(name, entry);
    }
    return { type: 8, request: { id, no }, entry, value: `answer to ${this.log[entry] ?? ''}` };
  }

  #injectsFault(): boolean {
    // A linear congruential generator, so that the seed determines the run.
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) >>> 0;
    return this.#random / 2 ** 32 < this.#fault_rate;
  }
}
