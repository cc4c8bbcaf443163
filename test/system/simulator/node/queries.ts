import type { PeerQueries } from '../../../../src/app/components.js';
import type { After } from '../../../../src/common/platform.js';
import { indexOfAddress, type Address } from '../../../../src/core/types/address.js';
import type { Listener } from '../world/network.js';
import type { Process } from './process.js';

/** The TCP queries of a node, over the simulated network. */
export function simulatedQueries({ world, machine }: Process, after: After): PeerQueries {
  const { network } = world;
  /** `query` receives undefined if the peer is unreachable. */
  const reach = (peer: Address, query: (there: Listener | undefined) => void): (() => void) => {
    const there = indexOfAddress(world.addresses, peer) ?? 0;
    return after(2 * network.delay_ms(), () => {
      const reaches = !network.isCut(machine.index, there) && !network.isCut(there, machine.index);
      query(reaches ? network.machines[there] : undefined);
    });
  };
  return {
    queryDigests: (_here, peer, { entry, digests }, onResponse) =>
      reach(peer, (there) => onResponse(there?.digests(entry, digests))),
    queryResponse: (_here, peer, entry) =>
      new Promise((resolve) => {
        reach(peer, (there) => resolve(there?.responseTo(entry)));
      }),
    hasAnswered: (_here, peer, entry) =>
      new Promise((resolve) => {
        reach(peer, (there) => resolve(there?.hasResponded(entry)));
      }),
  };
}
