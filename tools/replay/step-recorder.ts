import { step as stepOf } from '../../src/core/agent.js';
import type { AgentState } from '../../src/core/state/state.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event } from '../../src/core/types/event.js';
import { digestOf } from '../../src/recording/digest.js';
import { addressOf } from '../../src/recording/recording.js';
import type { RecordingWriter } from '../../src/recording/text.js';

/**
 * Records the calls of `step` synchronously, for callers that run several nodes in one process and can afford
 * the overhead.
 */
export class StepRecorder {
  /**
   * The nodes by address, each with its last state object. A different object means that the node restarted.
   */
  readonly #nodes = new Map<string, { readonly node: number; state: AgentState }>();

  constructor(private readonly writer: RecordingWriter) {}

  /** Runs one step and records it. */
  step(state: AgentState, event: Event, at_ms: number): Effect[] {
    const node = this.#nodeOf(state, at_ms);
    // Pack the event first, because its contents, such as the responses of a snapshot, may be gone after the
    // step.
    const noted = this.writer.prepare(event);
    try {
      const effects = stepOf(state, event);
      this.writer.step(node, at_ms, noted, effects.map(digestOf));
      return effects;
    } catch (error) {
      this.writer.step(node, at_ms, noted, [], (error as Error).message);
      throw error;
    }
  }

  #nodeOf(state: AgentState, at_ms: number): number {
    const name = addressOf(state);
    const known = this.#nodes.get(name);
    if (known === undefined) {
      const node = this.writer.node(name, state);
      this.#nodes.set(name, { node, state });
      return node;
    }
    if (known.state !== state) this.writer.state(known.node, at_ms, state, 'it restarted');
    known.state = state;
    return known.node;
  }
}
