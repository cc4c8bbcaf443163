import { formatAddress, type Address } from '../../core/types/address.js';
import type { Greeting } from '../../core/types/message.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { Log } from '../../common/logging.js';
import { areSeparateClusters, differences, namesIn, describeOtherCluster } from './member-lists.js';

/** How long a node counts as active after its last greeting. */
export const GREETING_TTL_MS = 5_000;

/** Limit on tracked nodes: the maximum size of a cluster. */
const MAX_FOREIGN_NODES = 31;

/** A node of another cluster that addresses this node as one of its members. */
export interface ForeignNode {
  readonly address: string;
  /** A description of that cluster, for display. */
  readonly belongs_to: string;
}

export interface ForeignNodesOptions {
  /** This node's founding member list. */
  readonly members: string;
  /** This node's address. */
  readonly own: () => string;
  readonly now_ms: () => number;
  readonly log: Log;
}

/** Tracks nodes that were initialised with a different member list and address this node as a member. */
export class ForeignNodes {
  readonly #options: ForeignNodesOptions;
  readonly #seen = new Map<string, { readonly members: string; readonly at_ms: number }>();

  constructor(options: ForeignNodesOptions) {
    this.#options = options;
  }

  /** Recently active nodes of independent clusters. They affect neither cluster's operation. */
  get foreign_nodes(): readonly ForeignNode[] {
    const { members: ours, now_ms } = this.#options;
    return [...this.#seen]
      .filter(
        ([, { members, at_ms }]) => areSeparateClusters(members, ours) && now_ms() - at_ms <= GREETING_TTL_MS,
      )
      .map(([address, { members }]) => ({ address, belongs_to: describeOtherCluster(members, ours) }));
  }

  meet(from: Address, { members }: Pick<Greeting, 'members'>): void {
    const { members: ours, own, now_ms, log } = this.#options;
    // A node with the same list is a current or former member of this cluster.
    if (members === ours) return;
    const is_apart = areSeparateClusters(members, ours);
    if (!is_apart && !namesIn(members).includes(own())) return;
    const name = formatAddress(from);
    if (!this.#seen.has(name)) {
      if (this.#seen.size >= MAX_FOREIGN_NODES) return;
      const which = is_apart
        ? describeOtherCluster(members, ours)
        : `another cluster: ${differences(members, ours, name)}`;
      const text = `${name} treats this node as a member of ${which}`;
      log(is_apart ? 'warn' : 'error', is_apart ? 'other-cluster' : 'other-list', text);
    }
    this.#seen.set(name, { members, at_ms: now_ms() });
  }

  /**
   * Why this node must stop participating: nodes with a different member list form a quorum of that list and
   * are at least as many as the `own` nodes that share this node's list. Undefined otherwise.
   */
  whyExcluded(own: number): string | undefined {
    if (this.#seen.size === 0) return undefined;
    const { members: ours, now_ms } = this.#options;
    for (const [name, { at_ms }] of this.#seen) {
      if (now_ms() - at_ms > GREETING_TTL_MS) this.#seen.delete(name);
    }
    for (const members of new Set([...this.#seen.values()].map((foreign) => foreign.members))) {
      // An independent cluster is not a configuration error.
      if (areSeparateClusters(members, ours)) continue;
      const names = [...this.#seen].flatMap(([name, of]) => (of.members === members ? [name] : []));
      if (names.length >= Math.max(own, quorumSize(namesIn(members).length))) {
        return (
          `${names.join(' and ')} ${names.length > 1 ? 'treat' : 'treats'} this node as ` +
          `a member of another cluster: ${differences(members, ours, names[0] ?? '')}. ` +
          'Keep every data directory, because both sides may have accepted writes. If only this node has, stop ' +
          'the others, and add them with --join and new directories. If only they have, initialise this node ' +
          'again, in a new directory, with the complete member list'
        );
      }
    }
    return undefined;
  }
}
