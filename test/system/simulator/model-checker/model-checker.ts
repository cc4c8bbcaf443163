import type { AgentState } from '../../../../src/core/state/state.js';
import type { Event } from '../../../../src/core/types/event.js';
import { agentIndex, type AgentIndex, type ConnectionId } from '../../../../src/core/types/ids.js';
import type { Bounds, Reduction } from './bounds.js';
import { Checks, type Verdict } from './checks.js';
import { CoreTable } from './cores.js';
import { ItemSets } from './item-sets.js';
import { ItemTable } from './items.js';
import { Local, type Action } from './local.js';
import { PairMap } from './pair-map.js';
import { SHIPPED, type Protocol } from './protocol.js';
import { clientEvents } from './requests.js';
import { StateTable } from './state-table.js';
import { BROKEN, ROW, Transitions } from './transitions.js';

export interface Limits {
  readonly max_states?: number;
  readonly max_seconds?: number;
  readonly onProgress?: (progress: Progress) => void;
}

export interface Progress {
  readonly states: number;
  readonly expanded: number;
  readonly depth: number;
  readonly seconds: number;
}

/** One step of a path: an agent and its action. */
export interface Move {
  readonly agent: AgentIndex;
  readonly action: Action;
  /** The agent's core before the step. */
  readonly core: number;
  /** How many of its records become durable with the step; undefined if they wait for a flush. */
  readonly durable: number | 'all' | undefined;
}

/**
 * Coverage counters: new states in which each event occurred. If one stays 0, the checks prove nothing about
 * it.
 */
export interface Sometimes {
  chosen_above_round_0: number;
  no_op_chosen: number;
  old_value_again: number;
  learnt: number;
  led_by_new_voters: number;
  led_after_two_changes: number;
  two_leaders: number;
  restart_after_promise: number;
  compacted: number;
  installed: number;
  /** Counts steps of the core instead of states, because a read leaves no trace. */
  read_served: number;
}

export interface Result {
  readonly bounds: Bounds;
  /** Whether every state within the bounds was reached. */
  readonly complete: boolean;
  readonly states: number;
  readonly expanded: number;
  readonly transitions: number;
  /** Length of the longest shortest path so far. */
  readonly depth: number;
  readonly seconds: number;
  /** Number of distinct cores, and of steps of the real core. */
  readonly cores: number;
  readonly core_steps: number;
  readonly sometimes: Sometimes;
  readonly violation: { readonly reason: string; readonly moves: readonly Move[] } | undefined;
}

/** States between two readings of the clock. */
const STRIDE = 4096;
/** The restart count is stored from this bit of the first word upwards, and the node number below it. */
const RESTART_SHIFT = 27;
const NODE_MASK = 2 ** RESTART_SHIFT - 1;

/**
 * Explores every state of a cluster within the bounds, breadth first. A state consists of the restart count
 * and one number per agent, which identifies the agent, its disk and everything that it has sent.
 */
export class ModelChecker {
  readonly items = new ItemTable();
  readonly cores: CoreTable;
  readonly sets: ItemSets;
  states: StateTable;
  readonly sometimes: Sometimes = {
    chosen_above_round_0: 0,
    no_op_chosen: 0,
    old_value_again: 0,
    learnt: 0,
    led_by_new_voters: 0,
    led_after_two_changes: 0,
    two_leaders: 0,
    restart_after_promise: 0,
    compacted: 0,
    installed: 0,
    read_served: 0,
  };
  readonly #transitions: Transitions;
  readonly #local: Local;
  readonly #checks: Checks;
  readonly #nodes = new PairMap(1 << 16);
  #node_core = new Int32Array(1 << 16);
  #node_set = new Int32Array(1 << 16);
  readonly #n: number;
  /** The state being expanded: the cores and item sets of its agents, and its restart count. */
  readonly #at_core: Int32Array;
  readonly #at_set: Int32Array;
  readonly #at_node: Int32Array;
  #at_restarts = 0;
  #at_index = -1;
  /** The successor under construction. */
  readonly #to_core: Int32Array;
  readonly #to_set: Int32Array;
  readonly #word: Int32Array;
  #count = 0;
  /** The path to the first state of the table. */
  readonly #before: Move[] = [];
  #broken: { reason: string; from: number; move: Move } | undefined;

  constructor(
    readonly bounds: Bounds,
    readonly reduction: Reduction = 'full',
    protocol: Protocol = SHIPPED,
  ) {
    this.#n = bounds.agents;
    this.cores = new CoreTable(bounds.reads_anywhere ? Infinity : bounds.reads);
    this.sets = new ItemSets(this.items, bounds.agents);
    this.states = new StateTable(bounds.agents);
    this.#local = new Local(bounds, reduction, protocol, this.cores, this.items, this.sets);
    this.#transitions = new Transitions(this.#local, this.cores, this.sets);
    this.#checks = new Checks(bounds, this.cores, this.items, this.sets);
    const words = (): Int32Array => new Int32Array(bounds.agents);
    [this.#at_core, this.#at_set, this.#to_core] = [words(), words(), words()];
    [this.#at_node, this.#to_set, this.#word] = [words(), words(), words()];
    for (let i = 0; i < this.#n; i++) this.#word[i] = this.#node(this.#local.first(agentIndex(i)), 0);
    this.states.add(this.#word, -1);
  }

  /** Explores until all states are reached, a property is violated or a limit is hit. */
  run(limits: Limits = {}): Result {
    const began_ms = performance.now();
    const seconds = (): number => (performance.now() - began_ms) / 1000;
    const { max_states = Infinity, max_seconds = Infinity } = limits;
    let next = 0;
    let depth = 0;
    let level_end = 1;
    while (next < this.states.size && this.#broken === undefined && this.states.size < max_states) {
      if (next === level_end) {
        depth++;
        level_end = this.states.size;
      }
      this.#expand(next++);
      if (next % STRIDE !== 0) continue;
      limits.onProgress?.({ states: this.states.size, expanded: next, depth, seconds: seconds() });
      if (seconds() > max_seconds) break;
    }
    return {
      bounds: this.bounds,
      complete: next === this.states.size && this.#broken === undefined,
      states: this.states.size,
      expanded: next,
      transitions: this.#count,
      depth,
      seconds: seconds(),
      cores: this.cores.size,
      core_steps: this.#local.steps,
      sometimes: { ...this.sometimes, read_served: this.#local.reads_served },
      violation: this.#broken && {
        reason: this.#broken.reason,
        moves: [...this.path(this.#broken.from), this.#broken.move],
      },
    };
  }

  /**
   * Follows a shortest path to a matching state, so that `run` explores only its successors. This proves
   * nothing about a large space, but finds deep bugs quickly.
   */
  goTo(isWanted: (agents: readonly AgentState[]) => boolean): this {
    for (let next = 0; next < this.states.size && this.#broken === undefined; next++) {
      if (!isWanted(this.coresOf(next).map((id) => this.cores.get(id).live))) {
        this.#expand(next);
        continue;
      }
      this.#before.push(...this.path(next).slice(this.#before.length));
      this.states.read(next, this.#word);
      this.states = new StateTable(this.#n);
      this.states.add(this.#word, -1);
      return this;
    }
    if (this.#broken === undefined) throw new RangeError('no reachable state matches');
    return this;
  }

  /** The events of a client that connects, sends one request and disconnects. */
  clientEvents(self: AgentIndex, connection: ConnectionId): Event[] {
    return clientEvents(self, connection);
  }

  /** The cores of a state's agents. */
  coresOf(index: number): number[] {
    this.#enter(index);
    return [...this.#at_core];
  }

  #enter(index: number): void {
    this.states.read(index, this.#word);
    this.#at_index = index;
    this.#at_restarts = (this.#word[0] as number) >> RESTART_SHIFT;
    for (let i = 0; i < this.#n; i++) {
      const node = (this.#word[i] as number) & NODE_MASK;
      this.#at_node[i] = node;
      this.#at_core[i] = this.#node_core[node] as number;
      this.#at_set[i] = this.#node_set[node] as number;
    }
  }

  #expand(index: number): void {
    this.#enter(index);
    const spare = this.bounds.restarts - this.#at_restarts - this.#doomed();
    for (let j = 0; j < this.#n; j++) {
      const core = this.#at_core[j] as number;
      this.#follow(j, this.#transitions.byItself(core), spare);
      for (let i = 0; i < this.#n; i++) {
        if (i === j) continue;
        const addressed = this.sets.addressedTo(this.#at_set[i] as number, j);
        if (addressed !== 0) this.#follow(j, this.#transitions.deliveries(core, addressed), spare);
      }
      if (this.bounds.reads && (this.bounds.reads_anywhere || this.cores.leads(core))) {
        this.#follow(j, this.#transitions.read(core, this.#known()), spare);
      }
      const is_doomed = this.cores.isDoomed(core);
      if (spare + (is_doomed ? 1 : 0) > 0) this.#restart(j, core);
    }
  }

  /** The highest commit index that any agent has had. */
  #known(): number {
    let known = 0;
    for (let i = 0; i < this.#n; i++) known = Math.max(known, this.sets.known(this.#at_set[i] as number));
    return known;
  }

  /** Number of agents that must still crash. Each has a restart reserved. */
  #doomed(): number {
    let doomed = 0;
    for (let i = 0; i < this.#n; i++) if (this.cores.isDoomed(this.#at_core[i] as number)) doomed++;
    return doomed;
  }

  #follow(j: number, rows: Int32Array, spare: number): void {
    const was_doomed = this.cores.isDoomed(this.#at_core[j] as number);
    for (let at = 0; at < rows.length; at += ROW) {
      this.#count++;
      const core = rows[at] as number;
      const added = rows[at + 1] as number;
      const action = rows[at + 2] as number;
      if (core === BROKEN) {
        return this.#breakAt(j, BROKEN, action, this.#transitions.broken[added]?.message ?? '');
      }
      if (spare === 0 && !was_doomed && this.cores.isDoomed(core)) continue;
      const set = this.sets.union(this.#at_set[j] as number, added);
      if (core === this.#at_core[j] && set === this.#at_set[j]) continue;
      this.#succeed(j, core, set, action, this.#at_restarts);
    }
  }

  #restart(j: number, core: number): void {
    const rows = this.#transitions.restart(core);
    for (let at = 0; at < rows.length; at += ROW) {
      this.#count++;
      const next = rows[at] as number;
      const added = rows[at + 1] as number;
      const action = rows[at + 2] as number;
      if (next === BROKEN) {
        return this.#breakAt(j, BROKEN, action, this.#transitions.broken[added]?.message ?? '');
      }
      const set = this.sets.union(this.#at_set[j] as number, added);
      const is_new = this.#succeed(j, next, set, action, this.#at_restarts + 1);
      const promised = this.cores.get(next).live.acceptor.promised.round >= 0;
      if (is_new && promised) this.sometimes.restart_after_promise++;
    }
  }

  #breakAt(agent: number, core: number, action: number, reason: string): void {
    this.#broken ??= {
      reason,
      from: this.#at_index,
      move: this.#move(agent, this.#at_core[agent] as number, action, core),
    };
  }

  /** Builds the successor in which agent `j` has this core and set. Stores and checks it if it is new. */
  #succeed(j: number, core: number, set: number, action: number, restarts: number): boolean {
    this.#make(j, core, set, restarts);
    if (!this.states.add(this.#word, this.#at_index)) return false;
    const leaders = this.#leaders();
    if (leaders > 1) this.sometimes.two_leaders++;
    if (this.bounds.snapshots) this.#countCuts(this.#at_core[j] as number, core);
    const has_new_observations =
      this.sets.observations(set) !== this.sets.observations(this.#at_set[j] as number);
    const before = this.cores.claims(this.#at_core[j] as number);
    if (!has_new_observations && this.cores.claims(core) === before) return true;
    const verdict = this.#checks.check(this.#to_core, this.#to_set);
    this.#countVerdict(verdict);
    if (verdict.broken !== undefined) this.#breakAt(j, core, action, verdict.broken);
    return true;
  }

  /** Reuses the unchanged parts of the predecessor without looking them up again. */
  #make(j: number, core: number, set: number, restarts: number): void {
    const [to_core, to_set, word, observations] = [this.#to_core, this.#to_set, this.#word, this.cores];
    const prunes = this.reduction === 'full';
    const outstanding = observations.outstanding(core);
    const is_over = prunes && outstanding !== observations.outstanding(this.#at_core[j] as number);
    let kept = set;
    for (let i = 0; i < this.#n; i++) {
      if (i === j) continue;
      const other = this.#at_core[i] as number;
      const before = this.#at_set[i] as number;
      const left = is_over ? this.sets.prune(before, agentIndex(j), outstanding) : before;
      to_core[i] = other;
      to_set[i] = left;
      word[i] = left === before ? (this.#at_node[i] as number) : this.#node(other, left);
      if (prunes) kept = this.sets.prune(kept, agentIndex(i), observations.outstanding(other));
    }
    if (prunes && this.bounds.reads && !observations.probes(core)) kept = this.sets.withoutProbes(kept);
    to_core[j] = core;
    to_set[j] = kept;
    word[j] = this.#node(core, kept);
    const is_last = restarts === this.bounds.restarts && restarts !== this.#at_restarts;
    if (is_last && this.reduction !== 'none') this.#dropDisks();
    word[0] = (word[0] as number) | (restarts << RESTART_SHIFT);
  }

  /** After the last crash, the contents of the disks no longer matter. */
  #dropDisks(): void {
    for (let i = 0; i < this.#n; i++) {
      const bare = this.#transitions.withoutDisk(this.#to_core[i] as number);
      this.#to_core[i] = bare;
      this.#word[i] = this.#node(bare, this.#to_set[i] as number);
    }
  }

  #countCuts(from: number, to: number): void {
    const [before, after] = [this.cores.get(from).live.learner, this.cores.get(to).live.learner];
    if (after.first <= before.first) return;
    if (after.first > before.committed) this.sometimes.installed++;
    else this.sometimes.compacted++;
  }

  #leaders(): number {
    let leaders = 0;
    for (let i = 0; i < this.#n; i++) if (this.cores.leads(this.#to_core[i] as number)) leaders++;
    return leaders;
  }

  #countVerdict(verdict: Verdict): void {
    const { sometimes } = this;
    if (verdict.chosen_above_round_0) sometimes.chosen_above_round_0++;
    if (verdict.no_op_chosen) sometimes.no_op_chosen++;
    if (verdict.old_value_again) sometimes.old_value_again++;
    if (verdict.learnt) sometimes.learnt++;
    if (verdict.led_by_new_voters) sometimes.led_by_new_voters++;
    if (verdict.led_after_two_changes) sometimes.led_after_two_changes++;
  }

  #node(core: number, set: number): number {
    const known = this.#nodes.get(core, set);
    if (known >= 0) return known;
    const fresh = this.#nodes.size;
    if (fresh > NODE_MASK) throw new RangeError('too many different agents');
    if (fresh === this.#node_core.length) {
      const [cores, sets] = [this.#node_core, this.#node_set];
      this.#node_core = new Int32Array(fresh * 2);
      this.#node_set = new Int32Array(fresh * 2);
      this.#node_core.set(cores);
      this.#node_set.set(sets);
    }
    this.#nodes.set(core, set, fresh);
    this.#node_core[fresh] = core;
    this.#node_set[fresh] = set;
    return fresh;
  }

  /* --- paths -------------------------------------------------------------------------------------------- */

  /** The moves of a shortest path from the start to a state. */
  path(index: number): Move[] {
    const moves: Move[] = [];
    for (let at = index; this.states.parent(at) >= 0; at = this.states.parent(at)) {
      moves.push(this.#moveTo(this.states.parent(at), at));
    }
    return [...this.#before, ...moves.reverse()];
  }

  #move(agent: number, from: number, action: number, to: number): Move {
    const reason = this.#transitions.actions[action] as Action;
    return {
      agent: agentIndex(agent),
      action: reason,
      core: from,
      durable: this.#local.durableWith(from, reason, to),
    };
  }

  #moveTo(parent: number, child: number): Move {
    const wanted = new Int32Array(this.#n);
    this.states.read(child, wanted);
    this.#enter(parent);
    for (let j = 0; j < this.#n; j++) {
      const core = this.#at_core[j] as number;
      const lists: [Int32Array, number][] = [[this.#transitions.byItself(core), 0]];
      for (let i = 0; i < this.#n; i++) {
        if (i === j) continue;
        const addressed = this.sets.addressedTo(this.#at_set[i] as number, j);
        lists.push([this.#transitions.deliveries(core, addressed), 0]);
      }
      if (this.bounds.reads) lists.push([this.#transitions.read(core, this.#known()), 0]);
      if (this.cores.get(core).disk !== undefined) lists.push([this.#transitions.restart(core), 1]);
      for (const [rows, more] of lists) {
        for (let at = 0; at < rows.length; at += ROW) {
          if ((rows[at] as number) === BROKEN) continue;
          const set = this.sets.union(this.#at_set[j] as number, rows[at + 1] as number);
          this.#make(j, rows[at] as number, set, this.#at_restarts + more);
          if (!this.#word.every((word, i) => word === wanted[i])) continue;
          return this.#move(j, core, rows[at + 2] as number, rows[at] as number);
        }
      }
    }
    throw new Error(`no move leads from state ${parent} to state ${child}`);
  }
}
