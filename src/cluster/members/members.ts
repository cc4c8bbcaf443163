import { idOfAgent, type AgentIndex } from '../../core/types/ids.js';
import { newAddresses } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import type { ClientListener } from '../../net/clients/client-listener.js';
import type { Log } from '../../common/logging.js';
import { MembershipChanges, type MembershipChangesOptions } from './changes.js';
import type { Driver } from '../../driver/driver.js';
import { Handover, type HandoverOptions } from './handover.js';
import { memberList, type MemberListExtras, type MemberList, type PairStatus } from './member-list.js';
import { PendingAddressChanges } from './pending-address-changes.js';
import type { Peers } from './peers.js';
import { votersOf } from './plan.js';
import { list } from '../../common/english-list.js';
import type { Time } from '../../common/time.js';

/** The part of `Peers` that decides on membership changes and leadership transfers, or appears in the list. */
export type MemberPeers = HandoverOptions['peers'] &
  MembershipChangesOptions['peers'] &
  Pick<Peers, 'command' | 'follow' | 'hosts' | 'foreign_nodes' | 'version' | 'standby' | 'keeps'> &
  Pick<Peers, 'unanswered' | 'broken_links' | 'slow_members' | 'delayed_members' | 'lastSeenAt'>;

export interface MembersOptions {
  readonly state: AgentState;
  /** The ID of this node's journal. */
  readonly journal: string;
  readonly peers: MemberPeers;
  readonly driver: Pick<Driver, 'dispatch'>;
  /** Reserves connection slots for the given hosts. */
  readonly reserve: ClientListener['reserve'];
  readonly conditions: HandoverOptions['conditions'];
  /** Offset of a member's clock from the cluster time; undefined if unknown or if the time is not in use. */
  readonly clockAhead_ms: (member: AgentIndex) => number | undefined;
  readonly drainCalls: HandoverOptions['drainCalls'];
  readonly scanSuccessors: HandoverOptions['scanSuccessors'];
  /** The state of the tiebreaker, if it is in use. */
  readonly pair: () => PairStatus | undefined;
  readonly whyNotReadmit: MembershipChangesOptions['whyNotReadmit'];
  /** Sends the current member addresses to clients. */
  readonly notifyClients: () => void;
  readonly time: Time;
  readonly randomHex: (bytes: number) => string;
  readonly log: Log;
}

/**
 * Membership management of a node: `handover` transfers leadership, and `changes` adds and removes members.
 */
export class Members {
  readonly handover: Handover;
  readonly changes: MembershipChanges;
  readonly #address_changes: PendingAddressChanges;
  /** The members as of the last call of `follow`. */
  #members_json: string;
  /** Their addresses at that time. */
  #addresses: string | undefined;

  constructor(private readonly options: MembersOptions) {
    const { state, journal, peers, driver, conditions, randomHex } = options;
    const { after, now_ms } = options.time;
    this.handover = new Handover({
      state,
      peers,
      driver,
      conditions,
      drainCalls: options.drainCalls,
      scanSuccessors: options.scanSuccessors,
      after,
      now_ms,
    });
    this.#members_json = JSON.stringify(state.learner.membership.members);
    this.#addresses = newAddresses(state.learner.membership, state.config.agents);
    this.#address_changes = new PendingAddressChanges(state.config.self, state.learner.membership, peers);
    this.changes = new MembershipChanges({
      state,
      journal,
      peers,
      driver,
      command: peers.command,
      whyNotReadmit: options.whyNotReadmit,
      handOver: async () => !this.handover.is_in_progress && (await this.handover.transfer(undefined)).ok,
      randomHex,
      after,
      now_ms,
    });
  }

  /** Returns this node's view of the members. */
  list(): MemberList {
    const { state, peers, clockAhead_ms } = this.options;
    const { in_progress, blocked_by } = this.changes;
    const change =
      in_progress === undefined
        ? (this.changes.pending_election ?? this.changes.pending_voters ?? this.#address_changes.poll())
        : { in_progress, blocked_by };
    const { foreign_nodes, version, standby, keeps, unanswered } = peers;
    const around: MemberListExtras = {
      ...change,
      pair: this.options.pair(),
      broken_links: peers.broken_links,
      slow_members: peers.slow_members,
      delayed_members: peers.delayed_members,
      neighbours: foreign_nodes,
      version,
      ...standby,
      keeps,
      unanswered,
      clockAhead_ms,
    };
    return memberList(state, (peer) => peers.peerState(peer), this.handover.ineligible, around);
  }

  /**
   * Call after each configuration entry. Some leave the membership unchanged, such as those that activate an
   * application version.
   */
  follow(): void {
    const { state, peers, log } = this.options;
    const { membership } = state.learner;
    this.#address_changes.follow(membership);
    peers.follow();
    this.reserveSlots();
    const json = JSON.stringify(membership.members);
    if (json !== this.#members_json) {
      const voters = list(votersOf(membership).map(({ id }) => id));
      log('info', 'members', `membership changed; the voters are ${voters}`, { changes: membership.no });
    }
    this.#members_json = json;
    const addresses = newAddresses(membership, state.config.agents);
    if (addresses !== this.#addresses) this.options.notifyClients();
    this.#addresses = addresses;
    this.changes.poll();
  }

  /** Reserves connection slots so that peers can connect even when clients have reached the limit. */
  reserveSlots(): void {
    const { state, peers, reserve } = this.options;
    const others = state.learner.membership.members.filter(({ id }) => id !== idOfAgent(state.config.self));
    reserve(peers.hosts, others.length);
  }

  /** Call after each greeting from a member. */
  onGreeting(from: AgentIndex): void {
    this.handover.onGreeting(from);
    this.handover.transferIfStuck();
    this.changes.poll();
  }

  stop(): void {
    this.handover.stop();
    this.changes.stop();
  }
}
