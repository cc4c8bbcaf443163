/**
 * Decides on each node whether the managed program runs there. `step` applies an event to the state and
 * returns effects (`events.ts`), which `ProgramManager` executes in order. It reads no clock and never waits,
 * so the replication model in the tests runs the same code under simulated faults.
 *
 * When the primary is ineligible and its grace period is over (`primary-monitor.ts`), the leader logs the
 * promotion of the best member. That member learns of it from its own replica, and its epoch then passes
 * through these stages:
 *
 *     waiting ──► preparing ──► confirming ──► running ──► leaving ──► left
 *
 * It waits for an earlier run to exit, replaces the program's files with the replicated ones, has the log
 * confirm the epoch, and starts the program. While that runs, `cycle.ts` replicates its changes and releases
 * its output. In a switchover the program is stopped, its last changes are replicated, and the successor is
 * promoted. The abrupt form (`crash`) skips both stages: it ends the epoch as a failover does.
 *
 * There are three detours. A failed preparation is repeated after `unprepared`. A program that exits, or is
 * `restarting`, returns to `confirming`. After three failures in a minute it is `resting`, and the node
 * reports `isFailing` to the other members, so that the leader promotes one of them. If none is eligible, it
 * is retried here with a growing delay.
 *
 * Invariants, with their numbers in docs/design/replication.md:
 *
 * - A node becomes the primary only when its own replica has applied the promotion, and with it every write
 *   of the earlier epochs (R3).
 * - Unless the log is empty, each epoch begins by replacing the program's files, so it sees no unreplicated
 *   write (R5).
 * - When the node learns of a later epoch, it discards the buffered output and kills the program (R6).
 * - The files are replaced, and the program is started, only after the previous run has exited (R7).
 *
 * Timers decide only when to fail over or retry. No invariant depends on them.
 */
import { contentsOf, formatPromotion, parseResponse, type Epochs } from '../common/log-entries.js';
import {
  CAPTURES_PER_EPOCH_CHECK,
  hasBufferedOutput,
  IDLE_GRACE_MS,
  isAwaited,
  isFinalCapture,
  onAcknowledged,
  onCaptured,
  onInput,
  onOutput,
  POLL_INTERVAL_MS,
  retry,
  scheduleRetry,
  startCycle,
} from './cycle.js';
import type { Captured, Member, ProgramEffect, ProgramEvent, ProgramTimer } from './events.js';
import { newRequestId, type PrimaryState, type ProgramState } from './state.js';

/** Gives a new leader time to receive the reports of all members. */
export const FAILOVER_DELAY_MS = 200;

/** A primary reports a stall if the log has accepted none of its requests for this long. */
export const STALL_MS = 2_000;

/** After this many failures within `STEADY_MS`, the program fails over or its restart is delayed. */
const MAX_FAILURES = 3;
const STEADY_MS = 60_000;

/**
 * That delay doubles with each further failure. The first one leaves the leader enough time for a failover.
 */
const FIRST_BACKOFF_MS = 1_000;
const MAX_BACKOFF_MS = 30_000;

/**
 * The obstacle is often temporary: a briefly suspended node on this machine resumes and stops its program.
 */
const PREPARE_RETRY_MS = 3_000;

/** Applies `event` to `state` and returns the effects to execute. */
export function step(state: ProgramState, event: ProgramEvent): ProgramEffect[] {
  const out: ProgramEffect[] = [];
  handle(state, out, event);
  advancePrimary(state, out);
  watchPrimary(state, out);
  return out;
}

function handle(state: ProgramState, out: ProgramEffect[], event: ProgramEvent): void {
  const { primary } = state;
  switch (event.type) {
    case 'session':
      state.session = event.session;
      return;
    case 'epoch':
      state.epochs = event.epochs;
      return onEpoch(state, out, event.epochs);
    case 'members':
      state.leads = event.leads;
      state.eligible = event.eligible;
      state.awaits_primary = event.awaits_primary === true;
      return;
    case 'prepared':
      if (primary?.stage !== 'preparing' || primary.epoch !== event.epoch) return;
      primary.stage = 'confirming';
      state.is_unprepared = false;
      // No `pause` timer runs before the first request is accepted.
      return setStallTimer(state, out);
    case 'unprepared':
      if (primary?.stage !== 'preparing' || primary.epoch !== event.epoch) return;
      primary.stage = 'unprepared';
      state.is_unprepared = true;
      out.push({ type: 'set-timer', timer: 'prepare', after_ms: PREPARE_RETRY_MS });
      return;
    case 'input':
      if (primary !== undefined) onInput(state, out, primary, event.has_bytes);
      return;
    case 'output':
      if (primary !== undefined) onOutput(primary, event.no, event.bytes);
      return;
    case 'captured':
      return onCaptureResult(state, out, event);
    case 'changed':
      if (primary !== undefined) out.push({ type: 'set-timer', timer: 'poll', after_ms: POLL_INTERVAL_MS });
      return;
    case 'move':
      if (primary === undefined) return;
      primary.target = event.to;
      primary.is_shutdown ||= event.is_shutdown === true;
      return;
    case 'crash':
      return crash(state, out, event.to);
    case 'answered':
      return onResponse(state, out, event);
    case 'failed':
      return onFailed(state, out, event.request_id);
    case 'lost-track':
      if (primary === undefined) return;
      countFailure(state, out);
      return endEpoch(state, out);
    case 'ended':
      return onEnded(state, out);
    case 'timer':
      return onTimer(state, out, event.timer);
  }
}

/* --- Choice of the primary --- */

/**
 * The program starts from the local replica, so only that replica can make this node the primary (R3). The
 * log's response to the promotion may arrive while it still lacks writes. An epoch from before a restart of
 * the node has another session and is never resumed, because the state of its capture is lost.
 */
function onEpoch(state: ProgramState, out: ProgramEffect[], epochs: Epochs): void {
  const { primary, node, session } = state;
  if (primary !== undefined && epochs.epoch > primary.epoch) endEpoch(state, out);
  const is_mine = epochs.node === node && epochs.session === session;
  if (!is_mine || epochs.epoch <= state.last_primary_epoch) return;
  state.last_primary_epoch = epochs.epoch;
  const is_first = contentsOf(epochs) === 'empty';
  state.primary = {
    epoch: epochs.epoch,
    is_first,
    is_copying: is_first,
    stage: 'waiting',
    has_started: false,
    has_rested: false,
    no: 0,
    output: 0,
    released: 0,
    cycle: undefined,
    is_due: false,
    captures: 0,
    is_reading: false,
    input_check: undefined,
    background_check: undefined,
    is_paused: false,
    is_confirmed: false,
    is_stalled: false,
    target: undefined,
    is_shutdown: false,
  };
}

/** The buffered output may report writes that the next epoch will not have, so it is discarded (R6). */
function endEpoch(state: ProgramState, out: ProgramEffect[]): void {
  state.primary = undefined;
  out.push({ type: 'disconnect' });
  for (const timer of ['poll', 'idle', 'retry', 'pause', 'stall'] as const) {
    out.push({ type: 'clear-timer', timer });
  }
  if (state.program === 'none' || state.program === 'dying') return;
  state.program = 'dying';
  out.push({ type: 'kill' });
}

/**
 * Before the program runs, this node may have the only copy of the initial files, so no successor is promoted
 * then. If the promotion is lost, `watchPrimary` finds the abandoned epoch and promotes a member again.
 */
function crash(state: ProgramState, out: ProgramEffect[], successor: Member): void {
  if (state.primary === undefined || !mayCrash(state)) return;
  state.last_crashed_epoch = state.primary.epoch;
  state.crash_successor = successor.node;
  endEpoch(state, out);
  promote(state, out, successor);
}

/** Whether a `crash` event would end the epoch. It may cut short a switchover or a restart. */
export function mayCrash(state: ProgramState): boolean {
  return state.primary?.has_started === true || isLeaving(state);
}

/** Schedules a failover while the primary is ineligible or has abandoned its epoch. */
function watchPrimary(state: ProgramState, out: ProgramEffect[]): void {
  if (!isPrimaryMissing(state)) {
    if (state.awaits_failover) out.push({ type: 'clear-timer', timer: 'failover' });
    state.awaits_failover = false;
    return;
  }
  if (state.awaits_failover || state.promotion !== undefined) return;
  state.awaits_failover = true;
  out.push({ type: 'set-timer', timer: 'failover', after_ms: FAILOVER_DELAY_MS });
}

function isPrimaryMissing(state: ProgramState): boolean {
  const { leads, eligible, epochs } = state;
  const isPrimary = ({ node, session }: Member): boolean =>
    node === epochs.node && session === epochs.session;
  const has_given_up =
    isPrimary(state) && state.primary === undefined && state.last_primary_epoch === epochs.epoch;
  if (has_given_up) return true;
  return leads && !state.awaits_primary && eligible.length > 0 && !eligible.some(isPrimary);
}

function promoteBest(state: ProgramState, out: ProgramEffect[]): void {
  const [best] = state.eligible;
  state.awaits_failover = false;
  if (!isPrimaryMissing(state)) return;
  // Only the leader chooses among the members. A follower gets here after abandoning its own epoch, and tries
  // again.
  const successor = state.leads && best !== undefined ? best : state;
  promote(state, out, successor);
}

function promote(state: ProgramState, out: ProgramEffect[], member: Member): void {
  const { node, session } = member;
  const epoch = state.epochs.epoch + 1;
  const request_id = newRequestId(state);
  state.promotion = { request_id, epoch, node, session };
  out.push({
    type: 'promote',
    request_id,
    text: formatPromotion({ epoch, node, session }),
  });
}

/* --- Program lifecycle --- */

/** Takes the next step towards starting the program, and starts a replication cycle if one is needed. */
function advancePrimary(state: ProgramState, out: ProgramEffect[]): void {
  const { primary, program } = state;
  if (primary === undefined) return;
  // A run of an earlier epoch could still write to the files and respond on the port, so it must exit first
  // (R7).
  if (primary.stage === 'waiting' && program === 'none') {
    primary.stage = 'preparing';
    out.push({ type: 'prepare', epoch: primary.epoch, is_first: primary.is_first });
  }
  // The replica process may report a change before `prepared` arrives, but nothing can be captured until
  // then.
  if (!isPrepared(primary) || isAbandoned(primary)) return;
  if (primary.target !== undefined) leave(state, out, primary);
  const needs_cycle = primary.stage === 'confirming' || primary.is_due || hasBufferedOutput(primary);
  if (needs_cycle && primary.cycle === undefined) startCycle(state, out, primary);
}

/** Whether the epoch has its capture. Before that, its program has not run. */
function isPrepared({ stage }: PrimaryState): boolean {
  return stage !== 'waiting' && stage !== 'preparing' && stage !== 'unprepared';
}

/**
 * Whether a shutdown need not wait for the end of the epoch. It waits for a cycle that may complete the first
 * copy, because the marker must then record the files so that an offline edit is detected.
 */
export function isAbandoned(primary: PrimaryState): boolean {
  const { is_shutdown, is_copying, cycle } = primary;
  const may_complete = cycle !== undefined && !(cycle.type === 'send' && cycle.is_partial);
  return is_shutdown && (!isPrepared(primary) || (is_copying && !may_complete));
}

/** Prepares a switchover: stops the program, then replicates its remaining commits. */
function leave({ program }: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.stage === 'running') {
    primary.stage = 'leaving';
    out.push({ type: 'stop' });
  }
  if (program !== 'none' || (primary.stage !== 'leaving' && primary.stage !== 'resting')) return;
  primary.stage = 'left';
  primary.is_due = true;
}

/** Continues the cycle. A switchover completes when its final capture leaves nothing to send or release. */
function onCaptureResult(state: ProgramState, out: ProgramEffect[], captured: Captured): void {
  const { primary } = state;
  const cycle = primary?.cycle;
  if (primary === undefined || cycle?.request_id !== captured.request_id) return;
  onCaptured(state, out, primary, captured);

  const { target } = primary;
  const is_finished = isFinalCapture(cycle, captured) && primary.cycle === undefined;
  if (!is_finished || target === undefined || state.promotion !== undefined) return;
  if (target.node === state.node) endEpoch(state, out);
  else promote(state, out, target);
}

function startProgram(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  primary.is_copying = false;
  if (hasFailed(state) && !primary.has_rested) {
    const after_ms = Math.min(FIRST_BACKOFF_MS * 2 ** (state.failures - MAX_FAILURES), MAX_BACKOFF_MS);
    primary.stage = 'resting';
    out.push({ type: 'set-timer', timer: 'backoff', after_ms });
    return;
  }
  primary.stage = 'running';
  primary.has_started = true;
  primary.has_rested = false;
  state.program = 'running';
  out.push({ type: 'start' });
}

/** A program that exits by itself is restarted in the same epoch on its own files, as on a single machine. */
function onEnded(state: ProgramState, out: ProgramEffect[]): void {
  const { primary } = state;
  state.program = 'none';
  if (primary?.stage !== 'running') return;
  countFailure(state, out);
  primary.stage = 'confirming';
}

function countFailure(state: ProgramState, out: ProgramEffect[]): void {
  if (state.failures === 0) out.push({ type: 'set-timer', timer: 'steady', after_ms: STEADY_MS });
  state.failures++;
}

/** Whether an orderly shutdown is in progress, which a promotion of another member would interrupt. */
export function isLeaving({ primary }: ProgramState): boolean {
  return primary?.stage === 'leaving' || primary?.stage === 'left';
}

/** Whether another node should be preferred as the primary. */
export function isFailing(state: ProgramState): boolean {
  return state.is_unprepared || hasFailed(state);
}

/** Whether the program has failed here so often that restarts are delayed. */
export function hasFailed({ failures }: ProgramState): boolean {
  return failures >= MAX_FAILURES;
}

/* --- Log responses and timers --- */

function onResponse(
  state: ProgramState,
  out: ProgramEffect[],
  { request_id, answer: text, is_latest }: Extract<ProgramEvent, { type: 'answered' }>,
): void {
  const { primary, promotion } = state;
  const answer = parseResponse(text);
  if (promotion?.request_id === request_id) state.promotion = undefined;
  if (primary === undefined) return;
  const is_later = answer?.type === 'superseded' && answer.epoch > primary.epoch;
  if (is_later) return endEpoch(state, out);
  const is_background = request_id === primary.background_check;
  if (!is_background && !isAwaited(primary, request_id)) return;
  const is_over = answer?.type !== 'accepted' || answer.epoch !== primary.epoch;
  if (is_over) return endEpoch(state, out);
  if (!is_background) return onAccepted(state, out, primary, is_latest);
  primary.background_check = undefined;
  onConfirmed(state, out, primary);
}

/** The log has confirmed the epoch, so the program may run for a while. */
function onConfirmed(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const grace_ms = primary.cycle?.is_idle === true ? IDLE_GRACE_MS : 0;
  out.push({ type: 'set-timer', timer: 'pause', after_ms: state.pause_after_ms + grace_ms });
  if (!primary.is_confirmed) out.push({ type: 'clear-timer', timer: 'stall' });
  primary.is_confirmed = true;
  primary.is_stalled = false;
  if (primary.is_paused) {
    primary.is_paused = false;
    if (state.program === 'paused') state.program = 'running';
    out.push({ type: 'resume' });
  }
}

/** The log has confirmed the epoch and accepted the chunk, if one was sent. */
function onAccepted(
  state: ProgramState,
  out: ProgramEffect[],
  primary: PrimaryState,
  is_latest: boolean,
): void {
  onConfirmed(state, out, primary);
  const { cycle } = primary;
  onAcknowledged(state, out, primary, is_latest);
  if (primary.stage === 'confirming' && primary.cycle === undefined && cycle?.is_partial === false) {
    startProgram(state, out, primary);
  }
}

/** The outcome of the request is unknown. The epoch continues until the log reports its end. */
function onFailed(state: ProgramState, out: ProgramEffect[], request_id: number): void {
  const { primary, promotion } = state;
  if (promotion?.request_id === request_id) state.promotion = undefined;
  if (primary?.background_check === request_id) primary.background_check = undefined;
  if (primary === undefined || !isAwaited(primary, request_id)) return;
  scheduleRetry(out, primary);
}

function pause(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  if (primary.is_paused) return;
  primary.is_paused = true;
  if (state.program === 'running') state.program = 'paused';
  out.push({ type: 'pause' });
  setStallTimer(state, out);
}

/**
 * The timer starts with the pause, so a pause of this process, which the others see as silence, is not
 * counted twice.
 */
function setStallTimer({ pause_after_ms }: ProgramState, out: ProgramEffect[]): void {
  const after_ms = Math.max(STALL_MS - pause_after_ms, pause_after_ms);
  out.push({ type: 'set-timer', timer: 'stall', after_ms });
}

/**
 * A long capture or a large chunk is no stall, because it may take as long on the next primary.
 * `slow-primary.ts` finds out whether it would.
 */
function checkStall(state: ProgramState, out: ProgramEffect[], primary: PrimaryState): void {
  const { cycle, is_paused, is_confirmed } = primary;
  if (is_confirmed && !is_paused) return;
  const awaits_log =
    (cycle !== undefined && cycle.type !== 'capture') || primary.background_check !== undefined;
  if (awaits_log && cycle?.is_large !== true) primary.is_stalled = true;
  else setStallTimer(state, out);
}

function onTimer(state: ProgramState, out: ProgramEffect[], timer: ProgramTimer): void {
  const { primary } = state;
  switch (timer) {
    case 'poll':
      if (primary !== undefined) primary.is_due = true;
      return;
    case 'idle':
      if (primary === undefined) return;
      primary.is_due = true;
      primary.captures = CAPTURES_PER_EPOCH_CHECK;
      return;
    case 'retry':
      if (primary !== undefined) retry(state, out, primary);
      return;
    case 'pause':
      if (primary !== undefined) pause(state, out, primary);
      return;
    case 'stall':
      if (primary !== undefined) checkStall(state, out, primary);
      return;
    case 'failover':
      return promoteBest(state, out);
    case 'backoff':
      if (primary?.stage !== 'resting') return;
      primary.stage = 'confirming';
      primary.has_rested = true;
      return;
    case 'steady':
      state.failures = 0;
      if (primary?.stage === 'resting') primary.stage = 'confirming';
      return;
    case 'prepare':
      state.is_unprepared = false;
      if (primary?.stage === 'unprepared') primary.stage = 'waiting';
  }
}
