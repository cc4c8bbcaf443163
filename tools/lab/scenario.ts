import type { ClientReply, Effect } from '../../src/core/types/effect.js';
import { TIMER_NAMES, type Event, type TimerName } from '../../src/core/types/event.js';
import { entry, position, readTicket } from '../../src/core/types/ids.js';
import type { ClientConnectRequest, ClientRequest } from '../../src/core/types/message.js';
import { namesOf, withMutants, type Mutant } from '../mutants/switches.js';
import { InvariantError } from '../../src/core/state/invariants.js';
import { settings, tokenize, type Tokens } from './command.js';
import { CoreNode } from './core-node.js';
import { ScenarioError, UnsafeError } from './errors.js';
import { forged } from './forged.js';
import * as make from './make.js';
import { beginWith, listFrom } from './members.js';
import { Network, type Packet, type Sent } from './network.js';
import { SafetyChecker } from './safety-checker.js';
import { showDecree, showEffect, showMessage, showState } from './scenario-text.js';
import { Transfers, type ScenarioPart } from './transfers.js';
import { Clients } from './clients.js';
import { PROTOCOL_MUTANTS } from '../mutants/table.js';

/** More progress ticks than a leader waits for its own disk. */
const MAX_PROGRESS_TICKS = 8;

/** The maximum cluster size (spec.md, "Overview"). */
const MAX_AGENTS = 31;

/** A message delivered during one command, between agents or between a client and an agent. */
export type Passed =
  | { readonly kind: 'arrived'; readonly sent: Sent }
  | {
      readonly kind: 'asked' | 'told';
      readonly client: string;
      readonly agent: number;
      readonly message: ClientConnectRequest | ClientRequest | ClientReply;
    };

/**
 * A cluster driven entirely by commands, which fire timers and deliver messages one at a time (see
 * test/tools/scenarios/README.md). Each command returns its transcript lines.
 */
export class Scenario {
  #checker = new SafetyChecker(0);
  #nodes: CoreNode[] = [];
  #network = new Network();
  #clients = new Clients();
  #departed: Sent[] = [];
  readonly #transfers = new Transfers(this.#forTransfers());
  readonly #slow = new Set<number>();
  readonly #mutants = new Set<Mutant>();
  #broken: (UnsafeError | InvariantError)[] = [];
  #passed: Passed[] = [];
  #timers_shown = false;
  #out: string[] = [];

  get nodes(): readonly CoreNode[] {
    return this.#nodes;
  }

  get network(): Network {
    return this.#network;
  }

  get clients(): Clients {
    return this.#clients;
  }

  /** Agents whose disks flush only on command. */
  get slow(): ReadonlySet<number> {
    return this.#slow;
  }

  get mistakes(): ReadonlySet<Mutant> {
    return this.#mutants;
  }

  /** The values actually chosen, whether or not any agent knows it. */
  get chosen(): SafetyChecker['chosen'] {
    return this.#checker.chosen;
  }

  get tallies(): SafetyChecker['tallies'] {
    return this.#checker.tallies;
  }

  /** The safety violations so far. */
  get broken(): readonly (UnsafeError | InvariantError)[] {
    return this.#broken;
  }

  /** The messages delivered by the last command. */
  get passed(): readonly Passed[] {
    return this.#passed;
  }

  /**
   * Runs one command. Throws a `ScenarioError` if it is invalid. A safety violation throws an `UnsafeError`
   * or `InvariantError` unless a mutant is enabled.
   */
  run(line: string): string[] {
    this.#out = [];
    this.#passed = [];
    const [verb = '', ...words] = tokenize(line);
    const commands: Record<string, (words: Tokens) => void> = {
      cluster: (w) => this.#cluster(w),
      start: (w) => this.#forNodes(w[0], (node) => this.#event(node, { type: 'start' })),
      timer: (w) => this.#timer(w),
      handover: (w) => this.#event(this.#node(w[0]), { type: 'hand-over', successor: this.#node(w[1]).self }),
      elect: (w) => this.#elect(this.#node(w[0])),
      members: (w) => this.#configure(this.#node(w[0]), settings(w)),
      join: (w) => this.#join(this.#node(w[0])),
      timers: (w) => {
        this.#timers_shown = w[0] === 'shown';
      },
      deliver: (w) => this.#deliver(w),
      drop: (w) => this.#network.drop(w),
      duplicate: (w) => this.#network.duplicate(w),
      hold: (w) => this.#network.keep(w, true),
      copy: (w) => this.#network.keep(w, false),
      cut: (w) => this.#network.cut(w),
      heal: (w) => this.#network.heal(w),
      network: () => this.#showNetwork(),
      disk: (w) => this.#disk(w),
      durable: (w) => this.#durable(w),
      crash: (w) => this.#forNodes(w[0], (node) => this.#crash(node)),
      restart: (w) => this.#forNodes(w[0], (node) => this.#step(node, () => node.restart())),
      pause: (w) =>
        this.#forNodes(w[0], (node) => {
          node.paused = node.up;
        }),
      resume: (w) =>
        this.#forNodes(w[0], (node) => {
          node.paused = false;
        }),
      mistake: (w) => this.#mistake(w),
      client: (w) => this.#client(w),
      app: (w) => this.#app(w),
      stream: (w) => this.#transfers.stream(w),
      save: (w) => this.#event(this.#node(w[0]), { type: 'saving' }),
      compact: (w) => this.#transfers.compact(this.#node(w[0])),
      snapshot: (w) => this.#transfers.adopt(w),
      install: (w) => this.#transfers.install(this.#node(w[0])),
      send: (w) => this.#forge(w),
      state: (w) =>
        this.#forNodes(w[0] ?? 'all', (node) => this.#print(showState(node.self, node.state, node.up))),
      chosen: () => this.#showChosen(),
    };
    const command = Object.hasOwn(commands, verb) ? commands[verb] : undefined;
    if (command === undefined) throw new ScenarioError(`there is no command "${verb}"`);
    withMutants(this.#mutants, () => command(words));
    return this.#out;
  }

  #forTransfers(): ScenarioPart {
    const nodes = (): readonly CoreNode[] => this.#nodes;
    const chosen = (): SafetyChecker['chosen'] => this.#checker.chosen;
    return {
      get nodes() {
        return nodes();
      },
      get chosen() {
        return chosen();
      },
      node: (word) => this.#node(word),
      event: (node, event) => this.#event(node, event),
      step: (node, act) => this.#step(node, act),
      print: (line) => this.#print(line),
    };
  }

  #print(line: string): void {
    this.#out.push(line);
  }

  #node(word: string | undefined): CoreNode {
    const node = this.#nodes[Number(word)];
    if (node === undefined) throw new ScenarioError(`there is no agent "${word ?? ''}"`);
    return node;
  }

  #forNodes(word: string | undefined, act: (node: CoreNode) => void): void {
    for (const node of word === 'all' ? this.#nodes : [this.#node(word)]) act(node);
  }

  #cluster(words: Tokens): void {
    const agents = Number(words[0]);
    if (!Number.isInteger(agents) || agents < 1 || agents > MAX_AGENTS) {
      throw new ScenarioError(`a cluster has 1 to ${MAX_AGENTS} agents, not "${words[0] ?? ''}"`);
    }
    const has_app = words.includes('app');
    const voters = settings(words)['voters']?.split(',').map(Number);
    const joined = voters && beginWith(make.addresses(agents), voters);
    this.#checker = new SafetyChecker(agents, joined?.voters);
    this.#checker.onUnsafe = (error) => this.#break(error);
    this.#network = new Network();
    this.#clients = new Clients();
    this.#slow.clear();
    this.#broken = [];
    this.#nodes = Array.from(
      { length: agents },
      (_unused, i) =>
        new CoreNode(make.config(i, agents, { has_app, ...(joined && { joined }) }), this.#checker, (sent) =>
          this.#left(sent),
        ),
    );
  }

  /**
   * Enables or disables a mutant of the core. While any is enabled, violations are reported without throwing.
   */
  #mistake([name, off]: Tokens): void {
    const mistake = namesOf(PROTOCOL_MUTANTS).find((one) => one === name);
    if (mistake === undefined) throw new ScenarioError(`there is no mistake "${name ?? ''}"`);
    if (off === 'off') this.#mutants.delete(mistake);
    else this.#mutants.add(mistake);
  }

  #break(error: UnsafeError | InvariantError): void {
    if (!this.#broken.some(({ message }) => message === error.message)) {
      this.#broken.push(error);
      this.#print(`BROKEN: ${error.message}`);
    }
    if (this.#mutants.size === 0) throw error;
  }

  #configure(node: CoreNode, roles: Parameters<typeof listFrom>[1]): void {
    const { membership } = node.state.learner;
    const configuration = {
      no: membership.no + 1,
      cluster: 'c',
      format: 2,
      list: listFrom(membership, roles),
    };
    this.#event(node, { type: 'configure', configuration });
  }

  /** Starts the most recently added member with this agent's membership and an empty log. */
  #join({ state, config }: CoreNode): void {
    const joined = state.learner.membership;
    const added = make.config(joined.next - 2, config.agents.length, { joined });
    const node = new CoreNode(added, this.#checker, (sent) => this.#left(sent));
    this.#nodes[node.self] = node;
    this.#event(node, { type: 'start' });
  }

  /** Runs one action on an agent, then flushes its disk unless that is slow. */
  #step(node: CoreNode, act: () => Effect[]): void {
    this.#show(node, act);
    while (!this.#slow.has(node.self) && node.pending > 0) this.#show(node, () => node.flush());
  }

  #event(node: CoreNode, event: Event): void {
    this.#mustRun(node);
    this.#step(node, () => node.step(event));
  }

  #mustRun({ self, up, paused }: CoreNode): void {
    if (!up) throw new ScenarioError(`agent ${self} is down`);
    if (paused) throw new ScenarioError(`agent ${self} is paused`);
  }

  /** Runs an action. An agent that violates an invariant crashes, and the action's effects are discarded. */
  #act(node: CoreNode, act: () => Effect[]): Effect[] {
    try {
      return act();
    } catch (error) {
      if (!(error instanceof InvariantError)) throw error;
      this.#break(error);
      this.#crash(node);
      return [];
    }
  }

  /** Prints one step: first the previously delayed messages that it released, then its effects in order. */
  #show(node: CoreNode, act: () => Effect[]): void {
    this.#departed = [];
    const effects = this.#act(node, act);
    const sends = effects.filter((effect) => effect.type === 'send');
    const released = this.#departed.filter(
      ({ to, message }) => !sends.some((s) => s.message === message && s.to === to),
    );
    this.#showSends(node, released);
    let group: Sent[] = [];
    const names = { client: (n: number) => this.#clientName(node.self, n), timers: this.#timers_shown };
    for (const effect of effects) {
      if (effect.type === 'send') {
        const left = this.#departed.find(({ to, message }) => message === effect.message && to === effect.to);
        if (left !== undefined) group.push(left);
        else if (this.#slow.has(node.self) && node.held.includes(effect)) this.#showHeld(node, effect);
        continue;
      }
      const line = showEffect(node.self, effect, names);
      if (line === undefined) continue;
      this.#showSends(node, group);
      group = [];
      this.#print(line);
      if (effect.type === 'reply') this.#reply(node.self, effect);
    }
    this.#showSends(node, group);
  }

  #showHeld(node: CoreNode, { to, message, after }: Effect & { type: 'send' }): void {
    const records = after - node.state.journal.durable;
    const text = showMessage(message, node.config.agents);
    this.#print(
      `${node.self} delays a message to ${to} until ${records} more record${records === 1 ? ' is' : 's are'} durable: ${text}`,
    );
  }

  /** Prints sent messages, with one line per broadcast. */
  #showSends(node: CoreNode, sends: readonly Sent[]): void {
    const lines = new Map<string, number[]>();
    for (const { to, message } of sends) {
      const text = showMessage(message, node.config.agents);
      lines.set(text, [...(lines.get(text) ?? []), to]);
    }
    for (const [text, to] of lines) this.#print(`${node.self} -> ${to.join(', ')}: ${text}`);
  }

  #left(sent: Sent): void {
    if (this.#network.send(sent)) this.#departed.push(sent);
  }

  #reply(agent: number, { connection, message }: Effect & { type: 'reply' }): void {
    const client = this.#clientName(agent, connection);
    this.#passed.push({ kind: 'told', client, agent, message });
    this.#clients.onReply(agent, connection, message);
  }

  #timer(words: Tokens): void {
    const node = this.#node(words[0]);
    const timer = words[1] as TimerName;
    if (!TIMER_NAMES.includes(timer)) throw new ScenarioError(`there is no timer "${timer}"`);
    this.#mustRun(node);
    if (!node.timers.has(timer)) throw new ScenarioError(`the ${timer} timer of ${node.self} is not running`);
    this.#step(node, () => node.fire(timer));
  }

  /**
   * Runs a normal election: all leader timers expire, one agent campaigns, and all messages are delivered.
   */
  #elect(node: CoreNode): void {
    const shown = this.#out;
    this.#out = [];
    for (const { self, timers } of this.#nodes) {
      if (timers.has('leader')) this.#timer([String(self), 'leader']);
    }
    this.#timer([String(node.self), 'election']);
    this.#deliver(['all']);
    this.#out = shown;
    const { term } = node.state.proposer;
    if (term === undefined) throw new ScenarioError(`agent ${node.self} was not elected`);
    const others = this.#nodes
      .filter(({ state }) => state.election.leader === node.self)
      .map(({ self }) => self);
    this.#print(`${node.self} LEADS, at round ${term.round}; followed by ${others.join(', ')}`);
  }

  /* --- the network --- */

  #deliver(words: Tokens): void {
    if (words[0] === 'all') {
      const next = (): Packet | undefined => this.#network.transit.find(({ to }) => this.#isAwake(to));
      for (let packet = next(); packet !== undefined; packet = next()) this.#receive(packet);
      return;
    }
    const aside = this.#network.aside.get(words[0] ?? '');
    if (aside !== undefined) return this.#hand(aside);
    const packets = this.#network.matching(words);
    const found = packets.filter(({ to }) => this.#isAwake(to));
    if (found.length === 0) throw new ScenarioError(`agent ${packets[0]?.to} is paused`);
    for (const packet of found) this.#receive(packet);
  }

  /** Messages to a paused process stay in transit. */
  #isAwake(agent: number): boolean {
    return this.#nodes[agent]?.paused !== true;
  }

  #receive(packet: Packet): void {
    this.#network.remove(packet);
    this.#hand(packet);
  }

  #hand(sent: Sent): void {
    const { from, to, message } = sent;
    const node = this.#nodes[to];
    // The agent may be down or not have joined yet.
    if (node?.up !== true) return;
    this.#passed.push({ kind: 'arrived', sent });
    this.#print(`${to} <- ${from}: ${showMessage(message, node.config.agents)}`);
    this.#event(node, { type: 'message', from, message });
  }

  #showNetwork(): void {
    for (const { from, to, message } of this.#network.transit) {
      this.#print(`${from} -> ${to}: ${showMessage(message, this.#node('0').config.agents)}`);
    }
    if (this.#network.transit.length === 0) this.#print('nothing is in transit');
  }

  /** `send 2->0 Type key=value…` delivers a forged message. */
  #forge(words: Tokens): void {
    const [from, to] = (words[0] ?? '').split('->').map(Number);
    const message = forged(words[1] ?? '', settings(words), from ?? 0, this.#nodes.length);
    if (message === undefined) {
      throw new ScenarioError(`"${words[1] ?? ''}" is not a message type between agents`);
    }
    this.#hand({ from: make.agent(from ?? 0), to: make.agent(to ?? 0), message });
  }

  /* --- disks and crashes --- */

  #disk(words: Tokens): void {
    const node = this.#node(words[0]);
    if (words[1] === 'silent') return this.#beSilent(node);
    if (words[1] === 'slow') this.#slow.add(node.self);
    else this.#slow.delete(node.self);
    if (words[1] !== 'slow' && node.pending > 0) this.#durable([String(node.self)]);
  }

  /** Simulates a disk stall until the leader steps down. */
  #beSilent(node: CoreNode): void {
    const { journal, proposer } = node.state;
    const { appended } = journal;
    journal.appended = position(appended + 1);
    for (let i = 0; i < MAX_PROGRESS_TICKS && proposer.term !== undefined; i++) {
      this.#timer([String(node.self), 'progress']);
    }
    journal.appended = appended;
  }

  #durable(words: Tokens): void {
    const node = this.#node(words[0]);
    this.#show(node, () => node.flush(words[1] === undefined ? undefined : Number(words[1])));
  }

  #crash(node: CoreNode): void {
    const lost = node.crash();
    if (lost > 0) {
      this.#print(
        `${node.self} loses ${lost === 1 ? '1 record that was' : `${lost} records that were`} not durable`,
      );
    }
    this.#clients.lose(node.self);
  }

  /* --- clients and applications --- */

  #clientName(at: number, connection: number): string {
    return this.#clients.on(at, connection)?.name ?? `#${connection}`;
  }

  /** `client ann 0 connect` connects client ann to agent 0. Later commands may omit the agent. */
  #client(words: Tokens): void {
    const [name = '', second = ''] = words;
    if (second === 'queue') {
      const queued = settings(words);
      return this.#clients.queue(name, Number(queued['no'] ?? 0), queued['value'] ?? '');
    }
    const at = /^\d+$/.test(second) ? Number(second) : this.#clients.get(name)?.at;
    if (at === undefined) throw new ScenarioError(`client ${name} has no connection: specify an agent`);
    const node = this.#node(String(at));
    this.#mustRun(node);
    const client = this.#clients.at(name, at);
    const connection = make.connection(client.connection);
    const { id = '0', no = '0', value = '', entry: e = '0' } = settings(words);
    const send = (message: ReturnType<typeof make.hello | typeof make.ask>): void => {
      this.#passed.push({ kind: 'asked', client: name, agent: at, message });
      this.#event(node, { type: 'client', connection, message });
    };
    const verb = words.find((word) => ['connect', 'request', 'read', 'query', 'end', 'close'].includes(word));
    if (verb === 'request') this.#clients.onRequest(client, Number(no), value);
    if (verb === 'connect') send(make.hello(Number(id)));
    else if (verb === 'request') send(make.ask(Number(no), value, Number(id)));
    else if (verb === 'read') send({ ...make.ask(Number(no), value, Number(id)), read: true });
    else if (verb === 'query') send(make.query(Number(e)));
    else if (verb === 'end') this.#event(node, { type: 'client-ended', connection });
    else if (verb === 'close') {
      this.#event(node, { type: 'client-closed', connection });
      this.#clients.close(client);
    } else {
      throw new ScenarioError('expected a client action: connect, request, queue, read, query, end or close');
    }
  }

  #app(words: Tokens): void {
    const node = this.#node(words[0]);
    const { entry: e = '0', read, value } = settings(words);
    switch (words[1]) {
      case 'attach': {
        const reads = words.includes('reads');
        return this.#event(node, { type: 'app-attached', first: entry(Number(e)), reads });
      }
      case 'restarts':
        return this.#event(node, { type: 'app-detached', expected: true });
      case 'leaves':
        return this.#event(node, { type: 'app-detached', expected: false });
      case 'answers':
        if (read !== undefined) {
          return this.#event(node, { type: 'read-answered', ticket: readTicket(Number(read)), value });
        }
        return this.#event(node, { type: 'app-response', entry: entry(Number(e)), value });
      default:
        throw new ScenarioError('expected an app action: attach, answers, restarts or leaves');
    }
  }

  #showChosen(): void {
    const chosen = [...this.#checker.chosen].sort(([a], [b]) => a - b);
    for (const [e, { round, decree }] of chosen) {
      this.#print(`entry ${e}: ${showDecree(decree)}, by a majority at round ${round}`);
    }
    if (chosen.length === 0) this.#print('nothing is chosen');
  }
}
