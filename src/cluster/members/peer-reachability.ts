/**
 * Classifies a peer by what this node has received from it. `Peers` derives every decision about reachability
 * from this one state. Whether a peer's votes are safe to count is a separate question, which `Greetings`
 * answers.
 */
import type { Exclusion } from './isolation.js';

/**
 * - `awaited`: nothing has arrived from it yet, but this node has only just started.
 * - `unseen`: nothing has arrived from it since.
 * - `silent`: nothing has arrived from it recently.
 * - `quiet`: likewise, but its release sends no greetings, so it may only be idle.
 * - `rejected`: it is running, but its votes are ignored, as after the loss of its disk.
 * - `isolated` and `too-slow`: it is running, but excluded (`isolation.ts`).
 * - `active`: none of these.
 */
export type PeerReachability = 'rejected' | 'awaited' | 'unseen' | 'silent' | 'quiet' | Exclusion | 'active';

export interface PeerObservation {
  readonly is_rejected: boolean;
  /** The time since its last message; undefined if none has arrived. */
  readonly idle_ms: number | undefined;
  readonly sends_greetings: boolean;
  readonly exclusion: Exclusion | undefined;
  /** The time since this node started. */
  readonly uptime_ms: number;
}

/** A process on a busy machine can stall this long, regardless of the leader timeout. */
const MIN_IDLE_MS = 800;

export function reachabilityOf(
  { is_rejected, idle_ms, sends_greetings, exclusion, uptime_ms }: PeerObservation,
  times: { readonly leader_timeout_ms: number; readonly request_timeout_ms: number },
): PeerReachability {
  if (idle_ms === undefined) {
    return !is_rejected && uptime_ms <= times.request_timeout_ms ? 'awaited' : 'unseen';
  }
  if (idle_ms > Math.max(2 * times.leader_timeout_ms, MIN_IDLE_MS)) {
    return sends_greetings || is_rejected ? 'silent' : 'quiet';
  }
  if (is_rejected) return 'rejected';
  return exclusion ?? 'active';
}

interface Traits {
  /** Its messages arrive, so its reports are current. */
  readonly is_sending: boolean;
  /** This node waits for its vote, instead of reporting that there is no quorum. */
  readonly may_vote: boolean;
  /** It counts as a working member, in the status and for membership changes. */
  readonly is_present: boolean;
}

export const PEER_TRAITS: Readonly<Record<PeerReachability, Traits>> = {
  rejected: { is_sending: true, may_vote: false, is_present: false },
  awaited: { is_sending: false, may_vote: true, is_present: false },
  unseen: { is_sending: false, may_vote: false, is_present: false },
  silent: { is_sending: false, may_vote: false, is_present: false },
  quiet: { is_sending: false, may_vote: true, is_present: true },
  isolated: { is_sending: true, may_vote: true, is_present: false },
  'too-slow': { is_sending: true, may_vote: true, is_present: true },
  active: { is_sending: true, may_vote: true, is_present: true },
};
