import { inheritedEnd } from '../core/state/proposer-state.js';
import type { After } from '../common/platform.js';
import type { AgentState } from '../core/state/state.js';
import {
  allowsAttachments,
  FIRST_FORMAT,
  KEYS_FORMAT,
  type ConfigurationEntry,
} from '../core/types/configuration.js';
import type { Event } from '../core/types/event.js';

/** The core ignores a configuration entry while another is open, which takes about one round trip. */
const RETRY_INTERVAL_MS = 10;

export interface KeyEnablerOptions {
  readonly state: Pick<AgentState, 'learner' | 'proposer'>;
  /** Whether the values of the log's consumer may name attachments, as with `--keep`. */
  readonly has_attachments: boolean;
  /** Why some member is not known to support this format; undefined if all do. */
  readonly whyNotAll: (format: number) => string | undefined;
  readonly newConfiguration: () => ConfigurationEntry;
  readonly dispatch: (event: Event) => void;
  readonly after: After;
}

/**
 * Makes a leader log the format that allows keyed requests (spec.md, "Keyed requests"), or dispatches
 * `keys-refused` with the reason why it cannot.
 */
export class KeyEnabler {
  readonly #options: KeyEnablerOptions;
  #cancel: (() => void) | undefined;

  constructor(options: KeyEnablerOptions) {
    this.#options = options;
  }

  /** Called when a keyed request waits for the format. */
  enable(): void {
    if (this.#cancel === undefined) this.#attempt();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #attempt(): void {
    this.#cancel = undefined;
    const { state, newConfiguration, dispatch, after } = this.#options;
    const { term } = state.proposer;
    // A later term requests the format again.
    if (term === undefined || state.learner.sessions.keys !== undefined) return;
    // The entries that a new leader has not applied yet may contain the format.
    const is_current = state.learner.committed >= inheritedEnd(term);
    const reason = is_current ? this.#whyNot() : undefined;
    if (reason !== undefined) return dispatch({ type: 'keys-refused', reason });
    this.#cancel = after(RETRY_INTERVAL_MS, () => this.#attempt());
    if (!is_current) return;
    dispatch({ type: 'configure', configuration: { ...newConfiguration(), format: KEYS_FORMAT } });
  }

  #whyNot(): string | undefined {
    const { state, has_attachments, whyNotAll } = this.#options;
    if (has_attachments || allowsAttachments(state.learner.configuration?.format ?? FIRST_FORMAT)) {
      return 'this log replicates the files of a program (--keep); use another cluster for other values';
    }
    return whyNotAll(KEYS_FORMAT);
  }
}
