import { sameAddress, type Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { Peer } from './peer.js';
import type { SendQueue } from './send-queue.js';

/** An agent's current address. */
export interface Route {
  readonly index: AgentIndex;
  readonly address: Address;
}

/** The current peers, updated on membership and address changes. */
export class PeerTable {
  #peers: readonly Peer[] = [];

  constructor(
    private readonly queue: SendQueue,
    /** `count` is the total number of peers. */
    private readonly newPeer: (route: Route, count: number) => Peer,
  ) {}

  get all(): readonly Peer[] {
    return this.#peers;
  }

  find(index: AgentIndex): Peer | undefined {
    return this.#peers.find((peer) => peer.index === index);
  }

  /** Returns the peer with this source address. */
  at(source: { readonly address: string; readonly port: number }): Peer | undefined {
    return this.#peers.find(({ lane }) => lane.port === source.port && lane.address === source.address);
  }

  /** Replaces the peers. If two share an address, the newer member has replaced the older one and wins. */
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

  #leave({ lane, largeReceiver, largeSender }: Peer): void {
    largeReceiver.close();
    largeSender.close();
    this.queue.remove(lane);
  }

  close(): void {
    for (const { largeReceiver, largeSender } of this.#peers) {
      largeReceiver.close();
      largeSender.close();
    }
  }
}
