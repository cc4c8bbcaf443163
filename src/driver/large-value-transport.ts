import type { AgentState } from '../core/state/state.js';
import { FORMAT, type ConfigurationEntry } from '../core/types/configuration.js';
import type { Event } from '../core/types/event.js';
import type { AgentIndex } from '../core/types/ids.js';
import { mutants } from '../core/types/mutants.js';
import { quorumSize } from '../core/types/quorum.js';
import type { After } from './ports.js';

/** How often the node looks whether the missing connections are there: a peer connects within a few milliseconds. */
const POLL_INTERVAL_MS = 10;

export interface LargeValueTransportOptions {
  readonly state: Pick<AgentState, 'config' | 'learner' | 'proposer'>;
  /** Why not every other member can read this format, as far as is known now; undefined: all can. */
  readonly whyNotAll: (format: number) => string | undefined;
  /** Whether a peer can be sent messages that no datagram carries. If it can't, it is asked for the connection. */
  readonly reaches: (peer: AgentIndex) => boolean;
  readonly drawConfiguration: () => ConfigurationEntry;
  readonly dispatch: (event: Event) => void;
  readonly after: After;
}

/**
 * Opens the way that large values take, when a leader wants it (spec.md, "Large values"): the log has to say that all
 * members know them, and a majority has to be connected by TCP. It reports as soon as the way is open, or why it won't
 * be.
 */
export class LargeValueTransport {
  readonly #options: LargeValueTransportOptions;
  #cancel: (() => void) | undefined;

  constructor(options: LargeValueTransportOptions) {
    this.#options = options;
  }

  /** The leader here has a large value to log. */
  open(): void {
    if (this.#cancel === undefined) this.#poll();
  }

  /** Stops looking. */
  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #poll(): void {
    this.#cancel = undefined;
    const { state, whyNotAll, drawConfiguration, dispatch, after } = this.#options;
    // A later reign asks for itself.
    if (state.proposer.reign === undefined) return;
    const isAgreed = state.learner.configuration !== undefined;
    const refusal = isAgreed || mutants.releases_unasked ? undefined : whyNotAll(FORMAT);
    const reached = this.#reached();
    if (refusal !== undefined || (isAgreed && reached)) return dispatch({ type: 'way', refusal });
    this.#cancel = after(POLL_INTERVAL_MS, () => this.#poll());
    if (!isAgreed) dispatch({ type: 'configure', configuration: drawConfiguration() });
  }

  /** The node asks all peers, though a majority would do: the others would have to fetch the values later. */
  #reached(): boolean {
    const { config, learner } = this.#options.state;
    const { voters } = learner.membership;
    const reached = voters.filter((voter) => voter === config.self || this.#options.reaches(voter));
    return reached.length >= quorumSize(voters.length);
  }
}
