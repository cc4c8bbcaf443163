/**
 * Decides from the results of one trial (`link-trials.ts`) whether this node exchanges data much more slowly
 * than the other voters do among themselves (spec.md, "Slow machines").
 *
 * Only results are compared. A low bandwidth, packet loss, another process's traffic and a lack of CPU time
 * all have the same effect on a write, so they are not told apart.
 */
import type { AgentIndex } from '../../core/types/ids.js';

/** Each voter sends this much to each other one. Less would measure the round trip instead of the rate. */
export const TRIAL_BYTES = 1024 * 1024;

/** A transfer within this time is fast enough, however much faster the others are. */
const PROMPT_MS = 1_000;

/** The connections of a transfer need about this many round trips, so distance alone is no slowness. */
const ROUND_TRIPS = 25;

/** The queue of an overloaded link lengthens the round trip too, so the allowance has a limit. */
const MAX_DISTANCE_MS = 6_000;

/** A slow node needs this many times as long as the others. */
const SLOW_FACTOR = 4;

/**
 * The trial competes with the node's own work, which would follow the clients to any other node. Work that
 * slows it by `SLOW_FACTOR` has most of the link, so the node then still writes at this share of the others'
 * rate. The absolute rate (4 MB/s) applies where the others are too fast for that to be measured.
 */
const BUSY_SHARE = 1 / 2;
const BUSY_BYTES_PER_MS = 4_000;

export interface Transfer {
  /** The time that it took, or has taken so far. */
  readonly ms: number;
  readonly is_complete: boolean;
}

/** The transfers of one sender, by receiver. */
export type Transfers = ReadonlyMap<AgentIndex, Transfer>;

export interface TrialResults {
  readonly self: AgentIndex;
  readonly quorum: number;
  /** By sender, including this node. */
  readonly transfers: ReadonlyMap<AgentIndex, Transfers>;
  /** This node's round-trip time to a quorum. */
  readonly round_trip_ms: number;
  /** The rate at which this node has written anything since the trial began. */
  readonly written_bytes_per_ms: number;
}

/**
 * - `open`: the results do not suffice yet.
 * - `prompt`: this node is fast enough.
 * - `shared`: the others are not much faster.
 * - `busy`: they are, but its own work explains that.
 * - `slow`: otherwise.
 */
export type LinkVerdict = 'open' | 'prompt' | 'shared' | 'busy' | 'slow';

export function compareLinks(results: TrialResults): LinkVerdict {
  const { self, transfers, round_trip_ms } = results;
  const peers = [...(transfers.get(self)?.keys() ?? [])];
  const own = exchangeWithQuorum(results, self, peers);
  if (own === undefined) return 'open';
  const onceComplete = (verdict: LinkVerdict): LinkVerdict => (own.is_complete ? verdict : 'open');
  if (own.ms < PROMPT_MS + Math.min(ROUND_TRIPS * round_trip_ms, MAX_DISTANCE_MS)) {
    return onceComplete('prompt');
  }

  const best_ms = bestExchange_ms(results, peers);
  if (best_ms === undefined) return 'open';
  if (own.ms < SLOW_FACTOR * best_ms) return onceComplete('shared');
  return isBusy(results, peers, best_ms) ? onceComplete('busy') : 'slow';
}

/**
 * The verdict without this node's transfers, from those among `peers`. A busy node is not slow, however long its
 * own transfers would take. For any other, they are `needed`.
 */
export function compareWork(results: TrialResults, peers: readonly AgentIndex[]): 'open' | 'busy' | 'needed' {
  const best_ms = bestExchange_ms(results, peers);
  if (best_ms === undefined) return 'open';
  return isBusy(results, peers, best_ms) ? 'busy' : 'needed';
}

/** The shortest time in which one of `peers` has exchanged data with a quorum of them. */
function bestExchange_ms(results: TrialResults, peers: readonly AgentIndex[]): number | undefined {
  const exchanges = peers.map((peer) => exchangeWithQuorum(results, peer, peers));
  const times_ms = exchanges.flatMap((one) => (one?.is_complete === true ? [one.ms] : []));
  return times_ms.length === 0 ? undefined : Math.min(...times_ms);
}

function isBusy(
  { written_bytes_per_ms }: TrialResults,
  peers: readonly AgentIndex[],
  best_ms: number,
): boolean {
  const others_bytes_per_ms = (peers.length * TRIAL_BYTES) / best_ms;
  return written_bytes_per_ms >= Math.min(BUSY_SHARE * others_bytes_per_ms, BUSY_BYTES_PER_MS);
}

/** The exchange with the last voter that `voter` needs for a quorum; undefined if `among` has too few. */
function exchangeWithQuorum(
  results: TrialResults,
  voter: AgentIndex,
  among: readonly AgentIndex[],
): Transfer | undefined {
  const exchanges = among.filter((other) => other !== voter).map((other) => exchange(results, voter, other));
  const needed = results.quorum - 1;
  const complete = exchanges.filter(({ is_complete }) => is_complete);
  return (complete.length >= needed ? complete : exchanges).toSorted((a, b) => a.ms - b.ms)[needed - 1];
}

/** The slower of the two directions. */
function exchange({ transfers }: TrialResults, one: AgentIndex, other: AgentIndex): Transfer {
  const both = [transfers.get(one)?.get(other), transfers.get(other)?.get(one)];
  return {
    ms: Math.max(...both.map((transfer) => transfer?.ms ?? 0)),
    is_complete: both.every((transfer) => transfer?.is_complete === true),
  };
}
