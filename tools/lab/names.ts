import { formatAddress, sameAddress, type Address } from '../../src/core/types/address.js';
import { addressOf, FIRST_PORT } from './make.js';

/** Display names of nodes. Scenarios number agents from 0; real members have ids from 1. */
export interface Names {
  /** Returns an agent's display number. */
  of(agent: number): string;
  /** Returns the name of the node at an address. */
  at(place: Address): string;
  addressOf(agent: number): Address | undefined;
}

export const AGENTS: Names = {
  of: (agent) => String(agent),
  at: ({ port }) => `node ${Number(port) - FIRST_PORT}`,
  addressOf,
};

/** Returns the display name of a scenario's client: Ann for `ann`. */
export function clientName(name: string): string {
  return name.charAt(0).toUpperCase() + name.slice(1);
}

/** Lists nodes as "node 0" or "nodes 0, 1 and 2". */
export function nodeList(agents: readonly number[], names: Names = AGENTS): string {
  const all = agents.map((agent) => names.of(agent));
  const last = all.pop() ?? '';
  return all.length === 0 ? `node ${last}` : `nodes ${all.join(', ')} and ${last}`;
}

/** Names nodes as `paxosd members` does. `members` returns the address of each. */
export function memberNames(members: () => ReadonlyMap<number, Address>): Names {
  const of = (agent: number): string => String(agent + 1);
  return {
    of,
    addressOf: (agent) => members().get(agent),
    at: (place) => {
      const found = [...members()].find(([, address]) => sameAddress(address, place));
      return found === undefined ? formatAddress(place) : `node ${of(found[0])}`;
    },
  };
}
