import type { AgentState } from '../../core/state/state.js';
import type { Event } from '../../core/types/event.js';
import { nextConfiguration } from './plan.js';

/** Interval between attempts to log the name. */
const RETRY_MS = 500;

export interface ClusterNameOptions {
  readonly state: AgentState;
  readonly dispatch: (event: Event) => void;
  readonly now_ms: () => number;
  /** Returns `bytes` random bytes in hexadecimal. */
  readonly randomHex: (bytes: number) => string;
}

/**
 * Ensures that the cluster has a name, which its first configuration entry assigns. Outbound calls wait for
 * that entry, because their idempotency keys include the name.
 */
export class ClusterName {
  readonly #options: ClusterNameOptions;
  #proposed_ms = -Infinity;

  constructor(options: ClusterNameOptions) {
    this.#options = options;
  }

  /** Whether the name is in the log. If it is not and this node leads, proposes one. */
  isLogged(): boolean {
    const { state, dispatch, now_ms, randomHex } = this.#options;
    if (state.learner.configuration !== undefined) return true;
    if (state.proposer.term === undefined || now_ms() - this.#proposed_ms < RETRY_MS) return false;
    this.#proposed_ms = now_ms();
    dispatch({ type: 'configure', configuration: nextConfiguration(state.learner, randomHex) });
    return false;
  }
}
