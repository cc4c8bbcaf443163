/**
 * The interface of the state machine in `state-machine.ts`: the events that a node reports, and the effects
 * that it must execute, in order. The state machine is safe only if each event means exactly what is stated
 * here.
 */
import type { Epochs } from '../common/log-entries.js';

/** A member that can be promoted. Its session changes when it restarts. */
export interface Member {
  readonly node: number;
  readonly session: number;
  /** On the target of a `move`: the reason is a fault of this node, and not a request or a shutdown. */
  readonly is_failover?: true;
}

export type ProgramEvent =
  /** This node has a new log session. Every entry that it submits is bound to that session. */
  | { readonly type: 'session'; readonly session: number }
  /** The local replica has reached this state. Other replicas are irrelevant. */
  | { readonly type: 'epoch'; readonly epochs: Epochs }
  /**
   * Whether this node is the leader, or the list of eligible members, has changed. The list includes this
   * node, and has the best member first (`Candidates.eligible`). It omits a primary that is to be replaced.
   * With `awaits_primary`, no member is promoted yet: the primary is unreachable but within its grace period
   * (`PrimaryMonitor`), or the best member is a last resort that may merely have started first.
   */
  | {
      readonly type: 'members';
      readonly leads: boolean;
      readonly eligible: readonly Member[];
      readonly awaits_primary?: boolean;
    }
  /** `prepare` has succeeded. */
  | { readonly type: 'prepared'; readonly epoch: number }
  /** `prepare` cannot succeed for now, for example because the disk is full or the port is in use. */
  | { readonly type: 'unprepared'; readonly epoch: number }
  /** The program or a command has received something: bytes, a connection or its end. */
  | { readonly type: 'input'; readonly has_bytes: boolean }
  /** The proxy has buffered output under the increasing number `no`. The end of a connection has 0 bytes. */
  | { readonly type: 'output'; readonly no: number; readonly bytes: number }
  | Captured
  /** The program's files may have changed. */
  | { readonly type: 'changed' }
  /** The log has responded to a `check-epoch`, `send` or `promote`. `is_latest` is as in `Captured`. */
  | {
      readonly type: 'answered';
      readonly request_id: number;
      readonly answer: string;
      readonly is_latest: boolean;
    }
  /** Such a request got no response. It may have taken effect, or may do so later. */
  | { readonly type: 'failed'; readonly request_id: number }
  /**
   * Switch over to `to` with all commits, without waiting for a failover timeout. If `to` is this node,
   * the program stops in the same way and no node is promoted. With `is_shutdown`,
   * this node stops without a successor, and need not finish a preparation or the first copy (`isAbandoned`).
   */
  | { readonly type: 'move'; readonly to: Member; readonly is_shutdown?: boolean }
  /**
   * The abrupt form of `move`, for `paxosd drill`: kill the running program, drop its buffered output and its
   * unreplicated commits, and promote `to`, which may be this node. This does not count as a failure.
   */
  | { readonly type: 'crash'; readonly to: Member }
  /** The program's commits can no longer be determined, for example after a read error. */
  | { readonly type: 'lost-track' }
  /** The program and its whole process group have exited. Occurs once per `start`, even a failed one. */
  | { readonly type: 'ended' }
  /** A `set-timer` has expired. */
  | { readonly type: 'timer'; readonly timer: ProgramTimer };

export type MembersEvent = Extract<ProgramEvent, { type: 'members' }>;

/** The result of a `capture`. The caller retains the chunks for retries until the next `capture`. */
export interface Captured {
  readonly type: 'captured';
  readonly request_id: number;
  /** The number of chunks; 0 without a new commit, and `blocked` if the commits cannot be determined yet. */
  readonly chunks: number | 'blocked';
  /** Whether nothing was committed between the capture and the last buffered output. */
  readonly is_latest: boolean;
  /** Whether the chunks only stage a part of a large change. The next capture then follows at once. */
  readonly is_partial?: boolean;
  /** Whether a slow link may need seconds for a chunk. Waiting for the log is then no stall. */
  readonly is_large?: boolean;
  /** Whether nothing was found, and the caller dispatches `changed` at the next file system event. */
  readonly is_idle?: boolean;
}

export type ProgramEffect =
  /**
   * Replace the program's files with the local replica, at its current or a later state. With `is_first`,
   * leave the files in place and capture them in full. Then wait until the program's port is free. Supersedes
   * an earlier `prepare`.
   */
  | { readonly type: 'prepare'; readonly epoch: number; readonly is_first: boolean }
  /** Start the program on the existing files. The proxy connects only to processes of this run. */
  | { readonly type: 'start' }
  /** Suspend or resume all processes of the program. This limits output that bypasses the proxy. */
  | { readonly type: 'pause' }
  | { readonly type: 'resume' }
  | { readonly type: 'kill' }
  /** Ask the program to exit, and kill it after a grace period. */
  | { readonly type: 'stop' }
  /** Capture the commits after those `confirmed`. The capture must start now and see every earlier commit. */
  | { readonly type: 'capture'; readonly request_id: number }
  /** Submit the epoch check `text` as a linearizable read-only request. */
  | { readonly type: 'check-epoch'; readonly request_id: number; readonly text: string }
  /** Submit chunk `chunk` (from 0) of the last captured changeset, with this epoch and sequence number. */
  | {
      readonly type: 'send';
      readonly request_id: number;
      readonly epoch: number;
      readonly no: number;
      readonly chunk: number;
      readonly is_last: boolean;
    }
  /** Submit `text`, the entry that starts a new epoch. */
  | { readonly type: 'promote'; readonly request_id: number; readonly text: string }
  /** The last captured changeset is replicated. */
  | { readonly type: 'confirmed' }
  /** Release the buffered output up to this number, in order. */
  | { readonly type: 'release'; readonly upto: number }
  /** Discard buffered output, close all connections to the program, and open none until `start`. */
  | { readonly type: 'disconnect' }
  | { readonly type: 'set-timer'; readonly timer: ProgramTimer; readonly after_ms: number }
  | { readonly type: 'clear-timer'; readonly timer: ProgramTimer };

/**
 * - `poll`: capture the commits that produced no output.
 * - `idle`: capture and check the epoch. It may expire early, so that the check accompanies a heartbeat.
 * - `retry`: repeat a failed request.
 * - `pause`: the log has not confirmed the epoch in time.
 * - `stall`: it still has not, `STALL_MS` after the last confirmation.
 * - `failover`: the cluster has had no eligible primary for `FAILOVER_DELAY_MS`.
 * - `backoff`: start a program again that has failed repeatedly.
 * - `steady`: reset the failure count.
 * - `prepare`: try again to obtain the files and the port.
 */
export type ProgramTimer =
  | 'poll'
  | 'idle'
  | 'retry'
  | 'pause'
  | 'stall'
  | 'failover'
  | 'backoff'
  | 'steady'
  | 'prepare';
