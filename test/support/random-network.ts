import type { Event, TimerName } from '../../src/core/types/event.js';
import { isNoOp, type Decree } from '../../src/core/types/decree.js';
import { agentIndex, entry, type AgentIndex } from '../../src/core/types/ids.js';
import { indexOf, type Membership } from '../../src/core/types/membership.js';
import type { MessageType } from '../../src/core/types/message.js';
import type { Snapshot } from '../../src/core/types/snapshot.js';
import { CoreNode } from '../../tools/lab/core-node.js';
import { ask, config, connection, hello } from './make.js';
import { SeededRandom } from './random.js';
import { anyChange } from './members.js';
import { SafetyChecker } from '../../tools/lab/safety-checker.js';
import type { Sent } from '../../tools/lab/network.js';

/** The probability of each kind of event. The remainder are message deliveries. */
export interface Odds {
  readonly timer: number;
  readonly flush: number;
  readonly crash: number;
  readonly request: number;
  readonly stream: number;
  /** The share of deliveries drawn from undelivered messages; the rest are drawn from all messages ever sent. */
  readonly fresh: number;
  /** Snapshots and log compaction. */
  readonly compact?: number;
  /** Membership changes, proposed by a leader. */
  readonly members?: number;
  /** The probability that another message for the same agent is delivered in the same batch. */
  readonly batch: number;
}

export const DEFAULT_ODDS: Odds = {
  timer: 0.1,
  flush: 0.3,
  crash: 0.001,
  request: 0.04,
  stream: 0.1,
  fresh: 0.5,
  batch: 0.3,
};

/** Above this many undelivered messages of a type, the oldest can only be drawn from the pool of all messages. */
const MAX_FRESH_PER_AGENT = 10;

/**
 * Timers that are long relative to message latency. If they fired as often as others, no election or term would
 * complete.
 */
const SLOW: ReadonlySet<TimerName> = new Set(['leader', 'election', 'try', 'progress']);

/**
 * Probabilities that a selected slow timer fires, from stable terms to constant elections. A run switches between them.
 */
const SLOW_TIMER_CHANCES = [0.02, 0.1, 0.5] as const;
const TIMER_CHANCE_CHANGES = 0.002;

/** The limit of entries in flight, because reporting a long uncommitted tail outlasts an election attempt. */
const MAX_IN_FLIGHT = 6;

/** The probability per event that an added member starts. It is low, so that the log can grow first. */
const JOINS = 0.005;

/** Limits added members, because each stays in memory for the whole run. */
const MAX_IDS = 40;

/**
 * Groups messages by type, so that the many Promises of a long log do not dominate. `fresh` holds the undelivered
 * messages, and `all` every message ever sent.
 */
class MessagePool {
  readonly #all = new Map<MessageType, Sent[]>();
  readonly #fresh = new Map<MessageType, Sent[]>();

  constructor(
    private readonly random: SeededRandom,
    private readonly max_fresh: number,
  ) {}

  put(sent: Sent): void {
    const { type } = sent.message;
    listOf(this.#all, type).push(sent);
    const fresh = listOf(this.#fresh, type);
    fresh.push(sent);
    if (fresh.length > this.max_fresh) fresh.shift();
  }

  any(): Sent | undefined {
    const lists = [...this.#all.values()];
    return lists.length === 0 ? undefined : this.random.pick(this.random.pick(lists));
  }

  takeFresh(): Sent | undefined {
    const lists = [...this.#fresh.values()].filter((list) => list.length > 0);
    return lists.length === 0 ? undefined : takeAny(this.random, this.random.pick(lists));
  }

  /** Picks a further message for the agent `to`, preferring an undelivered one. */
  another(to: AgentIndex): Sent | undefined {
    const lists = [...this.#all.keys()];
    if (lists.length === 0) return undefined;
    const type = this.random.pick(lists);
    const fresh = listOf(this.#fresh, type);
    const index = fresh.findIndex((sent) => sent.to === to);
    if (index >= 0) return fresh.splice(index, 1)[0];
    const old = this.random.pick(listOf(this.#all, type));
    return old.to === to ? old : undefined;
  }
}

function takeAny(random: SeededRandom, list: Sent[]): Sent {
  const index = random.below(list.length);
  const sent = list[index]!;
  list.splice(index, 1);
  return sent;
}

function listOf(lists: Map<MessageType, Sent[]>, type: MessageType): Sent[] {
  const known = lists.get(type);
  if (known !== undefined) return known;
  const fresh: Sent[] = [];
  lists.set(type, fresh);
  return fresh;
}

/**
 * Runs agents without a clock. Every sent message can be delivered any number of times in any order, a crash loses
 * records that are not durable, and any timer may fire at any point.
 */
export class RandomNetwork {
  readonly watch: SafetyChecker;
  readonly nodes: CoreNode[];
  readonly pool: MessagePool;
  readonly counts = {
    deliveries: 0,
    terms: 0,
    crashes: 0,
    records_lost: 0,
    old_values_again: 0,
    no_ops: 0,
    learnt: 0,
    step_downs: 0,
    answers: 0,
    batches: 0,
    compacted: 0,
    installed: 0,
    renewals: 0,
    added: 0,
  };
  /** Handles each sent message. A test may replace it. */
  onSent: (sent: Sent) => void = (sent) => this.pool.put(sent);
  /** Called after each step of an agent. */
  onStep: (node: CoreNode) => void = () => undefined;
  #slow_timer_chance: number = SLOW_TIMER_CHANCES[0];
  /** The initial number of agents. */
  readonly #agents: number;
  /** For each added agent, the membership with which its data directory was initialized. */
  readonly #invited = new Map<AgentIndex, Membership>();
  #values = 0;
  #connections = 0;

  constructor(
    readonly random: SeededRandom,
    agents: number,
    private readonly odds: Odds,
  ) {
    this.#agents = agents;
    this.watch = new SafetyChecker(agents);
    this.pool = new MessagePool(random, MAX_FRESH_PER_AGENT * agents);
    this.nodes = Array.from(
      { length: agents },
      (_unused, i) => new CoreNode(config(i, agents), this.watch, (sent) => this.onSent(sent)),
    );
    for (const node of this.nodes) this.#observe(node, node.step({ type: 'start' }));
  }

  run(deliveries: number): void {
    while (this.counts.deliveries < deliveries) this.#next();
  }

  #next(): void {
    const { random, odds } = this;
    if (random.chance(TIMER_CHANCE_CHANGES)) this.#slow_timer_chance = random.pick(SLOW_TIMER_CHANCES);
    const node = random.pick(this.nodes);
    let dice = random.next();
    const happens = (odd: number): boolean => (dice -= odd) < 0;
    if (happens(odds.timer)) return this.#fire(node);
    if (happens(odds.flush)) return this.#flush(node);
    if (happens(odds.crash)) return this.#crash(node);
    if (happens(odds.request)) return this.#request(node);
    if (happens(odds.stream)) return this.#stream(node);
    if (happens(odds.compact ?? 0)) return this.#compact(node);
    if (happens(odds.members ?? 0)) return this.#change(node);
    if (this.#invited.size > 0 && happens(JOINS)) return this.#join();
    this.#deliver();
  }

  #observe(node: CoreNode, effects: ReturnType<CoreNode['step']>): void {
    this.onStep(node);
    this.#invite(node.state.learner.membership);
    for (const effect of effects) {
      if (effect.type === 'step-down') this.counts.step_downs++;
      if (effect.type === 'reply') this.counts.answers++;
      if (effect.type === 'persist' && effect.record.verdict === 'learnt') this.counts.learnt++;
      if (effect.type === 'note' && effect.text.includes('voters changed')) this.counts.renewals++;
      if (effect.type !== 'term-start') continue;
      this.counts.terms++;
      for (const decree of node.state.proposer.term?.inherited ?? []) {
        if (isNoOp(decree)) this.counts.no_ops++;
        else this.counts.old_values_again++;
      }
    }
  }

  /** Makes a leader propose a random membership change. */
  #change(node: CoreNode): void {
    const { proposer, learner } = node.state;
    if (proposer.term === undefined || learner.membership.next > MAX_IDS) return;
    const list = anyChange(this.random, learner.membership, (id) => id <= this.nodes.length);
    const configuration = { no: learner.membership.no + 1, cluster: 'bag', format: 2, list };
    this.#observe(node, node.step({ type: 'configure', configuration }));
  }

  /** An added member that has not started may fetch its initial membership from any node, repeatedly. */
  #invite(membership: Membership): void {
    for (let i = this.nodes.length; i < membership.next - 1; i++) {
      const agent = agentIndex(i);
      const is_expected = membership.members.some((member) => indexOf(member) === agent);
      const known = this.#invited.get(agent);
      if (known === undefined || (is_expected && known.no < membership.no)) {
        this.#invited.set(agent, membership);
      }
    }
  }

  /** Starts the next added member, with only the membership that it has fetched. */
  #join(): void {
    const self = agentIndex(this.nodes.length);
    const joined = this.#invited.get(self);
    if (joined === undefined) return;
    this.#invited.delete(self);
    const node = new CoreNode(config(self, this.#agents, { joined }), this.watch, (sent) =>
      this.onSent(sent),
    );
    this.nodes.push(node);
    this.counts.added++;
    this.#observe(node, node.step({ type: 'start' }));
  }

  #fire(node: CoreNode): void {
    if (node.timers.size === 0) return;
    const timer = this.random.pick([...node.timers.keys()]);
    if (!SLOW.has(timer) || this.random.chance(this.#slow_timer_chance)) {
      this.#observe(node, node.fire(timer));
    }
  }

  #flush(node: CoreNode): void {
    if (node.pending === 0) return;
    this.#observe(node, node.flush(1 + this.random.below(node.pending)));
  }

  #crash(node: CoreNode): void {
    this.counts.crashes++;
    this.counts.records_lost += node.crash();
    this.#observe(node, node.restart());
  }

  #request(node: CoreNode): void {
    const { term } = node.state.proposer;
    if (term === undefined || term.in_flight.size >= MAX_IN_FLIGHT) return;
    const from = connection(++this.#connections);
    this.#observe(node, node.step({ type: 'client', connection: from, message: hello() }));
    for (let no = 1 + this.random.below(3); no > 0; no--) {
      const message = ask(no, `v${this.#values++}`);
      this.#observe(node, node.step({ type: 'client', connection: from, message }));
    }
    this.#observe(node, node.step({ type: 'client-closed', connection: from }));
  }

  /** Advances catch-up: the source sends its next chosen entries, or the stream fails. */
  #stream(node: CoreNode): void {
    const { source } = node.state.catchup;
    if (source === undefined) return;
    const peer = this.nodes[source]!;
    if (this.random.chance(0.05)) {
      this.#observe(node, node.step({ type: 'fetch-ended', peer: source, reason: 'broken' }));
      return;
    }
    const wanted = entry(node.state.learner.committed);
    if (wanted < peer.state.learner.first) return this.#transfer(node, source, peer.snapshots.at(-1));
    const decrees: Decree[] = [];
    const end = Math.min(peer.state.learner.committed, wanted + 1 + this.random.below(3));
    for (let e: number = wanted; e < end; e++) {
      const decree = peer.state.learner.chosen.get(entry(e));
      if (decree === undefined) break;
      decrees.push(decree);
    }
    if (decrees.length > 0) {
      this.#observe(node, node.step({ type: 'fetched', peer: source, entry: wanted, decrees }));
    }
  }

  #compact(node: CoreNode): void {
    if (this.random.chance(0.5)) return void node.save();
    const effects = node.compact();
    if (node.state.learner.first > 0) this.counts.compacted++;
    this.#observe(node, effects);
  }

  /** The peer has compacted the missing entries. It first offers its snapshot; a later step installs it. */
  #transfer(node: CoreNode, peer: AgentIndex, snapshot: Snapshot | undefined): void {
    if (snapshot === undefined) throw new Error('the log was compacted without a snapshot');
    if (!node.state.catchup.installs) {
      this.#observe(node, node.step({ type: 'snapshot-offered', peer }));
      return;
    }
    this.counts.installed++;
    this.#observe(node, node.install(snapshot));
  }

  #deliver(): void {
    const { pool, random } = this;
    const sent = (random.chance(this.odds.fresh) ? pool.takeFresh() : undefined) ?? pool.any();
    if (sent === undefined) return;
    const node = this.nodes[sent.to];
    // The member was added but has not started.
    if (node === undefined) return;
    const events: Event[] = [];
    for (let next: Sent | undefined = sent; next !== undefined;) {
      this.counts.deliveries++;
      events.push({ type: 'message', from: next.from, message: next.message });
      next = random.chance(this.odds.batch) ? pool.another(sent.to) : undefined;
    }
    if (events.length > 1) this.counts.batches++;
    this.#observe(node, node.step(events.length === 1 ? events[0]! : { type: 'several', events }));
  }
}
