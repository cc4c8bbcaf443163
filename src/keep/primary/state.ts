/**
 * The state of the state machine in `state-machine.ts`, in three nested lifetimes: a `ProgramState` lasts as
 * long as the node's process, a `PrimaryState` for one epoch, and a `ReplicationCycle` for one capture and
 * its log requests. Only `step` modifies it. None of it is stored, so a restarted node is never the primary
 * of an earlier epoch.
 */
import { NO_EPOCH, type Epochs } from '../common/log-entries.js';
import type { Member } from './events.js';

/**
 * The program is paused if its epoch is unconfirmed for this long. A member without a message for longer
 * (`SILENCE_MS`) is silent, and is not promoted.
 */
export const PAUSE_AFTER_MS = 300;
const SILENCE_MS = 400;

/** Scales both timeouts with the leader timeout. */
export function timeoutsFor(leader_timeout_ms: number): {
  readonly pause_after_ms: number;
  readonly silence_ms: number;
} {
  const silence_ms = Math.max(SILENCE_MS, leader_timeout_ms);
  return { pause_after_ms: (silence_ms * PAUSE_AFTER_MS) / SILENCE_MS, silence_ms };
}

type Stage =
  /** Waiting for an earlier run to exit. */
  | 'waiting'
  /** Obtaining the files and the port. */
  | 'preparing'
  /** The files or the port are unavailable for now. */
  | 'unprepared'
  /** Confirming that the epoch is current and the files are fully replicated. The program starts next. */
  | 'confirming'
  | 'running'
  /** The program has failed repeatedly, and waits for the `backoff` timer. */
  | 'resting'
  /** The program is stopping for a switchover. */
  | 'leaving'
  /** The program has exited, and its last commits are being replicated. */
  | 'left';

/** The ID of an epoch check that no cycle waits for yet, or `confirmed` once it has succeeded. */
type EarlyCheck = number | 'confirmed' | undefined;

/** The state of an epoch in which this node is the primary. */
export interface PrimaryState {
  readonly epoch: number;
  /** Whether the log was empty at the promotion, so that the local files become the cluster's. */
  readonly is_first: boolean;
  /** Whether the log has yet to accept the last chunk of the initial files. */
  is_copying: boolean;
  stage: Stage;
  /** Whether the program has been started in this epoch. The log then has all files with which it began. */
  has_started: boolean;
  /** Whether the delay before the next start of a failing program has passed. */
  has_rested: boolean;
  /** The sequence number of the last accepted chunk. */
  no: number;
  /** The numbers of the last buffered output and of the last released output. */
  output: number;
  released: number;
  cycle: ReplicationCycle | undefined;
  /** Whether a capture is due even without buffered output. */
  is_due: boolean;
  /** The number of captures since the log last confirmed the epoch. */
  captures: number;
  /** Whether the last output needed only one epoch check. The next check then starts early. */
  is_reading: boolean;
  /** The epoch check that started after the last input, until a cycle takes it. */
  input_check: EarlyCheck;
  /** The ID of the pending epoch check that runs beside a long cut. It releases no output. */
  background_check: number | undefined;
  /** Whether `pause` is in effect. It also applies to commands that run while the program does not. */
  is_paused: boolean;
  /** Whether the log has accepted a request in this epoch. */
  is_confirmed: boolean;
  /** Whether a request was overdue when the `stall` timer expired, and none was accepted since. */
  is_stalled: boolean;
  /** The target of a requested switchover. */
  target: Member | undefined;
  /** Whether the node stops without a successor. */
  is_shutdown: boolean;
}

/** One capture, and the log requests that follow it (`cycle.ts`). */
export interface ReplicationCycle {
  /** The last output that the cycle covers. */
  output: number;
  /** Whether the capture was blocked or partial. The cycle then releases no output. */
  is_blocked: boolean;
  /** Whether the changeset continues in the next cycle. */
  is_partial: boolean;
  /** Whether its chunks are so large that a slow link may need a long time for them. */
  is_large: boolean;
  /** Whether the cycle covers no output, and `changed` will report the next commit. */
  is_idle: boolean;
  type: 'capture' | 'check-epoch' | 'send';
  /** The ID of the pending request; undefined between a failure and the retry. */
  request_id: number | undefined;
  /** The epoch check that started with the capture, or after the last input before it. */
  early_check: EarlyCheck;
  /** The index of the chunk being sent, out of `chunks`. */
  chunk: number;
  chunks: number;
  /** Whether the program had exited for a switchover before the cycle started. */
  readonly is_last: boolean;
  /** The outputs after `output` and up to this number are only ends of connections. */
  ends: number;
}

export interface ProgramState {
  readonly node: number;
  readonly pause_after_ms: number;
  session: number;
  /** The epoch state of the local replica. */
  epochs: Epochs;
  /** The last epoch in which this node was the primary. */
  last_primary_epoch: number;
  /** The last epoch that a `crash` event has ended. Its successor's promotion is not a failover. */
  last_crashed_epoch: number;
  /** The successor that this event has named. */
  crash_successor: number;
  leads: boolean;
  eligible: readonly Member[];
  /** Whether the primary is missing from `eligible`, but no successor is to be promoted yet. */
  awaits_primary: boolean;
  /** Defined while this node considers itself the primary. */
  primary: PrimaryState | undefined;
  program: 'none' | 'running' | 'paused' | 'dying';
  /** The number of local failures since the `steady` timer was set. */
  failures: number;
  /** Whether `prepare` failed recently. */
  is_unprepared: boolean;
  /** The ID of the last capture or log request. */
  last_request_id: number;
  /** The pending request to promote a member. */
  promotion: (Member & { readonly request_id: number; readonly epoch: number }) | undefined;
  /** Whether the `failover` timer is running. */
  awaits_failover: boolean;
}

export function newProgramState(node: number, { pause_after_ms = PAUSE_AFTER_MS } = {}): ProgramState {
  return {
    node,
    pause_after_ms,
    session: 0,
    epochs: NO_EPOCH,
    last_primary_epoch: 0,
    last_crashed_epoch: 0,
    crash_successor: 0,
    leads: false,
    eligible: [],
    awaits_primary: false,
    primary: undefined,
    program: 'none',
    failures: 0,
    is_unprepared: false,
    last_request_id: 0,
    promotion: undefined,
    awaits_failover: false,
  };
}

/** IDs are never reused, so a late result cannot be taken for that of a later request. */
export function newRequestId(state: ProgramState): number {
  state.last_request_id++;
  return state.last_request_id;
}
