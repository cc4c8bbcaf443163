import type { AgentState } from '../../core/state/state.js';
import type { Event } from '../../core/types/event.js';
import { nextConfiguration } from './plan.js';

/** How soon a leader logs a name once more, if the log has none by then. */
const RETRY_MS = 500;

export interface ClusterNameOptions {
  readonly state: AgentState;
  readonly dispatch: (event: Event) => void;
  readonly now_ms: () => number;
  /** Draws so many bytes, as hexadecimal digits. */
  readonly drawHex: (bytes: number) => string;
}

/** The name of the cluster, which it has from its first configuration entry on. Nothing may need one before strangers are called. */
export class ClusterName {
  readonly #options: ClusterNameOptions;
  #proposed_ms = -Infinity;

  constructor(options: ClusterNameOptions) {
    this.#options = options;
  }

  /** Whether the log has it. If not, the leader has it logged. */
  isLogged(): boolean {
    const { state, dispatch, now_ms, drawHex } = this.#options;
    if (state.learner.configuration !== undefined) return true;
    if (state.proposer.reign === undefined || now_ms() - this.#proposed_ms < RETRY_MS) return false;
    this.#proposed_ms = now_ms();
    dispatch({ type: 'configure', configuration: nextConfiguration(state.learner, drawHex) });
    return false;
  }
}
