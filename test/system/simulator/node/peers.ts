import { LagMeter } from '../../../../src/cluster/members/lag-meter.js';
import type { Peers } from '../../../../src/cluster/members/peers.js';
import type { MemberPeers } from '../../../../src/cluster/members/members.js';
import {
  reportedBy,
  type PeerState,
  type ReportedState,
} from '../../../../src/cluster/members/peer-state.js';
import { VERSION } from '../../../../src/common/version.js';
import { target } from '../../../../src/core/liveness/catchup.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { agentIndex, type AgentIndex } from '../../../../src/core/types/ids.js';
import { indexOf } from '../../../../src/core/types/membership.js';
import type { PeerGreeting } from '../world/network.js';
import type { Process } from './process.js';
import { REFUSED } from './releases.js';

/** A peer is reachable if it sent a greeting within this many heartbeat intervals. */
const PRESENT_BEATS = 2.5;

interface LastGreeting {
  readonly at_ms: number;
  readonly behind: number;
  readonly lag: LagMeter;
  readonly journal: string;
  /** The greeting's number, and the last number that its sender had received from this node. */
  readonly count: number;
  readonly heard: number | undefined;
  readonly reported: ReportedState;
}

const NOTHING_REPORTED: ReportedState = {
  release: VERSION,
  ineligible: undefined,
  version: undefined,
  behind: undefined,
};

/** The node's own part of a greeting; undefined if it has nothing to report. */
type OwnReport = () => Pick<PeerGreeting, 'app' | 'pair'> | undefined;

/**
 * Replaces `Peers`, which needs sockets, name resolution and TCP probes. Greetings travel as objects, and every
 * peer's votes count. The checks of a peer's journal and of the links have their own tests.
 */
export class SimulatedPeers implements MemberPeers, Pick<Peers, 'isConnected' | 'greeting_count'> {
  readonly #greetings = new Map<AgentIndex, LastGreeting>();

  // These are only displayed, or reserve connections.
  readonly hosts = [];
  readonly foreign_nodes = [];
  readonly broken_links = [];
  readonly slow_members = [];
  readonly delayed_members = [];
  readonly standby = {};
  readonly version = undefined;
  readonly keeps = undefined;
  readonly unanswered = undefined;

  constructor(
    private readonly process: Process,
    private readonly state: AgentState,
    private readonly now_ms: () => number,
    private readonly ownReport: OwnReport,
  ) {}

  readonly command = (words: string): string => `paxosd ${words}`;

  /** The simulated network reaches every machine without a route. */
  follow(): void {}

  get greeting_count(): number {
    return this.process.world.network.greetings;
  }

  peerState(peer: AgentIndex): PeerState {
    const greeting = this.#greetings.get(peer);
    const idle_ms = greeting && this.now_ms() - greeting.at_ms;
    const is_present = (idle_ms ?? Infinity) < PRESENT_BEATS * this.state.config.heartbeat_ms;
    const { reported = NOTHING_REPORTED, behind, heard } = greeting ?? {};
    const lag_ms = greeting?.lag.lag_ms(this.now_ms());
    return { ...reported, heard, refusal: undefined, is_present, idle_ms, behind, lag_ms };
  }

  lastSeenAt(peer: AgentIndex): number | undefined {
    return this.#greetings.get(peer)?.at_ms;
  }

  isConnected(peer: AgentIndex): boolean {
    return this.peerState(peer).is_present;
  }

  journalOf(peer: AgentIndex): string {
    return this.#greetings.get(peer)?.journal ?? '';
  }

  whyNotAll(_format: number, isExempt: (peer: AgentIndex) => boolean = () => false): string | undefined {
    const { older, counters, plan } = this.process.world;
    if (plan.versions !== undefined) return this.#whyUnknownRelease(isExempt);
    if (older === undefined || isExempt(agentIndex(older))) return undefined;
    counters.add(REFUSED);
    return 'a member is a basic member';
  }

  /** Like a real node, this one knows the release only of a member that has greeted it since its start. */
  #whyUnknownRelease(isExempt: (peer: AgentIndex) => boolean): string | undefined {
    const { config, learner } = this.state;
    const unknown = learner.membership.members.find((member) => {
      const peer = indexOf(member);
      return member.role !== 'gone' && peer !== config.self && !isExempt(peer) && !this.#greetings.has(peer);
    });
    return unknown && `member ${unknown.id} has not reported its release`;
  }

  /** Greets the peers before the next heartbeat, if the node has anything to report. */
  greetAll(): void {
    const report = this.ownReport();
    if (report !== undefined) this.#send(report);
  }

  /** The periodic greeting. */
  beat(): void {
    this.#send(this.ownReport());
  }

  #send(report: ReturnType<OwnReport>): void {
    const { world, machine } = this.process;
    const { network, schedule } = world;
    const { committed, membership } = this.state.learner;
    if (report?.app !== undefined && report.app.next_version !== '') world.onTakeover(machine.index);
    const greeting: PeerGreeting = {
      committed,
      membership,
      journal: machine.journal,
      count: ++network.greetings,
      heard: new Map([...this.#greetings].map(([peer, { count }]) => [peer, count])),
      ...report,
    };
    for (const [peer, listener] of network.machines.entries()) {
      if (peer === machine.index || network.isCut(machine.index, peer)) continue;
      schedule.after(network.delay_ms(), () => listener.onGreeting(machine.self, greeting));
    }
  }

  /** Records a peer's greeting. Returns false if a later one has overtaken it, which a real node ignores too. */
  greeted(from: AgentIndex, greeting: PeerGreeting): boolean {
    const { committed, membership, journal, count, heard, app, pair } = greeting;
    const { state } = this;
    if (app !== undefined && count < (this.#greetings.get(from)?.count ?? 0)) return false;
    const known = Math.max(state.learner.committed, target(state));
    const behind = Math.max(0, known - committed);
    const reported =
      app === undefined ? NOTHING_REPORTED : reportedBy({ release: VERSION, committed, ...app }, behind);
    const lag = this.#greetings.get(from)?.lag ?? new LagMeter();
    lag.onReport(committed, known, this.now_ms());
    this.#greetings.set(from, {
      at_ms: this.now_ms(),
      behind,
      lag,
      journal,
      count,
      heard: heard.get(state.config.self),
      reported: { ...reported, committed, changes: membership.no, ...pair },
    });
    return true;
  }
}
