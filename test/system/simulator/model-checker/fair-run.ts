import { NO_REQUEST } from '../../../../src/core/types/decree.js';
import type { Effect } from '../../../../src/core/types/effect.js';
import type { Event, TimerName } from '../../../../src/core/types/event.js';
import {
  connectionId,
  entry as entryOf,
  requestNumber,
  type AgentIndex,
  type Entry,
} from '../../../../src/core/types/ids.js';
import { isHandingOver, isVoter } from '../../../../src/core/liveness/election.js';
import { MessageType } from '../../../../src/core/types/message.js';
import type { Snapshot } from '../../../../src/core/types/snapshot.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { takeSnapshot } from './compaction.js';
import type { Protocol } from './protocol.js';

/** Time for a datagram to arrive, for records to become durable and for a stream to start. */
const DELAY_MS = 1;
/** Virtual time within which a leader must be elected and all voters must learn a new value. */
const TIMEOUT_MS = 60_000;
/** The value that a client sends to every leader. */
const WANTED = 'fair';

type SendEffect = Effect & { type: 'send' };

interface Member {
  readonly state: AgentState;
  readonly timers: Map<TimerName, ScheduledEvent>;
  held: SendEffect[];
  isFlushing: boolean;
  request_round: number;
  /** The peers that it has received messages from, most recent first. */
  recent_peers: readonly AgentIndex[];
  /** The snapshot that it sends in place of compacted entries. */
  readonly snapshot: Snapshot | undefined;
}

interface ScheduledEvent {
  readonly at_ms: number;
  readonly order: number;
  readonly act: () => void;
}

/**
 * A run without faults: all agents are up, nothing is lost, disks and datagrams are fast and timers fire in
 * order. Checks that a leader is elected and gets a new value chosen and learned (spec.md, "Liveness").
 * Messages in flight at the start are lost. Modifies the given states.
 */
export class FairRun {
  readonly #members: Member[];
  readonly #agenda: ScheduledEvent[] = [];
  #now_ms = 0;
  #order = 0;
  #draws = 0;

  constructor(
    states: readonly AgentState[],
    private readonly protocol: Protocol,
  ) {
    this.#members = states.map((state) => ({
      state,
      timers: new Map<TimerName, ScheduledEvent>(),
      held: [],
      isFlushing: false,
      request_round: -1,
      recent_peers: [],
      snapshot: state.learner.first > 0 ? takeSnapshot(state) : undefined,
    }));
    for (const member of this.#members) this.#wakeUp(member);
  }

  /** Returns the virtual time until success; undefined if the run never succeeds. */
  run(): number | undefined {
    while (this.#now_ms < TIMEOUT_MS) {
      const next = this.#agenda.shift();
      if (next === undefined) return undefined;
      this.#now_ms = next.at_ms;
      next.act();
      if (this.#hasSucceeded()) return this.#now_ms;
    }
    return undefined;
  }

  /** Only current voters must learn the value. */
  #hasSucceeded(): boolean {
    const memberships = this.#members.map(({ state }) => state.learner.membership);
    const { voters } = memberships.reduce((a, b) => (b.generation > a.generation ? b : a));
    return voters.every((voter) => {
      const known = this.#members[voter]?.state.learner.chosen.values() ?? [];
      return [...known].some(({ value }) => value === WANTED);
    });
  }

  /** Starts the minimum set of timers for the agent's role. */
  #wakeUp(member: Member): void {
    const { config, proposer, journal, clients } = member.state;
    const set = (timer: TimerName, min_ms: number, max_ms = min_ms): void =>
      this.#setTimer(member, timer, min_ms, max_ms);
    if (journal.appended > journal.durable) this.#flushSoon(member);
    if (proposer.candidate !== undefined) {
      set('try', 2 * config.leader_timeout_ms);
      set('prepare', config.retransmit_ms);
    } else if (proposer.term !== undefined) {
      set('heartbeat', config.heartbeat_ms);
      set('accept', config.retransmit_ms);
      set('progress', config.leader_timeout_ms);
      if (clients.ticking) set('requests', config.retransmit_ms);
    } else set('election', 1, config.election_wait_ms);
    const { check, read_index_request } = clients.reads;
    if (check !== undefined || read_index_request !== undefined) set('probe', config.retransmit_ms);
  }

  #later(delay_ms: number, act: () => void): ScheduledEvent {
    const one: ScheduledEvent = { at_ms: this.#now_ms + delay_ms, order: this.#order++, act };
    const place = this.#agenda.findLastIndex((other) => other.at_ms <= one.at_ms);
    this.#agenda.splice(place + 1, 0, one);
    return one;
  }

  #setTimer(member: Member, timer: TimerName, min_ms: number, max_ms: number): void {
    this.#clearTimer(member, timer);
    const due_ms = min_ms + (max_ms - min_ms) * this.#draw();
    const scheduled = this.#later(due_ms, () => {
      member.timers.delete(timer);
      this.#step(member, { type: 'timer', timer });
    });
    member.timers.set(timer, scheduled);
  }

  #clearTimer(member: Member, timer: TimerName): void {
    const known = member.timers.get(timer);
    if (known === undefined) return;
    member.timers.delete(timer);
    this.#agenda.splice(this.#agenda.indexOf(known), 1);
  }

  /** A deterministic sequence spread evenly over [0, 1): multiples of the golden ratio. */
  #draw(): number {
    return (this.#draws++ * 0.618033988749895) % 1;
  }

  #step(member: Member, event: Event): void {
    const effects = this.protocol.step(member.state, event);
    for (const effect of effects) this.#execute(member, effect);
    const { term } = member.state.proposer;
    if (term === undefined) return;
    if (!isVoter(member.state) && !isHandingOver(member.state)) this.#handOver(member);
    if (term.round === member.request_round) return;
    member.request_round = term.round;
    this.#later(DELAY_MS, () => this.#sendRequest(member));
  }

  /**
   * Like src/cluster/members/changes.ts, makes a removed leader transfer leadership to a voter that recently
   * sent it a message.
   */
  #handOver(member: Member): void {
    const { voters } = member.state.learner.membership;
    const successor = member.recent_peers.find((one) => voters.includes(one));
    if (successor !== undefined) this.#step(member, { type: 'hand-over', successor });
  }

  #execute(member: Member, effect: Effect): void {
    switch (effect.type) {
      case 'persist':
        return this.#flushSoon(member);
      case 'send':
        if (effect.after > member.state.journal.durable) member.held.push(effect);
        else this.#send(member, effect);
        return;
      case 'set-timer':
        return this.#setTimer(member, effect.timer, effect.min_ms, effect.max_ms);
      case 'clear-timer':
        return this.#clearTimer(member, effect.timer);
      case 'fetch':
        return this.#stream(member, effect.peer, effect.first);
      default:
        return;
    }
  }

  #send(member: Member, { to, message }: SendEffect): void {
    const receiver = this.#members[to];
    const from = member.state.config.self;
    if (receiver === undefined) return;
    this.#later(DELAY_MS, () => {
      receiver.recent_peers = [from, ...receiver.recent_peers.filter((one) => one !== from)];
      this.#step(receiver, { type: 'message', from, message });
    });
  }

  #flushSoon(member: Member): void {
    if (member.isFlushing) return;
    member.isFlushing = true;
    this.#later(DELAY_MS, () => {
      member.isFlushing = false;
      const position = member.state.journal.appended;
      const waiting = member.held;
      member.held = [];
      for (const effect of waiting) this.#send(member, effect);
      this.#step(member, { type: 'durable', position });
    });
  }

  #stream(member: Member, peer: AgentIndex, first: Entry): void {
    this.#later(DELAY_MS, () => {
      const source = this.#members[peer]?.state.learner;
      const from = source !== undefined && first < source.first ? this.#install(member, peer) : first;
      for (let e = from as number; source !== undefined && e < source.committed; e++) {
        const decree = source.chosen.get(entryOf(e));
        if (decree === undefined) break;
        this.#step(member, { type: 'fetched', peer, entry: entryOf(e), decrees: [decree] });
      }
      this.#step(member, { type: 'fetch-ended', peer, reason: 'the stream is over' });
    });
  }

  /** Installs the peer's snapshot, and returns the entry at which its log continues. */
  #install(member: Member, peer: AgentIndex): Entry {
    const snapshot = this.#members[peer]?.snapshot;
    if (snapshot === undefined) return entryOf(0);
    this.#step(member, { type: 'snapshot-offered', peer });
    this.#step(member, { type: 'installed', snapshot });
    return snapshot.entry;
  }

  /** Sends a client request to a new leader. */
  #sendRequest(member: Member): void {
    const connection = connectionId(1 + member.request_round);
    const hello = { type: MessageType.ClientConnectRequest, request: NO_REQUEST } as const;
    const request = { ...NO_REQUEST, no: requestNumber(1) };
    const message = { type: MessageType.ClientRequest, request, entry: entryOf(0), value: WANTED } as const;
    this.#step(member, { type: 'client', connection, message: hello });
    this.#step(member, { type: 'client', connection, message: message });
  }
}
