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
  readonly #now_ms: () => number;
  #membership: Membership;
  /** Time of the address change, by member ID. */
  readonly #since_ms = new Map<MemberId, number>();

  constructor(self: AgentIndex, membership: Membership, now_ms: () => number) {
    this.#self = self;
    this.#membership = membership;
    this.#now_ms = now_ms;
  }

  /** Call after each membership change. */
  follow(membership: Membership): void {
    for (const { id, address, role } of membership.members) {
      const before = memberAt(this.#membership, agentOfId(id));
      if (role === 'gone' || agentOfId(id) === this.#self) this.#since_ms.delete(id);
      else if (before !== undefined && !sameAddress(before.address, address)) {
        this.#since_ms.set(id, this.#now_ms());
      }
    }
    this.#membership = membership;
  }

  /** Describes the first pending address change, if any, as a membership change in progress. */
  poll(peers: Pick<Peers, 'peerState'>): Pick<MemberListExtras, 'in_progress' | 'blocked_by'> {
    for (const [id, since_ms] of this.#since_ms) {
      const member = memberAt(this.#membership, agentOfId(id));
      const { idle_ms = Infinity } = peers.peerState(agentOfId(id));
      if (member === undefined || idle_ms < this.#now_ms() - since_ms) this.#since_ms.delete(id);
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
