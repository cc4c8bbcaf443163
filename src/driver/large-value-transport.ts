import type { AgentState } from '../core/state/state.js';
import { FORMAT, type ConfigurationEntry } from '../core/types/configuration.js';
import type { Event } from '../core/types/event.js';
import type { AgentIndex } from '../core/types/ids.js';
import { quorumSize } from '../core/types/quorum.js';
import type { After } from '../common/platform.js';

/** Polling interval for missing connections. A peer connects within a few milliseconds. */
const POLL_INTERVAL_MS = 10;

export interface LargeValueTransportOptions {
  readonly state: Pick<AgentState, 'config' | 'learner' | 'proposer'>;
  /** Why some member is not known to support this format; undefined if all do. */
  readonly whyNotAll: (format: number) => string | undefined;
  /**
   * Whether a peer has a connection for messages too large for a datagram. If not, the connection is
   * requested.
   */
  readonly reaches: (peer: AgentIndex) => boolean;
  readonly newConfiguration: () => ConfigurationEntry;
  readonly dispatch: (event: Event) => void;
  readonly after: After;
}

/**
 * Opens the large-value transport for a leader (spec.md, "Large values"). The log must record that all
 * members support large values, and a majority must be connected over TCP. Dispatches `large-value-transport`
 * once both hold, or with the reason why they cannot.
 */
export class LargeValueTransport {
  readonly #options: LargeValueTransportOptions;
  #cancel: (() => void) | undefined;

  constructor(options: LargeValueTransportOptions) {
    this.#options = options;
  }

  /** Called when the leader has a large value to propose. */
  open(): void {
    if (this.#cancel === undefined) this.#poll();
  }

  /** Stops polling. */
  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #poll(): void {
    this.#cancel = undefined;
    const { state, whyNotAll, newConfiguration, dispatch, after } = this.#options;
    // A later term requests the transport again.
    if (state.proposer.term === undefined) return;
    const is_agreed = state.learner.configuration !== undefined;
    const refusal = is_agreed ? undefined : whyNotAll(FORMAT);
    const reached = this.#reached();
    if (refusal !== undefined || (is_agreed && reached)) {
      return dispatch({ type: 'large-value-transport', refusal });
    }
    this.#cancel = after(POLL_INTERVAL_MS, () => this.#poll());
    if (!is_agreed) dispatch({ type: 'configure', configuration: newConfiguration() });
  }

  /**
   * Whether a majority is connected. All voters are asked to connect, so that the rest need not fetch the
   * values later.
   */
  #reached(): boolean {
    const { config, learner } = this.#options.state;
    const { voters } = learner.membership;
    const reached = voters.filter((voter) => voter === config.self || this.#options.reaches(voter));
    return reached.length >= quorumSize(voters.length);
  }
}
