import { readAddress, type Address } from '../../core/types/address.js';
import { entry as toEntry, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { indexOf, readMembership, type Membership } from '../../core/types/membership.js';
import type { Greeting } from '../../core/types/message.js';
import { ownCredentials } from '../../keys/credentials.js';
import type { Keyring } from '../../keys/keyring.js';
import { queryGreeting, queryMembership } from '../../net/agents/queries.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import { listOf, type Origin } from '../common/member-lists.js';

/** When a silent member is asked over TCP, and how often then. */
const FIRST_POLL_MS = 2_000;
const POLL_INTERVAL_MS = 10_000;

/** The members of this cluster, as another one of them has read of them. */
export interface MembershipUpdate {
  /** The member that says so. */
  readonly from: AgentIndex;
  readonly membership: Membership;
  /** All entries below it are chosen. */
  readonly committed: Entry;
}

export interface MembershipPollerOptions {
  /** Where this node listens, by number. */
  readonly here: LocalEndpoint;
  /** The cluster that this node belongs to. */
  readonly origin: Origin;
  /** Undefined: the cluster has no key. */
  readonly keyring: () => Keyring | undefined;
  /** The members to ask now, and where they were. */
  readonly silent: () => readonly { readonly index: AgentIndex; readonly address: Address }[];
  /** What this node says of itself. */
  readonly card: () => Greeting;
  /** Whether a greeting is of a member that has read of more changes among the members. */
  readonly isAhead: (greeting: Greeting) => boolean;
  /** A silent member has said over TCP who it is. */
  readonly onGreeting: (from: AgentIndex, greeting: Greeting) => void;
  readonly onNews: (news: MembershipUpdate) => void;
  readonly now_ms: () => number;
}

/**
 * Questions over TCP to members of which nothing is heard. One may have been made without this node, or the cluster may go by other
 * members by now, of whom this node has yet to read: then nobody sends it anything.
 */
export class MembershipPoller {
  readonly #options: MembershipPollerOptions;
  /** When the silent members were asked last; and what ends the questions. */
  #polled_ms: number;
  readonly #pending = new Map<AgentIndex, () => void>();

  constructor(options: MembershipPollerOptions) {
    this.#options = options;
    this.#polled_ms = options.now_ms() + FIRST_POLL_MS - POLL_INTERVAL_MS;
  }

  /** To be called now and then. */
  poll(): void {
    const now_ms = this.#options.now_ms();
    if (now_ms - this.#polled_ms < POLL_INTERVAL_MS) return;
    this.#polled_ms = now_ms;
    this.stop();
    for (const { index, address } of this.#options.silent()) this.#ask(index, address);
  }

  /** Nobody is told anything of the answers that are still to come. */
  stop(): void {
    for (const end of this.#pending.values()) end();
    this.#pending.clear();
  }

  #ask(index: AgentIndex, address: Address): void {
    const { here, card, isAhead, onGreeting } = this.#options;
    const end = queryGreeting(here, address, card(), (greeting) => {
      // No answer comes if another member is at that address by now: a node proves itself to one certain member.
      if (greeting === undefined || isAhead(greeting)) return this.#askMembership(index, address);
      this.#pending.delete(index);
      onGreeting(index, greeting);
    });
    this.#pending.set(index, end);
  }

  #askMembership(index: AgentIndex, address: Address): void {
    const { here, origin, keyring, onNews } = this.#options;
    const keys = keyring();
    const end = queryMembership(here, address, keys && ownCredentials(keys), (answer) => {
      this.#pending.delete(index);
      const news = answer === undefined ? undefined : parseMembershipUpdate(answer, listOf(origin));
      if (news !== undefined) onNews(news);
    });
    this.#pending.set(index, end);
  }
}

/** Undefined for what is no answer to `log`, or is about another cluster than that of this list (spec.md, "Cluster administration"). */
export function parseMembershipUpdate(text: string, list: string): MembershipUpdate | undefined {
  try {
    const said = JSON.parse(text) as Readonly<Record<string, unknown>> | null;
    const { member, agents, cluster, membership, committed } = said ?? {};
    const read = readMembership(membership);
    const addresses = Array.isArray(agents) ? agents.flatMap((one) => readAddress(one) ?? []) : [];
    const isOurs = listOf({ agents: addresses, cluster: cluster as string | undefined }) === list;
    if (!isOurs || read === undefined || !isCount(member) || !isCount(committed)) return undefined;
    return { from: indexOf({ id: member }), membership: read, committed: toEntry(committed) };
  } catch {
    return undefined;
  }
}

function isCount(said: unknown): said is number {
  return Number.isSafeInteger(said) && Number(said) > 0;
}
