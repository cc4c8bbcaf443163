import { newAgent, recover, restore, step } from '../../src/core/agent.js';
import { snapshotOf } from '../../src/core/safety/installation.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event, TimerName } from '../../src/core/types/event.js';
import { position, type AgentIndex, type Entry } from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import type { AgentConfig, AgentState } from '../../src/core/state/state.js';
import type { Snapshot } from '../../src/core/types/snapshot.js';
import { JournalSummaryBuilder } from '../../src/core/types/journal-summary.js';
import type { SafetyChecker } from './safety-checker.js';
import type { Sent } from './network.js';

type SendEffect = Effect & { type: 'send' };

/**
 * Runs the real core with a simulated disk and timers. Like the driver, it delays each message until the
 * records that it depends on are durable. A crash loses all other state.
 */
export class CoreNode {
  state: AgentState;
  up = true;
  /** A paused process receives nothing and does nothing. */
  paused = false;
  /** Durable records, across restarts. */
  readonly disk: JournalRecord[] = [];
  readonly timers = new Map<TimerName, { min_ms: number; max_ms: number }>();
  /** The summary of compacted records, and the snapshots that replace them, oldest first. */
  base = new JournalSummaryBuilder();
  snapshots: Snapshot[] = [];
  compacted = false;
  /** Records that are appended but not yet durable. */
  #pending: JournalRecord[] = [];
  /** The records that the last crash discarded. */
  #lost: readonly JournalRecord[] = [];
  #held: SendEffect[] = [];
  constructor(
    readonly config: AgentConfig,
    private readonly checker: SafetyChecker,
    private readonly onLeft: (sent: Sent) => void,
  ) {
    this.state = newAgent(config);
  }

  get self(): AgentIndex {
    return this.config.self;
  }

  get pending(): number {
    return this.#pending.length;
  }

  /** Records that a crash would lose or, while the node is down, has lost. */
  get unwritten(): readonly JournalRecord[] {
    return this.up ? this.#pending : this.#lost;
  }

  get held(): readonly SendEffect[] {
    return this.#held;
  }

  /** Passes an event to the core and executes its disk, network and timer effects. */
  step(event: Event): Effect[] {
    this.#noteRead(event);
    const effects = step(this.state, event);
    for (const effect of effects) this.#carryOut(effect);
    this.checker.stepped(this);
    return effects;
  }

  #noteRead(event: Event): void {
    if (event.type === 'read-answered') this.checker.readResult(this.self, event.ticket);
    if (event.type !== 'client' || event.message.type !== MessageType.ClientRequest) return;
    const { request, read } = event.message;
    const id = this.state.clients.connections.get(event.connection)?.session ?? request.id;
    if (read === true) this.checker.onReadRequest(this.self, { ...request, id });
  }

  #carryOut(effect: Effect): void {
    switch (effect.type) {
      case 'reply':
        if (effect.message.type !== MessageType.ClientResponse) return;
        if (effect.message.read === true) this.checker.readAnswered(this.self, effect.message.request);
        else this.checker.answered(effect.message.entry, effect.message.request);
        return;
      case 'read':
        for (const read of effect.reads) this.checker.readHanded(this.self, read, effect.index);
        return;
      case 'persist':
        this.#pending.push(effect.record);
        return;
      case 'send':
        if (effect.after > this.state.journal.durable) this.#held.push(effect);
        else this.#leave(effect);
        return;
      case 'set-timer':
        this.timers.set(effect.timer, { min_ms: effect.min_ms, max_ms: effect.max_ms });
        return;
      case 'clear-timer':
        this.timers.delete(effect.timer);
        return;
      default:
        return;
    }
  }

  #leave({ to, message }: SendEffect): void {
    const sent: Sent = { from: this.self, to, message };
    this.checker.left(sent);
    this.onLeft(sent);
  }

  fire(timer: TimerName): Effect[] {
    this.timers.delete(timer);
    return this.step({ type: 'timer', timer });
  }

  /**
   * Makes the first `count` pending records durable, releases the messages that waited for them, and notifies
   * the core.
   */
  flush(count = this.#pending.length): Effect[] {
    for (const record of this.#pending.splice(0, count)) {
      this.disk.push(record);
      this.checker.durable(this.self, record);
    }
    const durable = position(this.state.journal.appended - this.#pending.length);
    const waiting = this.#held;
    this.#held = waiting.filter((effect) => effect.after > durable);
    for (const effect of waiting) if (effect.after <= durable) this.#leave(effect);
    return this.step({ type: 'durable', position: durable });
  }

  /** Discards all volatile state. Returns the number of records lost. */
  crash(): number {
    this.#lost = this.#pending;
    this.up = false;
    this.paused = false;
    this.#pending = [];
    this.#held = [];
    this.timers.clear();
    return this.#lost.length;
  }

  /** Takes a snapshot if there are new committed entries. Returns whether it did. */
  save(): boolean {
    const { learner } = this.state;
    if (learner.is_membership_ahead || learner.committed <= (this.snapshots.at(-1)?.entry ?? 0)) return false;
    this.step({ type: 'saving' });
    this.flush();
    if (learner.recorded < learner.committed) return false;
    const taken = snapshotOf(this.state, { cluster: 'bag', format: 2 }, []);
    this.checker.saved(this.self, taken);
    this.snapshots = [...this.snapshots.slice(-1), { ...taken, sessions: [...taken.sessions] }];
    return true;
  }

  /** Compacts the log up to a snapshot, by default the older of two. */
  compact(snapshot = this.snapshots.at(-2)): Effect[] {
    if (snapshot === undefined) return [];
    const effects = this.step({ type: 'compacted', first: snapshot.entry });
    this.#cut(snapshot.entry);
    return effects;
  }

  /** Stores another agent's snapshot and truncates the journal to it, without installing it yet. */
  adopt(snapshot: Snapshot): Effect[] {
    this.#cut(snapshot.entry);
    this.snapshots = [snapshot];
    return this.step({ type: 'compacted', first: this.state.learner.committed });
  }

  /** Installs another agent's snapshot. */
  install(snapshot: Snapshot): Effect[] {
    this.#cut(snapshot.entry);
    this.snapshots = [snapshot];
    this.checker.forget(this.self);
    return this.step({ type: 'installed', snapshot });
  }

  #cut(first: Entry): void {
    this.compacted = true;
    const isNeeded = (record: JournalRecord): boolean => 'decree' in record && record.entry >= first;
    const kept = this.disk.findIndex(isNeeded);
    for (const record of this.disk.splice(0, kept < 0 ? this.disk.length : kept)) this.base.add(record);
  }

  /** Recovers a fresh state from the disk. */
  restart(): Effect[] {
    this.state = newAgent(this.config);
    const [first] = this.snapshots;
    if (first !== undefined && this.compacted) restore(this.state, this.base, first);
    for (const record of this.disk) recover(this.state, record);
    this.up = true;
    this.checker.recovered(this);
    return this.step({ type: 'start' });
  }
}
