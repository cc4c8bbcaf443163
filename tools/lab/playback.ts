import type { Address } from '../../src/core/types/address.js';
import type { AgentState } from '../../src/core/state/state.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event } from '../../src/core/types/event.js';
import type { AgentIndex } from '../../src/core/types/ids.js';
import { indexOf } from '../../src/core/types/membership.js';
import type { PeerMessage } from '../../src/core/types/message.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { kindOf } from '../../src/recording/digest.js';
import { pack, type Packed } from '../../src/recording/pack.js';
import { isEvent, type Recording } from '../../src/recording/recording.js';
import { Replay, type Replayed } from '../replay/replay.js';
import { unpack } from '../../src/recording/unpack.js';
import { memberNames, type Names } from './names.js';
import type { Packet } from './network.js';
import { nodeViewOf, unrecorded, type NodeView } from './node-view.js';
import type { Passed } from './scenario.js';
import { describeEffects, describeTimer, type Violation } from './describe.js';
import type { View } from './view.js';

/** Minimum interval and maximum number of checkpoints for stepping back. The state of a long log is large. */
const MIN_CHECKPOINT_INTERVAL = 2_000;
const MAX_CHECKPOINTS = 16;

/** Number of steps searched at a time for the previous visible one. */
const SEARCH_BACK_STEPS = 50;

/** A message that has not arrived after this time is considered lost. */
const LOST_AFTER_MS = 500;

/** Display time of a message to an unrecorded node, whose arrival is unknown. */
const PASSING_MS = 50;

/** A record that is not yet durable. */
interface PendingWrite {
  readonly position: number;
  readonly record: JournalRecord;
}

interface InFlight extends Packet {
  readonly sent_ms: number;
}

/** The playback state at one step. */
interface Checkpoint {
  readonly states: readonly Packed[];
  readonly writing: ReadonlyMap<number, readonly PendingWrite[]>;
  readonly packets: readonly InFlight[];
}

/** Replays a recording of real or simulated nodes, with stepping in both directions. */
export class Playback implements View {
  readonly cuts: ReadonlySet<string> = new Set();
  /** A recording does not show when a message is lost. */
  readonly lost: readonly Packet[] = [];
  before: readonly NodeView[] = [];
  passed: readonly Passed[] = [];
  now_ms = 0;
  #replay: Replay;
  /** The step at which `#replay` starts. */
  #skipped = 0;
  #last: Replayed | undefined;
  readonly #checkpoint_interval: number;
  readonly #checkpoints = new Map<number, Checkpoint>();
  #writing = new Map<number, readonly PendingWrite[]>();
  #packets: InFlight[] = [];
  #sent = 0;
  readonly #breaks = new Set<number>();

  readonly names: Names = memberNames(() => this.#memberAddresses());

  /** The address of each recorded agent, by index. */
  readonly addresses: ReadonlyMap<number, string>;

  constructor(readonly recording: Recording) {
    this.#replay = new Replay(recording);
    this.#checkpoint_interval = Math.max(
      MIN_CHECKPOINT_INTERVAL,
      Math.ceil(recording.steps.length / MAX_CHECKPOINTS),
    );
    const named = recording.nodes.map(({ address }, i) => [this.#selfOf(i), address] as const);
    this.addresses = new Map(named.sort(([a], [b]) => a - b));
  }

  get at(): number {
    return this.#skipped + this.#replay.taken;
  }

  get length(): number {
    return this.recording.steps.length;
  }

  get packets(): readonly Packet[] {
    return this.#packets;
  }

  /** All members by index. Unrecorded ones have an empty view. */
  get agents(): readonly NodeView[] {
    const { states } = this.#replay;
    const members = this.#memberAddresses().keys();
    return Array.from({ length: Math.max(...members) + 1 }, (_unused, self) => {
      const state = states.find(({ config }) => Number(config.self) === self);
      if (state === undefined) return unrecorded(self);
      const unwritten = (this.#writing.get(self) ?? []).map(({ record }) => record);
      return nodeViewOf({ self: state.config.self, state, up: true, paused: false, unwritten }, this.names);
    });
  }

  get messages(): readonly string[] {
    const step = this.#last?.step;
    if (step === undefined) return [];
    const node = this.names.of(this.#selfOf(step.node));
    const subject = `Node ${node}`;
    const lines = describeEffects(this.passed, this.before, this.agents, this.names);
    if (!isEvent(step)) return [`${subject}: ${step.cause}.`, ...lines];
    if (step.event.type === 'timer') return [describeTimer(node, step.event.timer), ...lines];
    return lines.length > 0 ? lines : [`${subject}: ${step.event.type}.`];
  }

  get violations(): readonly Violation[] {
    const { step, failure, difference } = this.#last ?? {};
    if (step === undefined) return [];
    const agent = this.#selfOf(step.node);
    const name = `Node ${this.names.of(agent)}`;
    if (failure !== undefined) return [{ agent, text: `${name} failed at this step: ${failure.message}` }];
    if (difference === undefined) return [];
    const { recorded, replayed } = difference;
    const was = recorded === undefined ? 'nothing more' : kindOf(recorded);
    const text = `${name} diverges from the recording (recorded: ${was}; now: ${replayed?.type ?? 'nothing more'}). The recording may be from another release.`;
    return [{ agent, text }];
  }

  get breaks(): readonly number[] {
    return [...this.#breaks].filter((at) => at <= this.at);
  }

  chosenAt(entry: number): string | undefined {
    return this.agents.flatMap(({ cells }) => cells).find((cell) => cell.entry === entry && cell.known)?.text;
  }

  /** Advances to the next step with a visible change. */
  forward(): boolean {
    while (this.#step()) if (this.#isWorthSeeing()) return true;
    return false;
  }

  back(): void {
    const end = this.at - 1;
    // Whether a step is visible is known only after running it.
    for (let from = Math.max(0, end); ; from = Math.max(0, from - SEARCH_BACK_STEPS)) {
      this.goTo(from);
      let last = from > 0 && this.#isWorthSeeing() ? from : 0;
      while (this.at < end && this.#step()) if (this.#isWorthSeeing()) last = this.at;
      if (last > 0 || from === 0) return this.goTo(last);
    }
  }

  goTo(at: number): void {
    const wanted = Math.max(0, Math.min(at, this.length));
    const kept = Math.floor(Math.max(0, wanted - 1) / this.#checkpoint_interval) * this.#checkpoint_interval;
    if (wanted < this.at) this.#restore(this.#checkpoints.has(kept) ? kept : 0);
    while (this.at < wanted && this.#step(this.at === wanted - 1));
  }

  /** Returns the member addresses known to the recorded nodes. */
  #memberAddresses(): ReadonlyMap<number, Address> {
    const { states } = this.#replay;
    return new Map([
      ...states.flatMap(({ config }) => [...config.agents.entries()]),
      ...states.flatMap(({ learner }) =>
        learner.membership.members.map((member) => [indexOf(member), member.address] as const),
      ),
    ]);
  }

  #selfOf(node: number): number {
    return this.#replay.states[node]?.config.self ?? node;
  }

  #isWorthSeeing(): boolean {
    const { step, effects = [] } = this.#last ?? {};
    if (step === undefined || !isEvent(step) || this.violations.length > 0 || this.passed.length > 0) {
      return true;
    }
    return effects.some(({ type }) => !['set-timer', 'clear-timer', 'note'].includes(type));
  }

  /** `is_seen` is false for intermediate steps, whose previous state need not be captured. */
  #step(is_seen = true): boolean {
    if (this.at % this.#checkpoint_interval === 0 && !this.#checkpoints.has(this.at)) this.#checkpoint();
    const next = this.recording.steps[this.at];
    if (next === undefined) return false;
    this.before = is_seen ? this.agents : [];
    const taken = this.#replay.next();
    if (taken === undefined) return false;
    this.#last = taken;
    if (taken.failure !== undefined || taken.difference !== undefined) this.#breaks.add(this.at);
    this.now_ms = next.at_ms - (this.recording.steps[0]?.at_ms ?? 0);
    const self = this.#selfOf(next.node);
    this.passed = [];
    if (isEvent(next)) this.#take(self, next.event, taken.effects);
    else this.#writing.set(self, []);
    this.#packets = this.#packets.filter(
      ({ to, sent_ms }) => this.now_ms - sent_ms < (this.addresses.has(to) ? LOST_AFTER_MS : PASSING_MS),
    );
    return true;
  }

  #take(self: number, event: Event, effects: readonly Effect[]): void {
    const passed = [...this.#received(self, event)];
    let writing = this.#writing.get(self) ?? [];
    if (event.type === 'durable') writing = writing.filter(({ position }) => position > event.position);
    for (const effect of effects) {
      if (effect.type === 'persist') writing = [...writing, effect];
      else if (effect.type === 'send') this.#send(self, effect.to, effect.message);
      else if (effect.type === 'reply') {
        passed.push({ kind: 'told', client: `#${effect.connection}`, agent: self, message: effect.message });
      }
    }
    this.#writing.set(self, writing);
    this.passed = passed;
  }

  #send(self: number, to: AgentIndex, message: PeerMessage): void {
    const from = self as AgentIndex;
    this.#packets.push({ from, to, message, no: ++this.#sent, sent_ms: this.now_ms });
  }

  *#received(self: number, event: Event): Generator<Passed> {
    if (event.type === 'several') for (const one of event.events) yield* this.#received(self, one);
    else if (event.type === 'client') {
      const { connection, message } = event;
      yield { kind: 'asked', client: `#${connection}`, agent: self, message };
    } else if (event.type === 'message') {
      const { from, message } = event;
      const key = keyOf(message);
      const packet = this.#packets.find(
        (one) => one.from === from && Number(one.to) === self && keyOf(one.message) === key,
      );
      this.#packets = this.#packets.filter((one) => one !== packet);
      yield { kind: 'arrived', sent: { from, to: self as AgentIndex, message } };
    }
  }

  #checkpoint(): void {
    const states = this.#replay.states.map((state) => pack(state));
    this.#checkpoints.set(this.at, { states, writing: new Map(this.#writing), packets: [...this.#packets] });
  }

  #restore(at: number): void {
    const kept = this.#checkpoints.get(at);
    const { nodes, steps } = this.recording;
    const begin = ({ states }: Checkpoint, i: number): AgentState => unpack(states[i] ?? null) as AgentState;
    this.#replay = new Replay({
      ...this.recording,
      nodes: nodes.map((node, i) => (kept === undefined ? node : { ...node, begin: () => begin(kept, i) })),
      steps: steps.slice(at),
    });
    this.#skipped = at;
    this.#writing = new Map(kept?.writing);
    this.#packets = [...(kept?.packets ?? [])];
    this.#last = undefined;
    this.passed = [];
    this.before = [];
    this.now_ms = (steps[at - 1]?.at_ms ?? 0) - (steps[0]?.at_ms ?? 0);
  }
}

/** Identifies a message on one link, independently of its representation. */
function keyOf(message: PeerMessage): string {
  const { type, round, entry, committed, question, preceding } = message as Partial<Record<string, unknown>>;
  return [type, round, entry, committed, question, preceding].join('/');
}
