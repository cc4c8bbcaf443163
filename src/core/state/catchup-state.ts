import type { AgentIndex, Entry } from '../types/ids.js';

/** Tracks how far this agent lags behind its peers, and the stream that fetches the missing entries. */
export interface CatchupState {
  /** The highest commit index received from each agent. */
  readonly commit_indexes: Map<AgentIndex, Entry>;
  /** The peer whose log is being streamed. */
  source: AgentIndex | undefined;
  /** A stream is opened if the commit index has not reached this when the `catch-up` timer fires. */
  awaited: Entry | undefined;
  /** Peers whose last stream delivered nothing. They are tried last. */
  readonly failed_peers: Set<AgentIndex>;
  /** Number of entries that the current stream has delivered. */
  received: number;
  /** Whether the stream is delivering a snapshot. The agent does not campaign until it is installed. */
  installs: boolean;
}

export function newCatchup(): CatchupState {
  return {
    commit_indexes: new Map(),
    source: undefined,
    awaited: undefined,
    failed_peers: new Set(),
    received: 0,
    installs: false,
  };
}
