import { lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { isWildcard, isLinkLocal, isNumeric } from '../common/hosts.js';
import { errorCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Route } from './peer-table.js';

/** Bounds of the exponential backoff between lookups of an unresponsive member. */
const MIN_BACKOFF_MS = 1_000;
const MAX_BACKOFF_MS = 30_000;

/** Resolves a host name to all its addresses. Rejects if there are none. */
export type Lookup = (host: string) => Promise<readonly string[]>;

export interface PeerResolverOptions {
  /** This agent's numeric listen address. Addresses unreachable from it are ignored. */
  readonly here: Address;
  /** A member's address was resolved or has changed. */
  readonly onMoved: () => void;
  readonly lookup: Lookup | undefined;
  readonly now_ms: () => number;
  readonly log: Log;
}

/** A member that is addressed by host name. */
interface NamedMember {
  readonly address: Address;
  /** The last resolved address. */
  at: string | undefined;
  /** Time of the last lookup, earliest time of the next, and the current backoff. */
  lookup_ms: number;
  due_ms: number;
  pause_ms: number;
  /** The member responded recently, which confirms its address. */
  is_responsive: boolean;
  is_resolving: boolean;
  /** The last lookup failed. */
  is_unknown: boolean;
}

/**
 * Resolves the host names of other members. An address may change on restart, as with containers, so the name
 * of an unresponsive member is looked up repeatedly. A failed lookup keeps the previous address.
 */
export class PeerResolver {
  readonly #options: PeerResolverOptions;
  readonly #lookup: Lookup;
  #routes: readonly Route[] = [];
  #named = new Map<AgentIndex, NamedMember>();

  constructor(options: PeerResolverOptions) {
    this.#options = options;
    this.#lookup = options.lookup ?? systemLookup;
  }

  /** Replaces the member list. */
  follow(routes: readonly Route[]): void {
    const before = this.#named;
    this.#routes = routes;
    this.#named = new Map();
    for (const { index, address } of routes) {
      if (isNumeric(address)) continue;
      const known = before.get(index);
      const is_same = known !== undefined && sameAddress(known.address, address);
      this.#named.set(index, is_same ? known : newlyNamed(address));
    }
    this.seek([...this.#named.keys()].filter((index) => this.#named.get(index)?.at === undefined));
  }

  /** The routes whose addresses are known. */
  get found(): readonly Route[] {
    return this.#routes.flatMap(({ index, address }) => {
      const named = this.#named.get(index);
      if (named === undefined) return [{ index, address }];
      return named.at === undefined ? [] : [{ index, address: { ...address, address: named.at } }];
    });
  }

  /** Looks up the unresponsive members again and marks all others as responsive. */
  seek(unreachable: readonly AgentIndex[]): void {
    for (const [index, named] of this.#named) {
      named.is_responsive = !unreachable.includes(index);
      if (named.is_responsive) named.pause_ms = MIN_BACKOFF_MS;
      else void this.#seek(named);
    }
  }

  /**
   * Handles a sender that claims to be this member. The address is adopted only if the name resolves to it.
   */
  claim(index: AgentIndex, { address }: Address): void {
    const named = this.#named.get(index);
    if (named === undefined || named.at === address) return;
    // The claim is new information, so shorten the backoff.
    named.due_ms = Math.min(named.due_ms, named.lookup_ms + MIN_BACKOFF_MS);
    void this.#seek(named, address);
  }

  async #seek(named: NamedMember, hint?: string): Promise<void> {
    const now_ms = this.#options.now_ms();
    if (named.is_resolving || now_ms < named.due_ms) return;
    named.is_resolving = true;
    named.lookup_ms = now_ms;
    named.due_ms = now_ms + named.pause_ms;
    named.pause_ms = Math.min(2 * named.pause_ms, MAX_BACKOFF_MS);
    try {
      const found = await this.#lookup(named.address.address);
      this.#found(named, reachable(this.#options.here, found), hint);
    } catch (error) {
      this.#notFound(named, error instanceof Error ? errorCode(error) : String(error));
    }
    named.is_resolving = false;
  }

  #found(named: NamedMember, found: readonly string[], hint: string | undefined): void {
    if (found.length === 0) {
      return this.#notFound(named, "none of its addresses is reachable from this node's listen address");
    }
    named.is_unknown = false;
    // Rotate through multiple addresses.
    const next = found[(found.indexOf(named.at ?? '') + 1) % found.length];
    const at = hint !== undefined && found.includes(hint) ? hint : next;
    if (at === named.at) return;
    const before = [...this.#named.values()].filter(
      (other) => other !== named && other.at === at && other.address.port === named.address.port,
    );
    // A stale DNS record may point to an address that another member now uses.
    if (before.some(({ is_responsive }) => is_responsive)) return;
    // The address was reassigned, so its previous user is no longer there.
    for (const other of before) other.at = undefined;
    named.at = at;
    const text = `${formatAddress(named.address)} resolves to ${at ?? ''}`;
    this.#options.log('info', 'member-found', text);
    if ([...this.#named.values()].includes(named)) this.#options.onMoved();
  }

  #notFound(named: NamedMember, why: string): void {
    if (named.is_unknown) return;
    named.is_unknown = true;
    const text = `cannot resolve ${named.address.address} (${why}); retrying`;
    this.#options.log('warn', 'member-unknown', text);
  }
}

function newlyNamed(address: Address): NamedMember {
  return {
    address,
    at: undefined,
    lookup_ms: -Infinity,
    due_ms: 0,
    pause_ms: MIN_BACKOFF_MS,
    is_responsive: false,
    is_resolving: false,
    is_unknown: false,
  };
}

function reachable(here: Address, found: readonly string[]): readonly string[] {
  const takesAll = isIPv6(here.address) && isWildcard(here);
  return found.filter((host) => !isLinkLocal(host) && (takesAll || isIPv6(host) === isIPv6(here.address)));
}

export async function systemLookup(host: string): Promise<readonly string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address);
}

/**
 * Resolves a listen address, choosing the result that `rank` ranks highest, or else the first. Rejects if
 * the name has no usable address.
 */
export async function numericAddress(
  address: Address,
  find: Lookup | undefined = systemLookup,
  rank: (host: string) => number = () => 0,
): Promise<Address> {
  if (isNumeric(address)) return address;
  const found = await find(address.address);
  const [host] = found.filter((one) => !isLinkLocal(one)).sort((a, b) => rank(b) - rank(a));
  if (host === undefined) {
    throw new Error(
      `no usable address; link-local addresses are not supported (found: ${found.join(', ') || 'none'})`,
    );
  }
  return { ...address, address: host };
}
