import type { AgentIndex } from '../../core/types/ids.js';
import { newAddresses } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import type { ClientListener } from '../../net/clients/client-listener.js';
import type { Log } from '../../common/logging.js';
import { MembershipChanges } from './changes.js';
import type { Driver } from '../../driver/driver.js';
import { Handover } from './handover.js';
import { memberList, type MemberListExtras, type MemberList } from './member-list.js';
import { PendingAddressChanges } from './pending-address-changes.js';
import type { Peers } from './peers.js';
import { list, votersOf } from './plan.js';
import { afterTimeout, drawHex } from '../common/platform.js';

export interface MembersOptions {
  readonly state: AgentState;
  /** The name of this node's own journal. */
  readonly journal: string;
  readonly peers: Peers;
  readonly driver: Driver;
  /** Keeps so many places for connections that come from these hosts. */
  readonly reserve: ClientListener['reserve'];
  /** Why the application here couldn't go on in the place of the leader's; undefined: it could. */
  readonly noSubstitute: () => string | undefined;
  /** How far a member's clock is ahead of the cluster's; undefined: that isn't known, or doesn't matter. */
  readonly clockAhead_ms: MemberListExtras['clockAhead_ms'];
  /** Tells clients where the members are by now. */
  readonly notifyClients: () => void;
  readonly log: Log;
}

/** All that a node does about the members: `handover` has another one lead, `changes` adds and removes them. */
export class Members {
  readonly handover: Handover;
  readonly changes: MembershipChanges;
  readonly #address_changes: PendingAddressChanges;
  /** Who belonged to the cluster when the log said so last. */
  #members_json: string;
  /** Where they were then. */
  #addresses: string | undefined;

  constructor(private readonly options: MembersOptions) {
    const { state, journal, peers, driver, noSubstitute } = options;
    this.handover = new Handover({
      state,
      peers,
      driver,
      noSubstitute,
      after: afterTimeout,
      now_ms: () => performance.now(),
    });
    this.#members_json = JSON.stringify(state.learner.membership.members);
    this.#addresses = newAddresses(state.learner.membership, state.config.agents);
    this.#address_changes = new PendingAddressChanges(state.config.self, state.learner.membership, () =>
      performance.now(),
    );
    this.changes = new MembershipChanges({
      state,
      journal,
      peers,
      driver,
      command: peers.command,
      handOver: async () => !this.handover.is_under_way && (await this.handover.transfer(undefined)).ok,
      drawHex,
      after: afterTimeout,
      now_ms: () => performance.now(),
    });
  }

  /** What this node knows of the members. */
  list(): MemberList {
    const { state, peers, clockAhead_ms } = this.options;
    const { underWay, waitsFor } = this.changes;
    const change = underWay === undefined ? this.#address_changes.poll(peers) : { underWay, waitsFor };
    const { neighbours, version, standby, runs, unanswered } = peers;
    const around = { ...change, neighbours, version, standby, runs, unanswered, clockAhead_ms };
    return memberList(state, (peer) => peers.peerState(peer), this.handover.unfit, around);
  }

  /** Others belong to the cluster now; or the log has said something else of it, such as which version of the application answers. */
  follow(): void {
    const { state, peers, log } = this.options;
    const { membership } = state.learner;
    this.#address_changes.follow(membership);
    peers.follow();
    this.reservePlaces();
    const told = JSON.stringify(membership.members);
    if (told !== this.#members_json) {
      const voters = list(votersOf(membership).map(({ id }) => id));
      log('info', 'members', `the members that vote are ${voters}`, { changes: membership.no });
    }
    this.#members_json = told;
    const places = newAddresses(membership, state.config.agents);
    if (places !== this.#addresses) this.options.notifyClients();
    this.#addresses = places;
    this.changes.poll();
  }

  /** The other members may connect however many clients there are. */
  reservePlaces(): void {
    const { state, peers, reserve } = this.options;
    const others = state.learner.membership.members.filter(({ id }) => id !== state.config.self + 1);
    reserve(peers.hosts, others.length);
  }

  /** A member has said how it is. */
  heard(from: AgentIndex): void {
    this.handover.heard(from);
    this.handover.relieve();
    this.changes.poll();
  }

  stop(): void {
    this.handover.stop();
    this.changes.stop();
  }
}
