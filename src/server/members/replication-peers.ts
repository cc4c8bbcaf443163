import type { Address } from '../../core/types/address.js';
import { setTimeout as pause } from 'node:timers/promises';
import { indexOf, type Role } from '../../core/types/membership.js';
import type { Greeting } from '../../core/types/message.js';
import type { AgentState } from '../../core/state/state.js';
import { InProcessClient, type InProcessDriver, type Session } from '../common/in-process-client.js';
import {
  primaryAmong,
  keptStatus,
  ProgramWatch,
  type ProgramReport,
  type KeptStatus,
  type ProgramMoved,
} from './program-status.js';
import type { Members } from './members.js';
import {
  SwitchoverMonitor,
  chooseSwitchoverTarget,
  type SwitchoverTarget,
  type SwitchoverOutcome,
} from './switchover.js';
import type { Peers } from './peers.js';
import { target as catchUpTarget } from '../../core/liveness/catchup.js';

import { CAUGHT_UP_ENTRIES } from './member-list.js';

/** How a member stands to the program that the cluster keeps. */
export type ReplicationReport = NonNullable<Greeting['keeps']>;

/** A member with a part in keeping the program. */
export interface ReplicationMember extends ReplicationReport {
  /** Its number among the members, from 1. */
  readonly node: number;
  readonly address: Address;
  readonly role: Role;
  /** Whether it answers now. */
  readonly is_present: boolean;
  /** 0 for this node itself. */
  readonly heard_ms_ago: number;
  /** How many entries it lacked when it said last how far it is. */
  readonly behind: number;
}

export interface ReplicationPeersOptions {
  readonly state: AgentState;
  readonly driver: InProcessDriver;
  readonly peers: Pick<Peers, 'peerState' | 'greetAll' | 'journalOf'>;
  /** The name of this node's journal. */
  readonly journal: string;
  /** Why the replica process, which is this node's application, is not working; undefined if it is. */
  readonly whyNoReplica: () => string | undefined;
  readonly handover: Pick<Members['handover'], 'transfer' | 'is_under_way'>;
  /** Where nodes listen for clients, this one first. */
  readonly servers: () => readonly string[];
  /** The path of a client file by which this node may log what the program changes; empty: the cluster has no key. */
  readonly credentials: () => Promise<string>;
  /** The program runs at this node from now on. */
  readonly onRuns: (moved: ProgramMoved) => void;
  readonly now_ms: () => number;
}

/** The part of this node that runs the program. */
export interface LocalProgram {
  readonly report: () => ProgramReport;
  /** Ends the program here, and has that member go on with it. Resolves when it doesn't run here any more, or won't end in time. */
  readonly moveTo: (target: SwitchoverTarget) => Promise<void>;
}

/** Between two looks whether another member has started the program. */
const POLL_MS = 20;

/** A greeting must fit into one datagram. */
const MAX_PROBLEM_LENGTH = 200;

/** What the members tell one another of the program that the cluster keeps (docs/explanation/sqlite-replication.md). */
export class ReplicationPeers {
  readonly #options: ReplicationPeersOptions;
  #last = '';
  #own: ReplicationReport | undefined;
  readonly #watch: ProgramWatch;
  #keeper: LocalProgram | undefined;
  #is_moving = false;

  constructor(options: ReplicationPeersOptions) {
    const { now_ms, onRuns } = options;
    this.#options = options;
    this.#watch = new ProgramWatch({ self: this.self, now_ms, onRuns });
  }

  /** This node can run the program from now on. */
  attach(keeper: LocalProgram): void {
    this.#keeper = keeper;
  }

  /** Looks where the program runs now. */
  look(): void {
    this.#watch.look(this.members);
  }

  /** What the keeper says; undefined: this node keeps no program. */
  get report(): ProgramReport | undefined {
    return this.#keeper?.report();
  }

  /** The program as `/status` shows it; undefined: this node keeps none. */
  get status(): KeptStatus | undefined {
    const { report, members, self } = this;
    return report && keptStatus(report, members, self, (member) => this.#watch.since_ms(member));
  }

  /** This node's number among the members, from 1. */
  get self(): number {
    return this.#options.state.config.self + 1;
  }

  /** The name that the cluster got when it was rebuilt from another one's log; undefined: it wasn't. */
  get cluster(): string | undefined {
    return this.#options.state.config.cluster;
  }

  /** The name by which clients know the cluster. */
  get shown_cluster(): string | undefined {
    return this.#options.state.config.shown;
  }

  /** A leader that was silent for so long is replaced. */
  get leader_timeout_ms(): number {
    return this.#options.state.config.leader_timeout_ms;
  }

  get leads(): boolean {
    return this.#options.state.proposer.reign !== undefined;
  }

  /** How many members vote. */
  get voters(): number {
    return this.#options.state.learner.membership.members.filter(({ role }) => role === 'voter').length;
  }

  get journal(): string {
    return this.#options.journal;
  }

  /** Whether `journal` is that of a current member. */
  isMemberJournal(journal: string): boolean {
    const { state, peers } = this.#options;
    return (
      journal === this.journal ||
      state.learner.membership.members.some((member) => peers.journalOf(indexOf(member)) === journal)
    );
  }

  /** The number of entries that this node knows to be chosen. */
  get committed(): number {
    return this.#options.state.learner.committed;
  }

  /** Why this node's replica cannot be promoted now; undefined if it can. */
  get replica_problem(): string | undefined {
    const { state, whyNoReplica } = this.#options;
    if (state.catchup.installs || catchUpTarget(state) - this.committed >= CAUGHT_UP_ENTRIES)
      return 'its replica is catching up';
    return whyNoReplica()?.replace(/^the application/, 'its replica process');
  }

  get own(): ReplicationReport | undefined {
    return this.#own;
  }

  get servers(): readonly string[] {
    return this.#options.servers();
  }

  credentials(): Promise<string> {
    return this.#options.credentials();
  }

  /** A client within this node, which goes on with that session. */
  ownClient(session: Session): InProcessClient {
    return new InProcessClient(this.#options.driver, session);
  }

  /** Tells the others how this node stands to the program. */
  tell(report: ReplicationReport): void {
    const own = { ...report, problem: report.problem?.slice(0, MAX_PROBLEM_LENGTH) };
    const text = JSON.stringify(own);
    if (text === this.#last) return;
    this.#last = text;
    this.#own = own;
    this.#options.peers.greetAll();
  }

  get members(): ReplicationMember[] {
    const { state, peers } = this.#options;
    return state.learner.membership.members.flatMap((member) => {
      const { id: node, role, address } = member;
      if (node === this.self)
        return this.#own === undefined
          ? []
          : [{ ...this.#own, node, address, role, is_present: true, heard_ms_ago: 0, behind: 0 }];
      const peerState = peers.peerState(indexOf(member));
      const { keeps, refusal, is_present, heard_ms_ago = Infinity, behind = Infinity } = peerState;
      if (keeps === undefined || refusal !== undefined) return [];
      return [{ ...keeps, node, address, role, is_present, heard_ms_ago, behind }];
    });
  }

  /** The member at which the program runs; undefined: it runs nowhere, as far as this node has heard. */
  get holder(): ReplicationMember | undefined {
    return primaryAmong(this.members);
  }

  /** Has the program, which runs here, go on at this member, or at the best other one. */
  async move(wanted: number | undefined): Promise<SwitchoverOutcome> {
    const { self } = this;
    if (wanted === self) return { ok: true, member: self };
    if (this.#keeper === undefined || this.#is_moving)
      return { ok: false, text: 'a switchover is already in progress; try again when it has finished' };
    const { members } = this.#options.state.learner.membership;
    const target = chooseSwitchoverTarget(members, this.members, self, wanted);
    if (!target.ok) return target;
    this.#is_moving = true;
    try {
      await this.#keeper.moveTo(target);
      return await this.#awaitSwitchover(target.node);
    } finally {
      this.#is_moving = false;
    }
  }

  async #awaitSwitchover(wanted: number): Promise<SwitchoverOutcome> {
    const { now_ms } = this.#options;
    const monitor = new SwitchoverMonitor({ wanted, now_ms: now_ms() });
    for (;;) {
      const outcome = monitor.poll(this.members, now_ms());
      if (outcome !== undefined) return outcome;
      await pause(POLL_MS);
    }
  }

  /** Has the member lead that runs the program: what it says waits for the leader. */
  async handLeadTo(node: number): Promise<void> {
    const { state, handover } = this.#options;
    const member = state.learner.membership.members.find(({ id }) => id === node);
    if (member !== undefined && !handover.is_under_way) await handover.transfer(indexOf(member));
  }
}
