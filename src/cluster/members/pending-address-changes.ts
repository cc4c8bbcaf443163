import { formatAddress, sameAddress } from '../../core/types/address.js';
import { agentOfId, type AgentIndex, type MemberId } from '../../core/types/ids.js';
import { memberAt, type Membership } from '../../core/types/membership.js';
import type { MemberListExtras } from './member-list.js';
import type { Peers } from './peers.js';

/**
 * Tracks members whose address has changed and that have not responded since. Their nodes may need a restart.
 */
export class PendingAddressChanges {
  readonly #self: AgentIndex;
  readonly #peers: Pick<Peers, 'lastSeenAt'>;
  #membership: Membership;
  /** When the last message before the address change arrived, by member ID. */
  readonly #seen_ms = new Map<MemberId, number | undefined>();

  constructor(self: AgentIndex, membership: Membership, peers: Pick<Peers, 'lastSeenAt'>) {
    this.#self = self;
    this.#membership = membership;
    this.#peers = peers;
  }

  /** Call after each membership change. */
  follow(membership: Membership): void {
    for (const { id, address, role } of membership.members) {
      const before = memberAt(this.#membership, agentOfId(id));
      if (role === 'gone' || agentOfId(id) === this.#self) this.#seen_ms.delete(id);
      else if (before !== undefined && !sameAddress(before.address, address)) {
        this.#seen_ms.set(id, this.#peers.lastSeenAt(agentOfId(id)));
      }
    }
    this.#membership = membership;
  }

  /** Describes the first pending address change, if any, as a membership change in progress. */
  poll(): Pick<MemberListExtras, 'in_progress' | 'blocked_by'> {
    for (const [id, seen_ms] of this.#seen_ms) {
      const member = memberAt(this.#membership, agentOfId(id));
      const has_responded = this.#peers.lastSeenAt(agentOfId(id)) !== seen_ms;
      if (member === undefined || has_responded) this.#seen_ms.delete(id);
      else {
        return {
          in_progress: `member ${id} is moving to ${formatAddress(member.address)}`,
          blocked_by:
            'it has not responded at the new address yet; start it there, with --listen if its listen address differs',
        };
      }
    }
    return {};
  }
}
