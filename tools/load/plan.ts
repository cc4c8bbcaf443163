import type { Address } from '../../src/core/types/address.js';
import type { LatencySummary } from './histogram.js';

export { formatAddress as addressName } from '../../src/core/types/address.js';

/** Parameters of a load run. */
export interface LoadPlan {
  /** Client addresses of some or all nodes. */
  readonly servers: readonly Address[];
  /** Number of sessions, each with its own connection. */
  readonly clients: number;
  /** Requests in flight per client, from 1 to 128. In an open loop this is an upper bound. */
  readonly in_flight: number;
  /** Size of each written value. */
  readonly value_bytes: number;
  /** Sends read-only gets of previously written keys instead of puts. */
  readonly reads?: boolean;
  /** Responses during this time are not measured. */
  readonly warm_up_ms: number;
  /** Duration of the measurement after warm-up. `Infinity` runs until `stop`. */
  readonly measure_ms: number;
  /** Total request rate of an open loop. Absent for a closed loop. */
  readonly rate_per_s?: number;
  /** Optional number of requests after which a closed loop ends. */
  readonly requests?: number;
}

export interface LoadResult {
  /** Duration of the measurement. */
  readonly seconds: number;
  /** Responses during the measurement. */
  readonly answered: number;
  readonly per_second: number;
  readonly latency: LatencySummary;
  /** Latency of rejected requests. */
  readonly refused_latency: LatencySummary;
  /** Requests that failed without a retry, by error code. */
  readonly refused: Readonly<Record<string, number>>;
  /** Counts of reconnects, unmatched responses and retried errors. */
  readonly notes: Readonly<Record<string, number>>;
  /** Counts for the entire run, including warm-up. */
  readonly totals: {
    readonly sent: number;
    readonly answered: number;
    readonly refused: number;
    /** Requests still outstanding at the drain timeout. */
    readonly unanswered: number;
  };
}

/** Counters of a running load. */
export interface LoadSample {
  readonly at_ms: number;
  readonly answered: number;
  readonly refused: number;
  readonly in_flight: number;
}
