import { readAddress, type Address } from '../../core/types/address.js';
import { entry as toEntry, agentOfId, memberId, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { readMembership, type Membership } from '../../core/types/membership.js';
import type { Greeting } from '../../core/types/message.js';
import { ownCredentials } from '../../keys/credentials.js';
import type { Keyring } from '../../keys/keyring.js';
import { queryGreeting, queryMembership } from '../../net/agents/queries.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import { listOf, type Origin } from './member-lists.js';

/** Delay before unreachable members are first polled, and the interval afterwards. */
const FIRST_POLL_MS = 2_000;
const POLL_INTERVAL_MS = 10_000;

/** The membership of this cluster as reported by another member. */
export interface MembershipUpdate {
  /** The reporting member. */
  readonly from: AgentIndex;
  readonly membership: Membership;
  /** Its commit index. */
  readonly committed: Entry;
}

export interface MembershipPollerOptions {
  /** This node's resolved listen address. */
  readonly here: LocalEndpoint;
  /** The cluster that this node belongs to. */
  readonly origin: Origin;
  /** Returns undefined if the cluster has no key. */
  readonly keyring: () => Keyring | undefined;
  /** The unreachable members and their last known addresses. */
  readonly unreachable: () => readonly { readonly index: AgentIndex; readonly address: Address }[];
  /** Returns this node's greeting. */
  readonly identify: () => Greeting;
  /** Whether the greeting's sender has applied more membership changes than this node. */
  readonly isAhead: (greeting: Greeting) => boolean;
  /** Called when an unreachable member returns a greeting over TCP. */
  readonly onGreeting: (from: AgentIndex, greeting: Greeting) => void;
  readonly onUpdate: (update: MembershipUpdate) => void;
  readonly now_ms: () => number;
}

/**
 * Polls unreachable members over TCP. A peer sends this node nothing if it was initialised without it, or if
 * the membership has changed while this node was down.
 */
export class MembershipPoller {
  readonly #options: MembershipPollerOptions;
  /** Time of the last poll. `#pending` holds the cancel function of each open request. */
  #polled_ms: number;
  readonly #pending = new Map<AgentIndex, () => void>();

  constructor(options: MembershipPollerOptions) {
    this.#options = options;
    this.#polled_ms = options.now_ms() + FIRST_POLL_MS - POLL_INTERVAL_MS;
  }

  /** Call periodically. */
  poll(): void {
    const now_ms = this.#options.now_ms();
    if (now_ms - this.#polled_ms < POLL_INTERVAL_MS) return;
    this.#polled_ms = now_ms;
    this.stop();
    for (const { index, address } of this.#options.unreachable()) this.#query(index, address);
  }

  /** Cancels all open requests. */
  stop(): void {
    for (const end of this.#pending.values()) end();
    this.#pending.clear();
  }

  #query(index: AgentIndex, address: Address): void {
    const { here, identify, isAhead, onGreeting } = this.#options;
    const end = queryGreeting(here, address, identify(), (greeting) => {
      // No greeting arrives if another member now has that address, because a node authenticates to one
      // specific member.
      if (greeting === undefined || isAhead(greeting)) return this.#queryMembership(index, address);
      this.#pending.delete(index);
      onGreeting(index, greeting);
    });
    this.#pending.set(index, end);
  }

  #queryMembership(index: AgentIndex, address: Address): void {
    const { here, origin, keyring, onUpdate } = this.#options;
    const keys = keyring();
    const end = queryMembership(here, address, keys && ownCredentials(keys), (answer) => {
      this.#pending.delete(index);
      const update = answer === undefined ? undefined : parseMembershipUpdate(answer, listOf(origin));
      if (update !== undefined) onUpdate(update);
    });
    this.#pending.set(index, end);
  }
}

/**
 * Parses the response to the `log` command (spec.md, "Cluster administration"). Returns undefined if it is
 * malformed or describes a cluster other than `list`.
 */
export function parseMembershipUpdate(text: string, list: string): MembershipUpdate | undefined {
  try {
    const input = JSON.parse(text) as Readonly<Record<string, unknown>> | null;
    const { member, agents, cluster, membership, committed } = input ?? {};
    const read = readMembership(membership);
    const addresses = Array.isArray(agents) ? agents.flatMap((one) => readAddress(one) ?? []) : [];
    const is_ours = listOf({ agents: addresses, cluster: cluster as string | undefined }) === list;
    if (!is_ours || read === undefined || !isCount(member) || !isCount(committed)) return undefined;
    return { from: agentOfId(memberId(member)), membership: read, committed: toEntry(committed) };
  } catch {
    return undefined;
  }
}

function isCount(input: unknown): input is number {
  return Number.isSafeInteger(input) && Number(input) > 0;
}
