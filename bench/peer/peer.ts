import type { LatencySummary } from '../../tools/load/histogram.js';
import type { Context } from '../context.js';

/** A closed-loop load on another system. */
export interface PeerLoad {
  readonly clients: number;
  /** Requests in flight per client. */
  readonly in_flight: number;
  readonly value_bytes: number;
  /** Linearizable gets instead of puts. */
  readonly reads?: boolean;
  readonly warm_up_ms: number;
  readonly measure_ms: number;
}

export interface PeerResult {
  readonly per_second: number;
  readonly latency: LatencySummary;
  readonly errors: number;
  /** CPU time per request, in microseconds. */
  readonly cost: {
    readonly leader: number;
    /** The sum over all followers. */
    readonly followers: number;
    readonly app?: number;
    readonly generator: number;
  };
}

/** A local cluster of another system, with a suitable load generator. */
export interface Peer {
  readonly name: string;
  /** Describes the system and its load generator, for the report. */
  readonly description: string;
  run(load: PeerLoad): Promise<PeerResult>;
  stop(): Promise<void>;
}

/** Starts the systems that a measurement compares with. */
export interface PeerStarter {
  readonly count: number;
  start(context: Context): Promise<readonly Peer[]>;
}
