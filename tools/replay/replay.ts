import { step as stepOf } from '../../src/core/agent.js';
import type { AgentState } from '../../src/core/state/state.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event } from '../../src/core/types/event.js';
import { digestOf, type Digest } from '../../src/recording/digest.js';
import { isEvent, type RecordedStep, type Recording } from '../../src/recording/recording.js';
import { WITHHELD } from '../../src/recording/text.js';

/** The result of replaying one step. */
export interface Replayed {
  /** Its index in the recording. */
  readonly index: number;
  readonly step: RecordedStep;
  /** The effects produced by the replay. */
  readonly effects: readonly Effect[];
  /** The error, if `step` threw. */
  readonly failure?: Error;
  /** Set if the result differs from the recording. */
  readonly difference?: Difference;
}

export interface Difference {
  /** Index of the first effect that differs. */
  readonly place: number;
  /** Undefined if the recorded effects ended before it. */
  readonly recorded: Digest | undefined;
  readonly replayed: Effect | undefined;
}

/**
 * Replays a recording through the core, step by step. Between steps, `states` contains the state of each
 * node; callers may read and copy it but must not modify it.
 */
export class Replay {
  readonly states: AgentState[];
  #next = 0;

  constructor(readonly recording: Recording) {
    this.states = recording.nodes.map(({ begin }) => begin());
  }

  /** Number of steps replayed so far. */
  get taken(): number {
    return this.#next;
  }

  /** Replays the next step; undefined at the end. */
  next(): Replayed | undefined {
    const step = this.recording.steps[this.#next];
    const state = step && this.states[step.node];
    if (step === undefined || state === undefined) return undefined;
    const index = this.#next++;
    if (isEvent(step)) {
      const { effects, failure } = attempt(state, step.event);
      const difference = compare(step.effects, effects, step.failure, failure);
      return { index, step, effects, ...(failure && { failure }), ...(difference && { difference }) };
    }
    this.states[step.node] = step.begin();
    return { index, step, effects: [] };
  }
}

function attempt(state: AgentState, event: Event): Pick<Replayed, 'effects' | 'failure'> {
  try {
    return { effects: stepOf(state, event) };
  } catch (error) {
    return { effects: [], failure: error instanceof Error ? error : new Error(String(error)) };
  }
}

/** A step that fails as it did in the recording is not a difference. */
function compare(
  recorded: readonly Digest[],
  replayed: readonly Effect[],
  failed: string | undefined,
  fails: Error | undefined,
): Difference | undefined {
  const ignoresText = failed === WITHHELD;
  const is_same = ignoresText ? fails !== undefined : failed === fails?.message;
  if (!is_same) return { place: 0, recorded: recorded[0], replayed: replayed[0] };
  for (let place = 0; place < Math.max(recorded.length, replayed.length); place++) {
    const effect = replayed[place];
    if (effect === undefined || !matches(effect, recorded[place])) {
      return { place, recorded: recorded[place], replayed: effect };
    }
  }
  return undefined;
}

function matches(effect: Effect, recorded: Digest | undefined): boolean {
  if (recorded === undefined) return false;
  const digest = digestOf(effect);
  return digest === recorded;
}
