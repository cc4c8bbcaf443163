import { openReads } from '../../../../src/core/clients/reads.js';
import type { AppRead, Effect } from '../../../../src/core/types/effect.js';
import type { Event, TimerName } from '../../../../src/core/types/event.js';
import { connectionId, entry as entryOf, position, type AgentIndex } from '../../../../src/core/types/ids.js';
import { isLeadershipCheck, FIRST_CHECK_ENTRY } from '../../../../src/core/types/limits.js';
import { indexOf } from '../../../../src/core/types/membership.js';
import { MESSAGE_NAMES, MessageType, type PeerMessage } from '../../../../src/core/types/message.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import type { Snapshot } from '../../../../src/core/types/snapshot.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { cloneAgent } from './clone.js';
import { recoverAfterSnapshot, takeSnapshot, installationOf } from './compaction.js';
import type { Core } from './cores.js';
import type { ModelChecker, Move } from './model-checker.js';
import { readPart, type Item } from './items.js';
import type { Action } from './local.js';
import { configOf, configurationOf } from './members.js';
import type { Protocol } from './protocol.js';
import { knownBefore, readEvent } from './reading.js';

type SendEffect = Effect & { type: 'send' };

interface Actor {
  state: AgentState;
  records: JournalRecord[];
  disk: JournalRecord[];
  /** The recovered state at the journal base. */
  base: AgentState | undefined;
  held: SendEffect[];
  timers: Set<TimerName>;
}

interface Sent {
  readonly from: AgentIndex;
  readonly to: AgentIndex;
  readonly message: PeerMessage;
  name: string | undefined;
}

/** Enough firings for any timer's condition to trigger. */
const MAX_FIRINGS = 12;

/**
 * Converts a path of the model checker into a scenario (test/tools/scenarios): the commands that reproduce it on
 * agents with running timers and slow disks. It runs its own agents along the path to determine those
 * commands.
 */
export class ScenarioWriter {
  readonly #lines: string[] = [];
  readonly #actors: Actor[];
  readonly #sent: Sent[] = [];
  #names = 0;
  #clients = 0;

  constructor(
    private readonly explorer: ModelChecker,
    private readonly protocol: Protocol,
  ) {
    const { agents } = explorer.bounds;
    this.#actors = Array.from({ length: agents }, (_unused, i) => ({
      state: protocol.newAgent(configOf(i as AgentIndex, explorer.bounds)),
      records: [],
      disk: [],
      base: undefined,
      held: [],
      timers: new Set(),
    }));
  }

  write(title: string, moves: readonly Move[]): string {
    const { voters } = this.explorer.bounds;
    const some = voters?.[0] === undefined ? '' : ` voters=${voters[0].join()}`;
    this.#emit(`# ${title}`, '', `> cluster ${this.#actors.length}${some}`);
    for (let i = 0; i < this.#actors.length; i++) this.#emit(`> disk ${i} slow`);
    this.#emit('> start all');
    for (const actor of this.#actors) this.#start(actor);
    for (const move of moves) {
      this.#emit('');
      try {
        this.#move(move);
      } catch (error) {
        this.#emit(`# This step fails: ${error instanceof Error ? error.message : String(error)}`);
      }
    }
    this.#emit('> state', '> chosen', '');
    return this.#lines.join('\n');
  }

  #emit(...lines: string[]): void {
    this.#lines.push(...lines);
  }

  #start(actor: Actor): void {
    this.#step(actor, { type: 'start' });
    if (!this.explorer.bounds.reads) return;
    this.#emit(`> app ${actor.state.config.self} attach reads`);
    this.#step(actor, { type: 'app-attached', first: entryOf(0), reads: true });
  }

  #actor(i: AgentIndex): Actor {
    const actor = this.#actors[i];
    if (actor === undefined) throw new RangeError(`there is no agent ${i}`);
    return actor;
  }

  #step(actor: Actor, event: Event): void {
    for (const effect of this.protocol.step(actor.state, event)) {
      if (effect.type === 'persist') actor.records.push(effect.record);
      else if (effect.type === 'set-timer') actor.timers.add(effect.timer);
      else if (effect.type === 'clear-timer') actor.timers.delete(effect.timer);
      else if (effect.type === 'send') {
        if (effect.after > actor.state.journal.durable) actor.held.push(effect);
        else this.#leave(actor, effect);
      } else if (effect.type === 'read') this.#respond(actor, effect.reads);
    }
  }

  #respond(actor: Actor, reads: readonly AppRead[]): void {
    for (const read of reads) {
      const { ticket } = read;
      const value = String(knownBefore(read));
      this.#emit(`> app ${actor.state.config.self} answers read=${ticket} value=${value}`);
      this.#step(actor, { type: 'read-answered', ticket, value });
    }
  }

  #leave(actor: Actor, { to, message }: SendEffect): void {
    this.#sent.push({ from: actor.state.config.self, to, message, name: undefined });
  }

  #move({ agent, action, core, durable }: Move): void {
    const actor = this.#actor(agent);
    this.#act(actor, action, this.explorer.cores.get(core));
    const count = durable === 'all' ? actor.records.length : (durable ?? 0);
    if (count > 0) this.#flush(actor, count);
    this.#endTry(actor);
  }

  /** The model checker discards a campaign in an out-of-bounds round. */
  #endTry(actor: Actor): void {
    const { candidate, term } = actor.state.proposer;
    const is_beyond = (candidate?.round ?? 0) >= this.explorer.bounds.rounds;
    if (is_beyond && term === undefined) this.#timer(actor, 'try');
  }

  #act(actor: Actor, action: Action, core: Core): void {
    const { self } = actor.state.config;
    switch (action.kind) {
      case 'timer':
        return this.#timer(actor, action.timer);
      case 'silent-disk':
        return this.#stallDisk(actor);
      case 'client': {
        const name = `c${++this.#clients}`;
        this.#emit(`> client ${name} ${self} connect`, `> client ${name} request no=1 value=v${self}`);
        this.#emit(`> client ${name} close`);
        for (const event of this.explorer.clientEvents(self, connectionId(this.#clients))) {
          this.#step(actor, event);
        }
        return;
      }
      case 'flush':
        return this.#flush(actor, recordsUpTo(core, action.count, actor.records));
      case 'restart':
        return this.#restart(actor);
      case 'deliver':
        return this.#deliver(actor, this.explorer.items.get(action.item), core);
      case 'read':
        return this.#read(actor, action.known);
      case 'save':
        this.#emit(`> save ${self}`);
        return this.#step(actor, { type: 'saving' });
      case 'compact':
        return this.#compact(actor);
      case 'configure':
        return this.#configure(actor, action.to);
      case 'arm':
      case 'claim':
        throw new RangeError('scenarios have no commands for the tiebreaker');
      case 'ask-again':
        return this.#retryReadIndex(actor, action);
    }
  }

  #fire(actor: Actor, timer: TimerName): void {
    this.#emit(`> timer ${actor.state.config.self} ${timer}`);
    actor.timers.delete(timer);
    this.#step(actor, { type: 'timer', timer });
  }

  #fireUntil(actor: Actor, timer: TimerName, isDone: () => boolean): void {
    for (let i = 0; i < MAX_FIRINGS && !isDone() && actor.timers.has(timer); i++) this.#fire(actor, timer);
  }

  #timer(actor: Actor, timer: TimerName): void {
    const { proposer } = actor.state;
    if (timer === 'try') return this.#fireUntil(actor, 'try', () => proposer.candidate === undefined);
    if (timer === 'requests') {
      return this.#fireUntil(actor, timer, () => openReads(actor.state.clients.reads) === 0);
    }
    if (timer === 'progress') return this.#fireUntil(actor, 'progress', () => proposer.term === undefined);
    if (timer === 'election') this.#forgetLeader(actor);
    this.#fire(actor, timer);
  }

  /** The model checker flushes early and leaves the duration of the flush unspecified. */
  #stallDisk(actor: Actor): void {
    const { proposer, journal, config } = actor.state;
    this.#emit(`> disk ${config.self} silent`);
    journal.appended = position(journal.appended + 1);
    for (let i = 0; i < MAX_FIRINGS && proposer.term !== undefined; i++) {
      actor.timers.delete('progress');
      this.#step(actor, { type: 'timer', timer: 'progress' });
    }
    journal.appended = position(journal.appended - 1);
  }

  #forgetLeader(actor: Actor): void {
    if (actor.timers.has('leader')) this.#fire(actor, 'leader');
  }

  #flush(actor: Actor, count: number): void {
    this.#emit(`> durable ${actor.state.config.self} ${count}`);
    this.#reachDisk(actor, count);
  }

  #reachDisk(actor: Actor, count: number): void {
    actor.disk.push(...actor.records.splice(0, count));
    const durable = position(actor.state.journal.appended - actor.records.length);
    const waiting = actor.held;
    actor.held = waiting.filter(({ after }) => after > durable);
    for (const effect of waiting) if (effect.after <= durable) this.#leave(actor, effect);
    this.#step(actor, { type: 'durable', position: durable });
  }

  #restart(actor: Actor): void {
    const { config } = actor.state;
    this.#emit(`> crash ${config.self}`, `> restart ${config.self}`);
    actor.state = this.#recovered(actor);
    actor.records = [];
    actor.held = [];
    actor.timers.clear();
    this.#start(actor);
  }

  #recovered({ state, base, disk }: Actor): AgentState {
    const back = base === undefined ? this.protocol.newAgent(state.config) : cloneAgent(base);
    for (const record of disk) this.protocol.recover(back, record);
    return back;
  }

  #configure(actor: Actor, to: number): void {
    const configuration = configurationOf(actor.state, this.explorer.bounds.voters?.[to] ?? []);
    const roles = ['voter', 'joining'].flatMap((role) => {
      const some = configuration.list?.members.filter((member) => member.role === role).map(indexOf) ?? [];
      return some.length === 0 ? [] : [`${role === 'voter' ? 'voters' : role}=${some.join()}`];
    });
    this.#emit(`> members ${actor.state.config.self} ${roles.join(' ')}`);
    this.#step(actor, { type: 'configure', configuration });
  }

  /**
   * In the model checker a follower may query any agent. Here it must first receive a Heartbeat from that
   * leader.
   */
  #retryReadIndex(actor: Actor, { leader, gives_up }: Action & { kind: 'ask-again' }): void {
    const { acceptor, config, clients } = actor.state;
    const { reads } = clients;
    const request = reads.read_index_request;
    const heartbeat = this.#sent.find(({ from, to, message }) => {
      const is_current = message.type === MessageType.Heartbeat && message.round >= acceptor.promised.round;
      return from === leader && to === config.self && is_current;
    });
    if (heartbeat !== undefined) this.#hand(actor, heartbeat);
    this.#fire(actor, 'probe');
    if (gives_up) this.#fireUntil(actor, 'probe', () => reads.read_index_request !== request);
  }

  #read(actor: Actor, known: number): void {
    const { self } = actor.state.config;
    const name = `c${++this.#clients}`;
    const connection = connectionId(this.#clients);
    if (actor.state.proposer.term === undefined) this.#forgetLeader(actor);
    this.#emit(`> client ${name} ${self} read no=1 value=${known}`);
    this.#step(actor, { ...readEvent(known), connection });
  }

  /** The `compact` command also flushes the pending records. */
  #compact(actor: Actor): void {
    this.#emit(`> compact ${actor.state.config.self}`);
    this.#step(actor, { type: 'saving' });
    this.#reachDisk(actor, actor.records.length);
    const snapshot = takeSnapshot(actor.state);
    this.#step(actor, { type: 'compacted', first: snapshot.entry });
    this.#moveBase(actor, snapshot);
  }

  #moveBase(actor: Actor, snapshot: Snapshot): void {
    actor.base = recoverAfterSnapshot(this.protocol, this.#recovered(actor), snapshot);
    actor.disk = [];
  }

  #receiveSnapshot(actor: Actor, { from, snapshot }: Item & { kind: 'snapshot' }, core: Core): void {
    const { self } = actor.state.config;
    const { events } = installationOf(core, snapshot);
    if (actor.base?.learner.first !== snapshot.entry) {
      this.#emit(`> snapshot ${self} from ${from} ${snapshot.entry}`);
      this.#moveBase(actor, snapshot);
    }
    if (events.some(({ type }) => type === 'installed')) this.#emit(`> install ${self}`);
    for (const event of events) this.#step(actor, event);
  }

  #deliver(actor: Actor, item: Item, core: Core): void {
    if (item.kind === 'snapshot') return this.#receiveSnapshot(actor, item, core);
    if (item.kind === 'streamed') return this.#stream(actor, item);
    if (item.kind !== 'message') return;
    if (actor.state.proposer.term === undefined) this.#forgetLeader(actor);
    this.#hand(actor, this.#find(item));
  }

  #hand(actor: Actor, sent: Sent): void {
    sent.name ??= this.#copy(sent);
    this.#emit(`> deliver ${sent.name}`);
    this.#step(actor, { type: 'message', from: sent.from, message: sent.message });
  }

  /** The sent message whose `readPart` is this item. */
  #find(item: Item & { kind: 'message' }): Sent {
    const wanted = JSON.stringify(item.message);
    const sent = this.#sent.find(({ from, to, message }) => {
      if (from !== item.from || to !== item.to) return false;
      return JSON.stringify(readPart(this.#renumbered(message), this.explorer.bounds)) === wanted;
    });
    if (sent === undefined) throw new Error(`no agent has sent ${wanted}`);
    return sent;
  }

  /**
   * The model checker numbers the leadership checks of each term from 1, whereas a real agent keeps counting.
   */
  #renumbered(message: PeerMessage): PeerMessage {
    if (message.type === MessageType.Heartbeat || !isLeadershipCheck(message.entry)) return message;
    const probes = this.#sent.flatMap(({ message: sent }) =>
      sent.type === MessageType.Prepare && sent.round === message.round && isLeadershipCheck(sent.entry)
        ? [sent.entry]
        : [],
    );
    const nth = [...new Set(probes)].indexOf(message.entry) + 1;
    return { ...message, entry: entryOf(FIRST_CHECK_ENTRY + nth) };
  }

  #copy({ from, to, message }: Sent): string {
    const name = `m${++this.#names}`;
    const shown = Object.entries(message)
      .filter(([key, value]) => key !== 'type' && typeof value !== 'object' && value !== '')
      .map(([key, value]) => `${key}=${String(value)}`);
    this.#emit(`> copy ${from}->${to} ${MESSAGE_NAMES[message.type] ?? ''} ${shown.join(' ')} as ${name}`);
    return name;
  }

  #stream(actor: Actor, { from: peer, entry, decree }: Item & { kind: 'streamed' }): void {
    const { catchup, config } = actor.state;
    this.#emit(`> stream ${config.self} from ${peer} ${entry}`);
    catchup.source = peer;
    this.#step(actor, { type: 'fetched', peer, entry, decrees: [decree] });
  }
}

/**
 * Converts a count of the model checker's records into a count of the agent's. If no crash remains, the model
 * checker has no commit records.
 */
function recordsUpTo({ disk, pending }: Core, count: number, records: readonly JournalRecord[]): number {
  const counts = ({ verdict }: JournalRecord): boolean => disk !== undefined || verdict !== 'committed';
  const wanted = pending.slice(0, count).filter(counts).length;
  const found = records.flatMap((record, i) => (counts(record) ? [i + 1] : []));
  return found[wanted - 1] ?? count;
}
