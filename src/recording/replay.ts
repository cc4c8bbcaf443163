import { step as stepOf } from '../core/agent.js';
import type { AgentState } from '../core/state/state.js';
import type { Effect } from '../core/types/effect.js';
import type { Event } from '../core/types/event.js';
import { coversText, digestOf, kindOf, type Digest } from './digest.js';
import { isEvent, type RecordedStep, type Recording } from './recording.js';
import { WITHHELD } from './text.js';

/** A step that was taken again. */
export interface Replayed {
  /** Its place in the recording. */
  readonly index: number;
  readonly step: RecordedStep;
  /** What came of it now. */
  readonly effects: readonly Effect[];
  /** What was thrown in the place of effects. */
  readonly failure?: Error;
  /** Where that isn't what was recorded. */
  readonly difference?: Difference;
}

export interface Difference {
  /** Which effect is the first to differ. */
  readonly place: number;
  /** Undefined: there were no more. */
  readonly recorded: Digest | undefined;
  readonly replayed: Effect | undefined;
}

/**
 * Runs a recording through the core again, step by step. Between two steps `states` are those of its nodes: they may be looked at
 * and copied, and not changed.
 */
export class Replay {
  readonly states: AgentState[];
  readonly #is_reworded: boolean;
  #next = 0;

  constructor(readonly recording: Recording) {
    this.states = recording.nodes.map(({ begin }) => begin());
    this.#is_reworded = EARLIER_WORDING.test(recording.release);
  }

  /** Steps that were taken. */
  get taken(): number {
    return this.#next;
  }

  /** Takes the next step; undefined: there is none. */
  next(): Replayed | undefined {
    const step = this.recording.steps[this.#next];
    const state = step && this.states[step.node];
    if (step === undefined || state === undefined) return undefined;
    const index = this.#next++;
    if (isEvent(step)) {
      const { effects, failure } = attempt(state, step.event);
      const difference = compare(step.effects, effects, step.failure, failure, this.#is_reworded);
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

/** What fails again as it did is no difference. */
function compare(
  recorded: readonly Digest[],
  replayed: readonly Effect[],
  failed: string | undefined,
  fails: Error | undefined,
  is_reworded: boolean,
): Difference | undefined {
  const ignoresText = failed === WITHHELD || (is_reworded && failed !== undefined);
  const isSame = ignoresText ? fails !== undefined : failed === fails?.message;
  if (!isSame) return { place: 0, recorded: recorded[0], replayed: replayed[0] };
  for (let place = 0; place < Math.max(recorded.length, replayed.length); place++) {
    const effect = replayed[place];
    if (effect === undefined || !matches(effect, recorded[place], is_reworded))
      return { place, recorded: recorded[place], replayed: effect };
  }
  return undefined;
}

/**
 * Releases whose log messages and errors had other texts. A digest mixes the text with the other fields, so in their recordings an effect with a text is compared by its kind only.
 */
const EARLIER_WORDING = /^0\.[1-3]\./;

function matches(effect: Effect, recorded: Digest | undefined, is_reworded: boolean): boolean {
  if (recorded === undefined) return false;
  const digest = digestOf(effect);
  return is_reworded && coversText(effect) ? kindOf(digest) === kindOf(recorded) : digest === recorded;
}
