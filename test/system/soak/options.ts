import type { History } from '../faults/support/history.js';

export interface SoakOptions {
  readonly seed: number;
  readonly nodes: number;
  /** The number of times that the cluster is healed and checked. */
  readonly periods: number;
  /** A period of faults ends after this time, or after `faults_per_period` faults. */
  readonly period_ms: number;
  readonly faults_per_period: number;
  /** Requests per second of the steady writer. */
  readonly steady_per_s: number;
  /** Clients whose histories are checked. */
  readonly clients: number;
  /** Rejects unless the history is linearizable. */
  readonly checkHistory: (history: History) => Promise<void>;
  readonly print: (line: string) => void;
}
