import { formatAddress, sameAddress, type Address } from '../../src/core/types/address.js';
import { FIRST_PORT } from './make.js';

/** Display names of nodes. Scenarios number agents from 0; real members have ids from 1. */
export interface Names {
  /** Returns an agent's display number. */
  of(agent: number): string;
  /** Returns the name of the node at an address. */
  at(place: Address): string;
}

export const AGENTS: Names = {
  of: (agent) => String(agent),
  at: ({ port }) => `node ${Number(port) - FIRST_PORT}`,
};

/** Names nodes as `paxosd members` does. `members` returns the address of each. */
export function memberNames(members: () => ReadonlyMap<number, Address>): Names {
  const of = (agent: number): string => String(agent + 1);
  return {
    of,
    at: (place) => {
      const found = [...members()].find(([, address]) => sameAddress(address, place));
      return found === undefined ? formatAddress(place) : `node ${of(found[0])}`;
    },
  };
}
