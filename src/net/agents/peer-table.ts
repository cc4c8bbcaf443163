import { sameAddress, type Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { Peer } from './peer.js';
import type { SendQueue } from './send-queue.js';

/** Where an agent is to be found. */
export interface Route {
  readonly index: AgentIndex;
  readonly address: Address;
}

/** The agents that this one talks to. They change when the members do. */
export class PeerTable {
  #peers: readonly Peer[] = [];

  constructor(
    private readonly queue: SendQueue,
    /** `count`: how many there are in all. */
    private readonly newPeer: (route: Route, count: number) => Peer,
  ) {}

  get all(): readonly Peer[] {
    return this.#peers;
  }

  find(index: AgentIndex): Peer | undefined {
    return this.#peers.find((peer) => peer.index === index);
  }

  /** Whose datagrams come from there. */
  at(source: { readonly address: string; readonly port: number }): Peer | undefined {
    return this.#peers.find(({ lane }) => lane.port === source.port && lane.address === source.address);
  }

  /** From now on these are the others. Of two at one address the later member is there: it has taken the other one's place. */
  follow(routes: readonly Route[]): void {
    const there = routes.filter(
      ({ index, address }) =>
        !routes.some((other) => other.index > index && sameAddress(other.address, address)),
    );
    const isKept = ({ index, address }: Route): boolean =>
      there.some((route) => route.index === index && sameAddress(route.address, address));
    for (const peer of this.#peers) if (!isKept(peer)) this.#leave(peer);
    const kept = this.#peers.filter(isKept);
    const come = there.filter(({ index }) => !kept.some((peer) => peer.index === index));
    const fresh = come.map((route) => this.newPeer(route, there.length));
    for (const { lane } of fresh) this.queue.add(lane);
    this.#peers = [...kept, ...fresh].sort((a, b) => a.index - b.index);
  }

  #leave({ lane, largeIn, largeOut }: Peer): void {
    largeIn.close();
    largeOut.close();
    this.queue.remove(lane);
  }

  close(): void {
    for (const { largeIn, largeOut } of this.#peers) {
      largeIn.close();
      largeOut.close();
    }
  }
}
