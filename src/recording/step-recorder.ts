import { step as stepOf } from '../core/agent.js';
import type { AgentState } from '../core/state/state.js';
import { formatAddress } from '../core/types/address.js';
import type { Effect } from '../core/types/effect.js';
import type { Event } from '../core/types/event.js';
import { addressAt } from '../core/types/membership.js';
import { digestOf } from './digest.js';
import type { RecordingWriter } from './text.js';

/** Records what is done with `step`, for those who run several nodes at once and have time for it. */
export class StepRecorder {
  /** The nodes by their addresses, each with the state that it had last: another one is that of a new life. */
  readonly #nodes = new Map<string, { readonly node: number; state: AgentState }>();

  constructor(private readonly writer: RecordingWriter) {}

  /** Takes a step, and writes down what it was. */
  step(state: AgentState, event: Event, at_ms: number): Effect[] {
    const node = this.#nodeOf(state, at_ms);
    // What an event holds may be gone when it is handled, as the answers that a snapshot speaks of.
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

/** Where a node was when the cluster began, or when it joined. */
export function addressOf({ config, learner }: AgentState): string {
  const { self, agents, joined = learner.membership } = config;
  const address = agents[self] ?? addressAt(joined, self);
  return address === undefined ? `member ${self + 1}` : formatAddress(address);
}
