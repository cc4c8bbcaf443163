import { lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { isWildcard, isLinkLocal, isNumeric } from '../common/hosts.js';
import { errorCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Route } from './peer-table.js';

/** After this time without a word of a member its name is looked up again; then after twice as long, up to the last. */
const AGAIN_AFTER_MS = 1_000;
const MAX_AGAIN_AFTER_MS = 30_000;

/** All addresses of a name, as numbers. Rejects if it has none. */
export type Lookup = (host: string) => Promise<readonly string[]>;

export interface PeerResolverOptions {
  /** Where this agent listens, by number: what can't be reached from there is no answer. */
  readonly here: Address;
  /** Somebody was found, or found elsewhere. */
  readonly onMoved: () => void;
  readonly lookup: Lookup | undefined;
  readonly now_ms: () => number;
  readonly log: Log;
}

/** A member that goes by a name. */
interface Named {
  readonly address: Address;
  /** Where the name led last; undefined: nowhere yet. */
  at: string | undefined;
  /** When it was looked up last; when it may be again, and how long it is left alone after that. */
  looked_ms: number;
  due_ms: number;
  pause_ms: number;
  /** Something was heard of it a moment ago, so that it is where it was found. */
  is_heard: boolean;
  is_looking: boolean;
  /** Nobody knew it when it was looked up last. */
  is_unknown: boolean;
}

/**
 * Where the other members are to be found. Whoever goes by a name may be elsewhere after a restart, as containers are: while
 * nothing is heard of a member, its name is looked up again and again. If that fails it stays where it was.
 */
export class PeerResolver {
  readonly #options: PeerResolverOptions;
  readonly #lookup: Lookup;
  #routes: readonly Route[] = [];
  #named = new Map<AgentIndex, Named>();

  constructor(options: PeerResolverOptions) {
    this.#options = options;
    this.#lookup = options.lookup ?? systemLookup;
  }

  /** These are the members now. */
  follow(routes: readonly Route[]): void {
    const before = this.#named;
    this.#routes = routes;
    this.#named = new Map();
    for (const { index, address } of routes) {
      if (isNumeric(address)) continue;
      const known = before.get(index);
      const isSame = known !== undefined && sameAddress(known.address, address);
      this.#named.set(index, isSame ? known : newlyNamed(address));
    }
    this.seek([...this.#named.keys()].filter((index) => this.#named.get(index)?.at === undefined));
  }

  /** The members that were found, and where. */
  get found(): readonly Route[] {
    return this.#routes.flatMap(({ index, address }) => {
      const named = this.#named.get(index);
      if (named === undefined) return [{ index, address }];
      return named.at === undefined ? [] : [{ index, address: { ...address, address: named.at } }];
    });
  }

  /** Nothing is heard of these members, but of all others. */
  seek(silent: readonly AgentIndex[]): void {
    for (const [index, named] of this.#named) {
      named.is_heard = !silent.includes(index);
      if (named.is_heard) named.pause_ms = AGAIN_AFTER_MS;
      else void this.#seek(named);
    }
  }

  /** A sender at this address says that it is this member. If the member's name leads there, it is. */
  claim(index: AgentIndex, { address }: Address): void {
    const named = this.#named.get(index);
    if (named === undefined || named.at === address) return;
    // That somebody is there is news, however long nothing was heard.
    named.due_ms = Math.min(named.due_ms, named.looked_ms + AGAIN_AFTER_MS);
    void this.#seek(named, address);
  }

  async #seek(named: Named, hint?: string): Promise<void> {
    const now_ms = this.#options.now_ms();
    if (named.is_looking || now_ms < named.due_ms) return;
    named.is_looking = true;
    named.looked_ms = now_ms;
    named.due_ms = now_ms + named.pause_ms;
    named.pause_ms = Math.min(2 * named.pause_ms, MAX_AGAIN_AFTER_MS);
    try {
      const found = await this.#lookup(named.address.address);
      this.#found(named, reachable(this.#options.here, found), hint);
    } catch (error) {
      this.#notFound(named, error instanceof Error ? errorCode(error) : String(error));
    }
    named.is_looking = false;
  }

  #found(named: Named, found: readonly string[], hint: string | undefined): void {
    if (found.length === 0)
      return this.#notFound(named, 'it has no address that can be reached from where this node listens');
    named.is_unknown = false;
    // Of several each try takes the next.
    const next = found[(found.indexOf(named.at ?? '') + 1) % found.length];
    const at = hint !== undefined && found.includes(hint) ? hint : next;
    if (at === named.at) return;
    const before = [...this.#named.values()].filter(
      (other) => other !== named && other.at === at && other.address.port === named.address.port,
    );
    // An old entry of a name server leads to where somebody else is by now.
    if (before.some(({ is_heard }) => is_heard)) return;
    // Whoever was there has left: addresses are given to others.
    for (const other of before) other.at = undefined;
    named.at = at;
    const text = `${formatAddress(named.address)} is at ${at ?? ''}`;
    this.#options.log('info', 'member-found', text);
    if ([...this.#named.values()].includes(named)) this.#options.onMoved();
  }

  #notFound(named: Named, why: string): void {
    if (named.is_unknown) return;
    named.is_unknown = true;
    const text = `${named.address.address} is not known here (${why}); it is looked up again until it is`;
    this.#options.log('warn', 'member-unknown', text);
  }
}

function newlyNamed(address: Address): Named {
  return {
    address,
    at: undefined,
    looked_ms: -Infinity,
    due_ms: 0,
    pause_ms: AGAIN_AFTER_MS,
    is_heard: false,
    is_looking: false,
    is_unknown: false,
  };
}

function reachable(here: Address, found: readonly string[]): readonly string[] {
  const takesAll = isIPv6(here.address) && isWildcard(here);
  return found.filter((host) => !isLinkLocal(host) && (takesAll || isIPv6(host) === isIPv6(here.address)));
}

async function systemLookup(host: string): Promise<readonly string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address);
}

/**
 * Where to listen, by number: of several addresses the first one, or the one that is liked best. Rejects with the reason if a name has
 * none where one can listen.
 */
export async function numericAddress(
  address: Address,
  find: Lookup | undefined = systemLookup,
  likes: (host: string) => number = () => 0,
): Promise<Address> {
  if (isNumeric(address)) return address;
  const found = await find(address.address);
  const [host] = found.filter((one) => !isLinkLocal(one)).sort((a, b) => likes(b) - likes(a));
  if (host === undefined) throw new Error(`${found.join(', ') || 'nothing'} counts on one network only`);
  return { ...address, address: host };
}
