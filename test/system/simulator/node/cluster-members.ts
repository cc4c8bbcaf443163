import { isBehind, target } from '../../../../src/core/liveness/catchup.js';
import { agentIndex, type AgentIndex } from '../../../../src/core/types/ids.js';
import type { Versions } from '../../../../src/app/upgrade/versions.js';
import type { Scheduler } from '../../../../src/app/scheduler.js';
import { indexOf, isRemoved } from '../../../../src/core/types/membership.js';
import type { Ports } from '../../../../src/driver/ports.js';
import { MembershipChanges } from '../../../../src/cluster/members/changes.js';
import { Handover } from '../../../../src/cluster/members/handover.js';
import type { Peers } from '../../../../src/cluster/members/peers.js';
import {
  reportedBy,
  type AppReport,
  type PeerState,
  type ReportedState,
} from '../../../../src/cluster/members/peer-state.js';
import type { PeerGreeting } from '../world/network.js';
import { REFUSED } from './releases.js';
import type { Core, Process } from './process.js';
import { Tiebreaker } from '../../../../src/cluster/tiebreaker/tiebreaker.js';
import { conditionsOf, type ConditionInputs } from '../../../../src/server/monitoring/conditions.js';
import { ineligibleFields } from '../../../../src/cluster/conditions/peer-condition.js';
import type { BlockingCondition } from '../../../../src/cluster/conditions/condition.js';
import { APPLICATION } from '../../../../src/options/consumer.js';

/** A peer is reachable if it sent a greeting within this many heartbeat intervals. */
const PRESENT_BEATS = 2.5;

interface LastGreeting {
  readonly at_ms: number;
  readonly behind: number;
  readonly journal: string;
  /** The greeting's number, and the last number that its sender had received from this node. */
  readonly count: number;
  readonly heard: number | undefined;
  readonly reported: ReportedState;
}

/** The membership code's view of an application whose version changes. */
export interface ChangingApp {
  readonly peerState: AppReport;
  readonly condition_inputs: ConditionInputs;
  readonly versions: Pick<Versions, 'successor_scan'>;
  readonly scheduler: Pick<Scheduler, 'calls'>;
  /** Called for each greeting from a member. */
  onGreeting(from: AgentIndex, report: AppReport): void;
}

const NO_APP: ConditionInputs = {
  app: { summary: { state: 'none' }, condition: undefined, is_everywhere: false, consumer: APPLICATION },
  is_compared: true,
};

const NOTHING_REPORTED: ReportedState = {
  release: 'simulated',
  ineligible: undefined,
  version: undefined,
  behind: undefined,
};

/** Adds and removes members using the real code. Only the greetings are simulated. */
export class ClusterMembers {
  readonly #changes: MembershipChanges;
  readonly handover: Handover;
  readonly tiebreaker: Tiebreaker | undefined;
  readonly peers: Pick<
    Peers,
    'peerState' | 'isConnected' | 'journalOf' | 'whyNotAll' | 'greetAll' | 'greeting_count' | 'command'
  >;
  readonly #greetings = new Map<AgentIndex, LastGreeting>();

  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly ports: Ports,
    randomHex: () => string,
    private readonly app: () => ChangingApp | undefined = () => undefined,
  ) {
    const { state, driver } = core;
    const { now_ms } = ports.clock;
    const peers = {
      peerState: (peer: AgentIndex) => this.#peerState(peer),
      isConnected: (peer: AgentIndex) => this.#peerState(peer).is_present,
      journalOf: (peer: AgentIndex) => this.#greetings.get(peer)?.journal ?? '',
      whyNotAll: (_format: number, isExempt?: (peer: AgentIndex) => boolean) => {
        const { older, counters } = process.world;
        if (this.app() !== undefined) return this.#whyUnknownRelease(isExempt);
        if (older === undefined || isExempt?.(agentIndex(older)) === true) return undefined;
        counters.add(REFUSED);
        return 'a member runs the first release';
      },
      get greeting_count() {
        return process.world.network.greetings;
      },
      command: (words: string) => `paxosd ${words}`,
      greetAll: () => {
        if ((this.app() ?? this.tiebreaker) !== undefined) this.#greetAll();
      },
    };
    this.peers = peers;
    const after = (ms: number, done: () => void): (() => void) =>
      ports.after(ms, () => {
        process.world.stir();
        done();
      });
    const conditions = (): BlockingCondition[] => conditionsOf(state, this.app()?.condition_inputs ?? NO_APP);
    const drainCalls = (onDrained: () => void): (() => void) => {
      const calls = this.app()?.scheduler.calls;
      if (calls === undefined) onDrained();
      return calls?.drain(onDrained) ?? ((): void => undefined);
    };
    const scanSuccessors = (): Promise<unknown> | undefined => this.app()?.versions.successor_scan.complete();
    this.handover = new Handover({
      state,
      peers,
      driver,
      after,
      conditions,
      now_ms,
      drainCalls,
      scanSuccessors,
    });
    this.#changes = new MembershipChanges({
      state,
      peers,
      driver,
      after,
      now_ms,
      randomHex,
      journal: process.machine.journal,
      command: (words) => words,
      whyNotReadmit: (member) => this.tiebreaker?.whyNotReadmit(member),
      handOver: async () => !this.handover.is_in_progress && (await this.handover.transfer(undefined)).ok,
    });
    this.tiebreaker = this.#newTiebreaker(randomHex, after);
  }

  /** Like a real node, this one knows the release only of a member that has greeted it since its start. */
  #whyUnknownRelease(isExempt: (peer: AgentIndex) => boolean = () => false): string | undefined {
    const { config, learner } = this.core.state;
    const unknown = learner.membership.members.find((member) => {
      const peer = indexOf(member);
      return member.role !== 'gone' && peer !== config.self && !isExempt(peer) && !this.#greetings.has(peer);
    });
    return unknown && `member ${unknown.id} has not reported its release`;
  }

  #newTiebreaker(randomHex: () => string, after: Ports['after']): Tiebreaker | undefined {
    const { world, machine } = this.process;
    if (world.bucket === undefined) return undefined;
    return new Tiebreaker({
      state: this.core.state,
      store: world.bucket.storeFor(this.process),
      journal: machine.journal,
      peers: this.peers,
      dispatch: (event) => this.core.driver.dispatch(event),
      isFit: () => true,
      backup: () => '',
      command: (words) => words,
      randomHex,
      after,
      now_ms: this.ports.clock.now_ms,
      time_ms: () => world.time_ms,
      log: (_level, code, text) => {
        world.trace.note('tiebreaker', machine.index, text);
        world.counters.add(code === 'demoting' ? `demoted: ${text.split(': ')[1] ?? ''}` : `note: ${code}`);
      },
    });
  }

  /** The part of a graceful shutdown that concerns the tiebreaker. */
  async leave(): Promise<void> {
    await this.tiebreaker?.beginStop();
    this.handover.announceStop();
    if (this.core.state.proposer.term !== undefined) await this.handover.transfer(undefined);
    await this.tiebreaker?.awaitDemotion();
  }

  /** Periodically greets the peers and advances the pending change. */
  beat(): void {
    this.#greetAll();
    this.poll();
    this.ports.after(this.core.state.config.heartbeat_ms, () => this.beat());
  }

  #greetAll(): void {
    const { world, machine } = this.process;
    const { network, schedule } = world;
    const { committed, membership } = this.core.state.learner;
    const app = this.app();
    if (app !== undefined && app.peerState.next_version !== '') world.onTakeover(machine.index);
    const about = app && { app: { ...app.peerState, ...ineligibleFields(this.handover.ineligible) } };
    const pair = this.tiebreaker && {
      pair: { tiebreaker: this.tiebreaker.report, ineligible: this.handover.ineligible },
    };
    const heard = new Map([...this.#greetings].map(([peer, { count }]) => [peer, count]));
    const numbers = { count: ++network.greetings, heard };
    const greeting: PeerGreeting = {
      committed,
      membership,
      journal: machine.journal,
      ...numbers,
      ...about,
      ...pair,
    };
    for (const [peer, listener] of network.machines.entries()) {
      if (peer === machine.index || network.isCut(machine.index, peer)) continue;
      schedule.after(network.delay_ms(), () => listener.onGreeting(machine.self, greeting));
    }
  }

  /** Handles a peer's greeting. */
  onGreeting(from: AgentIndex, greeting: PeerGreeting): void {
    const { committed, membership, journal, count, heard, app, pair } = greeting;
    const { state, driver } = this.core;
    // Like a real node, ignore a greeting that a later one has overtaken.
    if (app !== undefined && count < (this.#greetings.get(from)?.count ?? 0)) return;
    const known = Math.max(state.learner.committed, target(state));
    const behind = Math.max(0, known - committed);
    const reported =
      app === undefined ? NOTHING_REPORTED : reportedBy({ release: 'simulated', committed, ...app }, behind);
    this.#greetings.set(from, {
      at_ms: this.ports.clock.now_ms(),
      behind,
      journal,
      count,
      heard: heard.get(state.config.self),
      reported: pair ? { ...reported, ...pair, committed } : reported,
    });
    const is_newer = membership.no > state.learner.membership.no;
    if (is_newer && isRemoved(membership, state.config.self)) return this.process.machine.leave();
    if (is_newer || (isBehind(state) && committed > state.learner.committed)) {
      driver.dispatch({ type: 'outdated', peer: from, committed });
    }
    this.handover.onGreeting(from);
    this.handover.transferIfStuck();
    this.poll();
    if (app !== undefined) this.app()?.onGreeting(from, app);
  }

  #peerState(peer: AgentIndex): PeerState {
    const onGreeting = this.#greetings.get(peer);
    const idle_ms = onGreeting && this.ports.clock.now_ms() - onGreeting.at_ms;
    const is_present = (idle_ms ?? Infinity) < PRESENT_BEATS * this.core.state.config.heartbeat_ms;
    const { reported = NOTHING_REPORTED, behind, heard } = onGreeting ?? {};
    return { ...reported, heard, refusal: undefined, is_present, idle_ms, behind };
  }

  /** Advances the pending change. */
  poll(): void {
    this.process.world.stir();
    this.#changes.poll();
    this.tiebreaker?.poll();
  }

  /** Adds the next spare machine, optionally replacing a member. */
  add(replaces?: number): void {
    const { world } = this.process;
    const place = world.addresses[this.core.state.learner.membership.next - 1];
    if (place === undefined) return;
    world.stir();
    if (replaces === undefined) void this.#changes.add(place, 'joining');
    else void this.#changes.replace(replaces, place);
  }

  remove(member: number): void {
    this.process.world.stir();
    void this.#changes.remove(member);
  }

  onHandedOver(leader: AgentIndex | undefined): void {
    this.process.world.stir();
    this.handover.over(leader);
  }

  stop(): void {
    this.tiebreaker?.stop();
    this.#changes.stop();
    this.handover.stop();
  }
}
