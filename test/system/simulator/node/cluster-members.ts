import {
  ClusterComponents,
  type ClusterApp,
  type TiebreakerParts,
} from '../../../../src/cluster/components.js';
import { ineligibleFields } from '../../../../src/cluster/conditions/peer-condition.js';
import type { Handover } from '../../../../src/cluster/members/handover.js';
import type { AppReport } from '../../../../src/cluster/members/peer-state.js';
import type { Tiebreaker } from '../../../../src/cluster/tiebreaker/tiebreaker.js';
import type { Log } from '../../../../src/common/logging.js';
import type { Time } from '../../../../src/common/time.js';
import { isBehind } from '../../../../src/core/liveness/catchup.js';
import type { AgentIndex } from '../../../../src/core/types/ids.js';
import { isRemoved } from '../../../../src/core/types/membership.js';
import { APPLICATION } from '../../../../src/options/consumer.js';
import { conditionsOf, type ConditionInputs } from '../../../../src/server/monitoring/conditions.js';
import type { PeerGreeting } from '../world/network.js';
import { SimulatedPeers } from './peers.js';
import type { Core, Process } from './process.js';
import { NO_APPLICATION } from '../../../support/no-application.js';

/** The membership code's view of an application whose version changes. */
export interface ChangingApp {
  readonly components: ClusterApp & { onGreeting(from: AgentIndex, report: AppReport): void };
  readonly report: AppReport;
  readonly condition_inputs: ConditionInputs;
}

const NO_CONDITIONS: ConditionInputs = {
  app: { summary: { state: 'none' }, condition: undefined, is_everywhere: false, consumer: APPLICATION },
  is_compared: true,
};

/** Runs the node's `ClusterComponents` with simulated greetings and a simulated bucket. */
export class ClusterMembers {
  readonly components: ClusterComponents;
  readonly peers: SimulatedPeers;

  constructor(
    private readonly process: Process,
    private readonly core: Core,
    private readonly time: Time,
    randomHex: () => string,
    private readonly app: () => ChangingApp | undefined,
  ) {
    const { state, driver } = core;
    this.peers = new SimulatedPeers(process, state, time.now_ms, () => this.#report);
    this.components = new ClusterComponents({
      state,
      driver,
      time,
      randomHex,
      peers: this.peers,
      journal: process.machine.journal,
      app: () => app()?.components ?? NO_APPLICATION,
      tiebreaker: this.#tiebreakerParts(),
      conditions: () => conditionsOf(state, app()?.condition_inputs ?? NO_CONDITIONS),
      reserve: () => undefined,
      notifyClients: () => undefined,
      log: this.#log,
    });
  }

  /** A simulated machine has no managed program, no backup, and no measurements of its disk. */
  #tiebreakerParts(): TiebreakerParts | undefined {
    const { bucket } = this.process.world;
    return (
      bucket && {
        store: bucket.storeFor(this.process),
        isProgramFailing: () => false,
        isSlow: () => false,
        sharedFlush_ms: () => 0,
        isRetained: () => false,
        backup: () => '',
        syncProblem: () => undefined,
        findSuccessor: undefined,
      }
    );
  }

  readonly #log: Log = (_level, code, text) => {
    const { world, machine } = this.process;
    world.trace.note('cluster', machine.index, text);
    world.counters.add(code === 'demoting' ? `demoted: ${text.split(': ')[1] ?? ''}` : `note: ${code}`);
  };

  get handover(): Handover {
    return this.components.members.handover;
  }

  get tiebreaker(): Tiebreaker | undefined {
    return this.components.tiebreaker;
  }

  get #report(): Pick<PeerGreeting, 'app' | 'pair'> | undefined {
    const { tiebreaker, handover } = this;
    const app = this.app();
    if ((app ?? tiebreaker) === undefined) return undefined;
    return {
      ...(app && { app: { ...app.report, ...ineligibleFields(handover.ineligible) } }),
      ...(tiebreaker && { pair: { tiebreaker: tiebreaker.report, ineligible: handover.ineligible } }),
    };
  }

  /** The part of a graceful shutdown that concerns the tiebreaker. */
  async leave(): Promise<void> {
    await this.tiebreaker?.beginStop();
    this.handover.announceStop();
    if (this.core.state.proposer.term !== undefined) await this.handover.transfer(undefined);
    await this.tiebreaker?.awaitDemotion();
  }

  /** Periodically greets the peers. */
  beat(): void {
    this.peers.beat();
    this.time.after(this.core.state.config.heartbeat_ms, () => this.beat());
  }

  /** Handles a peer's greeting. */
  onGreeting(from: AgentIndex, greeting: PeerGreeting): void {
    const { committed, membership, app } = greeting;
    const { state, driver } = this.core;
    if (!this.peers.greeted(from, greeting)) return;
    const is_newer = membership.no > state.learner.membership.no;
    if (is_newer && isRemoved(membership, state.config.self)) return this.process.machine.leave();
    if (is_newer || (isBehind(state) && committed > state.learner.committed)) {
      driver.dispatch({ type: 'outdated', peer: from, committed });
    }
    this.process.world.stir();
    this.components.onGreeting(from);
    if (app !== undefined) this.app()?.components.onGreeting(from, app);
  }

  /** Adds the next spare machine, optionally replacing a member. */
  add(replaces?: number): void {
    const { world } = this.process;
    const { changes } = this.components.members;
    const place = world.addresses[this.core.state.learner.membership.next - 1];
    if (place === undefined) return;
    world.stir();
    if (replaces === undefined) void changes.add(place, 'joining');
    else void changes.replace(replaces, place);
  }

  remove(member: number): void {
    this.process.world.stir();
    void this.components.members.changes.remove(member);
  }

  lead(): void {
    this.process.world.stir();
    this.components.lead();
  }

  onMembers(): void {
    this.process.world.stir();
    this.components.onMembers();
  }

  onHandedOver(leader: AgentIndex | undefined): void {
    this.process.world.stir();
    this.handover.over(leader);
  }

  stop(): void {
    this.tiebreaker?.stop();
    this.components.members.stop();
  }
}
