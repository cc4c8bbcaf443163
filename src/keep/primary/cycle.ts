/**
 * Decides when the program's output may be sent to clients. This is the part of `state-machine.ts` that runs
 * for every response.
 *
 * A response may report a write that only this machine has, or come from a primary that has already been
 * replaced. The proxy therefore buffers all output, numbered in order, and a replication cycle releases it:
 *
 *     output 1 is buffered
 *     capture                  reads the changes to the files; the cycle covers output 1
 *     output 2 is buffered     it may follow a commit that the capture has missed, so it waits for the
 *                              next cycle
 *     send, for each chunk     the log accepts a chunk only in the current epoch
 *     release output 1
 *
 * If the capture finds no change, a `check-epoch` takes the place of `send`. At most one cycle is in
 * progress, so under load many responses share the next one.
 *
 * Invariant (R4): output is released only when both of these hold.
 *
 * 1. The log has accepted every commit that preceded the output. A blocked or partial capture does not show
 *    that.
 * 2. The log has confirmed the epoch, in a request that began after the last input that preceded the output.
 *
 * Two shortcuts preserve this:
 *
 * - If the caller shows that nothing was committed since the capture (`is_latest`), the first condition also
 *   holds for the output that was buffered meanwhile. The end of a connection carries no data, and then needs
 *   no new check.
 * - The second condition does not depend on the capture. While requests only read, the epoch check starts
 *   early, with the input or with the capture, and runs in parallel with them.
 */
import { formatEpochCheck } from '../common/log-entries.js';
import type { Captured, ProgramEffect } from './events.js';
import { newRequestId, type PrimaryState, type ProgramState, type ReplicationCycle } from './state.js';

/** Polling replicates commits that produce no output. */
export const POLL_INTERVAL_MS = 50;

/** A primary checks its epoch after this many empty captures. */
export const CAPTURES_PER_EPOCH_CHECK = 2;

/**
 * After an idle cycle, the next capture and epoch check follow within this time, the default heartbeat
 * interval.
 */
export const IDLE_CHECK_MS = 200;

/**
 * The check after an idle cycle starts this much later than others, so it may also complete this much later.
 */
export const IDLE_GRACE_MS = IDLE_CHECK_MS - CAPTURES_PER_EPOCH_CHECK * POLL_INTERVAL_MS;

/** The delay before a failed log request is retried. */
const RETRY_MS = 50;

/**
 * A check that follows all input shows that no later epoch had begun when the clients sent their requests.
 * It can therefore run while the program computes the response.
 */
export function onInput(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  has_bytes: boolean,
): void {
  // More input usually follows a second piece, and each would start a check in vain.
  if (has_bytes && primary.input_check !== undefined) primary.is_reading = false;
  primary.input_check = undefined;
  const expects_read = has_bytes && primary.is_reading && primary.stage === 'running';
  if (expects_read && primary.cycle === undefined) primary.input_check = startEpochCheck(state, out, primary);
}

export function onOutput(primary: PrimaryState, no: number, bytes: number): void {
  primary.output = no;

  const { cycle } = primary;
  if (bytes === 0 && cycle?.ends === no - 1) cycle.ends = no;
}

export function hasBufferedOutput({ output, released }: PrimaryState): boolean {
  return output > released;
}

/** Whether there is output that the current cycle does not cover. Only then does `is_latest` matter. */
export function hasOutputSinceCapture(primary: PrimaryState | undefined): boolean {
  return primary?.cycle !== undefined && primary.output > primary.cycle.output;
}

/**
 * Starts a cycle that covers the output buffered so far. Its capture begins now, and so sees every earlier
 * commit.
 */
export function startCycle(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const { output } = primary;
  const is_last = primary.stage === 'left';
  const expects_read = primary.is_reading && primary.stage === 'running' && hasBufferedOutput(primary);
  const { input_check } = primary;
  const early_check = expects_read ? (input_check ?? newRequestId(state)) : undefined;
  const request_id = newRequestId(state);
  primary.input_check = undefined;
  primary.is_due = false;
  primary.cycle = {
    type: 'capture',
    request_id,
    early_check,
    output,
    is_blocked: false,
    is_partial: false,
    is_large: false,
    is_idle: false,
    chunk: 0,
    chunks: 0,
    is_last,
    ends: output,
  };
  out.push({ type: 'capture', request_id });
  if (typeof early_check === 'number' && input_check === undefined) {
    out.push({ type: 'check-epoch', request_id: early_check, text: formatEpochCheck(primary.epoch) });
  }
}

/**
 * Continues the cycle with the result of its capture. With `is_latest` nothing was committed since, so the
 * cycle also covers the output buffered meanwhile. Most programs write a response in two or three pieces,
 * microseconds apart.
 */
export function onCaptured(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  captured: Captured,
): void {
  const { chunks, is_latest, is_partial = false } = captured;
  const { cycle, output } = primary;
  if (cycle === undefined) return;
  cycle.is_blocked = chunks === 'blocked' || is_partial;
  cycle.is_partial = is_partial;
  primary.is_due ||= is_partial;

  const has_later_bytes = is_latest && cycle.ends < output;
  if (is_latest) {
    cycle.output = output;
    cycle.ends = output;
  }
  const is_waiting = !cycle.is_blocked && cycle.output > primary.released;
  if (is_waiting) primary.is_reading = chunks === 0 && !has_later_bytes;

  if (chunks !== 'blocked' && chunks > 0) {
    cycle.chunks = chunks;
    cycle.is_large = captured.is_large === true;
    return sendChunk(state, out, primary, cycle);
  }

  primary.captures++;
  if (is_partial && chunks === 0) return continueCut(state, out, primary);
  if (!is_waiting && !isEpochCheckDue(primary, cycle, captured)) return endCycle(out, primary);
  cycle.type = 'check-epoch';
  cycle.is_idle = !is_waiting && isIdle(primary, cycle, captured);
  // Later bytes may respond to input that arrived after the early check began.
  const early_check = has_later_bytes ? undefined : cycle.early_check;
  if (early_check === 'confirmed') return onAcknowledged(state, out, primary, false);
  cycle.request_id = early_check ?? startEpochCheck(state, out, primary);
}

function isIdle({ stage }: PrimaryState, { is_blocked }: ReplicationCycle, captured: Captured): boolean {
  return captured.is_idle === true && !is_blocked && stage === 'running';
}

/**
 * Ends a cycle within a long cut, so that the next capture follows at once. The epoch is checked meanwhile. A
 * capture works for only 50 ms, so waiting for each check would multiply the duration of the cut whenever the
 * log responds slowly, as to a primary that is not the leader.
 */
function continueCut(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.captures >= CAPTURES_PER_EPOCH_CHECK && primary.background_check === undefined) {
    primary.captures = 0;
    primary.background_check = startEpochCheck(state, out, primary);
  }
  endCycle(out, primary);
}

/**
 * Whether a cycle that has nothing to send or release must check the epoch anyway. The program starts only
 * after a check, and is paused without regular ones. The final capture of a switchover needs none.
 */
function isEpochCheckDue(primary: PrimaryState, cycle: ReplicationCycle, captured: Captured): boolean {
  if (isFinalCapture(cycle, captured)) return false;
  return primary.captures >= CAPTURES_PER_EPOCH_CHECK || primary.stage === 'confirming';
}

/**
 * Whether the capture began after the program's exit in a switchover, and is not in the middle of a large
 * change.
 */
export function isFinalCapture({ is_last }: ReplicationCycle, { chunks, is_partial }: Captured): boolean {
  const is_staging = is_partial === true && chunks !== 'blocked';
  return is_last && !is_staging;
}

/** Returns the ID of the request. */
function startEpochCheck(state: ProgramState, out: ProgramEffect[], { epoch }: PrimaryState): number {
  const request_id = newRequestId(state);
  out.push({ type: 'check-epoch', request_id, text: formatEpochCheck(epoch) });
  return request_id;
}

function sendChunk(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  cycle: ReplicationCycle,
): void {
  const { chunk, chunks } = cycle;
  const request_id = newRequestId(state);
  const is_last = chunk === chunks - 1 && !cycle.is_partial;
  cycle.type = 'send';
  cycle.request_id = request_id;
  out.push({ type: 'send', request_id, epoch: primary.epoch, no: primary.no + 1, chunk, is_last });
}

/**
 * Whether `request_id` is the pending log request. A late response to a failed request is invalid for a later
 * one.
 */
export function isAwaited({ cycle, input_check }: PrimaryState, request_id: number): boolean {
  if (cycle === undefined) return input_check === request_id;
  return (cycle.type === 'capture' ? cycle.early_check : cycle.request_id) === request_id;
}

/**
 * Continues the cycle after the log has accepted its request. The end of a connection reveals only that the
 * earlier commits happened, so it needs no later epoch check if nothing was committed since the capture
 * (`is_latest`).
 */
export function onAcknowledged(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  is_latest: boolean,
): void {
  const { cycle } = primary;
  primary.captures = 0;
  if (cycle === undefined) {
    primary.input_check = 'confirmed';
    return;
  }
  if (cycle.type === 'capture') {
    cycle.early_check = 'confirmed';
    return;
  }
  if (cycle.type === 'send') {
    primary.no++;
    cycle.chunk++;
    if (cycle.chunk < cycle.chunks) return sendChunk(state, out, primary, cycle);
  }
  const upto = is_latest ? cycle.ends : cycle.output;
  if (!cycle.is_blocked && upto > primary.released) {
    primary.released = upto;
    out.push({ type: 'release', upto });
  }
  // Under load, more output arrives during the capture, and an early check would not cover it.
  if (hasBufferedOutput(primary)) primary.is_reading = false;
  if (cycle.type === 'send') out.push({ type: 'confirmed' });
  endCycle(out, primary);
  // A switchover completes only after a capture that finds nothing.
  primary.is_due ||= primary.stage === 'left';
}

function endCycle(out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.cycle?.is_idle === true) {
    out.push({ type: 'set-timer', timer: 'idle', after_ms: IDLE_CHECK_MS });
  } else out.push({ type: 'set-timer', timer: 'poll', after_ms: POLL_INTERVAL_MS });
  primary.cycle = undefined;
}

/** A failed early check is not retried, because the cycle starts another after its capture. */
export function scheduleRetry(out: ProgramEffect[], primary: PrimaryState): void {
  primary.is_reading = false;
  if (primary.cycle === undefined) {
    primary.input_check = undefined;
    return;
  }
  if (primary.cycle.type === 'capture') {
    primary.cycle.early_check = undefined;
    return;
  }
  primary.cycle.request_id = undefined;
  out.push({ type: 'set-timer', timer: 'retry', after_ms: RETRY_MS });
}

/**
 * An epoch check restarts with a new capture, which covers all output buffered by now. A chunk is resent
 * unchanged under the same number, because the log may already have accepted it.
 */
export function retry(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const { cycle } = primary;
  if (cycle === undefined || cycle.request_id !== undefined) return;
  if (cycle.type === 'check-epoch') startCycle(state, out, primary);
  else sendChunk(state, out, primary, cycle);
}
