/** Runs the real `LinkMonitor` of every node in virtual time, for the simulator and the replication model. */
import { LinkMonitor } from '../../../../src/cluster/members/link-monitor.js';
import type { ProgramPhase } from '../../../../src/cluster/program/program-phase.js';
import type { LinkFault } from '../../../../src/cluster/members/isolation.js';
import { agentIndex } from '../../../../src/core/types/ids.js';
import type { Schedule } from './schedule.js';

const GREETING_INTERVAL_MS = 200;
const LEADER_TIMEOUT_MS = 400;

/** The others must have replaced a node behind a firewall after this time. */
export const REPLACEMENT_MS = 10_000;

/** A new connection needs both `syn` and `tcp`, and an established one only `tcp`. */
export type Transport = 'udp' | 'tcp' | 'syn';

/** Whether packets from one node to another are dropped. */
export type Firewall = (from: number, to: number, transport: Transport) => boolean;

export const NO_FIREWALL: Firewall = () => false;

/** Rules on one node. Its own datagrams pass all of them, so no timeout replaces it. */
export const FIREWALLS = {
  'incoming packets': (node) => (_, to) => to === node,
  'incoming UDP': (node) => (_, to, transport) => to === node && transport === 'udp',
  'outgoing TCP': (node) => (from, _, transport) => from === node && transport === 'tcp',
} satisfies Record<string, (node: number) => Firewall>;

export interface LinkChecksOptions {
  readonly schedule: Schedule;
  readonly nodes: number;
  readonly drops: Firewall;
  /** Identifies the node's current process; undefined while it is down or paused. */
  readonly processOf: (node: number) => object | undefined;
  readonly onOwnExclusion?: (node: number, is_excluded: boolean) => void;
  /** The phase of a managed program on the node. Every other node has a tunnel to the one that serves. */
  readonly phaseOf?: (node: number) => ProgramPhase;
}

interface ProcessState {
  readonly monitor: LinkMonitor;
  /** The counter of the last greeting from each peer. */
  readonly echoes: Map<number, number>;
}

export class LinkChecks {
  readonly #states = new WeakMap<object, ProcessState>();
  readonly #voters;
  #count = 0;
  #is_stopped = false;

  constructor(private readonly options: LinkChecksOptions) {
    const { nodes, schedule } = options;
    this.#voters = Array.from({ length: nodes }, (_, node) => agentIndex(node));
    for (const node of this.#voters) {
      schedule.after((node * GREETING_INTERVAL_MS) / nodes, () => this.#greet(node));
    }
  }

  excludes(node: number, voter: number): boolean {
    return this.#stateOf(node)?.monitor.isExcluded(agentIndex(voter)) === true;
  }

  /** The fault that `node` has found in its link to `peer`. */
  faultOf(node: number, peer: number): LinkFault | undefined {
    return this.#stateOf(node)?.monitor.checksOf(agentIndex(peer)).own_fault;
  }

  stop(): void {
    this.#is_stopped = true;
  }

  #greet(from: number): void {
    const { schedule, drops } = this.options;
    if (this.#is_stopped) return;
    schedule.after(GREETING_INTERVAL_MS, () => this.#greet(from));
    const sender = this.#stateOf(from);
    if (sender === undefined) return;
    for (const to of this.#voters) {
      const receiver = this.#stateOf(to);
      if (to === from || receiver === undefined || drops(from, to, 'udp')) continue;
      receiver.echoes.set(from, ++this.#count);
      const greeting = { heard: sender.echoes.get(to) ?? 0, links: sender.monitor.report, pace: 'fast' };
      receiver.monitor.onGreeting(agentIndex(from), greeting);
    }
    sender.monitor.tick();
  }

  #stateOf(node: number): ProcessState | undefined {
    const process = this.options.processOf(node);
    if (process === undefined) return undefined;
    if (!this.#states.has(process)) {
      this.#states.set(process, { monitor: this.#newMonitor(node), echoes: new Map() });
    }
    return this.#states.get(process);
  }

  #newMonitor(node: number): LinkMonitor {
    const { schedule, drops, processOf, onOwnExclusion, phaseOf } = this.options;
    const carriesTcp = (peer: number): boolean =>
      processOf(peer) !== undefined && !drops(node, peer, 'tcp') && !drops(peer, node, 'tcp');
    return new LinkMonitor({
      self: agentIndex(node),
      voters: () => this.#voters,
      leader_timeout_ms: LEADER_TIMEOUT_MS,
      heartbeat_ms: GREETING_INTERVAL_MS,
      probe: (peer, _size, onSuccess) => {
        if (carriesTcp(peer) && !drops(node, peer, 'syn')) onSuccess();
        return () => undefined;
      },
      probeTunnel: (peer, onSuccess) => {
        if (carriesTcp(peer)) onSuccess();
      },
      ...(phaseOf && { phaseOf }),
      reached: () => 0,
      pace: () => 'fast',
      canServe: () => true,
      onExclusion: (voter, exclusion) => {
        if (voter === node) onOwnExclusion?.(node, exclusion !== undefined);
      },
      now_ms: () => schedule.now_ms,
    });
  }
}
