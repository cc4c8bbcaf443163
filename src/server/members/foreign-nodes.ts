import { formatAddress, type Address } from '../../core/types/address.js';
import type { Greeting } from '../../core/types/message.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { Log } from '../../common/logging.js';
import { areSeparateClusters, differences, namesIn, describeOtherCluster } from '../common/member-lists.js';

/** How long an agent that was made with another list is remembered after its last greeting. */
export const GREETING_TTL_MS = 5_000;

/** Strangers that are remembered at a time: as many as a cluster has members. */
const MAX_FOREIGN_NODES = 31;

/** A node of another cluster that takes this one for a member of its own. */
export interface ForeignNode {
  readonly address: string;
  /** Which cluster that is, for people. */
  readonly belongs_to: string;
}

export interface ForeignNodesOptions {
  /** The list with which this agent was made. */
  readonly members: string;
  /** How this agent is called. */
  readonly own: () => string;
  readonly now_ms: () => number;
  readonly log: Log;
}

/** Agents that were made with another list of members, and take this one for one of theirs. */
export class ForeignNodes {
  readonly #options: ForeignNodesOptions;
  readonly #seen = new Map<string, { readonly members: string; readonly at_ms: number }>();

  constructor(options: ForeignNodesOptions) {
    this.#options = options;
  }

  /** Those of other clusters that have greeted a moment ago: both clusters go on. */
  get neighbours(): readonly ForeignNode[] {
    const { members: ours, now_ms } = this.#options;
    return [...this.#seen]
      .filter(
        ([, { members, at_ms }]) => areSeparateClusters(members, ours) && now_ms() - at_ms <= GREETING_TTL_MS,
      )
      .map(([address, { members }]) => ({ address, belongs_to: describeOtherCluster(members, ours) }));
  }

  meet(from: Address, { members }: Pick<Greeting, 'members'>): void {
    const { members: ours, own, now_ms, log } = this.#options;
    // A node with the same list belongs to this cluster, or did until it was removed.
    if (members === ours) return;
    const isApart = areSeparateClusters(members, ours);
    if (!isApart && !namesIn(members).includes(own())) return;
    const name = formatAddress(from);
    if (!this.#seen.has(name)) {
      if (this.#seen.size >= MAX_FOREIGN_NODES) return;
      const which = isApart
        ? describeOtherCluster(members, ours)
        : `another cluster: ${differences(members, ours, name)}`;
      const text = `${name} takes this node for a member of ${which}`;
      log(isApart ? 'warn' : 'error', isApart ? 'other-cluster' : 'other-list', text);
    }
    this.#seen.set(name, { members, at_ms: now_ms() });
  }

  /**
   * Why this agent steps aside: others can lead without it by another list, and are no fewer than those that go by its own, `own`
   * of them. Undefined: it needn't.
   */
  whyAside(own: number): string | undefined {
    if (this.#seen.size === 0) return undefined;
    const { members: ours, now_ms } = this.#options;
    for (const [name, { at_ms }] of this.#seen)
      if (now_ms() - at_ms > GREETING_TTL_MS) this.#seen.delete(name);
    for (const members of new Set([...this.#seen.values()].map((stranger) => stranger.members))) {
      // Nobody has made a mistake there: both clusters go on.
      if (areSeparateClusters(members, ours)) continue;
      const names = [...this.#seen].flatMap(([name, of]) => (of.members === members ? [name] : []));
      if (names.length >= Math.max(own, quorumSize(namesIn(members).length)))
        return (
          `${names.join(' and ')} ${names.length > 1 ? 'take' : 'takes'} this node for a member of another cluster: ` +
          `${differences(members, ours, names[0] ?? '')}. Make this node anew, in another directory, with all addresses`
        );
    }
    return undefined;
  }
}
