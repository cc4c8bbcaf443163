import { quoted } from './command.js';
import type { CoreNode } from './core-node.js';
import { FIRST_PORT } from './make.js';
import type { Scenario } from './scenario.js';
import type { LabClient } from './clients.js';

/** Simulated latencies, typical of machines in one city. */
const LINK_LATENCY_MS = 10;
const STREAM_MS = 20;
/** A client's reconnect delay and request timeout. */
const RETRY_MS = 100;
const CLIENT_TIMEOUT_MS = 1_500;

/** An automatic command and its time. */
export interface Due {
  readonly at_ms: number;
  readonly command: string;
}

/**
 * Determines the next command of a free-running cluster, without executing it. The schedule is deterministic,
 * so stepping back and forward again yields the same run.
 */
export class EventQueue {
  #now_ms = 0;
  #seed = 1;
  readonly #timers = new WeakMap<object, number>();
  /** When each pending event other than a timer started waiting, by name. */
  readonly #since = new Map<string, number>();

  get now_ms(): number {
    return this.#now_ms;
  }

  /** Updates the queue after a command. `due` is set if the command came from this queue. */
  follow(scenario: Scenario, due?: Due): void {
    if (due !== undefined) this.#now_ms = Math.max(this.#now_ms, due.at_ms);
    for (const { timers } of scenario.nodes) for (const timer of timers.values()) this.#dueOf(timer);
    const waiting = new Map(this.#waiting(scenario));
    for (const name of this.#since.keys()) if (!waiting.has(name)) this.#since.delete(name);
    for (const name of waiting.keys()) if (!this.#since.has(name)) this.#since.set(name, this.#now_ms);
  }

  /** Returns the earliest pending command, if any. */
  next(scenario: Scenario): Due | undefined {
    let first: Due | undefined;
    const consider = (at_ms: number, command: string): void => {
      if (first === undefined || at_ms < first.at_ms) first = { at_ms, command };
    };
    for (const [name, { after_ms, command }] of this.#waiting(scenario)) {
      consider((this.#since.get(name) ?? this.#now_ms) + after_ms, command);
    }
    for (const node of scenario.nodes) {
      if (!node.up || node.paused) continue;
      for (const [name, timer] of node.timers) consider(this.#dueOf(timer), `timer ${node.self} ${name}`);
    }
    if (first === undefined) return undefined;
    const { at_ms, command } = first;
    return { at_ms: Math.max(at_ms, this.#now_ms), command: this.#named(scenario, command) };
  }

  /** Computes a message's shortest selector only when it is about to be delivered. */
  #named(scenario: Scenario, command: string): string {
    const no = /^packet (\d+)$/.exec(command)?.[1];
    const packet = scenario.network.transit.find((one) => one.no === Number(no));
    return packet === undefined ? command : `deliver ${scenario.network.selectorFor(packet)}`;
  }

  #dueOf(timer: { min_ms: number; max_ms: number }): number {
    const known = this.#timers.get(timer);
    if (known !== undefined) return known;
    const due_ms = this.#now_ms + timer.min_ms + this.#random() * (timer.max_ms - timer.min_ms);
    this.#timers.set(timer, due_ms);
    return due_ms;
  }

  /** A pseudo-random generator with a fixed seed. */
  #random(): number {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647;
    return this.#seed / 2_147_483_647;
  }

  /** Yields the name, delay and command of each pending event other than a timer. */
  *#waiting(scenario: Scenario): Generator<[string, { after_ms: number; command: string }]> {
    const { nodes, network, clients } = scenario;
    for (const { no, to } of network.transit) {
      if (nodes[to]?.paused !== true) {
        yield [`packet ${no}`, { after_ms: LINK_LATENCY_MS, command: `packet ${no}` }];
      }
    }
    for (const node of nodes) {
      const command = streamOf(scenario, node);
      if (command !== undefined) yield [command, { after_ms: STREAM_MS, command }];
    }
    for (const client of clients.all) {
      const next = nextClientAction(client, nodes);
      if (next !== undefined) yield [`${client.name} ${client.connection} ${next.command}`, next];
    }
  }
}

/** Returns the next command for an agent's open catch-up stream. */
function streamOf({ nodes, network }: Scenario, { self, up, paused, state }: CoreNode): string | undefined {
  const { source } = state.catchup;
  if (!up || paused || source === undefined) return undefined;
  const peer = nodes[source];
  const is_cut = [`${source}->${self}`, `${self}->${source}`, String(source), String(self)].some((link) =>
    network.cuts.has(link),
  );
  if (peer?.up !== true || is_cut) return `stream ${self} ends`;
  return !peer.paused && peer.state.learner.committed > state.learner.committed
    ? `stream ${self}`
    : undefined;
}

/**
 * Returns the next action of a client with pending requests: follow a redirect, resend, or try another node.
 */
function nextClientAction(
  { name, at, last, id, requested: request, elsewhere }: LabClient,
  nodes: readonly CoreNode[],
): { after_ms: number; command: string } | undefined {
  if (request.length === 0) return undefined;
  const next = request.find(({ sent }) => !sent);
  const connect = (agent: number): string => `client ${name} ${agent} connect${id === 0 ? '' : ` id=${id}`}`;
  const awake = nodes.filter(({ up, paused }) => up && !paused).map(({ self }) => Number(self));
  const other = awake.find((agent) => agent > last) ?? awake.find((agent) => agent !== last);
  if (elsewhere !== undefined) {
    const leader = Number(elsewhere) - FIRST_PORT;
    if (awake.includes(leader)) return { after_ms: LINK_LATENCY_MS, command: connect(leader) };
    // A node that is down refuses the connection, so the client need not wait for its timeout.
    if (nodes[leader]?.up === false && other !== undefined) {
      return { after_ms: RETRY_MS, command: connect(other) };
    }
  }
  if (at === undefined) {
    return awake.length === 0 ? undefined : { after_ms: RETRY_MS, command: connect(other ?? last) };
  }
  if (next !== undefined && awake.includes(at)) {
    const command = `client ${name} request no=${next.no} value=${quoted(next.value)}`;
    return { after_ms: LINK_LATENCY_MS, command };
  }
  return other === undefined ? undefined : { after_ms: CLIENT_TIMEOUT_MS, command: connect(other) };
}
