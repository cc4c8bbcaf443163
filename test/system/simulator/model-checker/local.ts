import type { Effect } from '../../../../src/core/types/effect.js';
import type { Event, TimerName } from '../../../../src/core/types/event.js';
import {
  agentIndex,
  entry as entryOf,
  NO_ROUND,
  position,
  type AgentIndex,
  type Round,
} from '../../../../src/core/types/ids.js';
import { MessageType, type PeerMessage } from '../../../../src/core/types/message.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import type { Snapshot } from '../../../../src/core/types/snapshot.js';
import { higher } from '../../../../src/core/types/round.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { Violation } from '../../../support/violation.js';
import type { Bounds, Reduction } from './bounds.js';
import { cloneAgent } from './clone.js';
import { recoverAfterSnapshot, savingOf, takeSnapshot, installationOf, describeLoss } from './compaction.js';
import type { Core, CoreTable, Held } from './cores.js';
import { whyUnjustified } from './disk-check.js';
import type { ItemSets } from './item-sets.js';
import { readPart, type Item, type ItemTable } from './items.js';
import { armingOf, configurationOf, laterVoters, configOf, tiebreakerActions } from './members.js';
import { nextRound, rebase, settle, stateKey } from './project.js';
import { responsesTo, readIndexRetries, isReadSeen, knowLeader, readEvent } from './reading.js';
import type { Protocol } from './protocol.js';
import { clientEvents } from './requests.js';
import { missingTimer } from './wake.js';

/** An action of an agent or an input to it. */
export type Action =
  | { readonly kind: 'deliver'; readonly item: number }
  | { readonly kind: 'timer'; readonly timer: TimerName }
  /** The leader detects that its disk has stalled. */
  | { readonly kind: 'silent-disk' }
  | { readonly kind: 'client' }
  /** A read arrives while `known` entries are known to be chosen somewhere. */
  | { readonly kind: 'read'; readonly known: number }
  /** A follower resends its read index request to the presumed leader, or exhausts its attempts. */
  | { readonly kind: 'ask-again'; readonly leader: AgentIndex; readonly gives_up: boolean }
  /** The leader proposes the set of voters at this index of `Bounds.voters`. */
  | { readonly kind: 'configure'; readonly to: number }
  | { readonly kind: 'arm' }
  /** The agent has won the claim of this generation. */
  | { readonly kind: 'claim'; readonly generation: number }
  /** The agent journals its commit index in order to take a snapshot. */
  | { readonly kind: 'save' }
  /** Once that is durable, the snapshot replaces the log before it. */
  | { readonly kind: 'compact' }
  /** The first `count` pending records become durable. */
  | { readonly kind: 'flush'; readonly count: number }
  | { readonly kind: 'restart' };

/** The result of an action at one agent: its next core and the set of items that it outputs. */
export interface Outcome {
  readonly core: number;
  readonly added: number;
  /** How many of the step's records are durable before the agent is doomed; undefined if it is not doomed. */
  readonly doomed_after: number | undefined;
}

interface Draft {
  live: AgentState;
  disk: AgentState | undefined;
  pending: JournalRecord[];
  held: Held[];
  readonly doomed: boolean;
  readonly added: Set<number>;
}

/**
 * Runs the core of one agent from one normalized state (`settle`) to the next, independently of the other
 * agents.
 */
export class Local {
  steps = 0;
  /** Number of steps that served a read which could have missed an entry. */
  reads_served = 0;

  constructor(
    private readonly bounds: Bounds,
    private readonly reduction: Reduction,
    private readonly protocol: Protocol,
    private readonly cores: CoreTable,
    private readonly items: ItemTable,
    private readonly sets: ItemSets,
  ) {}

  /** A started agent with an empty log. */
  first(self: AgentIndex): number {
    const { bounds, protocol } = this;
    const live = protocol.newAgent(configOf(self, bounds));
    const has_disk = bounds.restarts > 0;
    const disk = has_disk ? settle(cloneAgent(live), bounds, true) : undefined;
    protocol.step(live, { type: 'start' });
    return this.cores.id({
      self,
      live: settle(live, bounds, has_disk),
      disk,
      pending: [],
      held: [],
      doomed: false,
    });
  }

  /** The spontaneous actions of an agent, except restarts. */
  actions(core: Core): Action[] {
    const { proposer } = core.live;
    const actions: Action[] = core.pending.map((_record, i) => ({ kind: 'flush', count: i + 1 }));
    if (this.bounds.snapshots && !core.doomed) actions.push(...savingOf(core));
    const timer = (name: TimerName): void => void actions.push({ kind: 'timer', timer: name });
    if (proposer.candidate !== undefined) {
      timer('prepare');
      if (proposer.term === undefined) timer('try');
    } else if (proposer.term === undefined && nextRound(core.live) < this.bounds.rounds) timer('election');
    if (proposer.term !== undefined) {
      // A sole voter never steps down.
      if (proposer.term.electorate.voters.length > 1) {
        timer('progress');
        if (this.reduction !== 'none') actions.push({ kind: 'silent-disk' });
      }
      if (this.bounds.learners) timer('heartbeat');
      if (core.live.clients.reads.check !== undefined) timer('probe');
      if (core.live.clients.ticking) timer('requests');
      if (proposer.term.next < this.bounds.entries) {
        actions.push({ kind: 'client' });
        for (const to of laterVoters(core.live, this.bounds)) actions.push({ kind: 'configure', to });
      }
    }
    const may_campaign = nextRound(core.live) < this.bounds.rounds;
    actions.push(
      ...tiebreakerActions(core.live, this.bounds).filter(({ kind }) => kind === 'arm' || may_campaign),
    );
    const awaits_read_index =
      proposer.candidate === undefined && core.live.clients.reads.read_index_request !== undefined;
    if (awaits_read_index) actions.push(...readIndexRetries(core.self, this.bounds.agents));
    return actions;
  }

  /**
   * Whether the agent is given a read while `known` entries are chosen. With none chosen the read cannot miss
   * anything, so it matters only if another can follow.
   */
  takesRead({ live }: Core, known: number): boolean {
    const left = (this.bounds.reads ?? 0) - live.clients.reads.tickets;
    const takes = live.proposer.term !== undefined || this.bounds.reads_anywhere === true;
    return takes && left > (known === 0 ? 1 : 0);
  }

  /** Drops the agent's disk when no crash remains. */
  withoutDisk(core: Core): number {
    const live = settle(cloneAgent(core.live), this.bounds, false);
    return this.cores.id({ ...core, live, disk: undefined });
  }

  /** The events of an action, in order. */
  events(core: Core, action: Action): Event[] {
    switch (action.kind) {
      case 'deliver':
        return this.#delivery(core, this.items.get(action.item));
      case 'timer':
        return [{ type: 'timer', timer: action.timer }];
      case 'silent-disk':
        return [{ type: 'timer', timer: 'progress' }];
      case 'client':
        return clientEvents(core.self);
      case 'read':
        return [readEvent(action.known)];
      case 'ask-again':
        return [{ type: 'timer', timer: 'probe' }];
      case 'configure': {
        const configuration = configurationOf(core.live, this.bounds.voters?.[action.to] ?? []);
        return [{ type: 'configure', configuration }];
      }
      case 'arm':
        return [{ type: 'configure', configuration: armingOf(core.live) }];
      case 'claim':
        return [{ type: 'claim', generation: action.generation }];
      case 'save':
        return [{ type: 'saving' }];
      case 'compact':
        return [{ type: 'compacted', first: core.live.learner.committed }];
      case 'flush':
        return [{ type: 'durable', position: position(action.count) }];
      case 'restart':
        return [{ type: 'start' }];
    }
  }

  #delivery(core: Core, item: Item): Event[] {
    if (item.kind === 'message') return [{ type: 'message', from: item.from, message: item.message }];
    if (item.kind === 'snapshot') return installationOf(core, item.snapshot).events;
    if (item.kind !== 'streamed' || item.entry > core.live.learner.committed) return [];
    return [{ type: 'fetched', peer: item.from, entry: item.entry, decrees: [item.decree] }];
  }

  /** All outcomes of an action. Throws a `Violation` or the core's `InvariantError`. */
  run(core: Core, action: Action): Outcome[] {
    const draft = this.#draft(core, action);
    const events = this.events(core, action);
    if (events.length === 0) return [];
    // Records that the reduction flushed early could have been pending long enough for the leader to detect a
    // stall.
    if (action.kind === 'silent-disk') draft.live.journal.appended++;
    if (action.kind === 'ask-again') knowLeader(draft.live, action);
    if (action.kind === 'flush') this.#reachDisk(core.self, draft, action.count);
    if (action.kind === 'compact') this.#moveBase(core, draft, takeSnapshot(draft.live), true);
    if (action.kind === 'deliver') this.#receiveSnapshot(core, draft, this.items.get(action.item));
    const effects: Effect[] = [];
    for (const event of events) {
      if (event.type === 'fetched') draft.live.catchup.source = event.peer;
      effects.push(...this.#step(core, draft, event));
      const lost = isCut(event) ? describeLoss(core.live, draft.live) : undefined;
      if (lost !== undefined) throw new Violation(`agent ${core.self} compacts its log and loses ${lost}`);
    }
    if (action.kind === 'silent-disk') draft.live.journal.appended--;
    if (action.kind === 'flush') this.#release(draft, action.count);
    const timer = firedTimer(action);
    const asleep = missingTimer(
      action.kind === 'restart' ? undefined : core.live,
      draft.live,
      timer,
      effects,
    );
    if (asleep !== undefined) throw new Violation(`agent ${core.self} would never be woken: ${asleep}`);
    if (!this.#stayInBounds(core, draft, events)) return [];
    this.#streamChosen(core, draft);
    return this.#finish(core, draft);
  }

  /** Runs one event, and the application's immediate responses to any reads. */
  #step(core: Core, draft: Draft, event: Event): Effect[] {
    this.steps++;
    const effects = this.protocol.step(draft.live, event);
    this.#execute(core, draft, effects);
    this.reads_served += effects.filter((effect) => isReadSeen(core.self, effect)).length;
    const responses = effects.flatMap((effect) => (effect.type === 'read' ? responsesTo(effect) : []));
    return [...effects, ...responses.flatMap((response) => this.#step(core, draft, response))];
  }

  /** Moves the journal base to a snapshot, and makes the snapshot available to the peers. */
  #moveBase(core: Core, draft: Draft, snapshot: Snapshot, is_for_journal: boolean): void {
    if (draft.disk !== undefined && is_for_journal) draft.disk = this.#compacted(draft.disk, snapshot);
    for (let i = 0; i < this.bounds.agents; i++) {
      const to = agentIndex(i);
      if (to !== core.self) {
        draft.added.add(this.items.id({ kind: 'snapshot', from: core.self, to, snapshot }));
      }
    }
  }

  #receiveSnapshot(core: Core, draft: Draft, item: Item): void {
    if (item.kind !== 'snapshot') return;
    this.#moveBase(core, draft, item.snapshot, installationOf(core, item.snapshot).isForJournal);
  }

  #compacted(disk: AgentState, snapshot: Snapshot): AgentState {
    const next = recoverAfterSnapshot(this.protocol, disk, snapshot);
    const lost = describeLoss(disk, next);
    if (lost !== undefined) {
      throw new Violation(`agent ${disk.config.self} compacts its journal and loses ${lost}`);
    }
    return settle(next, this.bounds, true);
  }

  /** How many records become durable with an action that leads from one core to another. */
  durableWith(from: number, action: Action, to: number): number | 'all' | undefined {
    if (to < 0 || this.reduction === 'none') return undefined;
    const target = this.cores.get(to);
    if (!target.doomed) return target.pending.length === 0 ? 'all' : undefined;
    return this.run(this.cores.get(from), action).find(({ core }) => core === to)?.doomed_after;
  }

  #draft(core: Core, action: Action): Draft {
    if (action.kind === 'restart') {
      if (core.disk === undefined) throw new RangeError('a restart needs a disk');
      const live = cloneAgent(core.disk);
      // Read index requests never reuse the numbers of an earlier incarnation.
      live.clients.reads.read_index_requests = core.live.clients.reads.read_index_requests;
      return {
        live,
        disk: core.disk,
        pending: [],
        held: [],
        doomed: false,
        added: new Set(),
      };
    }
    return {
      live: cloneAgent(core.live),
      disk: core.disk,
      pending: [...core.pending],
      held: [...core.held],
      doomed: core.doomed,
      added: new Set(),
    };
  }

  #execute(core: Core, draft: Draft, effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.type === 'persist') this.#write(core.self, draft, effect.record);
      if (effect.type === 'term-start' && this.bounds.voters !== undefined) {
        this.#noteTerm(core, draft, effect.round);
      }
      if (effect.type !== 'send') continue;
      this.#noteNotice(core.self, draft, effect.message);
      const message = readPart(effect.message, this.bounds);
      if (message === undefined) continue;
      const item = this.items.id({ kind: 'message', from: core.self, to: effect.to, message });
      if (effect.after > draft.live.journal.durable) hold(draft.held, { after: effect.after, item });
      else this.#leave(draft, item);
    }
  }

  /** A leader's own acceptance marks a proposal. */
  #write(self: AgentIndex, draft: Draft, record: JournalRecord): void {
    draft.pending.push(record);
    if (record.verdict !== 'accepted' || record.owner !== self) return;
    const { entry, round, decree } = record;
    draft.added.add(this.items.id({ kind: 'proposal', by: self, slot: { entry, round, decree } }));
  }

  /** The term may already have ended within this step. */
  #noteTerm({ self, live: before }: Core, { live, added }: Draft, round: Round): void {
    const known = [live.proposer.term, before.proposer.candidate].find((one) => one?.round === round);
    const { generation, voters, is_claim } = known?.electorate ?? live.learner.membership;
    added.add(
      this.items.id({
        kind: 'term-start',
        by: self,
        round,
        generation,
        voters,
        ...(is_claim && { is_claim }),
      }),
    );
  }

  #noteNotice(by: AgentIndex, draft: Draft, message: PeerMessage): void {
    if (message.type !== MessageType.AcceptRequest && message.type !== MessageType.Heartbeat) return;
    const { round, committed } = message;
    if (committed > 0) draft.added.add(this.items.id({ kind: 'notice', by, round, committed }));
  }

  #leave(draft: Draft, id: number): void {
    draft.added.add(id);
    const item = this.items.get(id);
    if (draft.disk === undefined || item.kind !== 'message') return;
    const why = whyUnjustified(draft.disk, item.to, item.message);
    if (why !== undefined) {
      throw new Violation(`agent ${item.from} sends a message that its disk does not justify: ${why}`);
    }
  }

  /** Makes the first `count` pending records durable. */
  #reachDisk(self: AgentIndex, draft: Draft, count: number): void {
    const records = draft.pending.splice(0, count);
    for (const record of records) {
      if (record.verdict !== 'accepted') continue;
      const { entry, round, decree } = record;
      draft.added.add(this.items.id({ kind: 'vote', by: self, slot: { entry, round, decree } }));
    }
    if (draft.disk === undefined) return;
    const disk = cloneAgent(draft.disk);
    for (const record of records) this.protocol.recover(disk, record);
    draft.disk = settle(disk, this.bounds, true);
  }

  /** Sends the messages that waited for the first `count` records, and rebases the positions. */
  #release(draft: Draft, count: number): void {
    for (const { after, item } of draft.held) if (after <= count) this.#leave(draft, item);
    draft.held = draft.held
      .filter(({ after }) => after > count)
      .map(({ after, item }) => ({ after: position(after - count), item }));
    rebase(draft.live);
  }

  /**
   * Undoes a campaign in an out-of-bounds round before it has sent anything. Returns false if it has gone
   * further, which only mutants do; the entire step is then out of bounds.
   */
  #stayInBounds(core: Core, draft: Draft, events: readonly Event[]): boolean {
    const { live, pending } = draft;
    const { proposer, journal } = live;
    const { reads_anywhere, reads = 0, rounds } = this.bounds;
    if (reads_anywhere && live.clients.reads.checks > reads) return false;
    if (proposer.used < rounds) return true;
    if (pending.findLastIndex(({ verdict }) => verdict === 'used') !== pending.length - 1) return false;
    proposer.used = core.live.proposer.used;
    live.seen = Math.max(core.live.seen, ...events.map((event) => roundSeen(core.live, event))) as Round;
    proposer.candidate = undefined;
    draft.held = draft.held.filter(({ after }) => after < journal.appended);
    pending.pop();
    if (!draft.doomed) journal.appended = position(journal.appended - 1);
    return true;
  }

  /** Makes the newly committed entries available to all peers. */
  #streamChosen(core: Core, { live, added }: Draft): void {
    if (!this.bounds.learners) return;
    for (let e = 0; e < live.learner.committed; e++) {
      const decree = live.learner.chosen.get(entryOf(e));
      if (decree === undefined || e < core.live.learner.committed) continue;
      for (let to = 0; to < this.bounds.agents; to++) {
        if (to === core.self) continue;
        const streamed = {
          kind: 'streamed',
          from: core.self,
          to: agentIndex(to),
          entry: entryOf(e),
          decree,
        } as const;
        added.add(this.items.id(streamed));
      }
    }
  }

  /**
   * Normalizes the result of a step, with every possible fate of its records.
   *
   * With `disks` or `full`, records whose durability would not change the agent become durable now or never.
   * Flushing now loses no behaviour compared with flushing later: only the held messages reveal the
   * difference, and they can be delivered arbitrarily late. A partial flush or none means that the agent
   * crashes before the notification. Until then it is doomed, and if no crash remains this outcome does not
   * exist. If durability does matter (the local promise or vote), flush and crash are separate actions.
   */
  #finish(core: Core, draft: Draft): Outcome[] {
    const { live, pending } = draft;
    if (draft.doomed) return [this.#doomed(core, draft, undefined)];
    const added = this.sets.of(draft.added);
    const settled: Core = {
      self: core.self,
      live: settle(live, this.bounds, draft.disk !== undefined),
      disk: draft.disk,
      pending,
      held: draft.held,
      doomed: false,
    };
    if (this.reduction === 'none' || pending.length === 0 || !this.#isInert(settled)) {
      return [{ core: this.cores.id(settled), added, doomed_after: undefined }];
    }
    const outcomes = this.run(settled, { kind: 'flush', count: pending.length }).map((outcome) => ({
      ...outcome,
      added: this.sets.union(added, outcome.added),
    }));
    if (draft.disk !== undefined) {
      for (let k = 0; k < pending.length; k++) outcomes.push(this.#doomed(core, draft, k));
    }
    return outcomes;
  }

  /** Whether making all records durable would leave the agent's own state unchanged. */
  #isInert(core: Core): boolean {
    const live = cloneAgent(core.live);
    const effects = this.protocol.step(live, { type: 'durable', position: position(core.pending.length) });
    if (effects.some(({ type }) => type !== 'note')) return false;
    rebase(live);
    const before = cloneAgent(core.live);
    before.journal.durable = before.journal.appended;
    rebase(before);
    const sees_disk = core.disk !== undefined;
    return (
      stateKey(settle(live, this.bounds, sees_disk)) === stateKey(settle(before, this.bounds, sees_disk))
    );
  }

  /**
   * The doomed agent with `durable` of its pending records on disk, or no new ones. The rest will be lost.
   */
  #doomed(core: Core, draft: Draft, durable: number | undefined): Outcome {
    const fate: Draft = {
      live: cloneAgent(draft.live),
      disk: draft.disk,
      pending: [...draft.pending],
      held: draft.held,
      doomed: true,
      added: new Set(draft.added),
    };
    if (durable !== undefined && durable > 0) {
      this.#reachDisk(core.self, fate, durable);
      for (const { after, item } of fate.held) if (after <= durable) this.#leave(fate, item);
    }
    const { journal, proposer } = fate.live;
    journal.durable = position(0);
    journal.appended = position(1);
    journal.promised = position(Math.min(journal.promised, 1));
    proposer.own_votes.length = 0;
    if (proposer.candidate?.own_promise !== undefined) proposer.candidate.own_promise = position(1);
    const live = settle(fate.live, this.bounds, true);
    const id = this.cores.id({ self: core.self, live, disk: fate.disk, pending: [], held: [], doomed: true });
    return { core: id, added: this.sets.of(fate.added), doomed_after: durable ?? 0 };
  }
}

/** Whether the event removes the start of the log. */
function isCut({ type }: Event): boolean {
  return type === 'installed' || type === 'compacted';
}

function firedTimer(action: Action): TimerName | undefined {
  if (action.kind === 'silent-disk') return 'progress';
  return action.kind === 'timer' ? action.timer : undefined;
}

/** The highest round that an agent learns of from an event. */
function roundSeen({ proposer: { candidate, term } }: AgentState, event: Event): Round {
  if (event.type !== 'message') return NO_ROUND;
  const { message } = event;
  const { round } = message;
  const is_looked_at = round === candidate?.round || round === term?.round;
  return message.type === MessageType.Nack && is_looked_at ? higher(round, message.promised) : round;
}

/** A message that is already held is sent no later than its duplicate would be. */
function hold(held: Held[], one: Held): void {
  if (!held.some(({ item }) => item === one.item)) held.push(one);
}
